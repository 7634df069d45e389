//! Suggestions for unknown identifiers, and for arguments that a function does not take.

use std::sync::Arc;

use super::{ParseResult, Parser};
use crate::error::ErrorAtOffset;
use crate::field::FieldRef;
use crate::lexer::Token;
use crate::plan::{AttributeScope, Intrinsic};

/// Prefixes of resource attributes in the OpenTelemetry semantic conventions.
const RESOURCE_PREFIXES: [&str; 14] = [
    "cloud.",
    "container.",
    "deployment.",
    "device.",
    "faas.",
    "host.",
    "k8s.",
    "os.",
    "process.",
    "service.",
    "telemetry.",
    "browser.",
    "aws.",
    "gcp.",
];

impl Parser {
    /// Expects the `)` after the arguments of a function. `hint` says what to write instead of more.
    pub(super) fn close_arguments(&mut self, hint: &str) -> ParseResult<()> {
        match self.peek_symbol() {
            None | Some(")") => self.expect(")"),
            Some(_) => Err(self.unexpected(&format!("`)`: {hint}"))),
        }
    }

    /// The error for the current word, which is neither a field nor a constant.
    pub(super) fn unknown_identifier_error(&self, word: &str) -> ErrorAtOffset {
        let name = self.whole_name(word);
        let intrinsics = intrinsics_like(&name);
        if !intrinsics.is_empty() {
            let intrinsics = intrinsics.join(" or ");
            return self.error_here(format!("unknown identifier: {name}; write {intrinsics}"));
        }
        let written = |scope| {
            let name = Arc::from(name.as_str());
            FieldRef::Attribute { parent: false, scope, name }.to_string()
        };
        let anywhere = written(None);
        if self.is_compared() {
            let text = format!("unknown identifier: {name}; write text as `\"{name}\"`");
            return self.error_here(format!("{text}, and an attribute as `{anywhere}`"));
        }
        let resource = written(Some(AttributeScope::Resource));
        let ways = if RESOURCE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            format!("`{resource}` or `{anywhere}`")
        } else {
            format!("`{anywhere}`, `{}` or `{resource}`", written(Some(AttributeScope::Span)))
        };
        self.error_here(format!("unknown identifier: {name}; write attributes as {ways}"))
    }

    /// Whether the word is on the right of a comparison, where a string is more likely than a
    /// field.
    fn is_compared(&self) -> bool {
        let before = self.at.checked_sub(1).and_then(|at| self.tokens.get(at));
        let before = before.map(|before| &before.token);
        matches!(before, Some(Token::Symbol("=" | "!=" | "<" | "<=" | ">" | ">=")))
    }

    /// Joins the word with a dotted name that directly follows it, since `service.name` is lexed as
    /// two tokens.
    fn whole_name(&self, word: &str) -> String {
        let end = self.offset() + word.len();
        match self.tokens.get(self.at + 1) {
            Some(next) if next.start == end => match &next.token {
                Token::Attribute { parent: false, scope: None, name } => format!("{word}.{name}"),
                _ => word.to_owned(),
            },
            _ => word.to_owned(),
        }
    }
}

/// Intrinsics that match if a scope is added (`childCount`), or a dot is replaced by a colon
/// (`trace.id`).
fn intrinsics_like(name: &str) -> Vec<String> {
    let scoped = match name.split_once('.') {
        Some((scope, name)) => vec![format!("{scope}:{name}")],
        None => ["span", "trace", "event", "link", "instrumentation"]
            .map(|scope| format!("{scope}:{name}"))
            .to_vec(),
    };
    let known = scoped.iter().filter(|name| Intrinsic::from_scoped(name).is_some());
    known.map(|name| format!("`{name}`")).collect()
}

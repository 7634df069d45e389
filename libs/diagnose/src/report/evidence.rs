//! Puts the evidence of a cause into words.

use clew_model::semconv::{SERVICE_VERSION, STATEMENT_ATTRIBUTES, message_headline};

use super::sentences::{format_ms, format_percent};
use crate::diagnosis::{Cause, CauseKind};
use crate::evidence::{AttributeOwner, DistinguishingAttribute};

/// What the summary calls well-known attributes, such as `pod` for `k8s.pod.name`.
const ATTRIBUTE_NOUNS: [(&str, &str); 7] = [
    (SERVICE_VERSION, "version"),
    ("k8s.pod.name", "pod"),
    ("service.instance.id", "instance"),
    ("host.name", "host"),
    ("k8s.node.name", "node"),
    ("cloud.region", "region"),
    ("cloud.availability_zone", "zone"),
];

/// Longer messages of retried calls are cut, in characters.
const MESSAGE_CHARS_MAX: usize = 100;

/// A value with a smaller share of the baseline names a culprit, such as a customer, and is not an
/// ordinary case that became more frequent.
const ORDINARY_SHARE_MIN: f64 = 0.02;

/// A new version with a larger share of the requests has been rolled out.
const ROLLED_OUT_SHARE: f64 = 0.95;

impl DistinguishingAttribute {
    /// The attribute without its scope.
    fn name(&self) -> &str {
        self.attribute.split_once('.').map_or(&self.attribute, |(_, name)| name)
    }

    pub(super) fn noun(&self) -> Option<&'static str> {
        let is_resource = self.attribute.starts_with("resource.");
        let known = ATTRIBUTE_NOUNS.iter().find(|(name, _)| is_resource && *name == self.name());
        known.map(|(_, noun)| *noun)
    }

    /// Such as `version 2.3` or `customer.id = 7`.
    pub(super) fn phrase(&self) -> String {
        match self.noun() {
            Some(noun) => format!("{noun} {}", self.value),
            None => format!("{} = {}", self.name(), self.value),
        }
    }
}

/// The name of a class without its package.
pub(super) fn class_name(exception: &str) -> &str {
    exception.rsplit(['.', '\\']).next().unwrap_or_default()
}

pub(super) fn shorten(text: &str, chars_max: usize) -> String {
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    match line.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}...", &line[..end]),
        None => line,
    }
}

impl Cause {
    pub(crate) fn evidence_clause(&self) -> String {
        let root = self.found.root_cause.as_ref().filter(|_| self.kind == CauseKind::Error);
        let root = root.map(|(class, message)| {
            let (class, message) =
                (class_name(class), shorten(&message_headline(message), 2 * MESSAGE_CHARS_MAX));
            if message.is_empty() {
                format!(", caused by {class}")
            } else {
                format!(", caused by {class} (\"{message}\")")
            }
        });
        let clauses = [
            root.unwrap_or_default(),
            self.retry_clause(),
            self.time_clause(),
            self.attribute_clause(),
        ];
        clauses.concat()
    }

    /// Such as ` with HTTP 429`.
    pub(super) fn failure_clause(&self, chars_max: usize) -> String {
        let found = &self.found;
        // Whatever a client throws then only wraps the code.
        if found.is_unanswered && !found.code.is_empty() {
            return format!(" with {}", found.code);
        }
        let text =
            message_headline(if found.message.is_empty() { &found.status } else { &found.message });
        // Statuses often begin with the name of the exception, which is shown anyway.
        let class = class_name(&found.exception);
        let text = shorten(text.strip_prefix(&format!("{class}: ")).unwrap_or(&text), chars_max);
        let shows_code = class.is_empty() || (!self.caller.is_empty() && class != found.code);
        let names = [class, if shows_code { &found.code } else { "" }];
        match Vec::from_iter(names.into_iter().filter(|name| !name.is_empty())).join(", ") {
            name if name.is_empty() && text.is_empty() => name,
            name if name.is_empty() => format!(" with \"{text}\""),
            name if name.contains(&text) => format!(" with {name}"),
            name => format!(" with {name} (\"{text}\")"),
        }
    }

    /// The columns of a long query say less than its tables and conditions.
    pub(super) fn statement_clause(&self, chars_max: usize) -> String {
        let mut statement = shorten(&self.found.statement, usize::MAX);
        let upper = statement.to_ascii_uppercase();
        if let Some(end) = upper.strip_prefix("SELECT ").and_then(|rest| rest.find(" FROM "))
            && statement.len() > chars_max
        {
            let start = "SELECT ".len();
            statement.replace_range(start..start + end, "...");
        }
        if statement.is_empty() {
            statement
        } else {
            format!(" in \"{}\"", shorten(&statement, chars_max))
        }
    }

    fn retry_clause(&self) -> String {
        let timeout = self
            .found
            .timeout_ms
            .map(|ms| format!(", timing out after {}", format_ms(ms)))
            .unwrap_or_default();
        match (self.kind, self.found.retried) {
            (CauseKind::Error, false) => timeout,
            (CauseKind::Error, true) => format!("{timeout}, and the calls are retried"),
            (_, true) => format!(
                ": it retries calls that fail{}{timeout}",
                self.failure_clause(MESSAGE_CHARS_MAX)
            ),
            (_, false) => String::new(),
        }
    }

    fn time_clause(&self) -> String {
        let span = self.found.slow_span.as_ref().filter(|_| self.found.statement.is_empty());
        span.map(|span| format!(", in the span \"{span}\"")).unwrap_or_default()
    }

    pub(super) fn attribute_clause(&self) -> String {
        let only = &self.found.only;
        // The sentence already names a server without spans, and a statement.
        let mut telling = only.iter().filter(|only| {
            self.found.combination
                || (*only.value != *self.service
                    && *only.value != *self.callee
                    && (self.found.statement.is_empty()
                        || !STATEMENT_ATTRIBUTES.contains(&only.name())))
        });
        let Some(first) = telling.next() else { return String::new() };
        let owner = match first.noun() {
            Some(_) if first.service != self.service => format!(" of {}", first.service),
            _ => String::new(),
        };
        if let (true, Some(second)) = (self.found.combination, only.get(1)) {
            let link = match second.noun() {
                Some("region" | "zone") => "in",
                Some(_) => "on",
                None => "with",
            };
            return format!(", only for {}{owner} {link} {}", first.phrase(), second.phrase());
        }
        let alike = only.iter().filter(|other| {
            (&other.attribute, &other.service) == (&first.attribute, &first.service)
        });
        let values: Vec<&str> = alike.map(|other| &*other.value).collect();
        let change = |(before, now): (f64, f64)| {
            format!("{} -> {}", format_percent(before), format_percent(now))
        };
        match (first.noun(), first.frequency) {
            (Some(noun), _) if values.len() > 1 => {
                format!(", on {} {noun}s{owner} ({})", values.len(), values.join(", "))
            }
            (None, _) if values.len() > 1 => {
                format!(", for {} = {}", first.name(), values.join(" or "))
            }
            (_, Some(shares)) if shares.1 < shares.0 && self.kind == CauseKind::Traffic => {
                format!("; {} became less frequent: {}", first.phrase(), change(shares))
            }
            (Some("version"), Some(shares)) if shares.1 > shares.0 => {
                let state = if shares.1 < ROLLED_OUT_SHARE { "is being" } else { "was" };
                let version = first.phrase();
                format!(", on {version}{owner}, which {state} rolled out ({})", change(shares))
            }
            (Some(noun), _) => format!(", on one {noun}{owner} ({})", first.value),
            (None, Some(shares))
                if shares.1 > shares.0
                    && (first.on == AttributeOwner::Trace || shares.0 >= ORDINARY_SHARE_MIN) =>
            {
                format!("; {} became more frequent: {}", first.phrase(), change(shares))
            }
            (None, _) => format!(", for {}", first.phrase()),
        }
    }
}

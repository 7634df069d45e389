//! The search syntax for those who do not write TraceQL: words, "phrases" and `key=value`, with `OR`,
//! `NOT` and parentheses. `docs/reference/search-syntax.md` has the grammar.
//!
//! Pure. Only the keys of groups, and keys that lead into JSON, depend on what is stored.

mod comparison;
mod ids;
mod keys;
mod levels;
mod lexer;
mod numbers;
mod parser;
mod readings;
mod scan;
mod spellings;
mod sql;
mod stored;
mod values;
mod writer;

use std::ops::Range;

use clew_model::SpanId;
use clew_traceql::{ParseError, QUERY_BYTES_MAX};

pub use self::ids::TraceMention;
pub use self::keys::{group_fields, is_ambiguous_key};
use self::lexer::{Term, TokenKind, TokenizedText};
use self::parser::ParsedText;
pub use self::readings::FieldComparison;
pub use self::stored::{AttributeNames, required_environment, required_service};
use self::writer::FilterWriter;

/// What a text means in TraceQL.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Translation {
    pub query: String,
    /// The parts that must all hold. Empty if the text is TraceQL.
    pub clauses: Vec<Clause>,
    /// The end of `query`, from the `|` after the clauses on.
    pub stages: String,
    /// Says what was left out, or taken for text.
    pub note: Option<String>,
    /// Whether `query` depends on which attributes are stored.
    pub has_ambiguous_keys: bool,
    /// The trace that the text names, or may name.
    pub trace: Option<TraceMention>,
    /// The span that the text may name without its trace.
    pub span: Option<SpanId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clause {
    /// As it was written. Alternatives get parentheses, so that clauses can be joined with spaces.
    pub text: String,
    /// In TraceQL, as an operand of `&&`.
    pub expression: String,
    /// For `key=value`: its most likely reading.
    pub condition: Option<FieldComparison>,
}

/// Whether a text is meant as TraceQL, though it may be invalid. Pasted JSON is not.
pub fn is_traceql(text: &str) -> bool {
    let (before, start) = scan::split_while(text, |c| {
        c.is_whitespace() || c.is_ascii_digit() || "(.*/+-".contains(c)
    });
    let is_operand = before.trim_end().chars().next_back().is_none_or(|last| last == '(');
    let is_json = |inside: &str| {
        scan::split_quoted(inside.trim_start())
            .is_some_and(|(_, rest)| rest.trim_start().starts_with(':'))
    };
    match start.strip_prefix('{').filter(|_| is_operand) {
        Some(inside) => !is_json(inside),
        None => clew_traceql::parse(text).is_ok(),
    }
}

/// Translates a text to a valid query. [TraceQL](is_traceql) is returned as it is, unchecked.
///
/// # Errors
/// [`ParseError`] with a position in `text`, if it is malformed or exceeds a limit.
pub fn translate(text: &str, stored: &AttributeNames) -> Result<Translation, ParseError> {
    if is_traceql(text) {
        return Ok(Translation { query: text.to_owned(), ..Translation::default() });
    }
    if text.len() > QUERY_BYTES_MAX {
        let message = format!("query is longer than {QUERY_BYTES_MAX} bytes: {}", text.len());
        return Err(ParseError::at(text, 0, message));
    }
    let TokenizedText { tokens, stages_start, taken_for_words } = lexer::tokenize(text);
    let ParsedText { clauses: nodes, implicit_group } = parser::parse(text, &tokens)?;
    let writer = FilterWriter::new(text, &tokens);
    let (starts, clauses): (Vec<usize>, Vec<Clause>) =
        writer.clauses(&nodes, stored).into_iter().unzip();
    let mut has_ambiguous_keys = tokens.iter().any(|token| {
        matches!(&token.kind, TokenKind::Term(Term::Comparison(of)) if keys::is_path_key(of.key))
    });
    let stages = keys::resolve_stage_keys(text[stages_start..].trim_end(), |key| {
        has_ambiguous_keys |= is_ambiguous_key(key);
        group_fields(key, stored)
    });
    // Where each part starts in the query, in characters, and in the text.
    let (mut query, mut length, mut origins) = (String::new(), 0, Vec::new());
    let mut append = |part: String, origin: usize| {
        origins.push((length, origin));
        length += part.chars().count();
        query.push_str(&part);
    };
    append("{".to_owned(), 0);
    for (at, (clause, start)) in clauses.iter().zip(starts).enumerate() {
        append(format!("{} {} ", if at == 0 { "" } else { "&&" }, clause.expression), start);
    }
    append(format!("}} {stages}").trim_end().to_owned(), stages_start);
    if let Err(ParseError { line, col, message }) = clew_traceql::parse(&query) {
        let part = origins.iter().rfind(|(start, _)| line > 1 || *start < col);
        return Err(ParseError::at(text, part.map_or(0, |(_, origin)| *origin), message));
    }
    let as_text =
        |part| format!("Searched for `{}` as text: it is no condition.", parser::shorten(part));
    let as_group = |range: Range<usize>| {
        let part = parser::shorten(&text[range]);
        format!("Read `{part}` as one alternative of OR. Parentheses group it otherwise.")
    };
    let note = writer
        .note()
        .or_else(|| taken_for_words.map(as_text))
        .or_else(|| implicit_group.map(as_group));
    let (trace, span) = match stages.is_empty() {
        true => (ids::mentioned_trace(text, &nodes), ids::mentioned_span(&nodes)),
        false => (None, None),
    };
    Ok(Translation { query, clauses, stages, note, has_ambiguous_keys, trace, span })
}

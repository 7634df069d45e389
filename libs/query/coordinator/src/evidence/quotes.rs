//! Whether a rule or the texts of an incident quote what a deletion names. If no stored trace
//! matches, the traces may have expired, and only the values in the request tell what has to go.

use std::collections::BTreeSet;

use clew_model::TraceId;
use clew_traceql::ast::{PipelineStage, QueryBody, SpansetExpr, SpansetOp};
use clew_traceql::{CompareOp, FieldExpr, Query, Static};
use serde_json::Value;

/// What a deletion names.
pub enum DeletedValues {
    Query(Query),
    /// The IDs of traces, or the names of series.
    Texts(Vec<String>),
}

/// One batch of a deletion of traces.
pub(crate) struct DeletedTraces {
    ids: BTreeSet<String>,
    is_any_stored: bool,
    query: Option<DeletedValues>,
}

impl DeletedTraces {
    pub(crate) fn new(ids: &[TraceId], is_any_stored: bool, query: Option<Query>) -> DeletedTraces {
        let ids = ids.iter().map(ToString::to_string).collect();
        DeletedTraces { ids, is_any_stored, query: query.map(DeletedValues::Query) }
    }

    /// Whether the stored texts of an incident were taken from one of them, name one as an example, or
    /// have the values of the query. Texts that cannot be read are concerned, too.
    pub(crate) fn concern(&self, stored: &[u8]) -> bool {
        let Some((document, sources)) = decode_texts(stored) else { return true };
        let (texts, is_deleted) = (QuotedTexts::of(&document), |id: &&str| self.ids.contains(*id));
        let is_source = match sources {
            // Releases up to 0.5.0 did not record any.
            Value::Null => self.is_any_stored,
            sources => QuotedTexts::of(&sources).0.iter().any(is_deleted),
        };
        is_source
            || texts.0.iter().any(is_deleted)
            || self.query.as_ref().is_some_and(|query| query.occur_in(&texts))
    }
}

/// The texts of an incident, and the IDs of the traces that they were taken from. They are stored as a
/// byte for the version, and JSON.
fn decode_texts(stored: &[u8]) -> Option<(Value, Value)> {
    let mut document: Value = serde_json::from_slice(stored.get(1..)?).ok()?;
    let sources = document.get_mut("sources").map(Value::take).unwrap_or_default();
    Some((document, sources))
}

impl DeletedValues {
    /// `stored` has the texts of an incident. If they cannot be read, that counts as a quote.
    pub(super) fn are_quoted_in(&self, stored: &[u8]) -> bool {
        decode_texts(stored).is_none_or(|(document, _)| self.occur_in(&QuotedTexts::of(&document)))
    }

    /// Whether the texts of a rule have the values, even if escaped in a string or a pattern.
    pub fn occur_in_rule(&self, texts: &[&str]) -> bool {
        let mut forms = Vec::new();
        for text in texts {
            forms.push((*text).to_owned());
            forms.push(text.replace(r"\\", r"\"));
            forms.push(text.replace('\\', ""));
        }
        // A pattern is matched against whole values, which may have spaces.
        forms.extend(texts.iter().flat_map(|text| text.split(['"', '`'])).map(str::to_owned));
        self.occur_in(&QuotedTexts(forms.iter().map(String::as_str).collect()))
    }

    fn occur_in(&self, texts: &QuotedTexts<'_>) -> bool {
        match self {
            DeletedValues::Texts(values) => values.iter().any(|value| texts.contains(value)),
            DeletedValues::Query(Query { body: QueryBody::Search(pipeline), .. }) => {
                texts.match_stages(&pipeline.stages) == Some(true)
            }
            DeletedValues::Query(_) => false,
        }
    }
}

/// The strings of a document. Its methods return `None` for conditions that name no value.
struct QuotedTexts<'a>(Vec<&'a str>);

impl<'a> QuotedTexts<'a> {
    fn of(document: &'a Value) -> Self {
        let mut texts = QuotedTexts(Vec::new());
        texts.collect(document);
        texts
    }

    fn collect(&mut self, value: &'a Value) {
        match value {
            Value::String(text) => self.0.push(text),
            Value::Array(items) => items.iter().for_each(|item| self.collect(item)),
            Value::Object(members) => members.values().for_each(|member| self.collect(member)),
            _ => {}
        }
    }

    fn contains(&self, value: &str) -> bool {
        self.0.iter().any(|text| contains_word(text, value))
    }

    fn match_stages(&self, stages: &[PipelineStage]) -> Option<bool> {
        all(stages.iter().map(|stage| match stage {
            PipelineStage::Spanset(spanset) => self.match_spanset(spanset),
            _ => None,
        }))
    }

    fn match_spanset(&self, spanset: &SpansetExpr) -> Option<bool> {
        match spanset {
            SpansetExpr::Filter(filter) => self.match_filter(filter),
            SpansetExpr::Pipeline(pipeline) => self.match_stages(&pipeline.stages),
            SpansetExpr::Binary { op, left, right } => {
                let sides = [left, right].map(|side| self.match_spanset(side));
                if *op == SpansetOp::And { all(sides) } else { any(sides) }
            }
        }
    }

    fn match_filter(&self, filter: &FieldExpr) -> Option<bool> {
        match filter {
            FieldExpr::And(terms) => all(terms.iter().map(|term| self.match_filter(term))),
            FieldExpr::Or(terms) => any(terms.iter().map(|term| self.match_filter(term))),
            FieldExpr::Compare { op: CompareOp::Eq, left, right } => {
                any([left, right].map(|side| self.match_filter(side)))
            }
            FieldExpr::Literal(Static::String(text)) => Some(self.contains(text)),
            FieldExpr::Literal(Static::Int(number)) => Some(self.contains(&number.to_string())),
            FieldExpr::Literal(Static::Float(number)) => Some(self.contains(&number.to_string())),
            FieldExpr::Phrase(phrase) => Some(self.0.iter().any(|it| phrase.find(it).is_some())),
            FieldExpr::Match { negated: false, pattern, .. } => {
                // A pattern matches a whole value, which a sentence may quote among other words.
                let words =
                    |text: &&'a str| text.split([' ', '"', '`', ',', '(', ')']).chain([*text]);
                Some(self.0.iter().flat_map(words).any(|word| pattern.is_match(word)))
            }
            _ => None,
        }
    }
}

/// Only whole words count, so that `81` is not found in `8123`.
pub(crate) fn contains_word(text: &str, value: &str) -> bool {
    let is_word = |at: usize| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + value.len()..].starts_with(char::is_alphanumeric)
    };
    !value.is_empty() && text.match_indices(value).any(|(at, _)| is_word(at))
}

fn all(matches: impl IntoIterator<Item = Option<bool>>) -> Option<bool> {
    matches.into_iter().flatten().reduce(|all, next| all && next)
}

fn any(matches: impl IntoIterator<Item = Option<bool>>) -> Option<bool> {
    matches.into_iter().flatten().reduce(|any, next| any || next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_concerns_the_texts_that_may_have_something_of_its_traces() {
        let [source, example, other] =
            ["a1", "b2", "c3"].map(|id| TraceId::parse_padded(id).unwrap());
        let stored = |sources: Value| {
            let examples = [example.to_string()];
            let texts =
                serde_json::json!({"verdict": "no jo", "causes": examples, "sources": sources});
            [&[1], texts.to_string().as_bytes()].concat()
        };
        let (recorded, old) = (stored(Value::from([source.to_string()])), stored(Value::Null));
        for (id, is_stored, query, expected) in [
            (source, true, None, [true, true]),
            (source, false, None, [true, false]),
            (example, false, None, [true, true]),
            (other, true, None, [false, true]),
            (other, true, Some(r#"{ span.user = "jo" }"#), [true, true]),
            (other, true, Some(r#"{ span.user =~ ".*a1" }"#), [false, true]),
        ] {
            let parsed = query.map(|query| clew_traceql::parse(query).unwrap());
            let deleted = DeletedTraces::new(&[id], is_stored, parsed);
            assert_eq!([&recorded, &old].map(|of| deleted.concern(of)), expected, "{id} {query:?}");
            assert!(deleted.concern(b"\x01{"));
        }
    }

    #[test]
    fn texts_quote_a_query_if_they_have_its_values() {
        let texts = br#"{"verdict":"ledger fails","causes":[{"message":"no \"jo@example.org\" in order 8123"}]}"#;
        let texts = &[&[1], &texts[..]].concat();
        for (query, is_quoted) in [
            (r#"{ span.user = "jo@example.org" }"#, true),
            (r#"{ span.user = "o@example.org" }"#, false),
            (r#"{ span.user =~ "jo@.+" && status = error }"#, true),
            (r#"{ span.user =~ ".*ann.*" }"#, false),
            (r#"{ "ORDER 8123" }"#, true),
            ("{ span.order = 8123 } | count() > 1", true),
            ("{ span.order = 81 }", false),
            (r#"{ resource.service.name = "ledger" && span.user = "ann" }"#, false),
            (r#"{ span.user = "ann" } || { span.order = 8123 }"#, true),
            (r#"{ duration > 1h && span.user != "jo@example.org" }"#, false),
        ] {
            let values = DeletedValues::Query(clew_traceql::parse(query).unwrap());
            assert_eq!(values.are_quoted_in(texts), is_quoted, "{query}");
        }
        assert!(DeletedValues::Texts(vec!["ledger".into()]).are_quoted_in(texts));
        assert!(!DeletedValues::Texts(vec!["till".into()]).are_quoted_in(texts));
    }
}

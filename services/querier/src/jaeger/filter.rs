//! Translates the conditions of a Jaeger search to TraceQL.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_traceql::{
    AttributeScope, CompareOp, FieldExpr, FieldRef, Intrinsic, SpanKind, SpanStatus, Static,
};

use super::params::parse_span_kind;
use super::stored_service;
use crate::http::error::ApiError;
use crate::trace_reader::conditions::{compare_intrinsic, equals_text, is_service};

/// Maximum number of tags in a search. Each becomes up to eight conditions.
const TAGS_MAX: usize = 50;

/// Jaeger looks for a tag among those of the span, of its process, and of its logs.
const TAG_SCOPES: [AttributeScope; 3] =
    [AttributeScope::Span, AttributeScope::Resource, AttributeScope::Event];

/// What one span of a trace has to match.
#[derive(Debug, Default)]
pub(super) struct JaegerFilter<'a> {
    pub(super) service: Option<&'a str>,
    pub(super) operation: Option<&'a str>,
    /// Any of these, or any kind if there are none.
    pub(super) kinds: Vec<SpanKind>,
    pub(super) min_duration: Option<Duration>,
    pub(super) max_duration: Option<Duration>,
    pub(super) tags: BTreeMap<String, String>,
}

impl JaegerFilter<'_> {
    pub(super) fn to_traceql(&self) -> Result<String, ApiError> {
        if self.tags.len() > TAGS_MAX {
            return Err(ApiError::bad_request(format!("too many tags: at most {TAGS_MAX}")));
        }
        if self.tags.contains_key("") {
            return Err(ApiError::bad_request("a tag has no key"));
        }
        if self.min_duration.zip(self.max_duration).is_some_and(|(min, max)| max < min) {
            return Err(ApiError::bad_request(
                "'maxDuration' should be greater than 'minDuration'",
            ));
        }
        let duration = |op, bound: Duration| {
            let nanos = i64::try_from(bound.as_nanos()).unwrap_or(i64::MAX);
            compare_intrinsic(Intrinsic::Duration, op, Static::Duration(nanos))
        };
        // Jaeger shows whole microseconds, and a span must be found by the duration that it shows.
        let max_duration =
            self.max_duration.map(|max| max.saturating_add(Duration::from_nanos(999)));
        let kinds = self.kinds.iter().map(|kind| equals(Intrinsic::Kind, Static::Kind(*kind)));
        let mut tags = self.tags.iter().map(|(key, value)| has_tag(key, value));
        let first = [
            self.service.map(|name| is_service(stored_service(name))),
            self.operation.map(|name| equals(Intrinsic::Name, Static::string(name))),
            (!self.kinds.is_empty()).then(|| FieldExpr::or(kinds)),
            self.min_duration.map(|min| duration(CompareOp::Ge, min)),
            max_duration.map(|max| duration(CompareOp::Le, max)),
            tags.next(),
        ];
        // Within one filter, all conditions refer to the same event. Each further tag gets a stage
        // of its own, so that it may be in another log of the same span.
        let stages = std::iter::once(FieldExpr::and(first.into_iter().flatten())).chain(tags);
        Ok(stages.map(|stage| format!("{{ {stage} }}")).collect::<Vec<_>>().join(" | "))
    }
}

fn has_tag(key: &str, value: &str) -> FieldExpr {
    let attributes =
        TAG_SCOPES.map(|scope| equals_text(FieldRef::attribute(Some(scope), key), value));
    FieldExpr::or(intrinsic_for_tag(key, value).into_iter().chain(attributes))
}

/// The condition for a tag that stands for a field of OTLP.
fn intrinsic_for_tag(key: &str, value: &str) -> Option<FieldExpr> {
    let status = |op, status| compare_intrinsic(Intrinsic::Status, op, Static::Status(status));
    let text = |field| equals(field, Static::string(value));
    Some(match (key, value.to_ascii_lowercase().as_str()) {
        ("error", "true") => status(CompareOp::Eq, SpanStatus::Error),
        ("error", "false") => status(CompareOp::Ne, SpanStatus::Error),
        ("otel.status_code", word) => status(CompareOp::Eq, SpanStatus::from_word(word)?),
        ("otel.status_description", _) => text(Intrinsic::StatusMessage),
        ("span.kind", word) => equals(Intrinsic::Kind, Static::Kind(parse_span_kind(word)?)),
        ("otel.scope.name" | "otel.library.name", _) => text(Intrinsic::InstrumentationName),
        ("otel.scope.version" | "otel.library.version", _) => {
            text(Intrinsic::InstrumentationVersion)
        }
        // Python's exporters put the name of an event into `message`.
        ("event" | "message", _) => text(Intrinsic::EventName),
        _ => return None,
    })
}

fn equals(field: Intrinsic, value: Static) -> FieldExpr {
    compare_intrinsic(field, CompareOp::Eq, value)
}

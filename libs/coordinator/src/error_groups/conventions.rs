//! Where spans say what went wrong, in old and new semantic conventions.

use clew_diagnose::errors::truncate_name;
use clew_query::SpanRef;
use clew_traceql::plan::Intrinsic;
use clew_traceql::{AttributeScope, SpanValues, Static};

use super::filters::pattern_condition;

/// The fields that name the type of an error, by priority.
const TYPE_FIELDS: [&str; 4] =
    ["event.exception.type", "span.exception.type", "span.error.type", "span.error.kind"];

const GRPC_CODE_FIELD: &str = "span.rpc.grpc.status_code";

/// Status codes that need no prefix to be understood.
const CODE_FIELDS: [&str; 2] = ["span.rpc.response.status_code", "span.db.response.status_code"];

const HTTP_CODE_FIELDS: [&str; 2] = ["span.http.response.status_code", "span.http.status_code"];

const STATUS_MESSAGE_FIELD: &str = "statusMessage";

/// The fields with the message of an error, by priority.
pub(super) const MESSAGE_FIELDS: [&str; 4] = [
    "event.exception.message",
    "span.exception.message",
    "span.error.message",
    STATUS_MESSAGE_FIELD,
];

/// The value of `error.type` if the instrumentation knows no better one.
const UNKNOWN_TYPE: &str = "_OTHER";

/// The names of the status codes of gRPC, from code 1 on. Newer conventions record the name.
const GRPC_CODES: [&str; 16] = [
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// Reads the error of a failed span.
pub(super) struct SpanError<'s, 'v, 'a> {
    span: &'s SpanRef<'v, 'a>,
    /// The last event with an exception. Earlier ones were probably handled.
    event: Option<usize>,
}

/// A text or a number as text, unless it is blank.
pub(super) fn to_text(value: &Static) -> Option<String> {
    match value {
        Static::String(text) if !text.trim().is_empty() => Some(text.to_string()),
        Static::Int(number) => Some(number.to_string()),
        _ => None,
    }
}

impl<'s, 'v, 'a> SpanError<'s, 'v, 'a> {
    pub(super) fn new(span: &'s SpanRef<'v, 'a>) -> SpanError<'s, 'v, 'a> {
        let has_exception = |event: &usize| {
            let mut names = ["exception.type", "exception.message"].into_iter();
            names.any(|name| span.event_attribute(*event, name).is_some())
        };
        SpanError { span, event: (0..span.event_count()).rev().find(has_exception) }
    }

    fn value(&self, field: &str) -> Option<Static> {
        match field.split_once('.') {
            Some(("event", name)) => self.span.event_attribute(self.event?, name),
            Some((_, name)) => self.span.attribute(AttributeScope::Span, name),
            None => self.span.intrinsic(Intrinsic::StatusMessage),
        }
    }

    /// The first of the fields whose value `accept` turns into a type, with the condition for it.
    fn find_type(
        &self,
        fields: &[&str],
        accept: impl Fn(String) -> Option<String>,
    ) -> Option<(String, String)> {
        fields.iter().find_map(|field| {
            let value = self.value(field)?;
            let text = truncate_name(&to_text(&value)?);
            let condition = match value {
                Static::Int(number) => format!("{field} = {number}"),
                _ => pattern_condition(field, &text),
            };
            Some((accept(text)?, condition))
        })
    }

    /// The type of the error, and a TraceQL condition that finds it.
    pub(super) fn exception_type(&self) -> Option<(String, String)> {
        let http = self.find_type(&HTTP_CODE_FIELDS, |code| {
            code.parse().is_ok_and(|code: u16| code >= 400).then(|| format!("HTTP {code}"))
        });
        // Newer conventions repeat the status code in `error.type`.
        let is_http_code = |text: &str| {
            http.as_ref().is_some_and(|(name, _)| name.strip_prefix("HTTP ") == Some(text))
        };
        let named = |text: String| (text != UNKNOWN_TYPE && !is_http_code(&text)).then_some(text);
        let grpc_name = |code: String| {
            GRPC_CODES.get(code.parse::<usize>().ok()?.checked_sub(1)?).map(|&name| name.to_owned())
        };
        self.find_type(&TYPE_FIELDS, named)
            .or_else(|| self.find_type(&[GRPC_CODE_FIELD], grpc_name))
            .or_else(|| self.find_type(&CODE_FIELDS, |code| (code != "OK").then_some(code)))
            .or(http)
    }

    /// The message, and the field that has it.
    pub(super) fn message(&self) -> Option<(String, &'static str)> {
        MESSAGE_FIELDS.into_iter().find_map(|field| {
            let value = self.value(field).filter(|value| matches!(value, Static::String(_)))?;
            Some((to_text(&value)?, field))
        })
    }
}

/// Conditions for all ways in which a span can have this type of error.
pub(super) fn all_type_conditions(exception_type: &str) -> Vec<String> {
    let mut conditions = Vec::new();
    let mut add = |fields: &[&str], text: &str| {
        for field in fields {
            conditions.push(pattern_condition(field, text));
            conditions.extend(text.parse::<i64>().ok().map(|number| format!("{field} = {number}")));
        }
    };
    add(&TYPE_FIELDS, exception_type);
    add(&CODE_FIELDS, exception_type);
    if let Some(code) = exception_type.strip_prefix("HTTP ") {
        add(&HTTP_CODE_FIELDS, code);
    }
    if let Some(at) = GRPC_CODES.iter().position(|name| *name == exception_type) {
        add(&[GRPC_CODE_FIELD], &(at + 1).to_string());
    }
    conditions
}

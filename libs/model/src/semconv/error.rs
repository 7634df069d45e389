//! Where a failed span says what went wrong.

use std::borrow::Cow;
use std::fmt;

use ErrorRole::{GrpcCode, HttpCode, Message, Stacktrace, StatusCode, Type};

use super::{AttributeList, to_text};
use crate::otlp::{AnyValueView, EventView, SpanView};

/// The attributes that describe an error. Within a role, earlier ones have priority.
const ERROR_ATTRIBUTES: &[(&str, ErrorRole)] = &[
    ("exception.type", Type),
    ("error.type", Type),
    ("error.kind", Type),
    ("error.class", Type),
    ("exception.message", Message),
    ("error.message", Message),
    ("error.msg", Message),
    ("exception.stacktrace", Stacktrace),
    ("rpc.grpc.status_code", GrpcCode),
    ("rpc.response.status_code", StatusCode),
    ("db.response.status_code", StatusCode),
    ("http.response.status_code", HttpCode),
    ("http.status_code", HttpCode),
];

/// The names of events that record an exception.
pub const EXCEPTION_EVENTS: &[&str] = &["exception", "error"];

/// Attributes with this prefix record an exception in an event of any name.
const EXCEPTION_PREFIX: &str = "exception.";

/// The value of `error.type` if the instrumentation knows no better one.
const UNKNOWN_TYPE: &str = "_OTHER";

/// Precedes a status code of HTTP in the type of an error.
const HTTP_PREFIX: &str = "HTTP ";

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

/// What an attribute says about an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorRole {
    Type,
    Message,
    Stacktrace,
    /// The number of a status code of gRPC.
    GrpcCode,
    /// A status code that is understood without knowing the protocol.
    StatusCode,
    HttpCode,
}

impl ErrorRole {
    /// The names of the attributes with this role, by priority.
    pub fn attributes(self) -> impl Iterator<Item = &'static str> + Clone {
        ERROR_ATTRIBUTES.iter().filter(move |(_, role)| *role == self).map(|(name, _)| *name)
    }

    /// The places where a span may have this, by priority.
    pub fn fields(self) -> impl Iterator<Item = ErrorField> {
        let is_in_events = matches!(self, Type | Message | Stacktrace);
        let of_event = self.attributes().filter(move |_| is_in_events).map(ErrorField::Event);
        of_event
            .chain(self.attributes().map(ErrorField::Span))
            .chain((self == Message).then_some(ErrorField::StatusMessage))
    }
}

/// A place where a span describes its error. It is displayed as a field of TraceQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorField {
    Event(&'static str),
    Span(&'static str),
    StatusMessage,
}

impl fmt::Display for ErrorField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ErrorField::Event(name) => write!(f, "event.{name}"),
            ErrorField::Span(name) => write!(f, "span.{name}"),
            ErrorField::StatusMessage => f.write_str("statusMessage"),
        }
    }
}

/// A type, status code or message, and where it was found.
#[derive(Debug, Clone, PartialEq)]
pub struct ErrorValue<'a> {
    /// What it means, such as `UNAVAILABLE`.
    pub text: Cow<'a, str>,
    pub field: ErrorField,
    /// What the field has, such as 14: a string or an integer.
    pub stored: AnyValueView<'a>,
}

impl ErrorValue<'_> {
    fn is_number(&self) -> bool {
        self.text.parse::<i64>().is_ok()
    }
}

/// The error of a failed span.
#[derive(Debug)]
pub struct SpanError<'a> {
    /// The last event with an exception. Earlier ones were probably handled.
    event: AttributeList<'a>,
    span: AttributeList<'a>,
    status_message: &'a str,
}

fn has_exception(event: &EventView<'_>) -> bool {
    let is_named = EXCEPTION_EVENTS.contains(&event.name);
    event.attributes().map_while(Result::ok).any(|pair| {
        (is_named || pair.key.starts_with(EXCEPTION_PREFIX))
            && Type.attributes().chain(Message.attributes()).any(|name| name == pair.key)
    })
}

impl<'a> SpanError<'a> {
    pub fn read(span: &SpanView<'a>) -> SpanError<'a> {
        let event = span.events().map_while(Result::ok).filter(has_exception).last();
        SpanError {
            event: event.map(|event| AttributeList::new(event.attributes())).unwrap_or_default(),
            span: AttributeList::new(span.attributes()),
            status_message: span.status_message,
        }
    }

    /// The class of the exception.
    pub fn exception(&self) -> Option<ErrorValue<'a>> {
        self.values(Type).find(|value| value.text != UNKNOWN_TYPE && !value.is_number())
    }

    /// The most specific status code that means a failure, such as `UNAVAILABLE` or `503`.
    pub fn status_code(&self) -> Option<ErrorValue<'a>> {
        self.application_code().or_else(|| self.http_code())
    }

    /// The exception, or else the status code, such as `UNAVAILABLE` or `HTTP 503`.
    pub fn error_type(&self) -> Option<ErrorValue<'a>> {
        self.exception().or_else(|| self.application_code()).or_else(|| {
            let code = self.http_code()?;
            Some(ErrorValue { text: format!("{HTTP_PREFIX}{}", code.text).into(), ..code })
        })
    }

    /// The message of the exception, or else that of the status.
    pub fn message(&self) -> Option<ErrorValue<'a>> {
        self.values(Message).find(|value| matches!(value.stored, AnyValueView::String(_)))
    }

    fn http_code(&self) -> Option<ErrorValue<'a>> {
        self.values(HttpCode).find(|code| code.text.parse().is_ok_and(|code: u16| code >= 400))
    }

    /// A status code other than that of HTTP.
    fn application_code(&self) -> Option<ErrorValue<'a>> {
        // Without an exception, `error.type` has a status code, which may be that of HTTP again.
        let http = self.http_code().map(|code| code.text);
        let is_code = |of: &ErrorValue<'_>| of.is_number() && http.as_deref() != Some(&*of.text);
        let grpc = self.values(GrpcCode).filter_map(|code| {
            let name = GRPC_CODES.get(code.text.parse::<usize>().ok()?.checked_sub(1)?)?;
            Some(ErrorValue { text: Cow::Borrowed(name), ..code })
        });
        let others = self.values(StatusCode).filter(|code| code.text != "OK");
        self.values(Type).filter(is_code).chain(grpc).chain(others).next()
    }

    fn values(&self, role: ErrorRole) -> impl Iterator<Item = ErrorValue<'a>> {
        role.fields().filter_map(|field| {
            let stored = match field {
                ErrorField::Event(name) => self.event.get(name)?,
                ErrorField::Span(name) => self.span.get(name)?,
                ErrorField::StatusMessage => AnyValueView::String(self.status_message),
            };
            Some(ErrorValue { text: to_text(stored)?, field, stored })
        })
    }
}

/// All fields, each with its value as text, from which a span can get this
/// [type of error](SpanError::error_type).
pub fn spellings_of_type(error_type: &str) -> Vec<(ErrorField, String)> {
    let grpc_code = GRPC_CODES.iter().position(|name| *name == error_type);
    let by_role = [
        (Type, Some(error_type.to_owned())),
        (StatusCode, Some(error_type.to_owned())),
        (HttpCode, error_type.strip_prefix(HTTP_PREFIX).map(str::to_owned)),
        (GrpcCode, grpc_code.map(|at| (at + 1).to_string())),
    ];
    let spellings = by_role
        .iter()
        .flat_map(|(role, text)| role.fields().filter_map(|field| Some((field, text.clone()?))));
    spellings.collect()
}

//! Where a failed span says what went wrong.

mod description;
mod evidence;
mod fingerprint;
mod stack;
mod template;
mod terms;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt;

use ErrorRole::{GrpcCode, HttpCode, Message, Stacktrace, StatusCode, Type};

pub use self::description::{ErrorDescription, ErrorSource, StoredErrorType};
pub use self::evidence::{LogRecordDigest, SpanErrorDigest, TraceFailure};
pub use self::fingerprint::ErrorFingerprint;
pub use self::template::{message_headline, message_template, truncate_name};
use super::{AttributeList, CountingRules, to_text};
use crate::logs;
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
    ("error.stack", Stacktrace),
    ("rpc.grpc.status_code", GrpcCode),
    ("rpc.response.status_code", StatusCode),
    (RPC_STATUS_CODE, StatusCode),
    (CONNECT_CODE, StatusCode),
    (JSON_RPC_CODE, StatusCode),
    ("db.response.status_code", StatusCode),
    ("http.response.status_code", HttpCode),
    ("http.status_code", HttpCode),
];

/// It is read from the rules [`V4`](CountingRules::V4) on.
const RPC_STATUS_CODE: &str = "rpc.status_code";

/// These two are read from the rules [`V5`](CountingRules::V5) on.
const CONNECT_CODE: &str = "rpc.connect_rpc.error_code";
const JSON_RPC_CODE: &str = "rpc.jsonrpc.error_code";

/// The fields of OpenTracing's error log, and the body of a log record. On a span, these names may
/// mean anything.
const EVENT_ATTRIBUTES: &[(&str, ErrorRole)] =
    &[(logs::MESSAGE, Message), ("error.object", Message), ("stack", Stacktrace)];

/// The names of events that record an exception.
pub const EXCEPTION_EVENTS: &[&str] = &["exception", "error"];

/// The names of the internal spans in which Node connects for a call. They fail together with it.
pub const CONNECTION_STEP_NAMES: &[&str] =
    &["dns.lookup", "ipc.connect", "tcp.connect", "tls.connect"];

/// These attributes record an exception in an event of any name.
const EXCEPTION_MARKS: &[&str] =
    &["exception.type", "exception.message", "error.kind", "error.object"];

/// The field of an OpenTracing log that has the name of the event.
const EVENT_NAME_FIELD: &str = "event";

/// The value of `error.type` if the instrumentation knows no better one.
const UNKNOWN_TYPE: &str = "_OTHER";

/// Precedes a status code of HTTP in the type of an error.
const HTTP_PREFIX: &str = "HTTP ";

/// The names of the status codes of gRPC, from code 1 on. Newer conventions record the name.
pub(super) const GRPC_CODES: [&str; 16] = [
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
        let of_logs = EVENT_ATTRIBUTES.iter().filter(move |(_, role)| *role == self);
        let of_event =
            self.attributes().filter(move |_| is_in_events).chain(of_logs.map(|(name, _)| *name));
        of_event
            .map(ErrorField::Event)
            .chain(self.attributes().map(ErrorField::Span))
            .chain(matches!(self, Message | HttpCode).then_some(ErrorField::StatusMessage))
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
    /// What the field has, such as 14: a string or a number.
    pub stored: AnyValueView<'a>,
}

impl ErrorValue<'_> {
    fn is_number(&self) -> bool {
        self.text.parse::<i64>().is_ok()
    }
}

/// The error of a failed span.
#[derive(Debug, Default)]
pub struct SpanError<'a> {
    event: AttributeList<'a>,
    event_has_exception: bool,
    span: AttributeList<'a>,
    status_message: &'a str,
    rules: CountingRules,
}

impl AttributeList<'_> {
    /// The severity number of an event, if it is a log record.
    fn severity(&self) -> Option<i64> {
        match self.get(logs::SEVERITY_NUMBER)? {
            AnyValueView::Int(severity) => Some(severity),
            _ => None,
        }
    }

    /// Whether these attributes of an event record an exception.
    fn has_exception(&self, event_name: &str) -> bool {
        let is_named = || {
            let names = [Some(event_name), self.first_string(&[EVENT_NAME_FIELD])];
            names.iter().flatten().any(|name| EXCEPTION_EVENTS.contains(name))
        };
        let is_present =
            |field| matches!(field, ErrorField::Event(name) if self.get(name).is_some());
        EXCEPTION_MARKS.iter().any(|name| self.get(name).is_some())
            || is_named() && Type.fields().chain(Message.fields()).any(is_present)
    }
}

impl<'a> SpanError<'a> {
    /// Of several exceptions, the span's own last one counts, because earlier ones were probably
    /// handled. Without one, it is the most severe of those that were logged.
    pub fn read(span: &SpanView<'a>) -> SpanError<'a> {
        SpanError::read_events(span, |_| true)
    }

    /// Considers only the events that `counts` accepts, given their severity if they are log
    /// records.
    fn read_events(span: &SpanView<'a>, counts: impl Fn(Option<i64>) -> bool) -> SpanError<'a> {
        let events =
            span.events().map_while(Result::ok).filter_map(|event| SpanError::from_event(&event));
        let exception = events
            .filter(|error| error.event_has_exception && counts(error.event.severity()))
            .max_by_key(|error| error.event.severity().unwrap_or(i64::MAX));
        SpanError {
            span: AttributeList::new(span.attributes()),
            status_message: span.status_message,
            ..exception.unwrap_or_default()
        }
    }

    /// `None` for a log record that is only shown on a span because its own is missing.
    fn from_event(view: &EventView<'a>) -> Option<SpanError<'a>> {
        let event = AttributeList::new(view.attributes());
        event.get(logs::UNMATCHED_SPAN_ID).is_none().then(|| SpanError {
            event_has_exception: event.has_exception(view.name),
            event,
            ..SpanError::default()
        })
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
        let repeats_code = |value: &ErrorValue<'_>| {
            value.field == ErrorField::StatusMessage
                && code_text(value.stored) == self.http_code().map(|code| code.text)
        };
        // The body of a record is not the message of its exception.
        let is_body = |value: &ErrorValue<'_>| {
            value.field == ErrorField::Event(logs::MESSAGE)
                && self.event.get("exception.stacktrace").is_some()
        };
        self.values(Message).find(|value| {
            matches!(value.stored, AnyValueView::String(_))
                && !repeats_code(value)
                && !is_body(value)
        })
    }

    fn http_code(&self) -> Option<ErrorValue<'a>> {
        self.values(HttpCode)
            .find(|code| code.text.parse().is_ok_and(|code: u16| (400..600).contains(&code)))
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
        role.fields().filter_map(move |field| {
            let stored = match field {
                ErrorField::Event(name) => self.event.get(name)?,
                ErrorField::Span(RPC_STATUS_CODE) if self.rules < CountingRules::V4 => return None,
                ErrorField::Span(CONNECT_CODE | JSON_RPC_CODE)
                    if self.rules < CountingRules::V5 =>
                {
                    return None;
                }
                ErrorField::Span(name) => self.span.get(name)?,
                ErrorField::StatusMessage => AnyValueView::String(self.status_message),
            };
            let text = if matches!(role, Message | Stacktrace) {
                to_text(stored)
            } else {
                code_text(stored)
            };
            Some(ErrorValue { text: text?, field, stored })
        })
    }
}

/// Some senders write every number as a double, or as a string in quotes of its own.
pub(super) fn code_text(value: AnyValueView<'_>) -> Option<Cow<'_, str>> {
    match value {
        AnyValueView::Double(number) if number.fract() == 0.0 => Some(number.to_string().into()),
        AnyValueView::String(text) => {
            let digits = text.trim_matches(['"', ' ']);
            let digits = digits.strip_suffix(".0").unwrap_or(digits);
            if digits.parse::<u32>().is_ok() { Some(digits.into()) } else { to_text(value) }
        }
        _ => to_text(value),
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

//! What the failed spans and the log records of a trace say, and which of them names a failure.

use std::sync::Arc;

use super::description::{ErrorDescription, ErrorSource};
use super::fingerprint::{ErrorFingerprint, hash_text};
use super::{EXCEPTION_MARKS, SpanError};
use crate::logs::{ERROR_SEVERITY, SEVERITY_NUMBER};
use crate::otlp::view::kind;
use crate::otlp::{EventView, SpanView};
use crate::semconv::CountingRules;

/// The lowest severity number of `WARN`.
const WARNING_SEVERITY: i64 = 13;

/// Marks the spans in which ASGI servers send a response.
const ASGI_EVENT: &str = "asgi.event.type";

/// What the type of an error contains, in lower case, if the caller has lost interest.
const CANCELLATION_TYPES: [&str; 4] = ["cancel", "aborterror", "interruptedexception", "http 499"];

/// The same for messages, which Go and Node have instead of a telling type.
const CANCELLATION_MESSAGES: [&str; 4] =
    ["context cancel", "operation was cancel", "operation was aborted", "request cancel"];

/// A failure, in the span where it began.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceFailure {
    /// The position of the span in its trace.
    pub span: usize,
    pub error: ErrorDescription,
    /// Whether `error` was logged in another span of the same visit.
    pub is_logged_elsewhere: bool,
    /// Distinct log records of the visit, the most telling first.
    pub logs: Arc<[ErrorDescription]>,
}

/// What counting needs of the error of a failed span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanErrorDigest {
    fingerprint: ErrorFingerprint,
    source: ErrorSource,
    /// The hash of the status code.
    status: u64,
    is_call: bool,
    /// Whether it is an internal span that says no more than the status of a response.
    pub is_response: bool,
    /// Whether its caller has cancelled it. From the rules V5 on.
    pub is_cancelled: bool,
}

/// What counting needs of a log record. Of two, the greater says more about a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogRecordDigest {
    /// Exceptions that were handled are logged with a lower severity.
    is_error: bool,
    has_exception: bool,
    severity: i64,
    time: u64,
    fingerprint: ErrorFingerprint,
}

impl LogRecordDigest {
    /// Reads an event that is a log record, unless it does not belong to its span.
    pub fn describe(
        event: &EventView<'_>,
        rules: CountingRules,
    ) -> Option<(LogRecordDigest, ErrorDescription)> {
        LogRecordDigest::read_from(event, i64::MIN, rules)
    }

    /// The same for records that can name a failure: exceptions, warnings and errors.
    pub fn read(event: &EventView<'_>, rules: CountingRules) -> Option<LogRecordDigest> {
        LogRecordDigest::read_from(event, WARNING_SEVERITY, rules).map(|(digest, _)| digest)
    }

    /// A TraceQL filter for these records.
    pub fn filter() -> String {
        let marks = EXCEPTION_MARKS.iter().map(|name| format!("event.{name} != nil"));
        let marks = Vec::from_iter(marks).join(" || ");
        format!("{{ event.{SEVERITY_NUMBER} >= {WARNING_SEVERITY} || {marks} }}")
    }

    fn read_from(
        event: &EventView<'_>,
        severity_min: i64,
        rules: CountingRules,
    ) -> Option<(LogRecordDigest, ErrorDescription)> {
        let record = SpanError::from_event(event)?;
        let (severity, has_exception) = (record.event.severity()?, record.event_has_exception);
        let description =
            (has_exception || severity >= severity_min).then(|| record.describe_by(rules))?;
        let digest = LogRecordDigest {
            is_error: severity >= i64::from(ERROR_SEVERITY) || severity == 0 && has_exception,
            has_exception,
            severity,
            time: event.time_unix_nanos,
            fingerprint: description.fingerprint,
        };
        (has_exception || !description.template.is_empty()).then_some((digest, description))
    }
}

fn is_cancellation(error: &ErrorDescription) -> bool {
    let error_type = error.error_type.as_deref().unwrap_or_default().to_ascii_lowercase();
    let message = error.message.to_ascii_lowercase();
    let is_timeout = message.contains("timeout") || message.contains("deadline");
    !is_timeout
        && (CANCELLATION_TYPES.iter().any(|part| error_type.contains(part))
            || matches!(message.as_str(), "canceled" | "cancelled")
            || CANCELLATION_MESSAGES.iter().any(|part| message.contains(part)))
}

impl SpanErrorDigest {
    /// Reads what a span says itself, without log records.
    pub fn describe(
        span: &SpanView<'_>,
        rules: CountingRules,
    ) -> (SpanErrorDigest, ErrorDescription) {
        let error = SpanError { rules, ..SpanError::read_events(span, |level| level.is_none()) };
        let description = error.describe_by(rules);
        let is_call = matches!(span.kind, kind::CLIENT | kind::PRODUCER);
        let is_internal = !is_call && !matches!(span.kind, kind::SERVER | kind::CONSUMER);
        let digest = SpanErrorDigest {
            fingerprint: description.fingerprint,
            source: description.source,
            status: error.status_code().map_or(0, |code| hash_text(&code.text)),
            is_call,
            is_response: is_internal
                && description.source == ErrorSource::Status
                && (error.http_code().is_some() || error.span.get(ASGI_EVENT).is_some()),
            is_cancelled: rules >= CountingRules::V5 && is_cancellation(&description),
        };
        (digest, description)
    }

    /// Whether a record of the same span, or else of the same visit, says more than the span.
    pub fn yields_to(&self, record: &LogRecordDigest, is_of_span: bool) -> bool {
        // What a program logs about a failed call is a consequence. The status of the call is the
        // cause.
        if self.is_call && !(is_of_span && record.has_exception) {
            return false;
        }
        match self.source {
            ErrorSource::Status => true,
            ErrorSource::Attributes => record.has_exception && (is_of_span || record.is_error),
            _ => false,
        }
    }

    /// The fingerprint of the failure, if it is named by this record or else by the span.
    pub fn fingerprint(&self, record: Option<&LogRecordDigest>) -> ErrorFingerprint {
        let fingerprint = record.map_or(self.fingerprint, |record| record.fingerprint);
        // Clients throw the same exception whatever the server has answered.
        let needs_status = self.is_call || record.is_some_and(|record| !record.has_exception);
        if needs_status { fingerprint.with_status(self.status) } else { fingerprint }
    }
}

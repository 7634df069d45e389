//! Reads how one span failed, and gives the TraceQL that finds failures like it.

use std::sync::Arc;

use clew_model::SpanId;
use clew_model::semconv::{
    CountingRules, ErrorDescription, ErrorField, ErrorValue, LogRecordDigest, PeerAttributes,
    PeerRole, SpanError, SpanErrorDigest, message_template,
};
use clew_rollup::{RollupBuilder, TEXT_BYTES_MAX, id_pattern, truncate_text};
use clew_traceql::Static;
use clew_traceql::conditions::{equals, escape_regex};

use super::reasons::{KnownReason, find_reason};
use super::tree::SpanTree;

const TIMEOUT_WORDS: [&str; 4] = ["timeout", "timed out", "timedout", "deadline"];

/// Maximum number of log records of a visit that are read, and that are kept.
pub(super) const RECORDS_MAX: (usize, usize) = (200, 12);

/// The log records of the visit of a span, the most telling first.
pub(super) fn logged_records(
    tree: &SpanTree<'_>,
    at: usize,
) -> Vec<(LogRecordDigest, ErrorDescription)> {
    let events =
        tree.visit(at).iter().flat_map(|at| tree.spans[*at].view.events().map_while(Result::ok));
    let mut records = Vec::from_iter(
        events
            .filter_map(|event| LogRecordDigest::describe(&event, CountingRules::LATEST))
            .take(RECORDS_MAX.0),
    );
    records.sort_by_key(|(digest, _)| std::cmp::Reverse(*digest));
    records.dedup_by(|a, b| a.1.fingerprint == b.1.fingerprint);
    records.truncate(RECORDS_MAX.1);
    records
}

/// How a span failed. Unknown texts are empty.
#[derive(Debug, Clone)]
pub(super) struct SpanFailure {
    pub(super) exception: Arc<str>,
    /// The TraceQL condition for its exception or, without any, for its status code.
    pub(super) type_condition: Option<String>,
    /// The TraceQL condition for its message. It also matches if IDs and numbers in the message differ.
    pub(super) message_condition: Option<String>,
    /// Whether these two may be about another span than the failed one.
    pub(super) is_on_inner_span: bool,
    /// The span that recorded the exception.
    pub(super) span_id: SpanId,
    /// When that span ended.
    pub(super) end: u64,
    pub(super) message: Arc<str>,
    /// The message without the values that vary from one failure to the next.
    pub(super) template: String,
    /// The type and the message of the innermost exception that it wraps.
    pub(super) root_cause: Option<(Arc<str>, Arc<str>)>,
    pub(super) frame: Option<String>,
    pub(super) status: Arc<str>,
    pub(super) code: Arc<str>,
    /// The plain name of a well-known reason.
    pub(super) reason: String,
    pub(super) nanos: u64,
    pub(super) is_call: bool,
}

impl SpanFailure {
    /// Reads a failed span. If it has no exception, one of the `inner` spans may.
    pub(super) fn read(
        tree: &SpanTree<'_>,
        at: usize,
        inner: impl Iterator<Item = usize>,
    ) -> SpanFailure {
        let span = &tree.spans[at];
        let mut failed = std::iter::once(at).chain(inner.filter(|at| tree.spans[*at].failed()));
        let error = |at: usize| SpanError::read(&tree.spans[at].view);
        let thrower = failed.find(|at| error(*at).exception().is_some()).unwrap_or(at);
        let thrown = error(thrower);
        let (exception, message) = (thrown.exception(), thrown.message());
        let text = |value: Option<&ErrorValue<'_>>| {
            value.map_or_else(Arc::default, |value| keep_ends(&value.text))
        };
        let code = error(at).status_code().map(|code| match code.text.parse::<u16>() {
            Ok(400..600) => ErrorValue { text: format!("HTTP {}", code.text).into(), ..code },
            _ => code,
        });
        let condition = |value: &ErrorValue<'_>| {
            Some(format!("{} = {}", value.field, RollupBuilder::scalar(value.stored)?))
        };
        let own_message = message.as_ref().filter(|of| of.field != ErrorField::StatusMessage);
        let mut failure = SpanFailure {
            type_condition: exception
                .as_ref()
                .or(code.as_ref())
                .filter(|of| of.text.len() <= TEXT_BYTES_MAX)
                .and_then(condition),
            message_condition: message
                .as_ref()
                .map(|of| template_condition(of.field, &message_template(&of.text))),
            is_on_inner_span: thrower != at,
            code: text(code.as_ref()),
            root_cause: thrown
                .root_cause()
                .map(|(class, message)| (truncate_text(class).into(), keep_ends(message))),
            frame: thrown.describe().locations.into_iter().next(),
            exception: exception.as_ref().map_or("", |of| truncate_text(&of.text)).into(),
            span_id: tree.spans[thrower].id,
            end: tree.spans[thrower].period.end,
            message: text(own_message),
            template: own_message.map(|of| message_template(&of.text)).unwrap_or_default(),
            status: match span.view.status_message {
                "" => text(error(at).status_code().as_ref()),
                message => keep_ends(message),
            },
            reason: String::new(),
            nanos: span.period.nanos(),
            is_call: span.is_call,
        };
        let mut message_field = message.as_ref().map(|of| of.field);
        if failure.exception.is_empty()
            && let Some((digest, record)) = logged_records(tree, at).into_iter().next()
            && record.error_type.is_some()
            && SpanErrorDigest::describe(&span.view, CountingRules::LATEST)
                .0
                .yields_to(&digest, false)
        {
            message_field = record.message_field;
            failure.take_from_log(record);
        }
        let is_postgres = PeerAttributes::read(&tree.spans[thrower].view)
            .values(PeerRole::DatabaseSystem)
            .any(|system| system.contains("postgres") || system == "cockroachdb");
        failure.name_reason(message_field, is_postgres);
        failure
    }

    fn take_from_log(&mut self, record: ErrorDescription) {
        let exception = record.error_type.unwrap_or_default();
        self.type_condition =
            record.type_field.map(|(field, _)| equals(&field.to_string(), &exception));
        self.message_condition =
            record.message_field.map(|field| template_condition(field, &record.template));
        (self.exception, self.message) = (exception.into(), keep_ends(&record.message));
        (self.template, self.is_on_inner_span) = (record.template, true);
        self.frame = record.locations.into_iter().next();
    }

    /// Failures with a well-known reason are alike, whatever else their messages say.
    fn name_reason(&mut self, message_field: Option<ErrorField>, is_postgres: bool) {
        let status_field = (!self.is_on_inner_span).then_some(ErrorField::StatusMessage);
        let texts = [
            (&*self.exception, None),
            (&*self.code, None),
            (&*self.message, message_field),
            (&*self.status, status_field),
            (self.root_cause.as_ref().map_or("", |(_, message)| &**message), None),
        ];
        let found = texts
            .into_iter()
            .find_map(|(text, field)| Some((find_reason(text, is_postgres)?, field)));
        if let Some((KnownReason { name, marker }, field)) = found {
            self.message_condition = field.map(|field| contains(field, &escape_regex(&marker)));
            (self.reason, self.template) = (name, String::new());
        }
    }

    /// The type, or without one the status, which may have IDs in it.
    pub(super) fn kind(&self) -> String {
        match (&*self.exception, &*self.reason) {
            ("", "") => format!("{} {}", self.code, message_template(&self.status)),
            (exception, reason) => format!("{exception} {reason}"),
        }
    }

    pub(super) fn mentions_timeout(&self) -> bool {
        let text = format!("{} {} {}", self.exception, self.message, self.status).to_lowercase();
        TIMEOUT_WORDS.iter().any(|word| text.contains(word))
    }
}

fn contains(field: ErrorField, regex: &str) -> String {
    format!("{field} =~ {}", Static::string(&format!("(?s).*{regex}.*")))
}

/// A template may have joined several lines with spaces.
fn template_condition(field: ErrorField, template: &str) -> String {
    let regex = id_pattern(template).unwrap_or_else(|| escape_regex(template));
    contains(field, &regex.replace(' ', r"\s+"))
}

/// Cuts a long first line in its middle: drivers put the reason after the whole statement.
fn keep_ends(text: &str) -> Arc<str> {
    let line = text.lines().next().unwrap_or_default();
    if line.len() <= TEXT_BYTES_MAX {
        return truncate_text(text).into();
    }
    let half = TEXT_BYTES_MAX / 2 - "...".len();
    let head = String::from_iter(line.char_indices().take_while(|of| of.0 < half).map(|of| of.1));
    let tail = (line.len() - half..line.len()).find_map(|start| line.get(start..));
    format!("{head}...{}", tail.unwrap_or_default()).into()
}

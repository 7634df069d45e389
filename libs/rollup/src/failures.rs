//! The series of failures, and what a builder needs to count them.

use std::sync::Arc;

use clew_model::otlp::SpanView;
use clew_model::semconv::{
    self, CountingRules, ErrorFingerprint, LogRecordDigest, ResourceAttributes, SpanErrorDigest,
};
use clew_model::{SpanId, Trace, TraceId};

use crate::builder::truncate_text;
use crate::dimensions::Dimensions;
use crate::identity::{RequestClass, ServiceIdentity};

/// Failures that began in the same operation, with the same error.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FailureSeries {
    /// If the root of the trace is missing, the topmost span above the failure stands in for it.
    pub class: RequestClass,
    pub service: ServiceIdentity,
    pub operation: Arc<str>,
    /// The server that was called and sent no span, or empty.
    pub peer: Arc<str>,
    /// `None` if the series exceeded a limit.
    pub fingerprint: Option<ErrorFingerprint>,
    /// The version of the service, or empty.
    pub version: Arc<str>,
    /// Only the sampling weight.
    pub dimensions: Dimensions,
}

/// A fingerprint and a version as one name of a series.
pub(crate) fn error_name(fingerprint: Option<ErrorFingerprint>, version: &str) -> String {
    fingerprint
        .map(|fingerprint| format!("{fingerprint} {}", truncate_text(version)))
        .unwrap_or_default()
}

/// The [`error_name`] of the same fingerprint with an empty version.
pub(crate) fn without_version(name: &str) -> &str {
    name.split_inclusive(' ').next().unwrap_or_default()
}

pub(crate) fn split_error_name(name: &str) -> (Option<ErrorFingerprint>, &str) {
    let (fingerprint, version) = name.split_once(' ').unwrap_or_default();
    (ErrorFingerprint::parse(fingerprint), version)
}

#[derive(Debug)]
pub(crate) struct FailedSpan {
    pub(crate) position: usize,
    pub(crate) error: SpanErrorDigest,
    pub(crate) version: String,
}

/// What the failed spans and the log records of a trace say. No index has this.
#[derive(Debug)]
pub struct TraceErrors {
    pub trace_id: TraceId,
    rules: CountingRules,
    /// By position.
    pub(crate) failed: Vec<FailedSpan>,
    /// Each with the span that logged it.
    pub(crate) records: Vec<(SpanId, LogRecordDigest)>,
}

impl TraceErrors {
    pub const fn new(trace_id: TraceId, rules: CountingRules) -> TraceErrors {
        TraceErrors { trace_id, rules, failed: Vec::new(), records: Vec::new() }
    }

    /// Adds a failed span with its encoded resource. Positions must ascend.
    pub fn add_span(&mut self, position: usize, span: &SpanView<'_>, resource: &[u8]) {
        let version =
            semconv::version(&ResourceAttributes::read(resource), span).unwrap_or_default();
        let version = truncate_text(&version).to_owned();
        self.failed.push(FailedSpan {
            position,
            error: SpanErrorDigest::describe(span, self.rules).0,
            version,
        });
        // A trace that was fetched from Clew and sent again has its records as events.
        span.span().into_iter().for_each(|id| self.add_records(id, span));
    }

    /// Adds the records in some [carriers](clew_model::logs).
    pub fn add_carriers(&mut self, carriers: &Trace) {
        for carrier in
            carriers.spans.iter().filter_map(|carrier| SpanView::parse(&carrier.bytes).ok())
        {
            carrier.parent().into_iter().for_each(|span| self.add_records(span, &carrier));
        }
    }

    /// Adds the log records among the events of `holder`.
    pub fn add_records(&mut self, span: SpanId, holder: &SpanView<'_>) {
        let (events, rules) = (holder.events().map_while(Result::ok), self.rules);
        let records = events.filter_map(|event| LogRecordDigest::read(&event, rules));
        self.records.extend(records.map(|record| (span, record)));
    }
}

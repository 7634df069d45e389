//! The fourth stage: what spans add to a cause that rollups found.
//!
//! 1. The caller fetches an [`EvidenceSample`] of whole traces, and [measures](observe) in each the
//!    visits or calls that the cause is about.
//! 2. These are [divided](sample) into affected and normal ones, by what is usual in the baseline.
//! 3. The two groups are compared: their [attributes](contrast), [where their time is](breakdown),
//!    and their [exceptions].
//! 4. Typical members become [examples], and the findings a [query].

mod attributes;
mod breakdown;
mod contrast;
mod examples;
mod exceptions;
mod hosts;
mod observation;
mod query;
mod sample;
mod statements;
mod table;
pub(crate) mod tree;

use std::sync::Arc;

pub use clew_api::diagnose::AttributeOwner;
use clew_model::{SpanId, TraceId};

pub use self::hosts::note_shared_hosts;
pub use self::observation::{SpanObservation, observe};
pub use self::query::{candidate_query, suspect_query};
pub use self::sample::EvidenceSample;
use self::sample::SampleGroups;
use crate::diagnosis::{Cause, CauseKind, CauseUnit, EndpointName};

/// An attribute value that affected requests have, but others do not.
#[derive(Debug, Clone, PartialEq)]
pub struct DistinguishingAttribute {
    /// The attribute in TraceQL syntax.
    pub attribute: String,
    pub value: String,
    /// The share of affected requests with this value, minus its share of the others.
    pub lift: f64,
    pub on: AttributeOwner,
    /// The service whose span has the value.
    pub service: Arc<str>,
    /// The share of requests with this value before and now, if it has clearly changed.
    pub frequency: Option<(f64, f64)>,
}

/// A span in a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanLocation {
    pub trace_id: TraceId,
    pub span_id: SpanId,
}

/// Details about a cause that only spans have. Rollups lack them, so the caller fills them in.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SpanEvidence {
    /// Distinguishing attribute values, the most useful first.
    pub only: Vec<DistinguishingAttribute>,
    /// Whether the first two values are needed together.
    pub combination: bool,
    /// The type of the exception that accounts for most of the additional failures.
    pub exception: String,
    /// Its message in a typical failure.
    pub message: String,
    /// The endpoints of the sampled requests that have this exception.
    pub failed_endpoints: Vec<EndpointName>,
    /// The type and the message of the innermost exception that it wraps.
    pub root_cause: Option<(String, String)>,
    /// The top frame of the application in its stack trace, with file and line.
    pub frame: Option<String>,
    /// The host that nearly all affected spans ran on.
    pub host: Option<Arc<str>>,
    /// The same with the number of services that got slower there, if there are several.
    pub shared_host: Option<(Arc<str>, usize)>,
    /// The status message or code of that failure.
    pub status: String,
    /// Its status code, such as `HTTP 429`.
    pub code: String,
    /// Whether a server that sends spans has none for the failed calls.
    pub is_unanswered: bool,
    /// The query that has most of the added time, calls or failures.
    pub statement: String,
    /// Whether the added time of calls passes before the server's span begins.
    pub waits_for_server: bool,
    /// The duration after which the failed spans give up, if they time out.
    pub timeout_ms: Option<f64>,
    /// Whether the calls are repeated after they have failed.
    pub retried: bool,
    /// The name of a span within the visit or call that has most of the added time.
    pub slow_span: Option<Arc<str>>,
    /// TraceQL that finds the affected spans.
    pub query: String,
    /// The affected spans, with their numbers.
    pub figures: crate::report::CauseFigures,
    /// The span to look at in a typical affected request.
    pub bad_example: Option<SpanLocation>,
    /// The same span in a normal request of the same kind.
    pub normal_example: Option<SpanLocation>,
    /// Traces with the cause, starting with the example.
    pub slow_traces: Vec<TraceId>,
    /// Traces without it, starting with the example.
    pub normal_traces: Vec<TraceId>,
}

impl Cause {
    /// The kind that decides what is measured. A consumer that has stopped has no lag to measure.
    fn sampled_kind(&self) -> CauseKind {
        match (self.kind, self.unit) {
            (CauseKind::Queue, CauseUnit::PerMinute) => CauseKind::Traffic,
            (kind, _) => kind,
        }
    }
}

/// Adds to a cause what its sample shows. A service that turns out to wait for connections becomes a
/// cause of the kind [`CauseKind::Wait`].
pub fn add_evidence(cause: &mut Cause, sample: &EvidenceSample) {
    let mut groups = SampleGroups::new(cause.sampled_kind(), sample);
    exceptions::describe_failures(cause, sample, &mut groups);
    let finding = contrast::find_attributes(cause.sampled_kind(), sample, &groups);
    // From here on, only those count that the finding explains. The rest are outliers.
    groups.affected.retain(|observation| finding.covers(observation));
    if cause.kind == CauseKind::MoreCalls && !finding.conditions.is_empty() {
        // Sums cannot tell a few requests with many more calls from many with a few more.
        let comparable = groups.comparable(&sample.now);
        let covered = comparable.iter().filter(|observation| finding.covers(observation)).count();
        cause.extent.limit_to(sample::share(covered.max(1), comparable.len()));
    }
    cause.found.host = hosts::common_host(&groups.affected);
    exceptions::describe_hangs(cause, &groups.affected);
    statements::name_statement(cause, &mut groups);
    let location = breakdown::locate_added_time(&groups);
    examples::choose_examples(cause, &groups, location.as_ref());
    query::select_spans(cause, &groups, &finding);
    cause.found.combination = finding.is_combination;
    cause.found.only = finding.attributes;
    let Some(typical) = groups.affected.first() else { return };
    if let Some(location) = location {
        location.apply_to(cause, &typical.namespace);
    }
    exceptions::blame_pool(cause, typical);
}

#[cfg(test)]
mod tests;

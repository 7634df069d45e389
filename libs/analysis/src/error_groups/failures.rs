//! Finds the failures in whole traces.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_coordinator::queries::export::ExportBatch;
use clew_coordinator::request::RequestRange;
use clew_diagnose::errors::{
    EntryPoint, ErrorGrouper, ErrorSite, FailedSpan, FailureExample, ParentRelation, SpanOutcome,
    find_entry_points, find_origins, truncate_name,
};
use clew_model::Trace;
use clew_model::otlp::SpanView;
use clew_model::otlp::view::{kind, status};
use clew_model::semconv::{PeerAttributes, PeerNaming, ResourceAttributes, SpanError};
use clew_query::TraceView;
use clew_rollup::{truncate_text, without_ids};

use super::SamplingStratum;
use super::filters::type_condition;

/// Which failures count.
pub(super) struct FailureReader {
    pub(super) range: RequestRange,
    pub(super) stratum: SamplingStratum,
    pub(super) naming: PeerNaming,
}

impl FailureReader {
    /// Counts the failures of whole traces, each of which stands for `sample_weight` traces.
    pub(super) fn count_failures(
        &self,
        batch: ExportBatch,
        sample_weight: f64,
        grouper: &mut ErrorGrouper,
    ) {
        for (id, spans) in batch.traces {
            let weighted = spans.into_iter().map(|span| (span.span, span.weight * sample_weight));
            let (spans, weights): (Vec<_>, Vec<f64>) = weighted.unzip();
            self.count_trace_failures(&Trace { id, spans }, &weights, grouper);
        }
    }

    fn count_trace_failures(&self, trace: &Trace, weights: &[f64], grouper: &mut ErrorGrouper) {
        // The export has parsed the same bytes.
        let Ok(view) = TraceView::new(trace) else { return };
        let spans = view.spans().iter().enumerate();
        let outcomes: Vec<_> = spans.map(|(at, span)| outcome(span, view.parent(at))).collect();
        let entries = find_entry_points(&outcomes);
        let mut is_answered = vec![false; outcomes.len()];
        for server in outcomes.iter().filter(|span| span.role == ParentRelation::Server) {
            server.parent.into_iter().for_each(|client| is_answered[client] = true);
        }
        // Each resource is read once: it may have thousands of attributes.
        let mut resources = BTreeMap::new();
        let mut service_and_version = |at: usize| {
            let record = &trace.spans[at].resource;
            let read = || {
                let resource = ResourceAttributes::read(&record.bytes);
                (
                    truncate_name(resource.service()),
                    resource.version().as_deref().map(truncate_name),
                )
            };
            resources.entry(Arc::as_ptr(record)).or_insert_with(read).clone()
        };
        for at in find_origins(&outcomes) {
            let (span, entry) = (&view.spans()[at], &view.spans()[entries[at]]);
            let start = match span.start_unix_nanos {
                0 => view.summary().start.0,
                start => start,
            };
            let (service, version) = service_and_version(at);
            if !(self.range.start.0..=self.range.end.0).contains(&start)
                || !self.stratum.contains(&service)
            {
                continue;
            }
            let error = SpanError::read(span);
            let (error_type, message) = (error.error_type(), error.message());
            let is_call = matches!(span.kind, kind::CLIENT | kind::PRODUCER);
            let peer = (is_call && !is_answered[at])
                .then(|| PeerAttributes::read(span).peer(&service, self.naming));
            grouper.add(FailedSpan {
                site: ErrorSite {
                    service,
                    operation: operation_name(span),
                    peer: peer.flatten().map(|(_, name)| truncate_text(name).to_owned()),
                    exception_type: error_type.as_ref().map(|of| truncate_name(&of.text)),
                },
                message: message.as_ref().map_or("", |of| &of.text),
                span: FailureExample {
                    start_nanos: start,
                    trace_id: trace.id.0,
                    span_id: span.span().map_or([0; 8], |id| id.0),
                },
                weight: weights[at],
                version,
                entry_point: EntryPoint {
                    service: service_and_version(entries[at]).0,
                    operation: operation_name(entry),
                },
                type_condition: error_type.as_ref().and_then(type_condition),
                message_field: message.as_ref().map(|of| of.field),
            });
        }
    }
}

fn outcome(span: &SpanView<'_>, parent: Option<usize>) -> SpanOutcome {
    let role = match span.kind {
        kind::SERVER => ParentRelation::Server,
        kind::CONSUMER => ParentRelation::Consumer,
        _ => ParentRelation::Other,
    };
    SpanOutcome { parent, role, failed: span.status_code == status::ERROR }
}

fn operation_name(span: &SpanView<'_>) -> String {
    truncate_name(&without_ids(span.name))
}

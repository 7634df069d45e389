//! Finds the failures in whole traces.

use clew_diagnose::errors::{
    EntryPoint, ErrorGrouper, ErrorSite, FailedSpan, FailureExample, SpanOutcome, SpanRole,
    find_entry_points, find_origins, truncate_name,
};
use clew_model::Trace;
use clew_model::otlp::SpanView;
use clew_model::otlp::view::{kind, status};
use clew_model::trace::SERVICE_NAME;
use clew_query::{SpanRef, TraceView, count_trace, span_values};
use clew_rollup::{
    FamilySet, RollupBuilder, RollupOptions, RollupSelection, RollupSeries, SeriesFamily,
    without_ids,
};
use clew_traceql::{AttributeScope, SpanValues};

use super::SamplingStratum;
use super::conventions::{SpanError, to_text};
use crate::queries::export::ExportBatch;
use crate::request::RequestRange;

/// The resource attributes with the version of a service, by priority.
const VERSION_ATTRIBUTES: [&str; 3] =
    ["service.version", "container.image.tag", "container.image.tags"];

/// Which failures count.
pub(super) struct FailureReader {
    pub(super) range: RequestRange,
    pub(super) stratum: SamplingStratum,
    pub(super) options: RollupOptions,
}

impl FailureReader {
    /// Counts the failures of whole traces, each of which stands for `sample_weight` traces.
    pub(super) fn count_failures(
        &self,
        batch: ExportBatch,
        sample_weight: f64,
        grouper: &mut ErrorGrouper,
    ) {
        let families = FamilySet::from_slice(&[SeriesFamily::Calls]);
        let mut calls = RollupBuilder::new(RollupSelection { families, ..RollupSelection::ALL })
            .with_options(self.options.clone());
        for (id, spans) in batch.traces {
            let weighted = spans.into_iter().map(|span| (span.span, span.weight * sample_weight));
            let (spans, weights): (Vec<_>, Vec<f64>) = weighted.unzip();
            self.count_trace_failures(&Trace { id, spans }, &weights, &mut calls, grouper);
        }
    }

    fn count_trace_failures(
        &self,
        trace: &Trace,
        weights: &[f64],
        calls: &mut RollupBuilder,
        grouper: &mut ErrorGrouper,
    ) {
        // The export has parsed the same bytes.
        let Ok(view) = TraceView::new(trace) else { return };
        let spans = view.spans().iter().enumerate();
        let outcomes: Vec<_> = spans.map(|(at, span)| outcome(span, view.parent(at))).collect();
        let entries = find_entry_points(&outcomes);
        let mut is_answered = vec![false; outcomes.len()];
        for server in outcomes.iter().filter(|span| span.role == SpanRole::Server) {
            server.parent.into_iter().for_each(|client| is_answered[client] = true);
        }
        for at in find_origins(&outcomes) {
            let spans = span_values(&view, at).zip(span_values(&view, entries[at]));
            let Some((span, entry)) = spans else { continue };
            let start = match span.span().start_unix_nanos {
                0 => view.summary().start.0,
                start => start,
            };
            let service = service_name(&span);
            if !(self.range.start.0..=self.range.end.0).contains(&start)
                || !self.stratum.contains(&service)
            {
                continue;
            }
            let error = SpanError::new(&span);
            let (exception_type, type_condition) = error.exception_type().unzip();
            let (message, message_field) = error.message().unzip();
            let is_call = matches!(span.span().kind, kind::CLIENT | kind::PRODUCER);
            let peer = (is_call && !is_answered[at]).then(|| peer_name(trace, at, calls));
            grouper.add(FailedSpan {
                site: ErrorSite {
                    service,
                    operation: operation_name(&span),
                    peer: peer.flatten(),
                    exception_type,
                },
                message: message.as_deref().unwrap_or_default(),
                span: FailureExample {
                    start_nanos: start,
                    trace_id: trace.id.0,
                    span_id: span.span().span().map_or([0; 8], |id| id.0),
                },
                weight: weights[at],
                version: VERSION_ATTRIBUTES.iter().find_map(|name| resource_text(&span, name)),
                entry_point: EntryPoint {
                    service: service_name(&entry),
                    operation: operation_name(&entry),
                },
                type_condition,
                message_field,
            });
        }
    }
}

fn outcome(span: &SpanView<'_>, parent: Option<usize>) -> SpanOutcome {
    let role = match span.kind {
        kind::SERVER => SpanRole::Server,
        kind::CONSUMER => SpanRole::Consumer,
        _ => SpanRole::Other,
    };
    SpanOutcome { parent, role, failed: span.status_code == status::ERROR }
}

fn resource_text(span: &SpanRef<'_, '_>, name: &str) -> Option<String> {
    let text = match span.attribute(AttributeScope::Resource, name)? {
        clew_traceql::Static::Array(values) => to_text(values.first()?),
        value => to_text(&value),
    };
    text.map(|text| truncate_name(&text))
}

fn service_name(span: &SpanRef<'_, '_>) -> String {
    resource_text(span, SERVICE_NAME).unwrap_or_default()
}

fn operation_name(span: &SpanRef<'_, '_>) -> String {
    truncate_name(&without_ids(span.span().name))
}

/// The name that the service map has for the server of a call: that of a rollup of its span alone.
fn peer_name(trace: &Trace, at: usize, calls: &mut RollupBuilder) -> Option<String> {
    let counted = count_trace(&Trace { id: trace.id, spans: vec![trace.spans[at].clone()] }, calls);
    let rollup = calls.take();
    counted.ok()?;
    rollup.minutes().flat_map(|(_, cells)| cells).find_map(|(series, _)| match series {
        RollupSeries::Call { server, .. } => Some(server.name.to_string()),
        _ => None,
    })
}

//! Counts the failures of a trace, each in the span where it began.

use clew_model::semconv::LogRecordDigest;
use clew_model::{SpanId, TraceId};

use super::{InternedSeries, RollupBuilder};
use crate::exemplars::FailureExemplar;
use crate::failures::{FailedSpan, TraceErrors};
use crate::identity::RequestKind;
use crate::keys::{SeriesKey, SeriesShape, ServiceCache};
use crate::minute::{Minute, to_minute};
use crate::series::{FailureSeries, error_name};
use crate::span::{RollupSpan, SERVER, ancestors, parent_of};

/// A failure of the trace that a builder has just counted.
#[derive(Debug)]
pub struct FailureOrigin {
    /// The position of the span.
    pub span: usize,
    /// The log record that names it, if any.
    pub record: Option<LogRecordDigest>,
    pub exemplar: FailureExemplar,
    pub minute: Minute,
    key: SeriesKey,
}

/// The time at which a failure counts. Unlike those of metrics, the minutes of error groups include
/// their start. The time stays within the span, by whose period its source is found.
fn counting_time(span: &RollupSpan) -> u64 {
    span.start.saturating_add(span.nanos.min(1))
}

impl RollupBuilder {
    /// An empty record of the errors of a trace, for the rules of this builder.
    pub const fn new_errors(&self, trace_id: TraceId) -> TraceErrors {
        TraceErrors::new(trace_id, self.options.rules)
    }

    /// Whether these spans must be counted [with their errors](RollupBuilder::add_failed_trace).
    pub fn needs_error_details(&self, spans: &[RollupSpan]) -> bool {
        self.selection.counts_failures(&self.options) && spans.iter().any(RollupSpan::failed)
    }

    /// Like [`RollupBuilder::add_trace`], and also counts failures. `ids` are those of the spans.
    pub fn add_failed_trace(
        &mut self,
        spans: &[RollupSpan],
        ids: &[SpanId],
        errors: &TraceErrors,
    ) -> Vec<FailureOrigin> {
        self.add_trace(spans);
        if !self.needs_error_details(spans) {
            return Vec::new();
        }
        let origins = self.find_origins(spans, &errors.failed, &self.walk.normalized);
        let records = self.choose_records(&origins, ids, errors);
        let mut is_answered = vec![false; spans.len()];
        let servers = (0..spans.len()).filter(|at| spans[*at].kind == SERVER);
        servers.filter_map(|at| parent_of(spans, at)).for_each(|client| is_answered[client] = true);
        let mut failures = Vec::with_capacity(origins.len());
        for (origin, record) in origins.into_iter().zip(records) {
            let (at, span) = (origin.position, &spans[origin.position]);
            let key = self.failure_key(spans, origin, record.as_ref(), is_answered[at]);
            let exemplar =
                FailureExemplar { start: span.start, trace_id: errors.trace_id, span_id: ids[at] };
            if let Some(minute) = self.selected_minute(counting_time(span), span.service) {
                let series = InternedSeries::Failure(self.failure_keys.intern(key));
                self.count(counting_time(span), span.service, series, 0, true, 0);
                self.cells.stats_mut((minute, series)).exemplars.add(exemplar);
            }
            failures.push(FailureOrigin {
                span: at,
                record,
                exemplar,
                minute: to_minute(counting_time(span)),
                key,
            });
        }
        failures
    }

    pub fn failure_series(&self, origin: &FailureOrigin) -> FailureSeries {
        origin.key.failure_series(self.texts.all(), &mut ServiceCache::default())
    }

    /// The number of the visit to which a span of the last trace belongs.
    pub fn visit_of(&self, span: usize) -> Option<u32> {
        self.walk.visit(span)
    }

    /// For each origin, the record that says more than its span. Those of other origins do not
    /// count.
    fn choose_records(
        &self,
        origins: &[&FailedSpan],
        ids: &[SpanId],
        errors: &TraceErrors,
    ) -> Vec<Option<LogRecordDigest>> {
        if errors.records.is_empty() {
            return vec![None; origins.len()];
        }
        let mut records = errors.records.clone();
        records.sort_unstable();
        let of_span = |at: usize| {
            let from = records.partition_point(|(span, _)| *span < ids[at]);
            records[from..]
                .iter()
                .take_while(move |(span, _)| *span == ids[at])
                .map(|(_, record)| *record)
        };
        let mut of_visit = vec![None; self.walk.visits.len()];
        for at in 0..ids.len() {
            if let Some(visit) = self.walk.visit(at)
                && origins.binary_search_by_key(&at, |origin| origin.position).is_err()
            {
                of_visit[visit as usize] = of_span(at).max().max(of_visit[visit as usize]);
            }
        }
        let choose = |FailedSpan { position, error, .. }: &&FailedSpan| {
            let nearby = self.walk.visit(*position).and_then(|visit| of_visit[visit as usize]);
            let own = of_span(*position).filter(|record| error.yields_to(record, true));
            own.chain(nearby.filter(|record| error.yields_to(record, false))).max()
        };
        origins.iter().map(choose).collect()
    }

    fn failure_key(
        &mut self,
        spans: &[RollupSpan],
        origin: &FailedSpan,
        record: Option<&LogRecordDigest>,
        is_answered: bool,
    ) -> SeriesKey {
        let (at, span) = (origin.position, &spans[origin.position]);
        let visit = self.walk.visit(at).filter(|_| !self.walk.roots.is_empty());
        let (entry, entry_name, kind) = match visit {
            Some(visit) => self.classes[self.walk.visits[visit as usize].class.0],
            None => {
                let top = &spans[ancestors(spans, at).last().unwrap_or(at)];
                (top.service, top.name, RequestKind::User)
            }
        };
        let peer = span.peer.filter(|_| span.is_call() && !is_answered);
        let peer = peer.map_or_else(|| self.intern_text(""), |peer| peer.name);
        let error =
            self.intern_whole(&error_name(Some(origin.error.fingerprint(record)), &origin.version));
        let ((entry, entry_qualifier), (service, qualifier)) =
            (self.service_names(entry), self.service_names(span.service));
        let weight = self.weight_dimension(span);
        let names = [
            entry,
            entry_name,
            service,
            qualifier,
            span.name,
            peer,
            error,
            entry_qualifier,
            weight,
        ];
        SeriesKey::new(SeriesShape::Failure(kind), names.map(|name| name.0))
    }
}

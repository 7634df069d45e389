//! TraceQL metrics: aggregates of the spans that a query selects, over time.
//!
//! A leaf counts the spans of traces that are not split, from the index alone if possible. For
//! split traces, it returns only the IDs of those that may count. The root fetches these traces and
//! [counts](QueryEngine::metrics_from_traces) them as a whole. So every span counts once, wherever
//! it is stored and however often it was sent. Partial results can be
//! [merged](PartialMetrics::merge) in any order, and become [series](PartialMetrics::finish) at the
//! end.

mod accumulator;
mod bucket;
mod cells;
mod columns;
mod compare;
mod counted_spans;
mod counts;
mod error;
mod evaluator;
mod exemplars;
mod finalize;
mod from_rollup;
mod lanes;
mod partition;
mod plan;
mod rows;
mod sample_buffer;
mod scan;
mod sketch;
mod spans;
mod stored_values;
mod wire;

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::{TimeInterval, Trace, TraceId, UnixNanos};
use clew_proto::query::v1::Inspected;
use clew_runtime::memory_budget;
use futures::stream::{self, StreamExt};
use parking_lot::Mutex;

pub(crate) use self::counted_spans::CountedSpanIds;
use self::counts::SpanAggregates;
use self::error::MetricsEvalError;
pub use self::evaluator::{MetricsEvaluator, SeriesOptions};
pub(crate) use self::from_rollup::aggregate_rollup;
pub use self::partition::GroupPartition;
pub use self::plan::MetricsPlan;
pub use self::rows::SourceMetrics;
pub(crate) use self::rows::aggregate_source;
use self::spans::aggregate_trace;
pub(crate) use self::stored_values::{MissingValues, StoredColumn};
use crate::QueryError;
use crate::engine::{LeafOutcome, QueryEngine, QueryMeter, add_inspected, failures};
use crate::memory_size::traces_bytes;
use crate::search::trace_match::TraceEvalError;
use crate::source::SpanSource;
use crate::split::split_set::trace_ids;

/// One more source is read at a time for this much memory of a partition.
const PARTITION_BYTES_PER_SOURCE: usize = 8 << 20;

/// A partial result of a metrics query.
#[derive(Debug, Clone)]
pub struct PartialMetrics {
    plan: MetricsPlan,
    counts: SpanAggregates,
    /// Split traces that may count.
    pub split: Vec<TraceId>,
    counted_spans: CountedSpanIds,
    pub inspected: Inspected,
    /// The period in which only the spans that sampling has left were counted, if there is one.
    pub thinned: TimeInterval,
}

impl PartialMetrics {
    pub fn empty(plan: &MetricsPlan) -> PartialMetrics {
        PartialMetrics {
            plan: plan.clone(),
            counts: SpanAggregates::empty(plan),
            split: Vec::new(),
            counted_spans: CountedSpanIds::default(),
            inspected: Inspected::default(),
            thinned: TimeInterval::default(),
        }
    }

    /// The traces with a span that was counted twice. The query has to be repeated
    /// [without](MetricsPlan::with_split) them.
    pub fn double_counted_traces(&self) -> Vec<TraceId> {
        self.counted_spans.double_counted_traces()
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> u64 {
        let split = size_of_val::<[TraceId]>(&self.split);
        (self.counts.bytes() + self.counted_spans.bytes() + split) as u64
    }

    /// Merges another partial result into this one.
    ///
    /// # Errors
    /// [`QueryError`] if there are too many series or values.
    pub fn merge(&mut self, other: PartialMetrics) -> Result<(), QueryError> {
        self.split.extend(other.split);
        self.thinned = self.thinned.covering(other.thinned);
        self.counted_spans.merge(other.counted_spans);
        add_inspected(&mut self.inspected, &other.inspected);
        self.counts.merge(&self.plan, other.counts)
    }
}

impl QueryEngine {
    /// Runs a metrics query on the sources.
    ///
    /// # Errors
    /// [`QueryError`] if the query fails as a whole. Sources that cannot be read are reported in
    /// the outcome.
    pub async fn metrics(
        &self,
        sources: &[Arc<dyn SpanSource>],
        plan: &MetricsPlan,
    ) -> Result<LeafOutcome<PartialMetrics>, QueryError> {
        let meter = Mutex::new(QueryMeter::new(&self.limits, sources));
        let mut failed = BTreeMap::new();
        let mut partial = PartialMetrics::empty(plan);
        let mut reservation = memory_budget::new_reservation();
        let range = plan.selection().range;
        let is_needed = |at: &usize| {
            let info = sources[*at].info();
            !plan.is_empty()
                && (!plan.is_single_filter() || range.overlaps(info.min_time, info.max_time))
        };
        let mut needed: Vec<usize> = (0..sources.len()).filter(is_needed).collect();
        // Oldest first, because appending to a series is cheaper than prepending.
        needed.sort_by_key(|at| sources[*at].info().min_time);
        let meter = &meter;
        let mut responses = stream::iter(needed)
            .map(|at| async move {
                (at, self.metrics_from_source(sources[at].as_ref(), plan, meter).await)
            })
            .buffer_unordered(
                plan.concurrency(PARTITION_BYTES_PER_SOURCE, self.limits.sources_at_once),
            );
        while let Some((at, result)) = responses.next().await {
            match result {
                Ok((SourceMetrics { counts, split, counted_spans, .. }, thinned)) => {
                    if let Some(period) = thinned
                        && range.overlaps(UnixNanos(period.start), UnixNanos(period.end))
                    {
                        partial.thinned = partial.thinned.covering(period);
                    }
                    partial.split.extend(split);
                    partial.counted_spans.merge(counted_spans);
                    partial.counts.merge(plan, counts)?;
                    reservation.set(partial.bytes()).await?;
                }
                Err(error) => {
                    failed.insert(at, error.into_source_error()?);
                }
            }
        }
        drop(responses);
        partial.inspected = meter.lock().snapshot();
        Ok(LeafOutcome { response: partial, failed: failures(sources, failed) })
    }

    /// Runs the query on one source. Traces that its index cannot evaluate are decoded. Also returns
    /// the period in which the counts lack what sampling has removed.
    async fn metrics_from_source(
        &self,
        source: &dyn SpanSource,
        plan: &MetricsPlan,
        meter: &Mutex<QueryMeter<'_>>,
    ) -> Result<(SourceMetrics, Option<TimeInterval>), QueryError> {
        let mut partial = source.aggregate_metrics(plan).await?;
        meter.lock().record_counted(partial.rows);
        let mut reservation = memory_budget::new_reservation();
        for ordinals in partial.undecided.chunks(self.limits.batch_traces_max.max(1)) {
            let traces = source.fetch(ordinals).await?;
            reservation.set(traces_bytes(&traces)).await?;
            meter.lock().record_decoded(&traces)?;
            let weights = match plan.is_as_stored() {
                true => Vec::new(),
                false => source.weights(&trace_ids(&traces)).await?,
            };
            let part = self.aggregate_traces(traces, weights, plan, &source.info().name).await?;
            partial.counts.merge(plan, part)?;
        }
        let thinned = if partial.is_from_rollup { None } else { source.thinned_period().await? };
        Ok((partial, thinned))
    }

    /// Counts whole, merged traces: the last step, for the split traces that the root has fetched.
    /// `weights` has the weights of traces that were kept by downsampling.
    ///
    /// # Errors
    /// [`QueryError`] if the query cannot be evaluated on the data, a trace is damaged, or a limit
    /// is exceeded.
    pub async fn metrics_from_traces(
        &self,
        traces: Vec<Trace>,
        weights: &BTreeMap<TraceId, u64>,
        plan: &MetricsPlan,
    ) -> Result<PartialMetrics, QueryError> {
        let mut meter = QueryMeter::new(&self.limits, &[]);
        meter.record_decoded(&traces)?;
        let name = Arc::from("gathered traces");
        let weight = |trace: &Trace| weights.get(&trace.id).copied().unwrap_or(1);
        let weights = traces.iter().map(weight).collect();
        let counts = self.aggregate_traces(traces, weights, plan, &name).await?;
        Ok(PartialMetrics { counts, inspected: meter.finish(), ..PartialMetrics::empty(plan) })
    }

    async fn aggregate_traces(
        &self,
        traces: Vec<Trace>,
        weights: Vec<u64>,
        plan: &MetricsPlan,
        source: &Arc<str>,
    ) -> Result<SpanAggregates, QueryError> {
        let (plan, source) = (plan.clone(), Arc::clone(source));
        let count = move || {
            let mut counts = SpanAggregates::empty(&plan);
            let weights = weights.into_iter().chain(std::iter::repeat(1));
            for (trace, weight) in traces.iter().zip(weights) {
                aggregate_trace(trace, weight, &plan, &mut counts).map_err(
                    |error| match error {
                        MetricsEvalError::Query(error) => error,
                        MetricsEvalError::Evaluate(TraceEvalError::Evaluate(error)) => {
                            QueryError::Evaluate(error)
                        }
                        MetricsEvalError::Evaluate(TraceEvalError::Damaged(error)) => {
                            QueryError::Damaged {
                                source_name: Arc::clone(&source),
                                reason: error.to_string(),
                            }
                        }
                    },
                )?;
            }
            Ok(counts)
        };
        self.tasks.compute(count).await?
    }
}

//! TraceQL metrics: aggregates of the spans that a query selects, over time.
//!
//! A leaf counts the spans of traces that are not split, from the index alone if possible. For
//! split traces, it returns only the IDs of those that may count. The root fetches these traces and
//! [counts](QueryEngine::metrics_from_traces) them as a whole. So every span counts once, wherever
//! it is stored and however often it was sent. Partial results can be
//! [merged](PartialMetrics::merge) in any order, and become [series](PartialMetrics::finish) at the
//! end.

mod accumulator;
mod count_scaler;
mod rollup_selection;

mod bucket;
mod cells;

mod compare;
mod counted_spans;
mod counts;
mod estimate;
mod evaluator;
mod exemplars;
mod finalize;
mod from_rollup;
mod group_series;
mod lanes;
mod packed_groups;
mod partition;
mod plan;
mod rows;
mod sample_buffer;
mod scan;
mod series_wire;
mod sketch;
mod spans;
mod stored_values;
mod wire;

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::{TimeInterval, Trace, TraceId, UnixNanos};
use clew_proto::query::v1::Inspected;
use clew_runtime::memory_budget;
use futures::FutureExt;
use futures::stream::{self, StreamExt};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

pub(crate) use self::counted_spans::CountedSpanIds;
use self::counts::SpanAggregates;
pub use self::estimate::{MatchedSpans, RollupEstimator};
pub use self::evaluator::{MetricsEvaluator, SeriesOptions};
pub(crate) use self::from_rollup::aggregate_block_rollup;
pub use self::partition::GroupPartition;
pub use self::plan::MetricsPlan;
pub(crate) use self::plan::is_local_filter;
pub use self::rows::SourceMetrics;
pub(crate) use self::rows::aggregate_source;
use self::spans::aggregate_trace;
pub(crate) use self::stored_values::{MissingValues, StoredColumn};
use crate::QueryError;
use crate::engine::{LeafOutcome, QueryEngine, QueryMeter, add_inspected, failures};
use crate::error::GATHERED_TRACES;
use crate::memory_size::traces_bytes;
use crate::source::block::MetricsCacheSlot;
use crate::source::info::COLUMN_BYTES_PER_SPAN;
use crate::source::{SpanSource, downsampling_weights};

/// One more source is read at a time for this much memory of a partition.
const PARTITION_BYTES_PER_SOURCE: usize = 8 << 20;

/// The memory for each span of a source if values come from posting lists or pages.
const VALUE_BYTES_PER_SPAN: u64 = 1_024;

/// By its timestamp, a log record precedes its span by no more than this.
const LOG_LEAD_NANOS: u64 = 60_000_000_000;

/// A sample takes this many adjacent traces at a time, because they share a page.
const SAMPLED_RUN_TRACES: usize = 16;

/// A sample decodes at least about this many traces of a source, or all that it has.
const SAMPLED_TRACES_MIN: usize = 2 * SAMPLED_RUN_TRACES;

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

    /// The traces with a span that was counted twice, or without its log records. The query has to
    /// be repeated [without](MetricsPlan::with_split) them.
    pub fn take_double_counted_traces(&mut self) -> Vec<TraceId> {
        let mut traces = std::mem::take(&mut self.counted_spans).double_counted_traces();
        traces.append(&mut self.split);
        traces
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> u64 {
        let split = size_of_val::<[TraceId]>(&self.split);
        (self.counts.bytes() + self.counted_spans.bytes() + split) as u64
    }

    /// Merges the result of the same query for a [part](clew_block::StepGrid::clip) of the steps.
    ///
    /// # Errors
    /// As [`PartialMetrics::merge`].
    pub fn merge_clipped(&mut self, mut part: PartialMetrics) -> Result<(), QueryError> {
        if part.plan.grid() != self.plan.grid() {
            part.counts.add_pending(&part.plan)?;
            part.counts.shift(&self.plan, self.plan.grid().step_at(part.plan.grid().after() + 1));
        }
        self.merge(part)
    }

    /// Takes the exemplars of another result, but not its counts.
    pub fn merge_exemplars(&mut self, other: PartialMetrics) {
        add_inspected(&mut self.inspected, &Inspected { spans: 0, ..other.inspected });
        self.counts.exemplars.merge(other.counts.exemplars);
    }

    pub fn has_exemplars(&self) -> bool {
        self.counts.exemplars.bytes() > 0
    }

    /// Counts the spans that are exemplars, so that each of them has a series.
    ///
    /// # Errors
    /// As [`PartialMetrics::merge`].
    pub fn count_exemplars(&mut self) -> Result<(), QueryError> {
        self.counts.exemplars.clone().into_exemplars().try_for_each(|span| {
            self.counts.accumulator.add(
                &span.group,
                self.plan.grid().step_at(span.start),
                span.value,
                1,
            )
        })
    }

    /// Turns the counts of a sample into an [estimate](PartialMetrics::is_estimate). `factors` has, for
    /// each step, the number of spans that a counted one stands for.
    ///
    /// # Errors
    /// As [`PartialMetrics::merge`].
    pub fn scale(&mut self, factors: &[f64]) -> Result<(), QueryError> {
        self.counts.add_pending(&self.plan)?;
        self.counts.accumulator.scale(|step| factors.get(step as usize).copied().unwrap_or(1.0))
    }

    /// Removes and returns the groups whose hash is below `end`. If the query is not partitioned,
    /// this returns a copy of the whole result, because every range of hashes needs it.
    fn take_groups_below(&mut self, end: u64) -> Result<PartialMetrics, QueryError> {
        if self.counts.accumulator.partition().is_none() {
            return Ok(self.clone());
        }
        let mut part = PartialMetrics::empty(&self.plan);
        part.counts.accumulator = self.counts.accumulator.take_below(end)?;
        part.counts.exemplars = self.counts.exemplars.clone();
        Ok(part)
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
                && (plan.reads_outside_steps()
                    || info.overlaps(range)
                    || has_later_logs(sources[*at].as_ref(), plan))
        };
        let mut needed: Vec<usize> = (0..sources.len()).filter(is_needed).collect();
        // Oldest first, because appending to a series is cheaper than prepending.
        needed.sort_by_key(|at| sources[*at].info().min_time);
        let (meter, decoding) = (&meter, &Semaphore::new(self.limits.sources_at_once.max(1)));
        let bytes_per_span =
            if plan.needs_only_columns() { COLUMN_BYTES_PER_SPAN } else { VALUE_BYTES_PER_SPAN };
        let mut responses = stream::iter(needed)
            .map(|at| async move {
                (at, self.metrics_from_source(sources[at].as_ref(), plan, meter, decoding).await)
            })
            .buffer_unordered(plan.concurrency(
                PARTITION_BYTES_PER_SOURCE,
                self.limits.concurrency(sources, bytes_per_span),
            ));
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

    /// Runs the query on one source, unless it has cached the result. Also returns the period in
    /// which the counts lack what sampling has removed.
    async fn metrics_from_source(
        &self,
        source: &dyn SpanSource,
        plan: &MetricsPlan,
        meter: &Mutex<QueryMeter<'_>>,
        decoding: &Semaphore,
    ) -> Result<(SourceMetrics, Option<TimeInterval>), QueryError> {
        let Some(block) = source.as_block() else {
            return Ok((self.count_source(source, plan, meter, decoding).await?, None));
        };
        let partial = match MetricsCacheSlot::find(block, plan).boxed().await? {
            None => self.count_source(source, plan, meter, decoding).await?,
            Some(slot) => match slot.get(plan).await? {
                Some(cached) => cached,
                None => self
                    .count_source(source, plan, meter, decoding)
                    .await
                    .inspect(|counted| slot.put(plan, counted))?,
            },
        };
        let thinned =
            if partial.is_from_rollup { None } else { block.thinned_period().boxed().await? };
        Ok((partial, thinned))
    }

    /// Counts by the index of a source, and decodes the traces that it cannot evaluate.
    async fn count_source(
        &self,
        source: &dyn SpanSource,
        plan: &MetricsPlan,
        meter: &Mutex<QueryMeter<'_>>,
        decoding: &Semaphore,
    ) -> Result<SourceMetrics, QueryError> {
        let mut partial = source.aggregate_metrics(plan).await?;
        meter.lock().record_counted(partial.rows);
        let samples = u32::try_from(partial.undecided.len() / SAMPLED_TRACES_MIN);
        let one_in = plan.decoded_one_in().min(samples.unwrap_or(u32::MAX)).max(1);
        let decoded = traces_to_decode(&partial.undecided, one_in, plan, &source.info().name);
        for ordinals in decoded.chunks(self.limits.batch_traces_max.max(1)) {
            // Decoded traces are large, so fewer sources decode than read their indexes.
            let _permit = decoding.acquire().await;
            let mut reservation = memory_budget::new_reservation();
            let traces = self.fetch_for_evaluation(source, ordinals, plan.selection()).await?;
            reservation.set(traces_bytes(&traces)).await?;
            meter.lock().record_decoded(&traces)?;
            let weights = match plan.is_as_stored() {
                true => Vec::new(),
                false => downsampling_weights(source, &traces).await?,
            };
            let mut part =
                self.aggregate_traces(traces, weights, plan, &source.info().name).await?;
            part.scale(plan, one_in)?;
            partial.counts.merge(plan, part)?;
        }
        Ok(partial)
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
        let name = Arc::from(GATHERED_TRACES);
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
                aggregate_trace(trace, weight, &plan, &mut counts)
                    .map_err(|error| error.in_source(&source))?;
            }
            Ok(counts)
        };
        self.tasks.compute(count).await?
    }
}

/// Whether a source may have log records of spans that count in another source.
fn has_later_logs(source: &dyn SpanSource, plan: &MetricsPlan) -> bool {
    let earliest = plan.selection().range.start.0.saturating_sub(LOG_LEAD_NANOS);
    plan.needs_logs_of_split_traces()
        && source.logs().is_some_and(|logs| logs.info().max_time.0 >= earliest)
}

/// About one in `one_in` of the `undecided` traces of a source.
fn traces_to_decode(undecided: &[u32], one_in: u32, plan: &MetricsPlan, source: &str) -> Vec<u32> {
    let one_in = one_in as usize;
    // Starting with the first run in every source would overrate those with few traces.
    let first = crc32c::crc32c(source.as_bytes()) as usize % one_in;
    let runs = undecided.chunks(SAMPLED_RUN_TRACES).skip(first).step_by(one_in);
    runs.take(if plan.is_exemplars_only() { 1 } else { usize::MAX }).flatten().copied().collect()
}

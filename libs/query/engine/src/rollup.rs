//! Rollups: the number of spans, calls and requests in each minute, computed from indexes.
//!
//! As with [metrics](crate::metrics), a leaf counts the traces that are stored entirely with it,
//! and returns the IDs of split traces that may count. The root counts each of these as a whole,
//! from its [span trees](count_span_trees) or else from its [spans](QueryEngine::rollup_from_traces).
//! Only `clew_rollup` decides how a trace counts, whether its spans come from an index or are decoded.

mod deleted_names;
mod failures;
mod plan;
mod remote_endpoints;
mod rows;
mod source_trees;
mod spans;
mod sum;

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::wire::WireError;
use clew_model::{Trace, TraceId};
use clew_proto::query::v1::{Inspected, RollupResponse};
use clew_rollup::{Rollup, RollupBuilder, RollupFormat, RollupOptions, RollupSelection};
use clew_runtime::memory_budget;
use futures::stream::{self, StreamExt};

pub use self::deleted_names::{DELETED_NAME, DeletedNames};
pub use self::failures::{CountedFailure, LocatedFailure, count_failures, locate_failures};
pub(crate) use self::plan::decode_rollup_options;
pub use self::plan::{RollupPlan, encode_rollup_options};
pub use self::remote_endpoints::{RecountedCalls, recount_calls};
pub use self::rows::IndexRollup;
pub(crate) use self::rows::{roll_up, roll_up_traces};
pub use self::source_trees::{SourceSpanTrees, count_span_trees};
pub(crate) use self::source_trees::{decoded_span_tree, find_span_trees};
pub use self::spans::{count_trace, count_trace_with_logs};
pub use self::sum::RollupSum;
use crate::QueryError;
use crate::engine::{LeafOutcome, QueryEngine, QueryMeter, add_inspected, failures};
use crate::error::GATHERED_TRACES;
use crate::memory_size::traces_bytes;
use crate::source::SpanSource;
use crate::source::info::COLUMN_BYTES_PER_SPAN;
use crate::split::fetch::FetchedTraces;
use crate::split::split_set::{SplitSet, decode_ids, encode_ids};

/// A partial result.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PartialRollup {
    pub rollup: Rollup,
    /// What has to be subtracted from earlier sums, because `rollup` has these traces as a whole.
    pub retracted: Rollup,
    /// Split traces that may count.
    pub split: Vec<TraceId>,
    pub inspected: Inspected,
}

impl PartialRollup {
    /// Approximate size in memory.
    pub fn bytes(&self) -> u64 {
        (self.rollup.bytes() + self.retracted.bytes() + size_of_val::<[TraceId]>(&self.split))
            as u64
    }

    /// The caller [limits](Rollup::limit_cardinality) the sum once it is complete.
    pub fn merge(&mut self, other: PartialRollup) {
        self.rollup.merge(other.rollup);
        self.retracted.merge(other.retracted);
        self.split.extend(other.split);
        add_inspected(&mut self.inspected, &other.inspected);
    }

    pub fn encode(&self, format: RollupFormat) -> RollupResponse {
        let rollup = match format {
            RollupFormat::Legacy => self.rollup.encode_legacy(&[1]),
            RollupFormat::Current => self.rollup.encode(),
        };
        let retracted = (!self.retracted.is_empty()).then(|| self.retracted.encode());
        RollupResponse {
            rollup: rollup.into(),
            retracted: retracted.unwrap_or_default().into(),
            split_candidates: encode_ids(&self.split).into(),
            inspected: Some(self.inspected),
        }
    }

    /// Decodes the response of a leaf.
    ///
    /// # Errors
    /// [`QueryError`] if the response is malformed.
    pub fn decode(response: &RollupResponse) -> Result<PartialRollup, QueryError> {
        let decode = |bytes| {
            Rollup::decode(bytes, &RollupSelection::STORED)
                .map_err(|e| QueryError::bad_request("the response of a leaf", e.to_string()))
        };
        let retracted = (!response.retracted.is_empty()).then(|| decode(&response.retracted));
        Ok(PartialRollup {
            rollup: decode(&response.rollup)?,
            retracted: retracted.transpose()?.unwrap_or_default(),
            split: decode_ids(&response.split_candidates)?,
            inspected: response.inspected.unwrap_or_default(),
        })
    }
}

impl QueryEngine {
    /// Counts the traces of the sources.
    ///
    /// # Errors
    /// [`QueryError`] if a limit is exceeded. Sources that cannot be read are reported in the
    /// outcome.
    pub async fn roll_up(
        &self,
        sources: &[Arc<dyn SpanSource>],
        plan: &RollupPlan,
    ) -> Result<LeafOutcome<PartialRollup>, QueryError> {
        let mut meter = QueryMeter::new(&self.limits, sources);
        let (mut rolled_up, mut failed) = (PartialRollup::default(), BTreeMap::new());
        let mut reservation = memory_budget::new_reservation();
        let [sum, retractions] = [(); 2].map(|()| RollupSum::new(plan.selection()));
        let overlaps = |source: &Arc<dyn SpanSource>| {
            let info = source.info();
            plan.overlaps(info.min_time, info.max_time, info.spans)
        };
        let is_asked = |at: &usize| {
            overlaps(&sources[*at])
                || plan.counts_usage() && sources[*at].logs().as_ref().is_some_and(overlaps)
        };
        let asked: Vec<usize> = (0..sources.len()).filter(is_asked).collect();
        let shared = &sum;
        let mut answers = stream::iter(asked)
            .map(|at| async move { (at, sources[at].roll_up(plan, shared).await) })
            .buffer_unordered(self.limits.concurrency(sources, plan.bytes_per_span()));
        while let Some((at, answer)) = answers.next().await {
            let rest =
                async { self.complete(sources[at].as_ref(), plan, answer?, &mut meter).await };
            match rest.await {
                Ok(PartialRollup { rollup, retracted, split, .. }) => {
                    if !retracted.is_empty() {
                        let sum = retractions.clone();
                        self.tasks.compute(move || sum.add(retracted)).await?;
                    }
                    if !rollup.is_empty() || rollup.is_without_ids() {
                        let sum = sum.clone();
                        self.tasks.compute(move || sum.add(rollup)).await?;
                    }
                    rolled_up.split.extend(split);
                    reservation.set(sum.bytes() + retractions.bytes() + rolled_up.bytes()).await?;
                }
                Err(error) => {
                    failed.insert(at, error.into_source_error()?);
                }
            }
        }
        drop(answers);
        rolled_up.inspected = meter.finish();
        [rolled_up.rollup, rolled_up.retracted] =
            self.tasks.compute(move || [sum, retractions].map(RollupSum::take)).await?;
        Ok(LeafOutcome { response: rolled_up, failed: failures(sources, failed) })
    }

    /// Reads the span trees of the traces with these IDs.
    ///
    /// # Errors
    /// [`QueryError::LimitExceeded`] if the limit on fetched bytes is exceeded. Sources that cannot be
    /// read are reported in the outcome.
    pub async fn span_trees(
        &self,
        sources: &[Arc<dyn SpanSource>],
        ids: &[TraceId],
        options: &RollupOptions,
    ) -> Result<LeafOutcome<FetchedTraces>, QueryError> {
        let ids: &SplitSet = &ids.iter().copied().collect();
        let meter = QueryMeter::new(&self.limits, sources);
        let (mut fetched, mut failed) = (FetchedTraces::default(), BTreeMap::new());
        let (mut reservation, mut bytes) = (memory_budget::new_reservation(), 0);
        let mut answers = stream::iter(0..sources.len())
            .map(|at| async move { (at, sources[at].span_trees(ids, options).await) })
            .buffer_unordered(self.limits.concurrency(sources, COLUMN_BYTES_PER_SPAN));
        while let Some((at, answer)) = answers.next().await {
            match answer {
                Ok(found) => {
                    bytes += found.bytes() as u64;
                    fetched.span_trees.extend(found.trees);
                    fetched.unjudged.extend(found.undecided);
                }
                Err(error) => drop(failed.insert(at, error.into_source_error()?)),
            }
            let limit = self.limits.fetched_bytes_max;
            if bytes > limit {
                return Err(QueryError::LimitExceeded { what: "bytes of traces", limit });
            }
            reservation.set(bytes).await?;
        }
        fetched.inspected = meter.finish();
        Ok(LeafOutcome { response: fetched, failed: failures(sources, failed) })
    }

    /// Decodes the traces of a source for which its index is not sufficient, and adds them to the
    /// others.
    async fn complete(
        &self,
        source: &dyn SpanSource,
        plan: &RollupPlan,
        IndexRollup { rollup, retracted, undecided, split, spans }: IndexRollup,
        meter: &mut QueryMeter<'_>,
    ) -> Result<PartialRollup, QueryError> {
        meter.record_counted(spans);
        let (mut part, mut reservation) = (
            PartialRollup { rollup, retracted, split, ..PartialRollup::default() },
            memory_budget::new_reservation(),
        );
        for ordinals in undecided.chunks(self.limits.batch_traces_max.max(1)) {
            let traces = source.fetch(ordinals).await?;
            let mut logs = Vec::new();
            if let Some(source) = source.logs().filter(|_| plan.counts_failures()) {
                let found =
                    source.find(&Vec::from_iter(traces.iter().map(|trace| trace.id))).await?;
                logs = source.fetch(&Vec::from_iter(found.into_iter().flatten())).await?;
            }
            reservation.set(traces_bytes(&traces) + traces_bytes(&logs)).await?;
            meter.record_decoded(&traces)?;
            let rollup = self.count_decoded(traces, logs.into(), plan, &source.info().name).await?;
            part.merge(PartialRollup { rollup, ..PartialRollup::default() });
        }
        Ok(part)
    }

    /// Counts whole, merged traces: the last step, for the split traces that the root has gathered.
    ///
    /// # Errors
    /// [`QueryError`] if a trace is damaged or a limit is exceeded.
    pub async fn rollup_from_traces(
        &self,
        traces: Vec<Trace>,
        plan: &RollupPlan,
    ) -> Result<PartialRollup, QueryError> {
        self.rollup_from_traces_with_logs(traces, Arc::default(), plan).await
    }

    /// The same with the merged carriers of their log records.
    ///
    /// # Errors
    /// [`QueryError`] if a trace is damaged or a limit is exceeded.
    pub async fn rollup_from_traces_with_logs(
        &self,
        traces: Vec<Trace>,
        logs: Arc<[Trace]>,
        plan: &RollupPlan,
    ) -> Result<PartialRollup, QueryError> {
        let mut meter = QueryMeter::new(&self.limits, &[]);
        meter.record_decoded(&traces)?;
        let rollup = self.count_decoded(traces, logs, plan, GATHERED_TRACES).await?;
        Ok(PartialRollup { rollup, inspected: meter.finish(), ..PartialRollup::default() })
    }

    async fn count_decoded(
        &self,
        traces: Vec<Trace>,
        logs: Arc<[Trace]>,
        plan: &RollupPlan,
        source: &str,
    ) -> Result<Rollup, QueryError> {
        let plan = plan.clone();
        let counted = self.tasks.compute(move || count_traces(&traces, &logs, &plan)).await?;
        counted.map_err(|error| QueryError::damaged(source, &error))
    }
}

/// Adds whole, merged traces. `logs` has the merged carriers of some of them, in any order.
pub(crate) fn add_traces(
    traces: &[Trace],
    logs: &[Trace],
    builder: &mut RollupBuilder,
) -> Result<(), WireError> {
    let logs = BTreeMap::from_iter(logs.iter().map(|carriers| (carriers.id, carriers)));
    traces
        .iter()
        .try_for_each(|trace| count_trace_with_logs(trace, logs.get(&trace.id).copied(), builder))
}

fn count_traces(traces: &[Trace], logs: &[Trace], plan: &RollupPlan) -> Result<Rollup, WireError> {
    let mut counter = plan.new_builder();
    add_traces(traces, logs, &mut counter)?;
    let mut rollup = counter.take();
    rollup.limit_cardinality();
    Ok(rollup)
}

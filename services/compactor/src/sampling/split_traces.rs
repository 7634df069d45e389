//! Counts the dropped traces that have fragments in the blocks of other jobs.
//!
//! Calls, requests and failures depend on the whole trace. Queries join its fragments while these are
//! stored, but nothing can join them once one is gone. So the first job that drops a fragment counts
//! the whole trace, and lists the spans of the other blocks. Their jobs then count only what is not
//! listed. Operations depend on no other span, so each job counts its own.

use std::collections::BTreeMap;

use clew_block::{BlockError, RemovedTraces};
use clew_model::otlp::view::SpanView;
use clew_model::{TimeInterval, Trace, TraceId, inject_bug};
use clew_rollup::{FamilySet, Rollup, RollupSelection, SeriesFamily};

use super::decisions::{SamplingOutcome, TraceDecision, into_batches};
use super::fetch::fetch_fragments;
use super::logs::fetch_logs;
use super::neighbours::NeighbourFindings;
use super::tenant_job::TenantJob;
use super::traces::{TraceRecord, TraceStatus};
use crate::CompactorError;
use crate::pages::InputBlock;
use crate::rollup_accumulator::RollupAccumulator;

/// What the dropped split traces of a job add to its rollup, apart from their operations.
#[derive(Default)]
pub(super) struct SplitTraceCounts {
    /// Ascending.
    pub(super) ids: Vec<TraceId>,
    pub(super) rollup: Rollup,
    /// The time range of the spans in `rollup`.
    pub(super) period: TimeInterval,
    /// Has the spans of other blocks that are in `rollup`.
    pub(super) counted_ahead: RemovedTraces,
}

/// The fragments of some traces.
struct FragmentBatch {
    /// Each with whether it is in the block of another job.
    fragments: Vec<(Trace, bool)>,
    logs: BTreeMap<TraceId, Trace>,
}

struct SplitTraceCounter {
    counts: SplitTraceCounts,
    sum: RollupAccumulator,
    /// Has the spans that earlier jobs have counted.
    earlier: RemovedTraces,
}

/// `decisions` has one entry for each of the `traces`.
pub(super) async fn count_split_traces(
    job: &TenantJob<'_>,
    neighbours: NeighbourFindings,
    traces: &[TraceRecord],
    decisions: &[TraceDecision],
) -> Result<SplitTraceCounts, CompactorError> {
    inject_bug!("bug::fragments_count_alone", return Ok(SplitTraceCounts::default()));
    let context = job.context;
    let is_split = |trace: &TraceRecord| {
        matches!(trace.status, TraceStatus::ProbablyRemoved | TraceStatus::RemovedElsewhere)
            || trace.total_spans > trace.spans
    };
    let is_dropped = |decision: &TraceDecision| {
        use SamplingOutcome::{Evaluated, RemovedElsewhere};
        matches!(decision.outcome, RemovedElsewhere | Evaluated { weight: None, .. })
    };
    let wanted = |at: &usize| is_dropped(&decisions[*at]) && is_split(&traces[*at]);
    let batches = into_batches(traces, (0..traces.len()).filter(wanted));
    if batches.is_empty() {
        return Ok(SplitTraceCounts::default());
    }
    let mut log_blocks = InputBlock::open_logs(context.bucket, job.inputs).await?;
    log_blocks.extend(InputBlock::open_logs(context.bucket, &neighbours.blocks).await?);
    let families = FamilySet::OF_TRACES.without(SeriesFamily::Operations);
    let selection = RollupSelection { families, ..RollupSelection::STORED };
    let mut counter = Box::new(SplitTraceCounter {
        counts: SplitTraceCounts::default(),
        sum: RollupAccumulator::new(selection, context.rollup_options(job.inputs)),
        earlier: neighbours.counted_ahead,
    });
    for batch in batches {
        let ids = Vec::from_iter(batch.into_iter().map(|at| traces[at].id));
        let mut fragments = Vec::new();
        for input in job.inputs {
            let own = fetch_fragments(context, input, &ids).await?;
            fragments.extend(own.into_iter().map(|fragment| (fragment, false)));
        }
        for (block, followers) in neighbours.blocks.iter().zip(&neighbours.followers) {
            let follows = |id: &&TraceId| followers.binary_search(id).is_ok();
            let ids = Vec::from_iter(ids.iter().filter(follows).copied());
            let others = fetch_fragments(context, block, &ids).await?;
            fragments.extend(others.into_iter().map(|fragment| (fragment, true)));
        }
        let batch = FragmentBatch { fragments, logs: fetch_logs(job, &log_blocks, &ids).await? };
        counter = context.throttle.compute(move || counter.add(batch).map(|()| counter)).await??;
    }
    let finish = move || SplitTraceCounts { rollup: counter.sum.take(), ..counter.counts };
    context.throttle.compute(finish).await
}

impl SplitTraceCounter {
    fn add(&mut self, FragmentBatch { fragments, logs }: FragmentBatch) -> Result<(), BlockError> {
        let mut traces: BTreeMap<TraceId, Vec<Trace>> = BTreeMap::new();
        for (mut fragment, is_elsewhere) in fragments {
            let id = fragment.id;
            fragment.spans.retain(|span| !self.earlier.has_counted_span(&id, span));
            for span in &fragment.spans {
                if is_elsewhere {
                    self.counts.counted_ahead.add_counted_span(&id, span);
                }
                let period = SpanView::parse(&span.bytes)?.period();
                self.counts.period = self.counts.period.covering(period);
            }
            traces.entry(id).or_default().push(fragment);
        }
        for (id, fragments) in traces {
            self.counts.ids.push(id);
            if let Some(trace) = Trace::merge(fragments).filter(|trace| !trace.spans.is_empty()) {
                self.sum.add_trace(&trace, logs.get(&id))?;
            }
        }
        Ok(())
    }
}

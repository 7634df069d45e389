//! Spans that arrive after the rest of their trace was removed go after it, whatever rules would
//! say of them alone.
//!
//! Blocks name the traces that were removed from them. Only traces that began long before they
//! arrived can be among these, so most jobs need not look.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_block::{RemovedTraces, TraceEntry, TraceTable};
use clew_catalog::{JobSpec, TenantBlock};
use clew_model::{TenantId, TraceId, planted};
use futures::stream::{self, StreamExt};

use crate::CompactorError;
use crate::merge::Context;
use crate::pages::InputBlock;

/// Blocks that are read at the same time.
const READS_AT_ONCE: usize = 8;

/// The most blocks in which a job looks for removed traces. Clocks that are wrong by years can make
/// spans late for all of them.
const BLOCKS_MAX: usize = 512;

/// The late traces in the inputs of a job.
pub(super) struct Late {
    /// A trace may be late if it began before this, in nanoseconds since the epoch.
    before: u64,
    /// Or after this, which shows that clocks disagree.
    after: u64,
    horizon: u64,
    ids: BTreeSet<TraceId>,
    /// Those of which the rest is known to be gone.
    gone: BTreeSet<TraceId>,
    /// When they were, with the horizon around each: what may hold the rest of them.
    reach: Vec<(u64, u64)>,
}

impl Late {
    /// None yet. Traces are removed from the age `first` on; nothing if none is removed now.
    pub(super) fn new(context: &Context<'_>, first: Option<Duration>) -> Late {
        let nanos = |span: Duration| u64::try_from(span.as_nanos()).unwrap_or(u64::MAX);
        let arrived = context.heritage.arrived;
        // Clocks may be off by a part of that age.
        let before = first.map_or(0, |first| arrived.saturating_sub(nanos(first / 2)));
        let after = if first.is_some() { arrived } else { u64::MAX };
        let horizon = nanos(context.config.trace_horizon.0);
        let (ids, gone) = (BTreeSet::new(), BTreeSet::new());
        Late { before, after, horizon, ids, gone, reach: Vec::new() }
    }

    /// Notes the late ones among the traces of an input.
    pub(super) fn add(&mut self, table: &TraceTable) {
        let (before, after) = (self.before, self.after);
        let traces = table.entries().map(TraceEntry::extent);
        for trace in traces.filter(|trace| trace.start < before || trace.start > after) {
            let low = trace.start.saturating_sub(self.horizon);
            let high = trace.end.saturating_add(self.horizon);
            self.ids.insert(trace.id);
            match self.reach.last_mut() {
                Some(last) if low <= last.1 && last.0 <= high => {
                    *last = (last.0.min(low), last.1.max(high));
                }
                _ => self.reach.push((low, high)),
            }
        }
    }

    fn may_be_in(&self, block: &TenantBlock) -> bool {
        let is_near =
            |(low, high): &(u64, u64)| block.min_time.0 <= *high && block.max_time.0 >= *low;
        self.reach.iter().any(is_near)
    }

    fn take(&mut self, removed: &RemovedTraces) {
        if !removed.is_empty() {
            let gone = &mut self.gone;
            self.ids.retain(|id| !(removed.contains(id) && gone.insert(*id)));
        }
    }

    /// Those of which the rest was removed: from the inputs, or from other blocks.
    pub(super) async fn follow(
        mut self,
        context: &Context<'_>,
        spec: &JobSpec,
        tenant: &TenantId,
        of_inputs: &RemovedTraces,
    ) -> Result<BTreeSet<TraceId>, CompactorError> {
        if self.ids.is_empty() || planted("bug::forget_removed") {
            return Ok(BTreeSet::new());
        }
        self.take(of_inputs);
        let around = spec.around.iter().flatten();
        let places = around.filter_map(|object| Some((object.key, object.block(tenant)?)));
        let near: Vec<_> = places.filter(|(_, place)| self.may_be_in(place)).collect();
        if near.len() > BLOCKS_MAX {
            tracing::info!(job = %spec.job, %tenant, blocks = near.len(), "late spans are judged by \
                themselves: the rest of their traces may have been in too many blocks");
            return Ok(self.gone);
        }
        let reads = near.into_iter().map(|(key, place)| async move {
            let opened = InputBlock::open(context.bucket, key, place.clone()).await?;
            opened.removed(context.bucket).await
        });
        let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffer_unordered(READS_AT_ONCE);
        while let Some(read) = reads.next().await {
            match read {
                Ok(removed) => self.take(&removed),
                // It is damaged, or was replaced long ago.
                Err(CompactorError::Input { object, reason }) => {
                    tracing::info!(%object, reason, "cannot read which traces were removed");
                }
                Err(error) => return Err(error),
            }
        }
        Ok(self.gone)
    }
}

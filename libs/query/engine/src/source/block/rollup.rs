//! The rollup that is stored with a block. Some traces do not count there, because they are also
//! stored elsewhere or have been deleted since. They are counted from their span trees, and
//! subtracted.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockSearcher, SectionKind};
use clew_model::{Trace, TraceId, inject_bug};
use clew_rollup::{
    DIRECTORY_READ_BYTES, Rollup, RollupDirectory, RollupOptions, RollupSelection, verify_chunks,
};
use clew_runtime::memory_budget;
use futures::TryFutureExt;
use futures::stream::{self, StreamExt};

use super::cache::CachedPartKind;
use super::reader::BlockSource;
use super::reads::ReadPath;
use crate::CandidateTrace;
use crate::error::QueryError;
use crate::memory_size::traces_bytes;
use crate::metrics::{MetricsPlan, SourceMetrics, aggregate_block_rollup};
use crate::rollup::{IndexRollup, RollupPlan, RollupSum, SourceSpanTrees, add_traces};

/// Number of ranges of one rollup that are read concurrently.
const READS_AT_ONCE: usize = 4;

impl BlockSource {
    /// Adds the selected part of the block's rollup to `sum`. Returns `None` if the block has none, or
    /// its spans have more of the selected details.
    pub(super) async fn add_stored_rollup(
        &self,
        plan: &RollupPlan,
        sum: &RollupSum,
    ) -> Result<Option<IndexRollup>, QueryError> {
        let block = self.open_block().await?;
        let Some(stored) = self.stored_rollup_options(&block).await? else { return Ok(None) };
        let has_all_spans =
            self.block.place.spans > 0 && !block.footer().compaction_meta.is_downsampled;
        if has_all_spans && lacks_details(&block, &stored, plan) {
            return Ok(None);
        }
        let excluded = self.excluded_traces(&block, plan).await?;
        let split =
            excluded.iter().map(|trace| trace.id).filter(|id| !self.is_deleted(id)).collect();
        let sum = sum.clone();
        self.rollup_without(&block, &excluded, plan, move |rollup| sum.add(rollup)).await?;
        let spans = usize::try_from(self.block.place.spans).unwrap_or(usize::MAX);
        Ok(Some(IndexRollup { split, spans, ..IndexRollup::default() }))
    }

    /// The selected usage, for a plan whose other families are counted from spans.
    pub(super) async fn stored_usage(&self, plan: &RollupPlan) -> Result<Rollup, QueryError> {
        let block = self.open_block().await?;
        if !plan.counts_usage() || block.partitioned_rollup_range().is_none() {
            return Ok(Rollup::default());
        }
        let plan = plan.with_selection(plan.selection().only_usage());
        self.rollup_without(&block, &[], &plan, |usage| usage).await
    }

    /// Answers a metrics query from the rollup of a block that sampling has thinned, because only that has the
    /// removed traces. `None` if that is not exact, and for other blocks, whose index is quicker.
    pub(super) async fn metrics_from_rollup(
        &self,
        plan: &MetricsPlan,
    ) -> Result<Option<SourceMetrics>, QueryError> {
        let Some(selection) = plan.rollup_selection() else { return Ok(None) };
        let block = self.open_block().await?;
        if block.rollup_range().is_none() || !block.footer().compaction_meta.is_downsampled {
            return Ok(None);
        }
        // Each span counts with the weight from its sender.
        let attribute = plan.weight_source().attribute();
        let weights = self.stored_rollup_options(&block).await?.is_some_and(|stored| {
            !stored.is_legacy() && stored.weight_attribute.as_deref() == attribute
        });
        if !weights && block.has_sender_weights(attribute) {
            return Ok(None);
        }
        let selection = RollupSelection { weights, ..selection.clone() };
        let rollup_plan = RollupPlan::new(selection).with_split(plan.split().ids().iter().copied());
        let excluded = self.excluded_traces(&block, &rollup_plan).await?;
        let counted = self.counted_span_ids(plan).await?;
        let plan = plan.clone();
        let aggregate = move |rollup: Rollup| aggregate_block_rollup(&rollup, &plan, counted);
        self.rollup_without(&block, &excluded, &rollup_plan, aggregate).await?.transpose()
    }

    /// How the block's rollup was counted, apart from IDs in names. `None` if it has none.
    pub(super) async fn stored_rollup_options(
        &self,
        block: &Block,
    ) -> Result<Option<RollupOptions>, QueryError> {
        Ok(match block.partitioned_rollup_range() {
            Some(section) => Some(self.rollup_directory(&section).await?.0.options.clone()),
            None => block.rollup_range().map(|_| RollupOptions::legacy(false)),
        })
    }

    /// Decodes the selected part of the block's rollup, subtracts some traces, and passes the rest
    /// to `then`.
    async fn rollup_without<R: Send + 'static>(
        &self,
        block: &Arc<Block>,
        excluded: &[CandidateTrace],
        plan: &RollupPlan,
        then: impl FnOnce(Rollup) -> R + Send + 'static,
    ) -> Result<R, QueryError> {
        let options = self.stored_rollup_options(block).await?.unwrap_or_default();
        let SourceSpanTrees { trees, mut undecided } =
            self.read_span_trees(excluded, &options).await?;
        let counts_failures = plan.selection().counts_failures(&options);
        if counts_failures {
            undecided.extend(trees.iter().flat_map(|trees| trees.failed_ids()));
        }
        let decoded = self.fetch_even_if_deleted(&undecided).await?;
        let logs = match self.log_source().filter(|_| counts_failures) {
            Some(logs) => logs.fetch_even_if_deleted(&undecided).await?,
            None => Vec::new(),
        };
        let mut decoded_reservation = memory_budget::new_reservation();
        decoded_reservation.set(traces_bytes(&decoded) + traces_bytes(&logs)).await?;
        let (stored, mut reservation) =
            (RollupSum::new(plan.selection()), memory_budget::new_reservation());
        match block.partitioned_rollup_range() {
            Some(section) => {
                let (directory, start) = &*self.rollup_directory(&section).await?;
                let section = &section;
                let mut reads = stream::iter(directory.ranges(plan.selection()))
                    .map(|range| self.rollup_chunks(section, start, range))
                    .buffered(READS_AT_ONCE);
                while let Some(chunks) = reads.next().await {
                    let (chunks, sum, selection) =
                        (chunks?, stored.clone(), plan.selection().clone());
                    self.compute(move || Ok(sum.add_chunks(&chunks, &selection)?)).await?;
                    reservation.set(stored.bytes()).await?;
                }
            }
            None => {
                let (bytes, sum, selection) =
                    (self.legacy_rollup(block).await?, stored.clone(), plan.selection().clone());
                self.compute(move || {
                    sum.add(Rollup::decode(&bytes, &selection)?);
                    Ok(())
                })
                .await?;
            }
        }
        let (plan, deleted_names) = (plan.clone(), self.block.deleted_names.clone());
        self.compute(move || {
            let mut rollup = stored.take();
            if !trees.is_empty() || !decoded.is_empty() {
                let alike = plan.with_options(RollupOptions {
                    replace_ids: rollup.is_without_ids(),
                    ..options
                });
                // Without limits, which would keep other series than they did in the block.
                let mut excluded = alike.new_builder();
                // With one span tree for each trace, only those with failures are left out.
                excluded.add_span_trees(&trees, |_| true);
                add_traces(&decoded, &logs, &mut excluded)?;
                rollup.subtract(excluded.take());
            }
            // Only now, because traces are subtracted by their names.
            let mut rollup = deleted_names.erase(rollup, plan.options().replace_ids);
            if plan.options().replace_ids {
                rollup.replace_ids();
            }
            Ok(then(rollup))
        })
        .await
    }

    async fn fetch_even_if_deleted(&self, ids: &[TraceId]) -> Result<Vec<Trace>, QueryError> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let mut ids = ids.to_vec();
        ids.sort_unstable();
        let find = move |index: &BlockSearcher| {
            Ok(Vec::from_iter(ids.iter().filter_map(|id| index.traces().find(id))))
        };
        let ordinals = self.look_up(&self.borrow_index().await?, find).await?;
        Box::pin(self.fetch_traces(&ordinals, None)).await
    }

    /// The directory of the rollup in `section`, and the first bytes of that section.
    async fn rollup_directory(
        &self,
        section: &Range<u64>,
    ) -> Result<Arc<(RollupDirectory, Bytes)>, QueryError> {
        let first =
            |length: u64| section.start..section.end.min(section.start.saturating_add(length));
        let load = self.retry_if_corrupt(|via| async move {
            let mut start = self.read(first(DIRECTORY_READ_BYTES), via).await?;
            let damaged =
                |error: clew_rollup::RollupDecodeError| self.corrupt("rollup", error.reason());
            let length = RollupDirectory::length(&start.bytes).map_err(damaged)?;
            if length > DIRECTORY_READ_BYTES {
                start = self.read(first(length), via).await?;
            }
            let (directory, bytes) =
                (RollupDirectory::parse(&start.bytes).map_err(damaged)?, start.bytes.clone());
            self.write_disk_cache([start]);
            let size = directory.bytes() + bytes.len();
            Ok(((directory, bytes), size))
        });
        self.get_or_load_part(CachedPartKind::RollupDirectory, load).await
    }

    /// The chunks in a range of the rollup in `section`, which begins with the bytes `start`.
    async fn rollup_chunks(
        &self,
        section: &Range<u64>,
        start: &Bytes,
        range: Range<u64>,
    ) -> Result<Bytes, QueryError> {
        let [from, to] =
            [range.start, range.end].map(|at| usize::try_from(at).unwrap_or(usize::MAX));
        if let Some(chunks) = start.get(from..to)
            && verify_chunks(chunks).is_ok()
        {
            return Ok(start.slice_ref(chunks));
        }
        let in_block =
            &(section.start.saturating_add(range.start)..section.start.saturating_add(range.end));
        let load = self.retry_if_corrupt(|via| async move {
            let chunks = self.read(in_block.clone(), via).await?;
            verify_chunks(&chunks.bytes).map_err(|error| self.corrupt("rollup", error.reason()))?;
            let bytes = chunks.bytes.clone();
            self.write_disk_cache([chunks]);
            Ok(bytes)
        });
        self.load_section(CachedPartKind::RollupChunks(range.start, range.end), load).await
    }

    async fn legacy_rollup(&self, block: &Arc<Block>) -> Result<Bytes, QueryError> {
        let load = self.retry_if_corrupt(|via: ReadPath| async move {
            let section = self.read(block.rollup_range().unwrap_or_default(), via).await?;
            let (block, packed) = (Arc::clone(block), section.bytes.clone());
            let raw =
                self.compute(move || block.verify_section(SectionKind::Rollup, &packed)).await?;
            self.write_disk_cache([section]);
            Ok(raw)
        });
        self.load_section(CachedPartKind::Rollup, load).await
    }

    async fn load_section(
        &self,
        part: CachedPartKind,
        load: impl Future<Output = Result<Bytes, QueryError>> + Send,
    ) -> Result<Bytes, QueryError> {
        let load = load.map_ok(|section| (section.clone(), section.len()));
        self.get_or_load_part(part, load).await.map(Arc::unwrap_or_clone)
    }

    /// The traces that are in the rollup, but do not count here.
    async fn excluded_traces(
        &self,
        block: &Arc<Block>,
        plan: &RollupPlan,
    ) -> Result<Vec<CandidateTrace>, QueryError> {
        let deleted = &*self.block.deleted;
        inject_bug!("bug::rollup_of_deleted", let deleted = &[][..]);
        let ids = plan.split().ids().iter().chain(deleted);
        self.find_fragments(block, ids, Some(plan.range())).await
    }
}

/// Whether a rollup that was counted with the options `stored` lacks a dimension or weight that the
/// plan selects, and would get from the spans.
fn lacks_details(block: &Block, stored: &RollupOptions, plan: &RollupPlan) -> bool {
    let (RollupSelection { dimensions, weights, .. }, current) = (plan.selection(), plan.options());
    let is_lacking = |name: &Arc<str>| {
        current.has_dimension(name) && !stored.has_dimension(name)
            || current.lists(name) && !stored.lists(name)
    };
    let has_other_weights =
        stored.is_legacy() || stored.weight_attribute != current.weight_attribute;
    let has_weights =
        |options: &RollupOptions| block.has_sender_weights(options.weight_attribute.as_deref());
    dimensions.iter().flatten().any(is_lacking)
        || *weights
            && !current.is_legacy()
            && has_other_weights
            && (has_weights(current) || has_weights(stored))
}

//! The span IDs of split traces in a block, by which the root finds spans that were counted twice.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_block::{Block, BlockError, BlockSearcher, read_span_ids};
use clew_model::TraceId;

use super::cache::CachedPartKind;
use super::fragment_cache::CachedFragment;
use super::reader::BlockSource;
use super::reads::ReadPath;
use super::rows::BlockIndex;
use crate::metrics::{CountedSpanIds, MetricsPlan};
use crate::select::RowIndex;
use crate::{CandidateTrace, QueryError, SplitSet};

/// Up to this many IDs are tested against the filter directly on the async thread.
const FILTERED_MAX: usize = 10_000;

#[derive(Debug)]
struct TraceSpanIds {
    id: TraceId,
    spans: Box<[[u8; 8]]>,
}

impl CachedFragment for TraceSpanIds {
    const PART: CachedPartKind = CachedPartKind::FragmentSpanIds;

    fn id(&self) -> TraceId {
        self.id
    }

    fn span_bytes(&self) -> usize {
        size_of_val(&*self.spans)
    }
}

impl BlockSource {
    pub(super) async fn counted_span_ids(
        &self,
        plan: &MetricsPlan,
    ) -> Result<CountedSpanIds, QueryError> {
        let mut ids = self.present_traces(plan.reported_traces()).await?;
        ids.retain(|id| !self.is_deleted(id));
        if ids.is_empty() {
            return Ok(CountedSpanIds::default());
        }
        let index = self.borrow_index().await?;
        if index.is_whole {
            let list = move |index: &BlockSearcher| {
                Ok(CountedSpanIds::from_source(&BlockIndex::stored(index), &ids))
            };
            return self.look_up(&index, list).await;
        }
        let index = &index;
        let read = |missing: Vec<TraceId>| async move {
            let find_rows = move |index: &BlockSearcher| {
                let table = index.traces();
                let rows = |id: &TraceId| Some((*id, table.get(table.find(id)?)?.rows()));
                Ok(Arc::<[_]>::from_iter(missing.iter().filter_map(rows)))
            };
            let traces = self.look_up(index, find_rows).await?;
            self.retry_if_corrupt(|via| self.read_span_ids(&index.block, &traces, via)).await
        };
        let traces = self.cached_fragments(&ids, read).await?;
        let fragments = traces.iter().map(|trace| (trace.id, trace.spans.iter().copied()));
        Ok(CountedSpanIds::from_fragments(fragments))
    }

    /// Reads the IDs in the rows of some traces. Opening their chunks would decode all other columns.
    async fn read_span_ids(
        &self,
        block: &Arc<Block>,
        traces: &Arc<[(TraceId, Range<u32>)]>,
        via: ReadPath,
    ) -> Result<Vec<Arc<TraceSpanIds>>, QueryError> {
        let directory = block.pages();
        let pages_of = |rows: &Range<u32>| {
            Some(
                directory.page_of_row(rows.start)?
                    ..=directory.page_of_row(rows.end.checked_sub(1)?)?,
            )
        };
        let pages =
            BTreeSet::from_iter(traces.iter().filter_map(|(_, rows)| pages_of(rows)).flatten());
        let ranges =
            Vec::from_iter(pages.iter().map(|page| directory.entries()[*page].columns.clone()));
        let sections = self.read_all(&ranges, via).await?;
        let chunks =
            Vec::from_iter(pages.into_iter().zip(sections.iter().map(|read| read.bytes.clone())));
        let (block, traces) = (Arc::clone(block), Arc::clone(traces));
        let copy_ids = move || {
            let mut by_first_row = BTreeMap::new();
            for (page, chunk) in &chunks {
                let entry = &block.pages().entries()[*page];
                by_first_row.insert(entry.first_row, read_span_ids(chunk, entry)?);
            }
            let span_id = |row: u32| {
                let (first, ids) = by_first_row.range(..=row).next_back()?;
                ids.get((row - first) as usize).copied()
            };
            let copy = |(id, rows): &(TraceId, Range<u32>)| {
                let spans = rows.clone().map(span_id).collect::<Option<_>>()?;
                Some(Arc::new(TraceSpanIds { id: *id, spans }))
            };
            let copied = traces.iter().map(copy).collect::<Option<Vec<_>>>();
            copied.ok_or(BlockError::Corrupt { section: "columns", reason: "a span is missing" })
        };
        let copied = self.compute(copy_ids).await?;
        self.write_disk_cache(sections);
        Ok(copied)
    }

    /// Those of the traces that pass the block's filter.
    pub(super) async fn filter_traces(&self, ids: &SplitSet) -> Result<SplitSet, QueryError> {
        let (ids, count) = (ids.clone(), ids.ids().len());
        if count == 0 {
            return Ok(ids);
        }
        let filter = self.trace_ids().await?.filter;
        let passing = move || ids.ids().iter().filter(|id| filter.contains(id)).copied().collect();
        if count <= FILTERED_MAX {
            Ok(passing())
        } else {
            self.compute(move || Ok(passing())).await
        }
    }

    /// Those of the traces that are in the block. The work depends on the shorter list. The result is
    /// exact, so that keys of the cache do not change with the marks of unrelated traces.
    pub(super) async fn present_traces(&self, ids: &SplitSet) -> Result<Vec<TraceId>, QueryError> {
        let are_few = ids.ids().len() <= FILTERED_MAX;
        let ids = if are_few { self.filter_traces(ids).await? } else { ids.clone() };
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let index = self.borrow_trace_table().await?;
        self.look_up(&index, move |index| Ok(index.traces().filter_present(ids.ids()))).await
    }

    /// The fragments that the block has of these traces, including deleted ones.
    pub(crate) async fn stored_fragments(
        &self,
        ids: SplitSet,
    ) -> Result<Vec<CandidateTrace>, QueryError> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let find = move |index: &BlockSearcher| {
            let index = BlockIndex::stored(index);
            let here = ids.ids().iter().filter_map(|id| index.candidate(index.find(id)?));
            Ok(Vec::from_iter(here))
        };
        self.look_up(&self.borrow_trace_table().await?, find).await
    }
}

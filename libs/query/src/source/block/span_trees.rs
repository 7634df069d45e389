//! The span trees that a block has of split traces. A flush stores those of its open traces, and all
//! others are read from the index or the pages. A query needs them twice: to subtract them from the
//! block's rollup, and to count the whole traces. So they are cached.

use std::hash::BuildHasher;
use std::sync::Arc;

use clew_block::{Block, BlockError, BlockSearcher};
use clew_model::{TimeRange, Trace, TraceId, UnixNanos};
use clew_rollup::{RollupOptions, SpanTrees};
use rustc_hash::FxBuildHasher;

use super::cache::{BlockCacheEntry, CachedPart, CachedPartKind};
use super::reader::BlockSource;
use super::reads::ReadPath;
use crate::rollup::{SourceSpanTrees, decoded_span_tree, find_span_trees};
use crate::select::RowIndex;
use crate::{CandidateTrace, QueryError, SplitSet};

/// Reading a trace from its page costs about as much as reading the names of this many spans from
/// the index.
const SPANS_PER_DECODED_TRACE: u64 = 2_048;

/// Number of traces that are decoded at a time.
const DECODED_TRACES_MAX: usize = 64;

/// Some traces of a block.
#[derive(Default)]
pub(super) struct BlockSpanTrees {
    /// Those whose span trees are stored.
    stored: Option<Arc<SpanTrees>>,
    /// The others, ordered by ID.
    pub(super) indexed: Vec<CandidateTrace>,
}

impl BlockSpanTrees {
    pub(super) fn ids(&self) -> impl Iterator<Item = &TraceId> {
        let stored = self.stored.iter().flat_map(|stored| stored.ids());
        stored.chain(self.indexed.iter().map(|trace| &trace.id))
    }
}

impl BlockSource {
    /// Those of the traces that are in the block, even if they were deleted. With a `range`, only
    /// those with spans that may start in it.
    pub(super) async fn find_fragments(
        &self,
        block: &Arc<Block>,
        ids: impl IntoIterator<Item = &TraceId>,
        range: Option<TimeRange>,
    ) -> Result<BlockSpanTrees, QueryError> {
        let mut ids: Vec<TraceId> =
            ids.into_iter().filter(|id| block.filter().contains(id)).copied().collect();
        ids.sort_unstable();
        ids.dedup();
        let is_near = move |start, end| range.is_none_or(|range| range.overlaps(start, end));
        let mut found = BlockSpanTrees::default();
        if !ids.is_empty() && block.span_trees_range().is_some() {
            let open = self.open_span_trees(block, &ids).await?;
            let is_wanted = |id: &TraceId, (start, end)| {
                ids.binary_search(id).is_ok() && is_near(UnixNanos(start), UnixNanos(end))
            };
            found.stored = open.filter_traces(is_wanted).map(Arc::new);
            let open: SplitSet = open.ids().copied().collect();
            ids.retain(|id| !open.contains(id));
        }
        if !ids.is_empty() {
            let find = move |index: &BlockSearcher| {
                let here = ids.iter().filter_map(|id| index.candidate(index.find(id)?));
                Ok(here.filter(|trace| is_near(trace.start, trace.end)).collect())
            };
            found.indexed = self.look_up(&self.borrow_index().await?, find).await?;
        }
        Ok(found)
    }

    pub(super) async fn read_span_trees(
        &self,
        fragments: &BlockSpanTrees,
        options: &RollupOptions,
    ) -> Result<SourceSpanTrees, QueryError> {
        let (traces, options) =
            (&fragments.indexed, RollupOptions { replace_ids: false, ..options.clone() });
        let are_few = traces.len() as u64 * SPANS_PER_DECODED_TRACE < self.info.spans
            && traces.iter().all(|trace| u64::from(trace.spans) < SPANS_PER_DECODED_TRACE);
        let mut found = if traces.is_empty() {
            SourceSpanTrees::default()
        } else if are_few {
            self.span_trees_from_pages(traces, options).await?
        } else {
            self.span_trees_from_index(traces, options).await?
        };
        found.trees.extend(fragments.stored.clone());
        Ok(found)
    }

    /// Like [`BlockSource::read_span_trees`], but decodes the traces that the index leaves undecided.
    pub(super) async fn read_all_span_trees(
        &self,
        fragments: &BlockSpanTrees,
        options: RollupOptions,
    ) -> Result<SourceSpanTrees, QueryError> {
        let mut found = self.read_span_trees(fragments, &options).await?;
        let undecided = SplitSet::from_iter(std::mem::take(&mut found.undecided));
        let mut traces = fragments.indexed.clone();
        traces.retain(|trace| undecided.contains(&trace.id));
        let options = RollupOptions { replace_ids: false, ..options };
        found.extend(self.span_trees_from_pages(&traces, options).await?);
        Ok(found)
    }

    /// Returns the stored span trees of these traces, plus any that earlier queries asked for. Most
    /// open traces are not split, so the cache keeps only the requested span trees.
    async fn open_span_trees(
        &self,
        block: &Arc<Block>,
        ids: &[TraceId],
    ) -> Result<Arc<SpanTrees>, QueryError> {
        let earlier = match self.cached(CachedPartKind::OpenSpanTrees) {
            Some(CachedPart::OpenSpanTrees(of, known)) if ids.iter().all(|id| of.contains(id)) => {
                return Ok(known);
            }
            Some(CachedPart::OpenSpanTrees(of, _)) => of,
            _ => SplitSet::default(),
        };
        let wanted: SplitSet = ids.iter().chain(earlier.ids()).copied().collect();
        let trees =
            self.retry_if_corrupt(|via| self.read_open_span_trees(block, &wanted, via)).await?;
        let bytes = trees.bytes() + size_of_val(wanted.ids());
        let cached = CachedPart::OpenSpanTrees(wanted, Arc::clone(&trees));
        self.reader
            .cache
            .replace(self.key(CachedPartKind::OpenSpanTrees), BlockCacheEntry { cached, bytes });
        Ok(trees)
    }

    async fn read_open_span_trees(
        &self,
        block: &Arc<Block>,
        wanted: &SplitSet,
        via: ReadPath,
    ) -> Result<Arc<SpanTrees>, QueryError> {
        let section = self.read(block.span_trees_range().unwrap_or_default(), via).await?;
        let (block, bytes, wanted) = (Arc::clone(block), section.bytes.clone(), wanted.clone());
        let decode = move || {
            let decoded =
                SpanTrees::decode_only(&block.read_span_trees(&bytes)?, |id| wanted.contains(id));
            let reason = "they cannot be read";
            decoded.map_err(|_| BlockError::Corrupt { section: "skeletons", reason })
        };
        let trees = self.compute(decode).await?;
        self.write_disk_cache([section]);
        Ok(Arc::new(trees))
    }

    /// Each trace is cached on its own. So while long traces keep continuing in a head, a query only
    /// reads those that the previous one did not need.
    async fn span_trees_from_pages(
        &self,
        traces: &[CandidateTrace],
        options: RollupOptions,
    ) -> Result<SourceSpanTrees, QueryError> {
        let (mut found, mut ordinals) = (SourceSpanTrees::default(), Vec::new());
        for trace in traces {
            match self.cached_span_trees(&[trace.id], &options) {
                Some(cached) => found.extend(cached),
                None => ordinals.push(trace.ordinal),
            }
        }
        for ordinals in ordinals.chunks(DECODED_TRACES_MAX) {
            let (fragments, counting) = (self.fetch_traces(ordinals).await?, options.clone());
            let decode = move || {
                let tree = |fragment: &Trace| (fragment.id, decoded_span_tree(fragment, &counting));
                Ok(Vec::from_iter(fragments.iter().map(tree)))
            };
            for (id, tree) in self.compute(decode).await? {
                let undecided = Vec::from_iter(tree.is_none().then_some(id));
                let one = SourceSpanTrees { trees: Vec::from_iter(tree.map(Arc::new)), undecided };
                self.cache_span_trees(Arc::new([id]), &options, &one);
                found.extend(one);
            }
        }
        found.undecided.sort_unstable();
        Ok(found)
    }

    async fn span_trees_from_index(
        &self,
        traces: &[CandidateTrace],
        options: RollupOptions,
    ) -> Result<SourceSpanTrees, QueryError> {
        let ids: Arc<[TraceId]> = traces.iter().map(|trace| trace.id).collect();
        if let Some(found) = self.cached_span_trees(&ids, &options) {
            return Ok(found);
        }
        let (wanted, counting) = (Arc::clone(&ids), options.clone());
        let find = move |index: &BlockSearcher| find_span_trees(index, &wanted, &counting);
        let found = self.look_up(&self.borrow_index().await?, find).await?;
        self.cache_span_trees(ids, &options, &found);
        Ok(found)
    }

    fn cached_span_trees(
        &self,
        ids: &[TraceId],
        options: &RollupOptions,
    ) -> Option<SourceSpanTrees> {
        match self.cached(span_trees_part(ids, options))? {
            CachedPart::SpanTrees(of, found) if *of == *ids => Some(found),
            _ => None,
        }
    }

    fn cache_span_trees(
        &self,
        ids: Arc<[TraceId]>,
        options: &RollupOptions,
        found: &SourceSpanTrees,
    ) {
        let (part, bytes) = (span_trees_part(&ids, options), found.bytes() + size_of_val(&*ids));
        self.cache_part(
            part,
            BlockCacheEntry { cached: CachedPart::SpanTrees(ids, found.clone()), bytes },
        );
    }
}

fn span_trees_part(ids: &[TraceId], options: &RollupOptions) -> CachedPartKind {
    CachedPartKind::SpanTrees(FxBuildHasher.hash_one((ids, options)))
}

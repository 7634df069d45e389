//! The span trees that a block has of split traces. They are read from the index or the pages.
//! A query needs them twice: to subtract them from the
//! block's rollup, and to count the whole traces. So they are cached.

use std::hash::BuildHasher;
use std::sync::Arc;

use clew_block::{Block, BlockSearcher};
use clew_model::{TimeRange, Trace, TraceId};
use clew_rollup::RollupOptions;
use rustc_hash::FxBuildHasher;

use super::cache::CachedPartKind;
use super::reader::BlockSource;
use super::rows::BlockIndex;
use crate::rollup::{SourceSpanTrees, decoded_span_tree, find_span_trees};
use crate::{CandidateTrace, QueryError, SplitSet};

/// Reading a trace from its page costs about as much as reading the names of this many spans from
/// the index.
const SPANS_PER_DECODED_TRACE: u64 = 2_048;

/// Number of traces that are decoded at a time.
const DECODED_TRACES_MAX: usize = 64;

struct CachedSpanTrees {
    ids: Arc<[TraceId]>,
    trees: SourceSpanTrees,
}

impl BlockSource {
    /// Those of the traces that are in the block, even if they were deleted. With a `range`, only
    /// those with spans that may start in it. They are ordered by ID.
    pub(super) async fn find_fragments(
        &self,
        block: &Arc<Block>,
        ids: impl IntoIterator<Item = &TraceId>,
        range: Option<TimeRange>,
    ) -> Result<Vec<CandidateTrace>, QueryError> {
        let ids = ids.into_iter().filter(|id| block.filter().contains(id)).copied().collect();
        let mut fragments = self.stored_fragments(ids).await?;
        fragments.retain(|trace| range.is_none_or(|range| range.overlaps(trace.start, trace.end)));
        Ok(fragments)
    }

    pub(super) async fn read_span_trees(
        &self,
        traces: &[CandidateTrace],
        options: &RollupOptions,
    ) -> Result<SourceSpanTrees, QueryError> {
        let options = RollupOptions { replace_ids: false, ..options.clone() };
        let are_few = traces.len() as u64 * SPANS_PER_DECODED_TRACE < self.info.spans
            && traces.iter().all(|trace| u64::from(trace.spans) < SPANS_PER_DECODED_TRACE);
        // Without traces, this reads nothing.
        match are_few || traces.is_empty() {
            true => self.span_trees_from_pages(traces, options).await,
            false => self.span_trees_from_index(traces, options).await,
        }
    }

    /// Like [`BlockSource::read_span_trees`], but decodes the traces that the index leaves undecided.
    pub(super) async fn read_all_span_trees(
        &self,
        fragments: &[CandidateTrace],
        options: RollupOptions,
    ) -> Result<SourceSpanTrees, QueryError> {
        let mut found = self.read_span_trees(fragments, &options).await?;
        let undecided = SplitSet::from_iter(std::mem::take(&mut found.undecided));
        let mut traces = fragments.to_vec();
        traces.retain(|trace| undecided.contains(&trace.id));
        let options = RollupOptions { replace_ids: false, ..options };
        found.extend(self.span_trees_from_pages(&traces, options).await?);
        Ok(found)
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
            let (fragments, counting) = (self.fetch_traces(ordinals, None).await?, options.clone());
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
        let find = move |index: &BlockSearcher| {
            find_span_trees(&BlockIndex::stored(index), &wanted, &counting)
        };
        let found = self.look_up(&self.borrow_index().await?, find).await?;
        self.cache_span_trees(ids, &options, &found);
        Ok(found)
    }

    fn cached_span_trees(
        &self,
        ids: &[TraceId],
        options: &RollupOptions,
    ) -> Option<SourceSpanTrees> {
        let cached = self.cached::<CachedSpanTrees>(span_trees_part(ids, options))?;
        (*cached.ids == *ids).then(|| cached.trees.clone())
    }

    fn cache_span_trees(
        &self,
        ids: Arc<[TraceId]>,
        options: &RollupOptions,
        found: &SourceSpanTrees,
    ) {
        let (part, bytes) = (span_trees_part(&ids, options), found.bytes() + size_of_val(&*ids));
        self.cache_part(part, Arc::new(CachedSpanTrees { ids, trees: found.clone() }), bytes);
    }
}

fn span_trees_part(ids: &[TraceId], options: &RollupOptions) -> CachedPartKind {
    CachedPartKind::SpanTrees(FxBuildHasher.hash_one((ids, options)))
}

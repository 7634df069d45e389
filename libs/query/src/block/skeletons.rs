//! The skeletons that a block has of split traces. A flush stores those of its open traces, and all
//! others are read from the index. A query needs them twice: to subtract them from the block's
//! rollup, and to count the whole traces. So they are cached.

use std::hash::BuildHasher;
use std::sync::Arc;

use clew_block::{Block, BlockError, BlockSearch};
use clew_model::{TraceId, UnixNanos};
use clew_rollup::Skeletons;
use rustc_hash::FxBuildHasher;

use super::cache::{Cached, Entry, Part};
use super::reads::Via;
use super::source::BlockSource;
use crate::rollup::{FoundSkeletons, find_skeletons};
use crate::select::RowIndex;
use crate::{Candidate, QueryError, SplitSet, TimeRange};

/// Some traces of a block.
#[derive(Default)]
pub(super) struct Fragments {
    /// Those whose skeletons are stored.
    stored: Option<Arc<Skeletons>>,
    /// The others, ordered by ID.
    pub(super) indexed: Vec<Candidate>,
}

impl Fragments {
    pub(super) fn ids(&self) -> impl Iterator<Item = &TraceId> {
        let stored = self.stored.iter().flat_map(|stored| stored.ids());
        stored.chain(self.indexed.iter().map(|trace| &trace.id))
    }
}

impl BlockSource {
    /// Those of the traces that are in the block, even if they were deleted. With a `range`, only
    /// those with spans that may start in it.
    pub(super) async fn fragments_of(
        &self,
        block: &Arc<Block>,
        ids: impl IntoIterator<Item = &TraceId>,
        range: Option<TimeRange>,
    ) -> Result<Fragments, QueryError> {
        let mut ids: Vec<TraceId> =
            ids.into_iter().filter(|id| block.filter().contains(id)).copied().collect();
        ids.sort_unstable();
        ids.dedup();
        let is_near = move |start, end| range.is_none_or(|range| range.overlaps(start, end));
        let mut found = Fragments::default();
        if !ids.is_empty() && block.skeletons_range().is_some() {
            let open = self.open_skeletons(block, &ids).await?;
            let is_wanted = |id: &TraceId, (start, end)| {
                ids.binary_search(id).is_ok() && is_near(UnixNanos(start), UnixNanos(end))
            };
            found.stored = open.only(is_wanted).map(Arc::new);
            let open: SplitSet = open.ids().copied().collect();
            ids.retain(|id| !open.contains(id));
        }
        if !ids.is_empty() {
            let find = move |index: &BlockSearch| {
                let here = ids.iter().filter_map(|id| index.candidate(index.find(id)?));
                Ok(here.filter(|trace| is_near(trace.start, trace.end)).collect())
            };
            found.indexed = self.look_up(&self.lend_index().await?, find).await?;
        }
        Ok(found)
    }

    pub(super) async fn skeletons_of(
        &self,
        fragments: &Fragments,
    ) -> Result<FoundSkeletons, QueryError> {
        let mut found = self.indexed_skeletons(&fragments.indexed).await?;
        found.skeletons.extend(fragments.stored.clone());
        Ok(found)
    }

    /// Returns the stored skeletons of these traces, plus any that earlier queries asked for. Most
    /// open traces are not split, so the cache keeps only the requested skeletons.
    async fn open_skeletons(
        &self,
        block: &Arc<Block>,
        ids: &[TraceId],
    ) -> Result<Arc<Skeletons>, QueryError> {
        let earlier = match self.cached(Part::OpenSkeletons) {
            Some(Cached::OpenSkeletons(of, known)) if ids.iter().all(|id| of.contains(id)) => {
                return Ok(known);
            }
            Some(Cached::OpenSkeletons(of, _)) => of,
            _ => SplitSet::default(),
        };
        let wanted: SplitSet = ids.iter().chain(earlier.ids()).copied().collect();
        let skeletons = self.twice(|via| self.read_skeletons(block, &wanted, via)).await?;
        let bytes = skeletons.bytes() + size_of_val(wanted.ids());
        let cached = Cached::OpenSkeletons(wanted, Arc::clone(&skeletons));
        self.reader.cache.replace(self.key(Part::OpenSkeletons), Entry { cached, bytes });
        Ok(skeletons)
    }

    async fn read_skeletons(
        &self,
        block: &Arc<Block>,
        wanted: &SplitSet,
        via: Via,
    ) -> Result<Arc<Skeletons>, QueryError> {
        let section = self.read(block.skeletons_range().unwrap_or_default(), via).await?;
        let (block, bytes, wanted) = (Arc::clone(block), section.bytes.clone(), wanted.clone());
        let decode = move || {
            let decoded =
                Skeletons::decode_only(&block.skeletons(&bytes)?, |id| wanted.contains(id));
            let reason = "they cannot be read";
            decoded.map_err(|_| BlockError::Corrupt { section: "skeletons", reason })
        };
        let skeletons = self.compute(decode).await?;
        self.keep_on_disk([section]);
        Ok(Arc::new(skeletons))
    }

    async fn indexed_skeletons(&self, traces: &[Candidate]) -> Result<FoundSkeletons, QueryError> {
        if traces.is_empty() {
            return Ok(FoundSkeletons::default());
        }
        let ids: Arc<[TraceId]> = traces.iter().map(|trace| trace.id).collect();
        let part = Part::Skeletons(FxBuildHasher.hash_one(&ids));
        if let Some(Cached::Skeletons(of, found)) = self.cached(part)
            && of == ids
        {
            return Ok(found);
        }
        let wanted = Arc::clone(&ids);
        let find = move |index: &BlockSearch| find_skeletons(index, &wanted);
        let found = self.look_up(&self.lend_index().await?, find).await?;
        let bytes = found.bytes() + size_of_val(&*ids);
        self.keep(part, Entry { cached: Cached::Skeletons(ids, found.clone()), bytes });
        Ok(found)
    }
}

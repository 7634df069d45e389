//! The skeletons that a block has of split traces. A query needs them twice: to subtract them from
//! the block's rollup, and to count the whole traces. So they are cached.

use std::hash::BuildHasher;
use std::sync::Arc;

use clew_block::{Block, BlockSearch};
use clew_model::TraceId;
use rustc_hash::FxBuildHasher;

use super::cache::{Cached, Entry, Part};
use super::source::BlockSource;
use crate::rollup::{FoundSkeletons, find_skeletons};
use crate::select::RowIndex;
use crate::{Candidate, QueryError};

impl BlockSource {
    /// Those of the traces that are in the block, even if they were deleted, ordered by ID.
    pub(super) async fn traces_among(
        &self,
        block: &Block,
        ids: impl IntoIterator<Item = &TraceId>,
    ) -> Result<Vec<Candidate>, QueryError> {
        let mut ids: Vec<TraceId> =
            ids.into_iter().filter(|id| block.filter().contains(id)).copied().collect();
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        ids.sort_unstable();
        ids.dedup();
        let find = move |index: &BlockSearch| {
            Ok(ids.iter().filter_map(|id| index.candidate(index.find(id)?)).collect())
        };
        self.look_up(&self.lend_index().await?, find).await
    }

    pub(super) async fn skeletons_of(
        &self,
        traces: &[Candidate],
    ) -> Result<FoundSkeletons, QueryError> {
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
        let bytes = found.skeletons.bytes() + size_of_val(&*ids);
        self.keep(part, Entry { cached: Cached::Skeletons(ids, found.clone()), bytes });
        Ok(found)
    }
}

//! The span IDs that a block has of split traces. They are spread over all of its columns, and are
//! the same for all metrics queries, so they are cached on their own.

use std::hash::BuildHasher;
use std::sync::Arc;

use clew_model::TraceId;
use rustc_hash::FxBuildHasher;

use super::cache::{BlockCacheEntry, CachedPart, CachedPartKind};
use super::index::BorrowedIndex;
use super::reader::BlockSource;
use crate::metrics::{CountedSpanIds, MetricsPlan};
use crate::{QueryError, SplitSet};

/// This many IDs are quickly tested, without leaving the async thread.
const FILTERED_MAX: u64 = 10_000;

impl BlockSource {
    pub(super) async fn counted_span_ids(
        &self,
        index: &BorrowedIndex,
        plan: &MetricsPlan,
    ) -> Result<CountedSpanIds, QueryError> {
        let mut ids = self.possibly_present(index, plan.reported_traces()).await?;
        ids.retain(|id| !self.is_deleted(id));
        if ids.is_empty() {
            return Ok(CountedSpanIds::default());
        }
        let (part, ids) =
            (CachedPartKind::Told(FxBuildHasher.hash_one(&ids)), Arc::<[_]>::from(ids));
        if let Some(CachedPart::Told(of, told)) = self.cached(part)
            && of == ids
        {
            return Ok(told);
        }
        let wanted = Arc::clone(&ids);
        let told = self
            .look_up(index, move |index| Ok(CountedSpanIds::from_source(index, &wanted)))
            .await?;
        let bytes = told.bytes() + size_of_val(&*ids);
        self.cache_part(
            part,
            BlockCacheEntry { cached: CachedPart::Told(ids, told.clone()), bytes },
        );
        Ok(told)
    }

    /// At least those of the traces that are in the block. The work depends on the shorter list.
    async fn possibly_present(
        &self,
        index: &BorrowedIndex,
        ids: &SplitSet,
    ) -> Result<Vec<TraceId>, QueryError> {
        if ids.ids().len() as u64 <= self.info.traces.min(FILTERED_MAX) {
            let filter = index.block.filter();
            return Ok(ids.ids().iter().filter(|id| filter.contains(id)).copied().collect());
        }
        let ids = ids.clone();
        self.look_up(index, move |index| Ok(index.traces().filter_present(ids.ids()))).await
    }
}

//! The span IDs of split traces in a block. They are spread over all of its columns, and are the
//! same for all metrics queries, so they are cached separately.

use std::hash::BuildHasher;
use std::sync::Arc;

use clew_model::TraceId;
use rustc_hash::FxBuildHasher;

use super::cache::{BlockCacheEntry, CachedPart, CachedPartKind};
use super::index::BorrowedIndex;
use super::reader::BlockSource;
use crate::metrics::{CountedSpanIds, MetricsPlan};
use crate::{QueryError, SplitSet};

/// Up to this many IDs are tested against the filter directly on the async thread.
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
            (CachedPartKind::CountedSpans(FxBuildHasher.hash_one(&ids)), Arc::<[_]>::from(ids));
        if let Some(CachedPart::CountedSpans(of, counted_spans)) = self.cached(part)
            && of == ids
        {
            return Ok(counted_spans);
        }
        let wanted = Arc::clone(&ids);
        let counted_spans = self
            .look_up(index, move |index| Ok(CountedSpanIds::from_source(index, &wanted)))
            .await?;
        let bytes = counted_spans.bytes() + size_of_val(&*ids);
        self.cache_part(
            part,
            BlockCacheEntry { cached: CachedPart::CountedSpans(ids, counted_spans.clone()), bytes },
        );
        Ok(counted_spans)
    }

    /// A superset of those traces that are in the block. The work depends on the shorter list.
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

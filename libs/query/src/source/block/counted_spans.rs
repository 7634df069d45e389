//! The span IDs of split traces in a block. They are spread over all of its columns, and are the
//! same for all metrics queries, so they are cached separately.

use std::hash::BuildHasher;
use std::sync::Arc;

use clew_model::TraceId;
use rustc_hash::FxBuildHasher;

use super::cache::{BlockCacheEntry, CachedPart, CachedPartKind};
use super::reader::BlockSource;
use crate::metrics::{CountedSpanIds, MetricsPlan};
use crate::{QueryError, SplitSet};

/// Up to this many IDs are tested against the filter directly on the async thread.
const FILTERED_MAX: usize = 10_000;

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
        let (part, ids) =
            (CachedPartKind::CountedSpans(FxBuildHasher.hash_one(&ids)), Arc::<[_]>::from(ids));
        if let Some(CachedPart::CountedSpans(of, counted_spans)) = self.cached(part)
            && of == ids
        {
            return Ok(counted_spans);
        }
        let wanted = Arc::clone(&ids);
        let counted_spans = self
            .look_up(&self.borrow_index().await?, move |index| {
                Ok(CountedSpanIds::from_source(index, &wanted))
            })
            .await?;
        let bytes = counted_spans.bytes() + size_of_val(&*ids);
        self.cache_part(
            part,
            BlockCacheEntry { cached: CachedPart::CountedSpans(ids, counted_spans.clone()), bytes },
        );
        Ok(counted_spans)
    }

    /// Those of the traces that pass the block's filter, or all if they are many.
    pub(super) async fn filter_traces(&self, ids: &SplitSet) -> Result<SplitSet, QueryError> {
        if !(1..=FILTERED_MAX).contains(&ids.ids().len()) {
            return Ok(ids.clone());
        }
        let block = self.open_block().await?;
        Ok(ids.ids().iter().filter(|id| block.filter().contains(id)).copied().collect())
    }

    /// Those of the traces that are in the block. The work depends on the shorter list. The result is
    /// exact, so that keys of the cache do not change with the marks of unrelated traces.
    pub(super) async fn present_traces(&self, ids: &SplitSet) -> Result<Vec<TraceId>, QueryError> {
        let ids = self.filter_traces(ids).await?;
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let index = self.borrow_index().await?;
        self.look_up(&index, move |index| Ok(index.traces().filter_present(ids.ids()))).await
    }
}

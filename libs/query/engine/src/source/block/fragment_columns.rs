//! Reads the columns of whole traces of a block.

use std::sync::Arc;

use clew_block::{BlockError, BlockSearcher, RowSet, SpanColumns};
use clew_model::TraceId;

use super::BlockSource;
use super::cache::CachedPartKind;
use super::fragment_cache::CachedFragment;
use super::rows::BlockIndex;
use crate::error::QueryError;
use crate::select::RowIndex;

/// The columns of the spans of one trace.
#[derive(Debug)]
pub(super) struct TraceColumns {
    pub(super) id: TraceId,
    pub(super) ordinal: u32,
    pub(super) spans: Box<[SpanColumns]>,
}

impl CachedFragment for TraceColumns {
    const PART: CachedPartKind = CachedPartKind::FragmentColumns;

    fn id(&self) -> TraceId {
        self.id
    }

    fn span_bytes(&self) -> usize {
        size_of_val(&*self.spans)
    }
}

/// The columns of some traces, in ascending order. Incomplete if parts of the index are missing.
pub(super) fn read_trace_columns(
    index: &BlockSearcher,
    ordinals: &RowSet,
) -> Result<Vec<Arc<TraceColumns>>, BlockError> {
    BlockIndex::stored(index).require_traces(ordinals);
    if index.is_missing_parts() {
        return Ok(Vec::new());
    }
    let read = |ordinal| {
        let (id, spans) = (index.traces().get(ordinal)?.id(), index.span_columns(ordinal)?.into());
        Some(Arc::new(TraceColumns { id, ordinal, spans }))
    };
    let traces = ordinals.iter().map(read).collect::<Option<_>>();
    traces.ok_or(BlockError::Corrupt { section: "columns", reason: "a span is missing" })
}

impl BlockSource {
    /// The columns of split traces that are in the block, in the ascending order of `ids`.
    pub(super) async fn fragment_columns(
        &self,
        ids: &[TraceId],
    ) -> Result<Vec<Arc<TraceColumns>>, QueryError> {
        let read = |missing: Vec<TraceId>| async move {
            let read = move |index: &BlockSearcher| {
                let ordinals = missing.iter().filter_map(|id| index.traces().find(id));
                read_trace_columns(index, &ordinals.collect())
            };
            self.look_up(&self.borrow_index().await?, read).await
        };
        self.cached_fragments(ids, read).await
    }
}

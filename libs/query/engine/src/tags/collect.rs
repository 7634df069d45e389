//! Collects names or values from several sources.

use std::sync::Arc;

use async_trait::async_trait;

use crate::QueryError;
use crate::eval::trace_view::SpanRef;
use crate::select::candidates::TraceSelection;
use crate::source::SpanSource;

/// A set that is filled from each source and then merged.
#[async_trait]
pub(super) trait TagCollector: Send + Sync + Sized + 'static {
    /// Adds the entries of an index, restricted to a selection if there is one. Returns false and
    /// adds nothing if the index is not sufficient.
    async fn add_from_index(
        &mut self,
        source: &dyn SpanSource,
        within: Option<&Arc<TraceSelection>>,
    ) -> Result<bool, QueryError>;
    /// Adds the names or values of a matching span.
    fn add_span(&mut self, span: &SpanRef<'_, '_>);
    fn empty_clone(&self) -> Self;
    fn merge_from(&mut self, other: Self);
}

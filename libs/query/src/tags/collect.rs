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
    /// Adds what an index knows, for the rows of a selection if there is one. Returns false if the
    /// index is not sufficient, in which case nothing was added.
    async fn by_index(
        &mut self,
        source: &dyn SpanSource,
        within: Option<&Arc<TraceSelection>>,
    ) -> Result<bool, QueryError>;
    /// Adds the names or values of a matching span.
    fn span(&mut self, span: &SpanRef<'_, '_>);
    /// An empty set with the same limits.
    fn fresh(&self) -> Self;
    /// Merges another set.
    fn absorb(&mut self, other: Self);
}

//! Rules out a block for a search before its resources are read, which are most of a large tail.

use std::sync::Arc;

use clew_block::{BlockError, BlockSearcher};
use clew_traceql::plan::{AttributeScope, FieldCondition, Prefilter, ScopedField, ValuePredicate};

use super::cache::CachedPartKind;
use super::index::BorrowedIndex;
use super::reader::BlockSource;
use crate::QueryError;
use crate::select::candidates::TraceSelection;

/// Equalities on attributes of spans, one of which holds for every span that passes the prefilter.
fn required_values(prefilter: &Prefilter) -> Option<Vec<FieldCondition>> {
    match prefilter {
        Prefilter::Condition(
            condition @ FieldCondition {
                field: ScopedField::Attribute(AttributeScope::Span, _),
                test: ValuePredicate::Equals(_),
            },
        ) => Some(vec![condition.clone()]),
        Prefilter::And(parts) => parts.iter().find_map(required_values),
        Prefilter::Or(parts) => {
            Some(parts.iter().map(required_values).collect::<Option<Vec<_>>>()?.concat())
        }
        _ => None,
    }
}

impl TraceSelection {
    /// Whether a block may turn out to have no candidates before its resources are read.
    pub(crate) fn needs_span_values(&self) -> bool {
        required_values(&self.fragment.spans).is_some()
    }
}

impl BlockSource {
    /// Whether the block certainly has no candidates. `false` if finding that out would save nothing.
    pub(super) async fn is_ruled_out(
        &self,
        selection: &TraceSelection,
    ) -> Result<bool, QueryError> {
        let is_worth_it = self.tail_parts().is_some() && !self.is_cached(CachedPartKind::Resources);
        let Some(values) = required_values(&selection.fragment.spans).filter(|_| is_worth_it)
        else {
            return Ok(false);
        };
        let block = self.open_around_resources().await?;
        // The value may be in a part of the span that another source has.
        let search = block.search_span_attributes(self.part_cache());
        let Some(search) = search.filter(|_| !block.has_zipkin_spans()) else { return Ok(false) };
        let index = BorrowedIndex { search: Arc::new(search), block, is_whole: false };
        let has_none = move |index: &BlockSearcher| {
            let mut rows = 0;
            for condition in &values {
                rows += index.lookup(condition)?.rows.len();
            }
            Ok::<_, BlockError>(rows == 0)
        };
        self.look_up(&index, has_none).await
    }
}

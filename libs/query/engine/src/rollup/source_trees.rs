//! Reads the [span trees](SpanTrees) of split traces from indexes, and counts them.

use std::sync::Arc;

use clew_block::{BlockError, RowSet};
use clew_model::{Trace, TraceId};
use clew_rollup::{
    LinkedSpan, Rollup, RollupBuilder, RollupOptions, RollupParent, RollupSelection, SpanTrees,
};

use super::plan::RollupPlan;
use super::rows::SourceRows;
use super::spans::rollup_spans;
use crate::eval::trace_view::{TraceView, span_values};
use crate::select::{RowIndex, TraceRows};

/// What one source has of some traces.
#[derive(Debug, Clone, Default)]
pub struct SourceSpanTrees {
    /// Each trace is in only one of them.
    pub(crate) trees: Vec<Arc<SpanTrees>>,
    /// Traces that are there, but have to be decoded.
    pub(crate) undecided: Vec<TraceId>,
}

impl SourceSpanTrees {
    pub(crate) fn extend(&mut self, more: SourceSpanTrees) {
        self.trees.extend(more.trees);
        self.undecided.extend(more.undecided);
    }

    /// Approximate size in memory.
    pub(crate) fn bytes(&self) -> usize {
        self.trees.iter().map(|trees| trees.bytes()).sum()
    }
}

pub(crate) fn find_span_trees(
    index: &impl RowIndex,
    ids: &[TraceId],
    options: &RollupOptions,
) -> Result<SourceSpanTrees, BlockError> {
    let here: Vec<_> = ids.iter().filter_map(|id| Some((*id, index.find(id)?))).collect();
    let mut rows = RowSet::new();
    here.iter().for_each(|(_, ordinal)| index.add_rows(*ordinal, &mut rows));
    index.require(&rows.to_vec());
    if here.is_empty() || index.is_missing_index_parts() {
        return Ok(SourceSpanTrees::default());
    }
    let options = RollupOptions { replace_ids: false, ..options.clone() };
    let mut builder = RollupBuilder::new(RollupSelection::STORED).with_options(options);
    let columns = SourceRows::from_index(index, rows, &RollupSelection::STORED, &mut builder)?;
    let unknown = index.traces_with_rows(&columns.unknown);
    let (mut traces, mut undecided) = (Vec::new(), Vec::new());
    let may_be_part = index.has_zipkin_spans();
    for (id, ordinal) in here {
        let rows = index.trace_rows(ordinal).filter(|_| !unknown.contains(ordinal));
        match rows.and_then(|rows| linked_spans(&columns, &mut builder, rows.as_ref(), may_be_part))
        {
            Some(spans) => traces.push((id, spans)),
            None => undecided.push(id),
        }
    }
    Ok(SourceSpanTrees { trees: vec![Arc::new(SpanTrees::new(builder, traces))], undecided })
}

/// `None` if the block is from a release that did not store the IDs of missing parents.
fn linked_spans(
    columns: &SourceRows,
    builder: &mut RollupBuilder,
    rows: &dyn TraceRows,
    may_be_part: bool,
) -> Option<Vec<LinkedSpan>> {
    let mut spans = Vec::with_capacity(rows.count() as usize);
    for at in 0..rows.count() {
        let span = columns.span(builder, rows, at)?;
        let parent_id = match span.parent {
            RollupParent::Missing => u64::from_be_bytes(rows.absent_parent(at)?),
            _ => 0,
        };
        let id = u64::from_be_bytes(rows.span_id(at)?);
        spans.push(LinkedSpan { span, id, parent_id, may_be_part });
    }
    Some(spans)
}

/// The span tree of a decoded fragment. `None` if a span is damaged or lacks its ID.
pub(crate) fn decoded_span_tree(fragment: &Trace, options: &RollupOptions) -> Option<SpanTrees> {
    let mut builder = RollupBuilder::new(RollupSelection::STORED).with_options(options.clone());
    let view = TraceView::new(fragment).ok()?;
    let link = |(at, span)| {
        let values = span_values(&view, at)?;
        let id = u64::from_be_bytes(values.span().span()?.0);
        let parent_id = values.span().parent().map_or(0, |parent| u64::from_be_bytes(parent.0));
        Some(LinkedSpan { span, id, parent_id, may_be_part: fragment.spans[at].scope.is_zipkin() })
    };
    let spans = rollup_spans(fragment, &view, &mut builder).into_iter().enumerate().map(link);
    let spans = spans.collect::<Option<_>>()?;
    view.check().ok()?;
    Some(SpanTrees::new(builder, vec![(fragment.id, spans)]))
}

/// Counts the traces that `is_selected`, given their span trees from all sources. Also returns those
/// that have to be decoded instead.
pub fn count_span_trees(
    trees: &[Arc<SpanTrees>],
    plan: &RollupPlan,
    is_selected: impl Fn(&TraceId) -> bool,
) -> (Rollup, Vec<TraceId>) {
    let mut builder = plan.new_builder();
    let unjoined = builder.add_span_trees(trees, is_selected);
    let mut rollup = builder.take();
    rollup.limit_cardinality();
    (rollup, unjoined)
}

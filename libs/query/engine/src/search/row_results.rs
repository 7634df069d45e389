//! Creates the entries of a search response from the rows that matched, without assembling their
//! traces. Heads and blocks share this code. It must agree with [`super::trace_match`], which
//! evaluates decoded traces.

use std::ops::Range;

use clew_block::{BlockError, RowSet};
use clew_model::trace::SpanRecord;
use clew_model::{Trace, TraceId, TraceSummary};
use clew_proto::query::v1::FoundTrace;
use clew_proto::tempopb::{Span, SpanSet};

use super::trace_match::{found_trace, multiply_weight, shown_span};
use crate::eval::trace_view::{TraceView, span_values};
use crate::plan::SearchPlan;
use crate::select::RowIndex;

/// What a search response needs to know of the traces in an index.
pub(crate) trait ResultSource {
    fn index(&self) -> &dyn RowIndex;

    /// Appends the first `count` rows of a trace that are in `matches`, in canonical order. Returns
    /// how many of its rows are in `matches`.
    fn first_matches(
        &mut self,
        ordinal: u32,
        matches: &RowSet,
        count: usize,
        rows: &mut Vec<u32>,
    ) -> usize;

    /// The summary of a trace, and its weight from downsampling.
    fn summary(&mut self, ordinal: u32) -> Option<(TraceSummary, u64)>;
}

/// A trace that matched, and how many of its rows did.
struct MatchedTraceRows {
    /// Its position among the requested traces.
    position: usize,
    ordinal: u32,
    matched: u32,
    /// The positions of those that are shown, among the shown rows of all traces.
    shown: Range<usize>,
    sender_weight: u64,
}

/// The traces that a search response lists.
#[derive(Default)]
pub(crate) struct RowResults {
    traces: Vec<MatchedTraceRows>,
    /// The rows whose spans are shown, in the order of the ordinals of their traces.
    pub(crate) shown_rows: Vec<u32>,
    /// The traces that have to be decoded instead, because a span is stored more than once.
    pub(crate) undecided: Vec<u32>,
}

impl RowResults {
    /// Traces that the plan rejects are left out.
    pub(crate) fn new(
        source: &mut impl ResultSource,
        plan: &SearchPlan,
        matches: &RowSet,
        ordinals: &[u32],
    ) -> Result<RowResults, BlockError> {
        let mut ordinals: Vec<(u32, usize)> = ordinals.iter().copied().zip(0..).collect();
        ordinals.sort_unstable();
        let mut results = RowResults::default();
        for (ordinal, position) in ordinals {
            let Some(trace) = source.index().candidate(ordinal) else { continue };
            if trace.has_duplicates {
                results.undecided.push(ordinal);
            } else if plan.admits_duration(trace.end.0.saturating_sub(trace.start.0)) {
                let (first, rows) = (results.shown_rows.len(), &mut results.shown_rows);
                let matched =
                    source.first_matches(ordinal, matches, plan.spans_per_spanset(), rows);
                results.traces.push(MatchedTraceRows {
                    position,
                    ordinal,
                    matched: u32::try_from(matched).unwrap_or(u32::MAX),
                    shown: first..rows.len(),
                    sender_weight: 1,
                });
            }
        }
        let ordinals = results.traces.iter().map(|trace| trace.ordinal);
        let weights = sender_weights(source.index(), plan, ordinals)?;
        for (trace, weight) in results.traces.iter_mut().zip(weights) {
            trace.sender_weight = weight;
        }
        Ok(results)
    }

    /// Creates the entries in the order in which they were requested, which is that of the response.
    /// Merging, encoding and freeing them then walks through memory instead of jumping around in it.
    /// `span` gets a position among the shown rows.
    pub(crate) fn entries(
        &mut self,
        source: &mut impl ResultSource,
        mut span: impl FnMut(usize) -> Result<Option<Span>, BlockError>,
    ) -> Result<Vec<FoundTrace>, BlockError> {
        self.traces.sort_unstable_by_key(|trace| trace.position);
        let mut entries = Vec::with_capacity(self.traces.len());
        for trace in &self.traces {
            let mut spans = Vec::with_capacity(trace.shown.len());
            for at in trace.shown.clone() {
                spans.extend(span(at)?);
            }
            let Some((summary, weight)) = source.summary(trace.ordinal) else { continue };
            let set = SpanSet { spans, matched: trace.matched, attributes: Vec::new() };
            let mut entry = found_trace(summary, vec![set]);
            multiply_weight(&mut entry, weight.saturating_mul(trace.sender_weight));
            entries.push(entry);
        }
        Ok(entries)
    }
}

/// The weight of each trace from sampling by its sender. Empty if all are 1.
pub(crate) fn sender_weights(
    index: &dyn RowIndex,
    plan: &SearchPlan,
    ordinals: impl Iterator<Item = u32>,
) -> Result<Vec<u64>, BlockError> {
    let rows_of = |ordinal| {
        let mut rows = RowSet::new();
        index.add_rows(ordinal, &mut rows);
        rows.to_vec()
    };
    plan.weight_source().trace_weights(index.columns().as_ref(), ordinals.map(rows_of))
}

/// The message for the span of a row, if there is one.
pub(crate) fn shown_record(
    record: Option<SpanRecord>,
    plan: &SearchPlan,
) -> Result<Option<Span>, BlockError> {
    let Some(record) = record else { return Ok(None) };
    // A shown span does not depend on the rest of its trace.
    let trace = Trace { id: TraceId([0; 16]), spans: vec![record] };
    let view = TraceView::new(&trace)?;
    let shown = span_values(&view, 0).map(|values| shown_span(&values, plan));
    view.check()?;
    Ok(shown)
}

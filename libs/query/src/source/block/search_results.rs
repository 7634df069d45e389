//! Creates the entries of a search response from the index of a block. The trace table describes
//! the trace, and the columns and the dictionary describe its spans. Pages are read only for values
//! of shown spans that the index does not have.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_block::{Block, BlockError, BlockSearcher, RowSet};
use clew_model::{Trace, TraceId};
use clew_proto::query::v1::FoundTrace;
use clew_proto::tempopb::{Span, SpanSet};

use super::pages::{DecodedPages, group_for_decoding};
use super::reader::BlockSource;
use super::shown_rows::{ShownRows, ShownValueSource};
use crate::QueryError;
use crate::eval::trace_view::{TraceView, span_values};
use crate::plan::SearchPlan;
use crate::search::trace_match::{found_trace, multiply_weight, shown_span};

/// A trace that matched, and how many of its rows did.
struct MatchedTraceRows {
    /// Its position among the requested traces.
    position: usize,
    ordinal: u32,
    matched: u32,
    /// The positions of those that are shown, among the shown rows of all traces.
    shown: Range<usize>,
    /// The sample weight of the trace.
    weight: u64,
}

/// Entries with the values that the index has.
struct IndexedResults {
    traces: Vec<MatchedTraceRows>,
    /// The shown rows of all these traces.
    shown: ShownRows,
    /// The spans that were read from pages, by row.
    read: BTreeMap<u32, Span>,
}

impl BlockSource {
    pub(super) async fn read_search_results(
        &self,
        plan: &SearchPlan,
        matches: &Arc<RowSet>,
        ordinals: &[u32],
    ) -> Result<Vec<FoundTrace>, QueryError> {
        let index = self.borrow_index().await?;
        let block = Arc::clone(&index.block);
        let texts = self.verify_texts(&index, plan.selection()).await?.texts;
        let work = {
            let (block, plan) = (Arc::clone(&block), plan.clone());
            let (matches, ordinals) = (Arc::clone(matches), ordinals.to_vec());
            move |index: &BlockSearcher| {
                let results = build_results(
                    ShownValueSource { block: &block, index, plan: &plan, texts: &texts },
                    &matches,
                    &ordinals,
                )?;
                Ok(if results.shown.unknown().is_empty() && !index.is_missing_parts() {
                    Ok(results.into_entries(index, &plan))
                } else {
                    Err(results)
                })
            }
        };
        let mut results = match self.look_up(&index, work).await? {
            Ok(entries) => return Ok(entries),
            Err(results) => results,
        };
        let page_of = |row| block.pages().page_of_row(row);
        let wanted: BTreeSet<usize> = results.shown.unknown().iter().filter_map(page_of).collect();
        for group in group_for_decoding(&wanted) {
            let _room = self.reserve_for_pages(&block, &group).await?;
            let pages = self.pages(&block, group).await?;
            let (block, plan) = (Arc::clone(&block), plan.clone());
            let read = move || {
                results.read_spans(&block, &pages, &plan)?;
                Ok(results)
            };
            results = self.compute(read).await?;
        }
        // These traces were accessed above, so the index parts that this needs are loaded.
        let plan = plan.clone();
        self.compute(move || Ok(results.into_entries(&index.search, &plan))).await
    }
}

fn build_results(
    source @ ShownValueSource { index, plan, .. }: ShownValueSource<'_>,
    matches: &RowSet,
    ordinals: &[u32],
) -> Result<IndexedResults, BlockError> {
    let mut ordinals: Vec<(u32, usize)> = ordinals.iter().copied().zip(0..).collect();
    ordinals.sort_unstable();
    let mut traces = Vec::with_capacity(ordinals.len());
    let mut rows: Vec<u32> = Vec::new();
    for (ordinal, position) in ordinals {
        let Some(trace) = index.traces().get(ordinal) else { continue };
        if !plan.admits_duration(trace.duration()) {
            continue;
        }
        let (mut matched, first) = (0, rows.len());
        for row in matches.range(trace.rows()) {
            matched += 1;
            if rows.len() - first < plan.spans_per_spanset() {
                rows.push(row);
            }
        }
        let weight = index.traces().weight(ordinal);
        traces.push(MatchedTraceRows {
            position,
            ordinal,
            matched,
            shown: first..rows.len(),
            weight,
        });
    }
    let ordinals = traces.iter().map(|matched_trace| matched_trace.ordinal);
    let sampling_weights = sender_weights(index, plan, ordinals)?;
    for (matched_trace, weight) in traces.iter_mut().zip(sampling_weights) {
        matched_trace.weight = matched_trace.weight.saturating_mul(weight);
    }
    Ok(IndexedResults { traces, shown: ShownRows::look_up(source, rows)?, read: BTreeMap::new() })
}

/// The weight of each trace from sampling by its sender. Empty if all are 1.
pub(super) fn sender_weights(
    index: &BlockSearcher,
    plan: &SearchPlan,
    ordinals: impl Iterator<Item = u32>,
) -> Result<Vec<u64>, BlockError> {
    let rows = |ordinal| index.traces().get(ordinal).map(|trace| trace.rows().collect());
    plan.weight_source()
        .trace_weights(&index, ordinals.map(|ordinal| rows(ordinal).unwrap_or_default()))
}

impl IndexedResults {
    /// Reads the spans that the index does not have, if they are on these pages.
    fn read_spans(
        &mut self,
        block: &Block,
        pages: &DecodedPages,
        plan: &SearchPlan,
    ) -> Result<(), BlockError> {
        for row in self.shown.unknown().iter() {
            let page = block.pages().page_of_row(row).and_then(|page| pages.get(&page));
            let Some(page) = page else { continue };
            let Some(record) = page.span(row, block.records())? else { continue };
            // A shown span does not depend on the rest of its trace.
            let trace = Trace { id: TraceId([0; 16]), spans: vec![record] };
            let view = TraceView::new(&trace)?;
            self.read.extend(span_values(&view, 0).map(|values| (row, shown_span(&values, plan))));
            view.check()?;
        }
        Ok(())
    }

    /// Creates the entries in the order in which they were requested, which is that of the response.
    /// Merging, encoding and freeing them then walks through memory instead of jumping around in it.
    fn into_entries(self, index: &BlockSearcher, plan: &SearchPlan) -> Vec<FoundTrace> {
        let IndexedResults { mut traces, shown, mut read } = self;
        traces.sort_unstable_by_key(|matched_trace| matched_trace.position);
        let mut span = |at| shown.span(at, plan).or_else(|| read.remove(shown.rows().get(at)?));
        let mut entries = Vec::with_capacity(traces.len());
        for matched_trace in traces {
            let mut spans = Vec::with_capacity(matched_trace.shown.len());
            spans.extend(matched_trace.shown.filter_map(&mut span));
            let Some(trace) = index.traces().get(matched_trace.ordinal) else { continue };
            let set = SpanSet { spans, matched: matched_trace.matched, attributes: Vec::new() };
            let mut entry = found_trace(trace.summary(), vec![set]);
            multiply_weight(&mut entry, matched_trace.weight);
            entries.push(entry);
        }
        entries
    }
}

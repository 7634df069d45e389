//! Describes the traces of a block for a search response. The trace table describes the trace, and
//! the columns and the dictionary describe its spans. Pages are read only for values of shown spans
//! that the index does not have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_block::{Block, BlockError, BlockSearcher, RowSet};
use clew_model::TraceSummary;
use clew_proto::query::v1::FoundTrace;
use clew_proto::tempopb::Span;

use super::pages::{DecodedPages, group_for_decoding};
use super::reader::BlockSource;
use super::rows::BlockIndex;
use super::shown_rows::{ShownRows, ShownValueSource};
use crate::QueryError;
use crate::plan::SearchPlan;
use crate::search::row_results::{ResultSource, RowResults, shown_record};
use crate::select::RowIndex;

/// Entries with the values that the index has.
struct IndexedResults {
    traces: RowResults,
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
                let mut traces =
                    RowResults::new(&mut BlockIndex::stored(index), &plan, &matches, &ordinals)?;
                let shown = ShownRows::look_up(
                    ShownValueSource { block: &block, index, plan: &plan, texts: &texts },
                    std::mem::take(&mut traces.shown_rows),
                )?;
                let results = IndexedResults { traces, shown, read: BTreeMap::new() };
                Ok(if results.shown.unknown().is_empty() && !index.is_missing_parts() {
                    Ok(results.into_entries(index, &plan)?)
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
        self.compute(move || results.into_entries(&index.search, &plan)).await
    }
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
            let span = shown_record(page.spans([row], block.records())?.pop(), plan)?;
            self.read.extend(span.map(|span| (row, span)));
        }
        Ok(())
    }

    fn into_entries(
        self,
        index: &BlockSearcher,
        plan: &SearchPlan,
    ) -> Result<Vec<FoundTrace>, BlockError> {
        let IndexedResults { mut traces, shown, mut read } = self;
        traces.entries(&mut BlockIndex::stored(index), |at| {
            Ok(shown.span(at, plan).or_else(|| read.remove(shown.rows().get(at)?)))
        })
    }
}

impl ResultSource for BlockIndex<'_> {
    fn index(&self) -> &dyn RowIndex {
        self
    }

    /// The rows of a block are in canonical order.
    fn first_matches(
        &mut self,
        ordinal: u32,
        matches: &RowSet,
        count: usize,
        rows: &mut Vec<u32>,
    ) -> usize {
        let Some(trace) = self.index.traces().get(ordinal) else { return 0 };
        let mut matched = 0;
        for row in matches.range(trace.rows()) {
            rows.extend((matched < count).then_some(row));
            matched += 1;
        }
        matched
    }

    fn summary(&mut self, ordinal: u32) -> Option<(TraceSummary, u64)> {
        let traces = self.index.traces();
        Some((traces.get(ordinal)?.summary(), traces.weight(ordinal)))
    }
}

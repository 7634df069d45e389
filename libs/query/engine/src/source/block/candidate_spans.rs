//! Assembles only those spans of a trace that may match. The trace table describes the rest.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_block::{Block, BlockError, BlockSearcher, RowSet};
use clew_model::Trace;

use super::pages::{DecodedPages, group_for_decoding};
use super::reader::BlockSource;
use super::rows::BlockIndex;
use crate::QueryError;
use crate::plan::SearchPlan;
use crate::search::row_results::sender_weights;
use crate::search::trace_match::CandidateSpans;

/// Traces whose spans are being read.
struct PendingSpans {
    traces: Vec<CandidateSpans>,
    /// The rows that are still to be read, each with its position in `traces`, in descending order.
    rows: Vec<(u32, usize)>,
}

impl BlockSource {
    /// Of the traces with these ordinals, the spans in `rows`.
    pub(crate) async fn fetch_candidate_spans(
        &self,
        plan: &SearchPlan,
        rows: &Arc<RowSet>,
        ordinals: &[u32],
    ) -> Result<Vec<CandidateSpans>, QueryError> {
        let index = self.borrow_index().await?;
        let (plan, rows, mut ordinals) = (plan.clone(), Arc::clone(rows), ordinals.to_vec());
        ordinals.sort_unstable();
        let describe =
            move |index: &BlockSearcher| PendingSpans::new(index, &plan, &rows, &ordinals);
        let mut pending = self.look_up(&index, describe).await?;
        let page_of = |(row, _): &(u32, usize)| index.block.pages().page_of_row(*row);
        let wanted: BTreeSet<usize> = pending.rows.iter().filter_map(page_of).collect();
        for group in group_for_decoding(&wanted) {
            let _room = self.reserve_for_pages(&index.block, &group).await?;
            let (block, pages) = (Arc::clone(&index.block), self.pages(&index.block, group).await?);
            let read = move || pending.read_spans(&block, &pages).map(|()| pending);
            pending = self.compute(read).await?;
        }
        Ok(pending.traces)
    }
}

impl PendingSpans {
    /// `ordinals` are in ascending order.
    fn new(
        index: &BlockSearcher,
        plan: &SearchPlan,
        candidates: &RowSet,
        ordinals: &[u32],
    ) -> Result<PendingSpans, BlockError> {
        let (table, mut traces, mut rows) = (index.traces(), Vec::new(), Vec::new());
        let weights = sender_weights(&BlockIndex::stored(index), plan, ordinals.iter().copied())?;
        for (ordinal, weight) in
            ordinals.iter().zip(weights.into_iter().chain(std::iter::repeat(1)))
        {
            let Some(trace) = table.get(*ordinal) else { continue };
            rows.extend(candidates.range(trace.rows()).map(|row| (row, traces.len())));
            traces.push(CandidateSpans {
                spans: Trace { id: trace.id(), spans: Vec::new() },
                summary: trace.summary(),
                weight: table.weight(*ordinal).saturating_mul(weight),
            });
        }
        rows.reverse();
        Ok(PendingSpans { traces, rows })
    }

    /// Reads the next rows, as far as they are on these pages.
    fn read_spans(&mut self, block: &Block, pages: &DecodedPages) -> Result<(), BlockError> {
        for page in pages.values() {
            let later = self.rows.partition_point(|(row, _)| *row >= page.rows().end);
            let rows = self.rows.split_off(later);
            let spans = page.spans(rows.iter().rev().map(|(row, _)| *row), block.records())?;
            for ((_, at), span) in rows.into_iter().rev().zip(spans) {
                self.traces[at].spans.spans.push(span);
            }
        }
        Ok(())
    }
}

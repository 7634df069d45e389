//! Verifies regular expressions on long and rare texts by scanning the pages with candidates. Pages
//! are read in large ranges, several at once and without their columns, and no span is assembled.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use clew_block::{Block, BlockError, BlockSearcher, LookupResult, PageEntry, PageScanner, RowSet};
use clew_model::TimeRange;
use futures::stream::{self, StreamExt, TryStreamExt};

use super::index::BorrowedIndex;
use super::packed_pages::{NumberedPage, packed_runs};
use super::reader::BlockSource;
use super::scan_plan::{ConditionRows, ScanPlan, has_scannable_conditions};
use super::verified::VerifiedRowsCache;
use crate::QueryError;
use crate::select::candidates::TraceSelection;

/// Maximum number of concurrent reads per block, as far as the page budget allows.
const RUNS_AT_ONCE: usize = 16;

/// Number of pages from which a search estimates how many of its candidates match. Pages are
/// ordered by trace ID, so any of them are a fair sample.
const SAMPLE_PAGES: usize = 4;

/// Fewer pages are scanned without taking a sample first.
const SAMPLED_PAGES_MIN: usize = 16;

/// The result of each condition of a scanner, in some pages.
type ScanResults = Vec<LookupResult>;

impl BlockSource {
    /// Verifies the conditions of a selection that the index cannot decide. The caller needs only
    /// `limit` matching traces.
    pub(super) async fn verify_conditions(
        &self,
        index: &BorrowedIndex,
        selection: &Arc<TraceSelection>,
        limit: usize,
    ) -> Result<VerifiedRowsCache, QueryError> {
        let mut known = self.verify_texts(index, selection).await?;
        if let Some(plan) = &selection.logs {
            known.logs = Box::pin(self.join_logs(index, plan, limit)).await?;
        }
        self.scan_conditions(index, selection, known, limit).await
    }

    /// Adds the results of regular expressions and phrases to what is `known`.
    pub(super) async fn scan_conditions(
        &self,
        index: &BorrowedIndex,
        selection: &Arc<TraceSelection>,
        mut known: VerifiedRowsCache,
        limit: usize,
    ) -> Result<VerifiedRowsCache, QueryError> {
        if !has_scannable_conditions(selection) {
            return Ok(known);
        }
        let (texts, logs, selection) =
            (known.texts.clone(), known.logs.clone(), Arc::clone(selection));
        let records = Arc::clone(index.block.records());
        let period = TimeRange { start: self.info.min_time, end: self.info.max_time };
        let plan = move |index: &BlockSearcher| {
            let known = VerifiedRowsCache::new(texts.clone(), logs.clone());
            let plan = ScanPlan::new(index, known, &selection, period)?;
            let candidates = plan.conditions.iter().map(|ConditionRows { condition, found }| {
                let is_needed = !found.exact && !index.is_missing_parts();
                (condition, if is_needed { found.rows.clone() } else { RowSet::new() })
            });
            let scanner = PageScanner::new(&records, candidates);
            Ok((plan, scanner))
        };
        if let (plan, Some(scanner)) = self.look_up(index, plan).await? {
            known.any_fields.clone_from(&plan.any_fields);
            known.scanned = self.scan(&index.block, plan, Arc::new(scanner), limit).await?;
        }
        Ok(known)
    }

    /// The conditions of the plan, without the rows that their pages rule out.
    async fn scan(
        &self,
        block: &Block,
        plan: ScanPlan,
        scanner: Arc<PageScanner>,
        limit: usize,
    ) -> Result<Vec<ConditionRows>, QueryError> {
        let pages = (0..).zip(block.pages().entries()).filter(|(_, page)| scanner.needs(page));
        let mut pages = Vec::from_iter(pages.map(|(number, page)| (number, page.clone())));
        if pages.is_empty() {
            return Ok(plan.conditions);
        }
        let mut scanned = plan.conditions.clone();
        for ConditionRows { found, .. } in scanned.iter_mut().filter(|known| !known.found.exact) {
            *found = LookupResult { rows: RowSet::new(), exact: true };
        }
        let is_large = pages.len() > limit.max(SAMPLED_PAGES_MIN);
        if is_large && !self.step.has_empty_scan.load(Relaxed) {
            let sample = Vec::from_iter(pages.drain(..SAMPLE_PAGES));
            self.scan_pages(&scanner, &sample, &mut scanned).await?;
            let mut rows = RowSet::new();
            for (_, page) in &sample {
                rows.insert_range(page.first_row..page.first_row + page.rows);
            }
            // If matches are common, decoding the newest candidates takes fewer pages than the scan.
            let fetched = plan.candidates_per_match(&rows, &scanned);
            if fetched.is_some_and(|each| each.saturating_mul(limit as u64) < pages.len() as u64) {
                return Ok(plan.conditions);
            }
        }
        self.scan_pages(&scanner, &pages, &mut scanned).await?;
        if is_large && scanned.iter().all(|known| known.found.rows.is_empty()) {
            self.step.has_empty_scan.store(true, Relaxed);
        }
        Ok(scanned)
    }

    /// Adds the rows of these pages that may match to `scanned`.
    async fn scan_pages(
        &self,
        scanner: &Arc<PageScanner>,
        pages: &[NumberedPage],
        scanned: &mut [ConditionRows],
    ) -> Result<(), QueryError> {
        let scanner = Arc::clone(scanner);
        let scan = move |pages: &[(PageEntry, Bytes)]| scan_packed_pages(&scanner, pages);
        let mut runs = Vec::new();
        for run in packed_runs(pages) {
            runs.push(self.process_run(run, scan.clone()));
        }
        let mut results = stream::iter(runs).buffer_unordered(RUNS_AT_ONCE);
        while let Some(of_run) = results.try_next().await? {
            add_results(scanned.iter_mut().map(|known| &mut known.found), of_run);
        }
        Ok(())
    }
}

fn scan_packed_pages(
    scanner: &PageScanner,
    pages: &[(PageEntry, Bytes)],
) -> Result<ScanResults, BlockError> {
    let mut results = pages.iter().map(|(page, packed)| scanner.scan(page, packed));
    let mut all = results.next().transpose()?.unwrap_or_default();
    for of_page in results {
        add_results(all.iter_mut(), of_page?);
    }
    Ok(all)
}

fn add_results<'a>(all: impl Iterator<Item = &'a mut LookupResult>, more: ScanResults) {
    for (all, more) in all.zip(more) {
        all.rows.union_with(&more.rows);
        all.exact &= more.exact;
    }
}

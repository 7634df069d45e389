//! Verifies regular expressions on long and rare texts by scanning the pages with candidates. Pages
//! are read in large ranges, several at once and without their columns, and no span is assembled.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use clew_block::{Block, BlockError, BlockSearcher, LookupResult, PageEntry, PageScanner, RowSet};
use clew_model::TimeRange;
use futures::stream::{self, StreamExt, TryStreamExt};

use super::cache::CachedPartKind;
use super::index::BorrowedIndex;
use super::pages::slice_range;
use super::reader::BlockSource;
use super::reads::{ReadPath, UnverifiedBytes};
use super::scan_plan::{ConditionRows, ScanPlan, has_scannable_conditions};
use super::verified::VerifiedRowsCache;
use crate::QueryError;
use crate::select::candidates::TraceSelection;

/// Maximum size of a read in bytes, unless a single page is larger.
const RUN_BYTES_MAX: u64 = 2 << 20;

/// Maximum number of concurrent reads per block, as far as the page budget allows.
const RUNS_AT_ONCE: usize = 16;

/// Number of pages from which a search estimates how many of its candidates match. Pages are
/// ordered by trace ID, so any of them are a fair sample.
const SAMPLE_PAGES: usize = 4;

/// Fewer pages are scanned without taking a sample first.
const SAMPLED_PAGES_MIN: usize = 16;

/// A page by its number.
type NumberedPage = (u32, PageEntry);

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
        mut pages: &[NumberedPage],
        scanned: &mut [ConditionRows],
    ) -> Result<(), QueryError> {
        let mut runs = Vec::new();
        while let Some((_, first)) = pages.first() {
            let end = first.bytes.start.saturating_add(RUN_BYTES_MAX);
            let run;
            (run, pages) =
                pages.split_at(pages.partition_point(|(_, page)| page.bytes.end <= end).max(1));
            runs.push(self.retry_if_corrupt(move |via| self.scan_run(scanner, run, via)));
        }
        let mut results = stream::iter(runs).buffer_unordered(RUNS_AT_ONCE);
        while let Some(of_run) = results.try_next().await? {
            add_results(scanned.iter_mut().map(|known| &mut known.found), of_run);
        }
        Ok(())
    }

    async fn scan_run(
        &self,
        scanner: &Arc<PageScanner>,
        run: &[NumberedPage],
        via: ReadPath,
    ) -> Result<ScanResults, QueryError> {
        let _permit = self.step.page_budget.acquire(run_bytes(run)).await?;
        let (mut pages, mut missing) = (Vec::new(), Vec::new());
        for (number, page) in run {
            match self.cached::<Bytes>(CachedPartKind::PackedPage(*number)) {
                Some(bytes) => pages.push((page.clone(), Bytes::clone(&bytes))),
                None => missing.push((*number, page.clone())),
            }
        }
        let read = self.read_packed_pages(&missing, via).await?;
        let bytes = read.iter().map(|section| section.bytes.clone());
        pages.extend(missing.iter().map(|(_, page)| page.clone()).zip(bytes));
        let admitted = missing.iter().zip(&read).filter(|(_, read)| self.admits(read.bytes.len()));
        let admitted =
            Vec::from_iter(admitted.map(|((number, _), read)| (*number, read.bytes.clone())));
        let scanner = Arc::clone(scanner);
        let work = move || {
            // Without a copy, a cached page would keep the whole run in memory.
            let copy = |(number, bytes): (u32, Bytes)| (number, Bytes::copy_from_slice(&bytes));
            Ok((
                scan_packed_pages(&scanner, &pages)?,
                Vec::from_iter(admitted.into_iter().map(copy)),
            ))
        };
        let (results, admitted) = self.compute(work).await?;
        self.write_disk_cache(read);
        for (number, bytes) in admitted {
            self.cache_section(CachedPartKind::PackedPage(number), bytes);
        }
        Ok(results)
    }

    /// Reads pages of one run. A request to a remote bucket costs more than any gap between them.
    async fn read_packed_pages(
        &self,
        pages: &[NumberedPage],
        via: ReadPath,
    ) -> Result<Vec<UnverifiedBytes>, QueryError> {
        let ranges = Vec::from_iter(pages.iter().map(|(_, page)| page.bytes.clone()));
        if self.reader.bucket.is_local() {
            return self.read_all(&ranges, via).await;
        }
        let on_disk = self.read_cached_ranges(&ranges, via).await?;
        let missing = ranges.iter().zip(&on_disk).filter(|(_, bytes)| bytes.is_none());
        let whole = missing.map(|(range, _)| range.clone()).reduce(|all, next| all.start..next.end);
        let whole = whole.unwrap_or_default();
        let fetched = self.read(whole.clone(), ReadPath::Bucket).await?.bytes;
        let section = |(range, on_disk)| match on_disk {
            Some(bytes) => Ok(UnverifiedBytes { bytes, fetched: None }),
            None => Ok(UnverifiedBytes {
                bytes: slice_range(&fetched, &whole, range).unwrap_or_default(),
                fetched: Some(self.object_range(range)?),
            }),
        };
        ranges.iter().zip(on_disk).map(section).collect()
    }
}

/// The memory for reading a run, and for unpacking one of its pages at a time.
fn run_bytes(run: &[NumberedPage]) -> u64 {
    let Some(((_, first), (_, last))) = run.first().zip(run.last()) else { return 0 };
    let unpacked = run.iter().map(|(_, page)| page.raw_length).max().unwrap_or(0);
    last.bytes.end - first.bytes.start + u64::from(unpacked)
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

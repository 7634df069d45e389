//! The pages of a block. Adjacent pages are read together, decoded outside of the async threads and
//! cached in memory. The disk cache has a file per page, because every query combines pages
//! differently.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, PageDirectory, SpanPage};
use clew_model::TraceId;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::stream::{self, StreamExt, TryStreamExt};

use super::cache::CachedPartKind;
use super::read_ahead::PageRun;
use super::reader::BlockSource;
use super::reads::{ReadPath, UnverifiedBytes};
use crate::QueryError;

/// Maximum gap between pages that are read together, in bytes.
const GAP_BYTES_MAX: u64 = 128 << 10;

/// Maximum size of a read in bytes, unless a single page is larger.
const RUN_BYTES_MAX: u64 = 2 << 20;

/// Number of concurrent reads per source.
const READS_AT_ONCE: usize = 8;

/// Maximum number of pages that a query decodes together, unless one trace needs more.
const PAGES_AT_ONCE: usize = 32;

/// Decoded pages by number.
pub(super) type DecodedPages = BTreeMap<usize, Arc<SpanPage>>;

/// Splits `numbers` into groups of pages that are decoded together.
pub(super) fn group_for_decoding(numbers: &BTreeSet<usize>) -> Vec<BTreeSet<usize>> {
    let numbers: Vec<usize> = numbers.iter().copied().collect();
    numbers.chunks(PAGES_AT_ONCE).map(|group| group.iter().copied().collect()).collect()
}

/// The memory that these pages need.
pub(super) fn decoded_page_bytes(block: &Block, numbers: &BTreeSet<usize>) -> u64 {
    let entries = numbers.iter().filter_map(|number| block.pages().entries().get(*number));
    entries.map(|entry| u64::from(entry.raw_length)).sum()
}

impl BlockSource {
    /// Reserves memory for these pages.
    pub(super) async fn reserve_for_pages(
        &self,
        block: &Block,
        numbers: &BTreeSet<usize>,
    ) -> Result<MemoryReservation, QueryError> {
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(decoded_page_bytes(block, numbers)).await?;
        Ok(reservation)
    }

    /// Reads and decodes these pages.
    pub(super) async fn pages(
        &self,
        block: &Arc<Block>,
        wanted: BTreeSet<usize>,
    ) -> Result<DecodedPages, QueryError> {
        self.retry_if_corrupt(|via| self.read_pages(block, &wanted, via)).await
    }

    async fn read_pages(
        &self,
        block: &Arc<Block>,
        wanted: &BTreeSet<usize>,
        via: ReadPath,
    ) -> Result<DecodedPages, QueryError> {
        let mut pages = DecodedPages::new();
        let mut missing = Vec::new();
        for number in wanted.iter().copied() {
            match self.cached(page_part(number)) {
                Some(page) => drop(pages.insert(number, page)),
                None => missing.push(number),
            }
        }
        if via == ReadPath::Disk && self.reader.disk.is_some() && !missing.is_empty() {
            missing = self.pages_on_disk(block, missing, &mut pages).await?;
        }
        if via == ReadPath::Bucket {
            self.discard_read_ahead();
        }
        while let Some(first) = missing.first().filter(|_| via == ReadPath::Disk)
            && let Some(window) = self.read_ahead(block, *first).await?
        {
            let covered = missing.partition_point(|number| window.pages.contains(number));
            let run = PageRun { pages: missing.drain(..covered).collect(), ..window.run.clone() };
            self.access.lock().record(&run.pages);
            let (bytes, columns) = (window.bytes.clone(), window.columns.clone());
            pages.extend(self.decode_run(Arc::clone(block), run, bytes, columns).await?);
        }
        self.access.lock().record(&missing);
        let runs = page_runs(block.pages(), &missing);
        let read = stream::iter(runs)
            .map(|run| self.read_run(Arc::clone(block), run))
            .buffer_unordered(READS_AT_ONCE)
            .try_collect::<Vec<_>>()
            .await?;
        pages.extend(read.into_iter().flatten());
        Ok(pages)
    }

    async fn read_run(
        &self,
        block: Arc<Block>,
        run: PageRun,
    ) -> Result<Vec<(usize, Arc<SpanPage>)>, QueryError> {
        let (bytes, columns) = self.fetch_pair(&run.bytes, &run.columns).await?;
        self.decode_run(block, run, bytes, columns).await
    }

    /// Decodes and caches the pages of a run, from the bytes of its two ranges.
    async fn decode_run(
        &self,
        block: Arc<Block>,
        run: PageRun,
        bytes: Bytes,
        columns: Bytes,
    ) -> Result<Vec<(usize, Arc<SpanPage>)>, QueryError> {
        let sections = self.cacheable_sections(&block, &run, &bytes, &columns)?;
        let decoded = self
            .compute(move || {
                let decode = |number: &usize| {
                    let entry = block.pages().entries().get(*number);
                    let packed =
                        entry.and_then(|entry| slice_range(&bytes, &run.bytes, &entry.bytes));
                    let of_page =
                        entry.and_then(|entry| slice_range(&columns, &run.columns, &entry.columns));
                    // Without a copy, a cached page would keep the whole run in memory.
                    let of_page = Bytes::copy_from_slice(&of_page.unwrap_or_default());
                    let page = block.page(*number, &packed.unwrap_or_default(), &of_page)?;
                    Ok((*number, Arc::new(page)))
                };
                run.pages.iter().map(decode).collect::<Result<Vec<_>, _>>()
            })
            .await?;
        self.write_disk_cache(sections);
        self.cache_pages(&decoded);
        Ok(decoded)
    }

    fn cache_pages(&self, decoded: &[(usize, Arc<SpanPage>)]) {
        for (number, page) in decoded {
            self.cache_part(page_part(*number), Arc::clone(page), page.memory_bytes());
        }
    }

    /// The sections of a run's pages, if they should be cached on disk.
    fn cacheable_sections(
        &self,
        block: &Block,
        run: &PageRun,
        bytes: &Bytes,
        columns: &Bytes,
    ) -> Result<Vec<UnverifiedBytes>, QueryError> {
        let mut sections = Vec::new();
        if self.reader.disk.is_none() {
            return Ok(sections);
        }
        for entry in run.pages.iter().filter_map(|number| block.pages().entries().get(*number)) {
            let parts =
                [(bytes, &run.bytes, &entry.bytes), (columns, &run.columns, &entry.columns)];
            for (bytes, whole, part) in parts {
                let fetched = Some(self.object_range(part)?);
                let bytes = slice_range(bytes, whole, part);
                sections.extend(bytes.map(|bytes| UnverifiedBytes { bytes, fetched }));
            }
        }
        Ok(sections)
    }

    /// Adds the pages that are cached on disk to `pages`, and returns the others.
    async fn pages_on_disk(
        &self,
        block: &Arc<Block>,
        numbers: Vec<usize>,
        pages: &mut DecodedPages,
    ) -> Result<Vec<usize>, QueryError> {
        let looked_for = stream::iter(numbers)
            .map(|number| self.page_on_disk(Arc::clone(block), number))
            .buffered(READS_AT_ONCE)
            .try_collect::<Vec<_>>()
            .await?;
        let (mut missing, mut found) = (Vec::new(), Vec::new());
        for (number, parts) in looked_for {
            match parts {
                Some((packed, columns)) => found.push((number, packed, columns)),
                None => missing.push(number),
            }
        }
        if !found.is_empty() {
            let block = Arc::clone(block);
            let decode = move || {
                let decode = |(number, packed, columns): (usize, Bytes, Bytes)| {
                    Ok((number, Arc::new(block.page(number, &packed, &columns)?)))
                };
                found.into_iter().map(decode).collect::<Result<Vec<_>, _>>()
            };
            let decoded = self.compute(decode).await?;
            self.cache_pages(&decoded);
            pages.extend(decoded);
        }
        Ok(missing)
    }

    async fn page_on_disk(
        &self,
        block: Arc<Block>,
        number: usize,
    ) -> Result<(usize, Option<(Bytes, Bytes)>), QueryError> {
        let Some(entry) = block.pages().entries().get(number) else { return Ok((number, None)) };
        let Some(packed) = self.read_disk_cache(&entry.bytes).await? else {
            return Ok((number, None));
        };
        let columns = self.read_disk_cache(&entry.columns).await?;
        Ok((number, columns.map(|columns| (packed, columns))))
    }
}

fn page_part(number: usize) -> CachedPartKind {
    // Every page has a span and rows have 32-bit numbers, so page numbers fit.
    CachedPartKind::Page(u32::try_from(number).unwrap_or(u32::MAX))
}

/// The first page of the trace with this ordinal.
pub(super) fn first_trace_page(directory: &PageDirectory, ordinal: u32) -> Option<usize> {
    let entries = directory.entries();
    let from = entries.partition_point(|entry| entry.first_ordinal < ordinal);
    // The page that begins with the trace or, if there is none, the last one that begins with an
    // earlier trace.
    match entries.get(from) {
        Some(entry) if entry.first_ordinal == ordinal => Some(from),
        _ => from.checked_sub(1),
    }
}

/// The ID of the trace with this ordinal, from its first page.
pub(super) fn trace_in_page(
    directory: &PageDirectory,
    number: usize,
    page: &SpanPage,
    ordinal: u32,
) -> Option<TraceId> {
    let at = ordinal.checked_sub(directory.entries().get(number)?.first_ordinal)?;
    page.traces().nth(usize::try_from(at).ok()?).map(|(id, _)| id)
}

/// The ordinal of a trace, from its first page, or `None` if the trace is not there.
pub(super) fn ordinal_in_page(
    directory: &PageDirectory,
    number: usize,
    page: &SpanPage,
    id: &TraceId,
) -> Option<u32> {
    let first = directory.entries().get(number)?.first_ordinal;
    let at = page.trace_position(id)?;
    first.checked_add(u32::try_from(at).ok()?)
}

fn page_runs(directory: &PageDirectory, numbers: &[usize]) -> Vec<PageRun> {
    let mut runs: Vec<PageRun> = Vec::new();
    for number in numbers {
        let Some(entry) = directory.entries().get(*number) else { continue };
        match runs.last_mut() {
            Some(run)
                if entry.bytes.start.saturating_sub(run.bytes.end) <= GAP_BYTES_MAX
                    && entry.bytes.end.saturating_sub(run.bytes.start) <= RUN_BYTES_MAX =>
            {
                run.bytes.end = entry.bytes.end;
                run.columns.end = entry.columns.end;
                run.pages.push(*number);
            }
            _ => runs.push(PageRun {
                bytes: entry.bytes.clone(),
                columns: entry.columns.clone(),
                pages: vec![*number],
            }),
        }
    }
    runs
}

/// Cuts the range `part` out of the bytes of the range `whole`.
pub(super) fn slice_range(bytes: &Bytes, whole: &Range<u64>, part: &Range<u64>) -> Option<Bytes> {
    let start = usize::try_from(part.start.checked_sub(whole.start)?).ok()?;
    let end = usize::try_from(part.end.checked_sub(whole.start)?).ok()?;
    (start <= end && end <= bytes.len()).then(|| bytes.slice(start..end))
}

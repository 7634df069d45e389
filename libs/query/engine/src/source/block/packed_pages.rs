//! Reads compressed pages without their columns, for callers that decode only a few fields.

use bytes::Bytes;
use clew_block::{BlockError, PageEntry};

use super::cache::CachedPartKind;
use super::pages::slice_range;
use super::reader::BlockSource;
use super::reads::{ReadPath, UnverifiedBytes};
use crate::QueryError;

/// Maximum size of a read in bytes, unless a single page is larger.
const RUN_BYTES_MAX: u64 = 2 << 20;

/// A page by its number.
pub(super) type NumberedPage = (u32, PageEntry);

/// Divides ascending pages into runs, each of which takes one read from a remote bucket.
pub(super) fn packed_runs(mut pages: &[NumberedPage]) -> Vec<&[NumberedPage]> {
    let mut runs = Vec::new();
    while let Some((_, first)) = pages.first() {
        let end = first.bytes.start.saturating_add(RUN_BYTES_MAX);
        let run;
        (run, pages) =
            pages.split_at(pages.partition_point(|(_, page)| page.bytes.end <= end).max(1));
        runs.push(run);
    }
    runs
}

impl BlockSource {
    /// Calls `process` with the bytes of a run's pages, in ascending order. It has to verify them.
    pub(super) async fn process_run<T, F>(
        &self,
        run: &[NumberedPage],
        process: F,
    ) -> Result<T, QueryError>
    where
        T: Send + 'static,
        F: Fn(&[(PageEntry, Bytes)]) -> Result<T, BlockError> + Clone + Send + Sync + 'static,
    {
        self.retry_if_corrupt(|via| self.process_run_via(run, process.clone(), via)).await
    }

    async fn process_run_via<T, F>(
        &self,
        run: &[NumberedPage],
        process: F,
        via: ReadPath,
    ) -> Result<T, QueryError>
    where
        T: Send + 'static,
        F: Fn(&[(PageEntry, Bytes)]) -> Result<T, BlockError> + Send + 'static,
    {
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
        pages.sort_unstable_by_key(|(page, _)| page.first_row);
        let admitted = missing.iter().zip(&read).filter(|(_, read)| self.admits(read.bytes.len()));
        let admitted =
            Vec::from_iter(admitted.map(|((number, _), read)| (*number, read.bytes.clone())));
        let work = move || {
            // Without a copy, a cached page would keep the whole run in memory.
            let copy = |(number, bytes): (u32, Bytes)| (number, Bytes::copy_from_slice(&bytes));
            Ok((process(&pages)?, Vec::from_iter(admitted.into_iter().map(copy))))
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

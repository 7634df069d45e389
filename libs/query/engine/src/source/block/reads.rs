//! Reads bytes of a block from the disk cache or the bucket. The caller verifies them, and only
//! then are bytes from the bucket cached on disk. If verification fails, they are read once more
//! from the bucket, because a single transfer may be faulty. The block counts as damaged only if
//! that fails too.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use clew_model::ErrorKind;
use futures::future::try_join_all;

use super::reader::BlockSource;
use crate::QueryError;

/// Bytes of a block that are not verified yet.
pub(super) struct UnverifiedBytes {
    pub(super) bytes: Bytes,
    /// Their range in the object, if they were read from the bucket. They are cached on disk once
    /// verified.
    pub(super) fetched: Option<Range<u64>>,
}

/// Where to read bytes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadPath {
    /// The disk cache, or the bucket if they are not cached.
    Disk,
    /// Only the bucket, bypassing all caches.
    Bucket,
}

impl BlockSource {
    /// Runs `make`, which reads and verifies bytes. If they are damaged, it runs once more,
    /// bypassing all caches.
    pub(super) async fn retry_if_corrupt<T, F>(
        &self,
        make: impl Fn(ReadPath) -> F,
    ) -> Result<T, QueryError>
    where
        F: Future<Output = Result<T, QueryError>>,
    {
        match make(ReadPath::Disk).await {
            Err(error) if error.kind() == ErrorKind::Corrupt => {
                let block = &self.info.name;
                tracing::warn!(%block, %error, "a block failed verification, reading it again");
                make(ReadPath::Bucket).await
            }
            made => made,
        }
    }

    /// Reads a range of the block.
    pub(super) async fn read(
        &self,
        range: Range<u64>,
        via: ReadPath,
    ) -> Result<UnverifiedBytes, QueryError> {
        self.read_all(&[range], via).await?.pop().ok_or_else(|| self.wrong_part_error())
    }

    /// Like [`read`](Self::read), for several ranges. Those that are close to each other in the
    /// bucket are fetched together.
    pub(super) async fn read_all(
        &self,
        ranges: &[Range<u64>],
        via: ReadPath,
    ) -> Result<Vec<UnverifiedBytes>, QueryError> {
        let on_disk = self.read_cached_ranges(ranges, via).await?;
        let object_ranges = ranges.iter().map(|range| self.object_range(range));
        let object_ranges = object_ranges.collect::<Result<Vec<_>, _>>()?;
        let missing = on_disk.iter().zip(&object_ranges).filter(|(bytes, _)| bytes.is_none());
        let missing: Vec<Range<u64>> = missing.map(|(_, place)| place.clone()).collect();
        let mut fetched = self.fetch_ranges(&missing).await?.into_iter();
        let section = |(bytes, place): (Option<Bytes>, Range<u64>)| match bytes {
            Some(bytes) => Some(UnverifiedBytes { bytes, fetched: None }),
            None => fetched.next().map(|bytes| UnverifiedBytes { bytes, fetched: Some(place) }),
        };
        Ok(on_disk.into_iter().zip(object_ranges).map_while(section).collect())
    }

    /// Reads two ranges of the block from the bucket, in one request if they are close to each
    /// other.
    pub(super) async fn fetch_pair(
        &self,
        one: &Range<u64>,
        other: &Range<u64>,
    ) -> Result<(Bytes, Bytes), QueryError> {
        let bytes =
            self.fetch_ranges(&[self.object_range(one)?, self.object_range(other)?]).await?;
        let mut bytes = bytes.into_iter();
        Ok((bytes.next().unwrap_or_default(), bytes.next().unwrap_or_default()))
    }

    /// Reads ranges of the object.
    async fn fetch_ranges(&self, object_ranges: &[Range<u64>]) -> Result<Vec<Bytes>, QueryError> {
        for read in self.reader.bucket.plan_reads(object_ranges) {
            self.reads.fetch_add(1, Ordering::Relaxed);
            self.read_bytes.fetch_add(read.end - read.start, Ordering::Relaxed);
        }
        let fetched = self.reader.bucket.get_ranges(&self.block.object, object_ranges).await;
        fetched.map_err(|error| QueryError::Storage {
            source_name: Arc::clone(&self.info.name),
            error: Arc::new(error),
        })
    }

    /// The bytes of those ranges that are cached on disk, unless `via` bypasses that.
    pub(super) async fn read_cached_ranges(
        &self,
        ranges: &[Range<u64>],
        via: ReadPath,
    ) -> Result<Vec<Option<Bytes>>, QueryError> {
        if via == ReadPath::Bucket || self.reader.disk.is_none() {
            return Ok(vec![None; ranges.len()]);
        }
        try_join_all(ranges.iter().map(|range| self.read_disk_cache(range))).await
    }

    /// The bytes of a range, if they are cached on disk.
    pub(super) async fn read_disk_cache(
        &self,
        range: &Range<u64>,
    ) -> Result<Option<Bytes>, QueryError> {
        let place = self.object_range(range)?;
        match &self.reader.disk {
            Some(_) if place.is_empty() => Ok(Some(Bytes::new())),
            Some(disk) => Ok(disk.get(&self.block.object, &place).await),
            None => Ok(None),
        }
    }

    /// Caches sections on disk that were read from the bucket and are now verified.
    pub(super) fn write_disk_cache(&self, sections: impl IntoIterator<Item = UnverifiedBytes>) {
        let Some(disk) = &self.reader.disk else { return };
        for UnverifiedBytes { bytes, fetched } in sections {
            if let Some(place) = fetched.filter(|place| !place.is_empty()) {
                disk.put(&self.block.object, &place, bytes);
            }
        }
    }

    /// Converts a range of the block to a range of the object.
    pub(super) fn object_range(&self, range: &Range<u64>) -> Result<Range<u64>, QueryError> {
        if range.start > range.end || range.end > self.block.place.length {
            return Err(self.corrupt("footer", "a section is outside of the block"));
        }
        let offset = self.block.place.offset;
        Ok(offset.saturating_add(range.start)..offset.saturating_add(range.end))
    }
}

//! Reads the pages of an input in order, several per request.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{
    Block, BlockError, BlockIdentity, PageEntry, RemovedTraces, SectionKind, TraceTable,
};
use clew_bucket::{Bucket, BucketError};
use clew_catalog::{ObjectKey, ObjectMeta, TenantBlock};
use clew_model::semconv::CountingRules;
use clew_model::{TenantId, TimeInterval, TraceId};
use clew_rollup::{DIRECTORY_READ_BYTES, Rollup, RollupDirectory, RollupOptions, RollupSelection};
use futures::future::try_join_all;

use crate::CompactorError;
use crate::throttle::CpuThrottle;

/// How many bytes of pages are read ahead.
const READ_AHEAD_BYTES: u64 = 2 << 20;

/// A tenant's block of an input.
#[derive(Debug)]
pub(crate) struct InputBlock {
    pub(crate) object: ObjectKey,
    pub(crate) entry: TenantBlock,
    pub(crate) block: Block,
    /// The rules of its rollup, if it has one. Only [`InputBlock::open_all`] reads them.
    pub(crate) rules: Option<CountingRules>,
    /// Pages that were read ahead, with their numbers.
    ahead: VecDeque<(usize, StoredPage)>,
}

#[derive(Debug)]
pub(crate) struct StoredPage {
    pub(crate) packed: Bytes,
    pub(crate) columns: Bytes,
}

impl InputBlock {
    /// Opens a block of an object.
    pub(crate) async fn open(
        bucket: &Bucket,
        object: ObjectKey,
        entry: TenantBlock,
    ) -> Result<InputBlock, CompactorError> {
        let name = object.to_string();
        let mut tail_length = u64::from(entry.tail_length).min(entry.length);
        loop {
            let end = entry.offset.saturating_add(entry.length);
            let tail = bucket.get_range(&name, end - tail_length..end).await;
            let tail = tail.map_err(|error| input_error(object, error))?;
            match Block::open(&tail) {
                Ok(block) => {
                    let checked = block_identity(object, &entry).check(block.footer());
                    checked.map_err(|error| damaged(object, error))?;
                    let ahead = VecDeque::new();
                    return Ok(InputBlock { object, entry, block, rules: None, ahead });
                }
                Err(BlockError::TailTooShort { needed })
                    if needed > tail_length && needed <= entry.length =>
                {
                    tail_length = needed;
                }
                Err(error) => return Err(damaged(object, error)),
            }
        }
    }

    /// Whether sampling has been applied to the block.
    pub(crate) fn is_sampled(&self) -> bool {
        self.block.footer().compaction_meta.is_downsampled
    }

    /// Whether the block may have a trace, by its range of IDs and its filter.
    pub(crate) fn may_hold(&self, id: &TraceId) -> bool {
        self.entry.may_hold(id) && self.block.filter().contains(id)
    }

    pub(crate) async fn trace_table(&self, bucket: &Bucket) -> Result<TraceTable, CompactorError> {
        let range = self.block.footer().section_range(SectionKind::Traces);
        let range = range.map_err(|error| damaged(self.object, error))?;
        let table = self.block.trace_table(&self.section(bucket, range).await?);
        table.map_err(|error| damaged(self.object, error))
    }

    fn range_in_object(&self, range: &Range<u64>) -> Range<u64> {
        let offset = self.entry.offset;
        offset.saturating_add(range.start)..offset.saturating_add(range.end)
    }

    async fn section(&self, bucket: &Bucket, range: Range<u64>) -> Result<Bytes, CompactorError> {
        let bytes = bucket.get_range(&self.object.to_string(), self.range_in_object(&range)).await;
        bytes.map_err(|error| input_error(self.object, error))
    }

    /// Reads some pages with one call.
    pub(crate) async fn read_pages(
        &self,
        bucket: &Bucket,
        entries: &[&PageEntry],
    ) -> Result<Vec<StoredPage>, CompactorError> {
        let ranges = entries.iter().flat_map(|entry| [&entry.bytes, &entry.columns]);
        let ranges = Vec::from_iter(ranges.map(|range| self.range_in_object(range)));
        let read = bucket.get_ranges(&self.object.to_string(), &ranges).await;
        let read = read.map_err(|error| input_error(self.object, error))?;
        let pairs = read.as_chunks::<2>().0.iter().cloned();
        Ok(pairs.map(|[packed, columns]| StoredPage { packed, columns }).collect())
    }

    /// Opens the blocks that a tenant has in some objects, in order to replace them.
    pub(crate) async fn open_all(
        bucket: &Bucket,
        objects: &[&Arc<ObjectMeta>],
        tenant: &TenantId,
    ) -> Result<Vec<InputBlock>, CompactorError> {
        let open = |object: &&Arc<ObjectMeta>| {
            let opened = InputBlock::open(bucket, object.key, object.block(tenant)?.clone());
            Some(async move {
                let input = opened.await?;
                Ok(InputBlock { rules: input.read_rules(bucket).await?, ..input })
            })
        };
        try_join_all(objects.iter().filter_map(open).collect::<Vec<_>>()).await
    }

    /// Opens the log blocks of those `inputs` that have one.
    pub(crate) async fn open_logs(
        bucket: &Bucket,
        inputs: &[InputBlock],
    ) -> Result<Vec<InputBlock>, CompactorError> {
        let mut opening = Vec::new();
        for InputBlock { object, entry, .. } in inputs {
            opening.extend(entry.log_block().map(|logs| InputBlock::open(bucket, *object, logs)));
        }
        try_join_all(opening).await
    }

    /// The time range of some blocks together.
    pub(crate) fn period_of_all(inputs: &[InputBlock]) -> TimeInterval {
        let periods = inputs.iter().map(|input| block_period(&input.entry));
        periods.fold(TimeInterval::default(), TimeInterval::covering)
    }

    async fn read_rules(&self, bucket: &Bucket) -> Result<Option<CountingRules>, CompactorError> {
        let Some(Range { start, end }) = self.block.partitioned_rollup_range() else {
            return Ok(self.block.rollup_range().map(|_| CountingRules::V0));
        };
        let read = |length| self.section(bucket, start..end.min(start.saturating_add(length)));
        let mut bytes = read(DIRECTORY_READ_BYTES).await?;
        let length = RollupDirectory::length(&bytes).unwrap_or(0);
        if length > DIRECTORY_READ_BYTES {
            bytes = read(length).await?;
        }
        // A merge repairs a damaged rollup. Its format still proves the first rules that use it.
        Ok(Some(RollupDirectory::parse(&bytes).map_or(CountingRules::V1, |of| of.options.rules)))
    }

    /// The selected part of the block's rollup, and how it was counted; `None` if there is none.
    pub(crate) async fn read_rollup(
        &self,
        bucket: &Bucket,
        throttle: &CpuThrottle,
        selection: RollupSelection,
    ) -> Result<Option<(Rollup, RollupOptions)>, CompactorError> {
        let Some(range) = self.block.rollup_range() else { return Ok(None) };
        let (block, section) = (self.block.clone(), self.section(bucket, range).await?);
        let decode = move || block.read_rollup(&section, &selection);
        let decoded = throttle.compute(decode).await?;
        decoded.map(Some).map_err(|error| damaged(self.object, error))
    }

    /// The usage in the block's rollup. If that is damaged, there is none, so that a merge can repair it.
    pub(crate) async fn read_usage(
        &self,
        bucket: &Bucket,
        throttle: &CpuThrottle,
    ) -> Result<Rollup, CompactorError> {
        let Some(range) = self.block.rollup_range() else { return Ok(Rollup::default()) };
        let (block, section) = (self.block.clone(), self.section(bucket, range).await?);
        let decode = move || block.read_rollup(&section, &RollupSelection::STORED.only_usage());
        let decoded = throttle.compute(decode).await?;
        Ok(decoded.map(|(usage, _)| usage).unwrap_or_default())
    }

    /// The traces that sampling has dropped from the block.
    pub(crate) async fn removed(&self, bucket: &Bucket) -> Result<RemovedTraces, CompactorError> {
        let Some(range) = self.block.removed_range() else { return Ok(RemovedTraces::default()) };
        let removed = self.block.read_removed_traces(&self.section(bucket, range).await?);
        removed.map_err(|error| damaged(self.object, error))
    }

    /// The bytes of a page. Pages must be requested in ascending order.
    pub(crate) async fn page(
        &mut self,
        bucket: &Bucket,
        number: usize,
    ) -> Result<StoredPage, CompactorError> {
        loop {
            while let Some((at, page)) = self.ahead.pop_front() {
                if at == number {
                    return Ok(page);
                }
            }
            self.read_ahead(bucket, number).await?;
            if self.ahead.front().is_none_or(|(at, ..)| *at != number) {
                return Err(damaged(self.object, "a page in its directory is missing"));
            }
        }
    }

    async fn read_ahead(&mut self, bucket: &Bucket, from: usize) -> Result<(), CompactorError> {
        let entries = self.block.pages().entries();
        let mut wanted = Vec::new();
        let mut bytes = 0;
        for entry in entries.iter().skip(from) {
            let length =
                entry.bytes.end - entry.bytes.start + entry.columns.end - entry.columns.start;
            if !wanted.is_empty() && bytes + length > READ_AHEAD_BYTES {
                break;
            }
            bytes += length;
            wanted.push(entry);
        }
        let pages = self.read_pages(bucket, &wanted).await?;
        self.ahead.extend((from..).zip(pages));
        Ok(())
    }
}

pub(crate) fn block_period(entry: &TenantBlock) -> TimeInterval {
    TimeInterval { start: entry.min_time.0, end: entry.max_time.0 }
}

/// The identity that the block's footer must have, according to the catalog.
pub fn block_identity(object: ObjectKey, entry: &TenantBlock) -> BlockIdentity<'_> {
    BlockIdentity {
        block: entry,
        shard: u64::from(object.shard().0),
        flush: object.flushed().map(|(incarnation, through)| (incarnation.0, through)),
    }
}

/// Blames the input for a missing or short object, and the bucket for any other error.
fn input_error(object: ObjectKey, error: BucketError) -> CompactorError {
    match error {
        BucketError::NotFound { .. } | BucketError::TooShort { .. } => damaged(object, error),
        error => CompactorError::Bucket(error),
    }
}

pub(crate) fn damaged(object: ObjectKey, reason: impl ToString) -> CompactorError {
    CompactorError::Input { object, reason: reason.to_string() }
}

pub(crate) fn corrupt_input_at(
    objects: &[ObjectKey],
    input: usize,
    error: BlockError,
) -> CompactorError {
    match objects.get(input) {
        Some(object) => damaged(*object, error),
        None => error.into(),
    }
}

//! Builds a trace index from the trace tables of blocks and from other indexes. These are read a
//! few pages at a time, so the memory is that of the output.

use std::collections::VecDeque;
use std::ops::Range;

use clew_block::{BlockError, TraceIndexEntry, TraceIndexLayout, TraceIndexPage, TraceIndexWriter};
use clew_catalog::{ShardId, TraceIndexKey};
use clew_runtime::Deps;
use clew_storage::{Bucket, BucketError};
use futures::future::join_all;
use prometheus::IntCounterVec;

use super::plan::{IndexJob, LiveBlock, StoredIndex, count_traces};
use crate::CompactorError;
use crate::pages::InputBlock;
use crate::throttle::CpuThrottle;

/// Number of blocks that are read at the same time.
const BLOCKS_AT_ONCE: usize = 8;

/// Number of pages that are read with one request.
const PAGES_AT_ONCE: u32 = 16;

pub(super) struct IndexBuilder {
    pub(super) bucket: Bucket,
    pub(super) deps: Deps,
    throttle: CpuThrottle,
    changes: IntCounterVec,
}

/// A position in the entries of an input.
struct IndexCursor<'a> {
    /// The index and its next page. `None` if all entries are in memory.
    source: Option<(&'a StoredIndex, u32)>,
    entries: VecDeque<TraceIndexEntry>,
}

fn layout(key: TraceIndexKey) -> TraceIndexLayout {
    TraceIndexLayout { seed: key.seed, pages: key.pages }
}

impl IndexBuilder {
    pub(super) fn new(bucket: Bucket, deps: Deps, throttle: CpuThrottle) -> IndexBuilder {
        let changes = deps.metrics.counters(
            "clew_compactor_trace_indexes_total",
            "Trace indexes that were written, or deleted as replaced, unused or damaged.",
            &["event"],
        );
        IndexBuilder { bucket, deps, throttle, changes }
    }

    /// Writes the index, and deletes those that it replaces. Returns whether anything has changed.
    pub(super) async fn build(
        &self,
        shard: ShardId,
        seed: u64,
        job: IndexJob<'_>,
    ) -> Result<bool, CompactorError> {
        let (mut covered, entries) = self.read_blocks(seed, &job.blocks).await?;
        if covered.len() + job.indexes.len() < 2 {
            return Ok(false);
        }
        let mut cursors = vec![IndexCursor { source: None, entries: entries.into() }];
        for (index, own) in &job.indexes {
            covered.extend(own);
            cursors.push(IndexCursor { source: Some((index, 0)), entries: VecDeque::new() });
        }
        let layout = TraceIndexLayout::for_entries(seed, count_traces(&covered), covered.len());
        let mut writer =
            TraceIndexWriter::new(layout, covered.iter().map(LiveBlock::digest).collect());
        for page in 0..layout.pages {
            let (mut entries, end) = (Vec::new(), layout.page_hashes(page).end);
            for cursor in &mut cursors {
                if !self.fill(cursor, end).await? {
                    return Ok(true);
                }
                let count = cursor.entries.partition_point(|entry| entry.hash < end);
                entries.extend(cursor.entries.drain(..count));
            }
            writer = self.compute(move || writer.push_page(entries).map(|()| writer)).await??;
        }
        let body = self.compute(move || writer.finish()).await??;
        let jobs = || covered.iter().map(|live| live.object.key.job_number());
        let key = TraceIndexKey {
            shard,
            seed,
            first_job: jobs().min().unwrap_or(0),
            last_job: jobs().max().unwrap_or(0),
            pages: layout.pages,
            random: self.deps.rng.next_u64(),
        };
        self.bucket.put_new(&key.to_string(), body.into()).await?;
        self.changes.with_label_values(&["written"]).inc();
        for (index, _) in &job.indexes {
            self.delete(index.key, "replaced").await?;
        }
        Ok(true)
    }

    /// The blocks that could be read, and their sorted entries. The others stay unindexed.
    async fn read_blocks<'a>(
        &self,
        seed: u64,
        blocks: &[LiveBlock<'a>],
    ) -> Result<(Vec<LiveBlock<'a>>, Vec<TraceIndexEntry>), CompactorError> {
        let (mut covered, mut entries) = (Vec::new(), Vec::new());
        for batch in blocks.chunks(BLOCKS_AT_ONCE) {
            let mut reads = Vec::new();
            for live in batch {
                reads.push(self.read_block(seed, *live));
            }
            for (live, read) in batch.iter().zip(join_all(reads).await) {
                match read {
                    Ok(own) => {
                        covered.push(*live);
                        entries.extend(own);
                    }
                    // Merges and queries report damaged blocks.
                    Err(error @ CompactorError::Input { .. }) => {
                        tracing::debug!(%error, "cannot index a block");
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        let sort = move || {
            entries.sort_unstable();
            entries
        };
        Ok((covered, self.compute(sort).await?))
    }

    async fn read_block(
        &self,
        seed: u64,
        live: LiveBlock<'_>,
    ) -> Result<Vec<TraceIndexEntry>, CompactorError> {
        let input = InputBlock::open(&self.bucket, live.object.key, live.block.clone()).await?;
        let table = input.trace_table(&self.bucket).await?;
        let (layout, block) = (TraceIndexLayout { seed, pages: 1 }, live.digest());
        let hashes = table.entries().map(|trace| layout.hash_id(&trace.id()));
        Ok(hashes.map(|hash| TraceIndexEntry { hash, block }).collect())
    }

    /// Reads all entries below the hash `end`. Returns `false` if the index is gone.
    async fn fill(&self, cursor: &mut IndexCursor<'_>, end: u64) -> Result<bool, CompactorError> {
        let Some((index, next)) = &mut cursor.source else { return Ok(true) };
        while *next < index.key.pages && layout(index.key).page_hashes(*next).start < end {
            let pages = *next..index.key.pages.min(next.saturating_add(PAGES_AT_ONCE));
            *next = pages.end;
            let Some(pages) = self.read_pages(index.key, index.size, pages).await? else {
                return Ok(false);
            };
            cursor.entries.extend(pages.iter().flat_map(TraceIndexPage::entries));
        }
        Ok(true)
    }

    /// `None` if the index is gone or from a later release. A damaged one is deleted.
    pub(super) async fn read_pages(
        &self,
        key: TraceIndexKey,
        size: u64,
        numbers: Range<u32>,
    ) -> Result<Option<Vec<TraceIndexPage>>, CompactorError> {
        let layout = layout(key);
        let ranges: Vec<_> = numbers.clone().map(|page| layout.page_range(page, size)).collect();
        let stored = match self.bucket.get_ranges(&key.to_string(), &ranges).await {
            Err(BucketError::NotFound { .. }) => return Ok(None),
            stored => stored?,
        };
        let parse = move || -> Result<Vec<_>, BlockError> {
            let pages = numbers.zip(stored);
            pages.map(|(page, bytes)| TraceIndexPage::parse(layout, page, &bytes)).collect()
        };
        match self.compute(parse).await? {
            Ok(pages) => Ok(Some(pages)),
            Err(BlockError::UnsupportedVersion { .. }) => Ok(None),
            Err(error) => {
                tracing::warn!(%key, %error, "deleting a damaged trace index");
                self.delete(key, "damaged").await.map(|()| None)
            }
        }
    }

    pub(super) async fn delete(&self, key: TraceIndexKey, why: &str) -> Result<(), CompactorError> {
        self.bucket.delete(&key.to_string()).await?;
        self.changes.with_label_values(&[why]).inc();
        Ok(())
    }

    async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, CompactorError> {
        Ok(self.throttle.paced(self.deps.tasks.compute(work)).await?)
    }
}

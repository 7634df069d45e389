//! Lists, reads and deletes the skip indexes in the bucket.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_block::{BlockError, SkipIndexLayout, SkipIndexPage, TagSummary};
use clew_bucket::{Bucket, BucketError};
use clew_catalog::{
    ListedSkipIndex, ShardId, SkipIndexKey, SkipIndexKind, SkipIndexListing, SkipIndexPart,
};
use clew_runtime::Deps;
use futures::TryStreamExt;
use prometheus::IntCounterVec;

use super::plan::StoredIndex;
use crate::CompactorError;
use crate::throttle::CpuThrottle;

pub(super) struct IndexStore {
    pub(super) bucket: Bucket,
    pub(super) deps: Deps,
    pub(super) throttle: CpuThrottle,
    trace_changes: IntCounterVec,
    value_changes: IntCounterVec,
}

pub(super) fn layout(
    kind: SkipIndexKind,
    seed: u64,
    (pages, parts): (u32, u32),
) -> SkipIndexLayout {
    match kind {
        SkipIndexKind::Traces => SkipIndexLayout::of_traces(seed, pages),
        SkipIndexKind::Values => SkipIndexLayout::of_values(seed, pages, parts),
    }
}

pub(super) fn layout_of(key: SkipIndexKey) -> SkipIndexLayout {
    layout(key.kind, key.seed, (key.pages, key.parts))
}

impl IndexStore {
    pub(super) fn new(bucket: Bucket, deps: Deps, throttle: CpuThrottle) -> IndexStore {
        let trace_changes = deps.metrics.counters(
            "clew_compactor_trace_indexes_total",
            "Trace indexes that were written, or deleted as replaced, unused or damaged.",
            &["event"],
        );
        let value_changes = deps.metrics.counters(
            "clew_compactor_value_indexes_total",
            "Value indexes that were written, or deleted as replaced, unused or damaged.",
            &["event"],
        );
        IndexStore { bucket, deps, throttle, trace_changes, value_changes }
    }

    /// Lists the indexes, and reads which blocks the new ones cover. Returns the incomplete ones.
    pub(super) async fn refresh(
        &self,
        kind: SkipIndexKind,
        shard: ShardId,
        known: &mut BTreeMap<SkipIndexKey, StoredIndex>,
    ) -> Result<Vec<SkipIndexKey>, CompactorError> {
        let objects: Vec<_> = self.bucket.list(&kind.shard_directory(shard)).try_collect().await?;
        let SkipIndexListing { complete, incomplete } =
            SkipIndexListing::new(objects.iter().map(|object| (&*object.key, object.size)));
        let mut earlier = std::mem::take(known);
        for listed in complete {
            let key = listed.key;
            if let Some(stored) = earlier.remove(&key).filter(|stored| stored.listed == listed) {
                known.insert(key, stored);
            } else if let Some([page]) = self.read_pages(&listed, 0..1).await?.as_deref() {
                let entries = page.entry_count().saturating_mul(key.pages.into());
                known.insert(key, StoredIndex { listed, blocks: page.blocks().to_vec(), entries });
            }
        }
        Ok(incomplete)
    }

    /// Reads pages of one part. `None` if the index is gone or from a later release. A damaged one is deleted.
    pub(super) async fn read_pages(
        &self,
        index: &ListedSkipIndex,
        numbers: Range<u32>,
    ) -> Result<Option<Vec<SkipIndexPage>>, CompactorError> {
        let layout = layout_of(index.key);
        let part = SkipIndexPart::Pages(layout.part_of(numbers.start));
        let ranges = numbers.clone().map(|page| layout.page_range(page, index.size(part)));
        let stored =
            match self.bucket.get_ranges(&index.key.object(part), &Vec::from_iter(ranges)).await {
                Err(BucketError::NotFound { .. }) => return Ok(None),
                stored => stored?,
            };
        let parse = move || {
            let pages = numbers.zip(stored);
            pages.map(|(page, bytes)| SkipIndexPage::parse(layout, page, &bytes)).collect()
        };
        self.unless_damaged(index.key, self.throttle.compute(parse).await?).await
    }

    /// As [`IndexStore::read_pages`].
    pub(super) async fn read_tags(
        &self,
        index: &ListedSkipIndex,
    ) -> Result<Option<TagSummary>, CompactorError> {
        let (object, size) =
            (index.key.object(SkipIndexPart::Tags), index.size(SkipIndexPart::Tags));
        let stored = match self.bucket.get_range(&object, 0..size).await {
            Err(BucketError::NotFound { .. }) => return Ok(None),
            stored => stored?,
        };
        self.unless_damaged(
            index.key,
            self.throttle.compute(move || TagSummary::parse(&stored)).await?,
        )
        .await
    }

    pub(super) async fn unless_damaged<T>(
        &self,
        key: SkipIndexKey,
        parsed: Result<T, BlockError>,
    ) -> Result<Option<T>, CompactorError> {
        match parsed {
            Ok(parsed) => Ok(Some(parsed)),
            Err(BlockError::UnsupportedVersion { .. }) => Ok(None),
            Err(error) => {
                tracing::warn!(%key, %error, "deleting a damaged index");
                self.delete(key, "damaged").await.map(|()| None)
            }
        }
    }

    pub(super) async fn delete(&self, key: SkipIndexKey, why: &str) -> Result<(), CompactorError> {
        for part in key.all_parts() {
            self.bucket.delete(&key.object(part)).await?;
        }
        self.count(key.kind, why);
        Ok(())
    }

    pub(super) fn count(&self, kind: SkipIndexKind, event: &str) {
        let changes = match kind {
            SkipIndexKind::Traces => &self.trace_changes,
            SkipIndexKind::Values => &self.value_changes,
        };
        changes.with_label_values(&[event]).inc();
    }
}

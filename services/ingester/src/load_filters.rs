//! Loads the trace ID filters of a shard's blocks from the bucket.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use clew_block::{Block, TraceFilter};
use clew_catalog::{ObjectKey, ObjectMeta, TenantBlock};
use clew_model::inject_bug;

use crate::IngesterError;
use crate::shard::Shard;
use crate::split::{RecentFlush, unlisted_until};

impl Shard {
    /// Reads the filters of recent flushes from the bucket.
    ///
    /// Recent is counted back from the latest flush, which is where the replay of the log begins.
    /// The entries after it may be older than the horizon, if no node was running.
    pub(crate) async fn load_recent(&self, watermark: u64) -> Result<(), IngesterError> {
        let (retention, seen) = (self.recent.retention(), self.deps.clock.monotonic());
        // The timestamps of the catalog can jump, so the metastore is asked for real ages as well.
        let young = self.metastore.flushes(self.shard, self.incarnation, retention).await?;
        let mut objects = self.list_objects().await?;
        inject_bug!(
            "bug::horizon_from_now",
            objects.retain(|object| self.deps.clock.now_unix().since(object.data_at) <= retention)
        );
        let young: BTreeSet<ObjectKey> = young.iter().map(|object| object.key).collect();
        let latest = objects.iter().map(|object| object.data_at).max().unwrap_or_default();
        let unlisted_until = unlisted_until(&objects);
        let is_own = |object: &ObjectMeta| {
            object.incarnation() == Some(self.incarnation) && object.through.index > watermark
        };
        objects.retain(|object| !is_own(object) && !object.is_rollup_only());
        let (recent, older): (Vec<_>, Vec<_>) = objects.into_iter().partition(|object| {
            young.contains(&object.key) || latest.since(object.data_at) <= retention
        });
        let mut flushes = Vec::new();
        for object in recent {
            let mut filters = BTreeMap::new();
            for block in &object.tenants {
                filters.insert(block.tenant.clone(), self.read_filter(object.key, block).await?);
            }
            flushes.push(RecentFlush { object: Arc::new(object), filters, seen });
        }
        self.recent.load(flushes, &older, unlisted_until);
        Ok(())
    }

    /// The objects of the shard, flushed or merged, oldest first. See [`unlisted_until`].
    pub(crate) async fn list_objects(&self) -> Result<Vec<ObjectMeta>, IngesterError> {
        Ok(self.metastore.flushes(self.shard, self.incarnation, Duration::MAX).await?)
    }

    pub(crate) async fn read_filter(
        &self,
        key: ObjectKey,
        block: &TenantBlock,
    ) -> Result<TraceFilter, IngesterError> {
        let end = block.offset + block.length;
        let tail = end - u64::from(block.tail_length)..end;
        let (opened, _) =
            Block::open_without_resources(&self.bucket.get_range(&key.to_string(), tail).await?)?;
        Ok(TraceFilter::clone(opened.filter()))
    }
}

//! Puts finished blocks into objects and uploads them: large ones alone, and small ones of several
//! tenants together, if these have the same retention.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use clew_block::{pack, pack_last};
use clew_catalog::{JobSpec, LogPosition, ObjectKey, ObjectMeta, TenantBlock, TenantJobSpec};
use clew_model::{TenantId, TraceId, UnixNanos};

use crate::merge::{MergeContext, OutputBlock};
use crate::{CompactorError, crash_point};

/// Collects the blocks of a job.
pub(crate) struct OutputWriter<'a> {
    context: &'a MergeContext<'a>,
    spec: &'a JobSpec,
    packs: BTreeMap<Duration, PackedObject>,
    /// A full object. It is held back until it is known whether it is the last one, which contains
    /// the number of objects.
    held: Option<PackedObject>,
    objects: Vec<ObjectMeta>,
}

#[derive(Default)]
struct PackedObject {
    blocks: Vec<(TenantId, Vec<u8>)>,
    ids: Vec<(TenantId, Option<(TraceId, TraceId)>)>,
    bytes: u64,
}

impl PackedObject {
    fn add(&mut self, tenant: &TenantId, block: OutputBlock) {
        self.bytes = self.bytes.saturating_add(block.bytes.len() as u64);
        self.ids.push((tenant.clone(), block.ids));
        self.blocks.push((tenant.clone(), block.bytes));
    }
}

impl<'a> OutputWriter<'a> {
    pub(crate) fn new(context: &'a MergeContext<'a>, spec: &'a JobSpec) -> OutputWriter<'a> {
        OutputWriter { context, spec, packs: BTreeMap::new(), held: None, objects: Vec::new() }
    }

    /// Takes a block. A tenant's blocks that hold parts of its traces come one after the other.
    pub(crate) async fn put(
        &mut self,
        terms: &TenantJobSpec,
        block: OutputBlock,
    ) -> Result<(), CompactorError> {
        let config = self.context.config;
        let is_large = block.bytes.len() as u64 >= config.own_object_bytes.0;
        if is_large || block.ids.is_some() {
            let mut alone = PackedObject::default();
            alone.add(&terms.tenant, block);
            return self.hold(alone).await;
        }
        let pack = self.packs.entry(terms.class).or_default();
        pack.add(&terms.tenant, block);
        if pack.bytes >= config.object_bytes_max.0
            && let Some(full) = self.packs.remove(&terms.class)
        {
            return self.hold(full).await;
        }
        Ok(())
    }

    /// Stores what is left, and returns all objects.
    pub(crate) async fn finish(mut self) -> Result<Vec<ObjectMeta>, CompactorError> {
        for (_, pack) in std::mem::take(&mut self.packs) {
            self.hold(pack).await?;
        }
        if let Some(last) = self.held.take() {
            self.store(last, true).await?;
        }
        Ok(self.objects)
    }

    /// Stores what was held so far, and holds this.
    async fn hold(&mut self, pack: PackedObject) -> Result<(), CompactorError> {
        match self.held.replace(pack) {
            Some(earlier) => self.store(earlier, false).await,
            None => Ok(()),
        }
    }

    async fn store(&mut self, made: PackedObject, is_last: bool) -> Result<(), CompactorError> {
        let PackedObject { blocks, ids, .. } = made;
        let objects = u32::try_from(self.objects.len() + 1).unwrap_or(u32::MAX);
        let packed = async {
            let packing = move || match is_last {
                true => pack_last(blocks, objects),
                false => pack(blocks),
            };
            self.context.deps.tasks.compute(packing).await
        };
        let (bytes, entries) = self.context.throttle.paced(packed).await??;
        let random = self.context.deps.rng.next_u64();
        let key = ObjectKey::compacted(self.spec.shard, self.spec.job, random);
        let size = bytes.len() as u64;
        crash_point("compact::merged");
        self.context.bucket.put_new(&key.to_string(), Bytes::from(bytes)).await?;
        crash_point("compact::uploaded");
        let ids_of = |tenant: &TenantId| {
            ids.iter().find(|(whose, _)| whose == tenant).and_then(|(_, ids)| *ids)
        };
        let with_ids = |block: TenantBlock| TenantBlock { ids: ids_of(&block.tenant), ..block };
        let metrics = self.context.metrics;
        metrics.output_objects.inc();
        metrics.output_bytes.inc_by(size);
        self.objects.push(ObjectMeta {
            key,
            size,
            from: 0,
            through: LogPosition::default(),
            level: self.spec.level,
            // The catalog decides these.
            created_at: UnixNanos(0),
            data_at: UnixNanos(0),
            revision: 0,
            tenants: entries.into_iter().map(with_ids).collect(),
        });
        Ok(())
    }
}

//! Puts finished blocks into objects and uploads them: large ones alone, and small ones of several
//! tenants together, if these have the same retention.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use clew_block::{pack, pack_last};
use clew_catalog::{JobSpec, LogPosition, ObjectKey, ObjectMeta, TenantBlock, TenantJobSpec};
use clew_model::{TenantId, TraceId, UnixNanos};

use crate::context::MergeContext;
use crate::merge::OutputBlock;
use crate::{CompactorError, crash_point};

/// Collects the blocks of a job.
pub(crate) struct OutputWriter<'a> {
    context: &'a MergeContext<'a>,
    spec: &'a JobSpec,
    packs: BTreeMap<Duration, PackedObject>,
    /// A full object. It is held back until it is known whether it is the last one, which records
    /// the number of objects.
    pending: Option<PackedObject>,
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
        OutputWriter { context, spec, packs: BTreeMap::new(), pending: None, objects: Vec::new() }
    }

    /// Adds a block. If a tenant's traces span several blocks, these must be added consecutively.
    pub(crate) async fn put(
        &mut self,
        tenant_spec: &TenantJobSpec,
        block: OutputBlock,
    ) -> Result<(), CompactorError> {
        let config = self.context.config;
        let is_large = block.bytes.len() as u64 >= config.own_object_bytes.0;
        if is_large || block.ids.is_some() {
            let mut alone = PackedObject::default();
            alone.add(&tenant_spec.tenant, block);
            return self.enqueue(alone).await;
        }
        let pack = self.packs.entry(tenant_spec.class).or_default();
        pack.add(&tenant_spec.tenant, block);
        if pack.bytes >= config.object_bytes_max.0
            && let Some(full) = self.packs.remove(&tenant_spec.class)
        {
            return self.enqueue(full).await;
        }
        Ok(())
    }

    /// Uploads the remaining objects, and returns all that were written.
    pub(crate) async fn finish(mut self) -> Result<Vec<ObjectMeta>, CompactorError> {
        for (_, pack) in std::mem::take(&mut self.packs) {
            self.enqueue(pack).await?;
        }
        if let Some(last) = self.pending.take() {
            self.store(last, true).await?;
        }
        Ok(self.objects)
    }

    /// Uploads the previous pending object, and makes this one pending.
    async fn enqueue(&mut self, pack: PackedObject) -> Result<(), CompactorError> {
        match self.pending.replace(pack) {
            Some(earlier) => self.store(earlier, false).await,
            None => Ok(()),
        }
    }

    async fn store(&mut self, object: PackedObject, is_last: bool) -> Result<(), CompactorError> {
        let PackedObject { blocks, ids, .. } = object;
        let objects = u32::try_from(self.objects.len() + 1).unwrap_or(u32::MAX);
        let packing = move || if is_last { pack_last(blocks, objects) } else { pack(blocks) };
        let (bytes, entries) = self.context.throttle.compute(packing).await??;
        let random = self.context.deps.rng.next_u64();
        let key = ObjectKey::compacted(self.spec.shard, self.spec.job, random);
        let size = bytes.len() as u64;
        crash_point("compact::merged");
        self.context.bucket.put_new(&key.to_string(), Bytes::from(bytes)).await?;
        crash_point("compact::uploaded");
        let id_range = |tenant: &TenantId| {
            ids.iter().find(|(owner, _)| owner == tenant).and_then(|(_, ids)| *ids)
        };
        let with_ids = |block: TenantBlock| TenantBlock { ids: id_range(&block.tenant), ..block };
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

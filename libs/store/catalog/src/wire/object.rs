//! The encodings of objects and their blocks, and of what is damaged or lost.

use std::sync::Arc;

use clew_model::{LogBlockMeta, OrphanCheck, TenantId, TraceId, UnixNanos};
use clew_ring::ShardId;

use super::adapters::{KeyedValue, fixed};
use super::{
    MessageFields, MessageWriter, Result, WireField, WireMessage, ensure, get, messages, put,
};
use crate::error::CatalogDecodeError;
use crate::gap::DataGap;
use crate::ids::{Incarnation, JobId};
use crate::key::{CompactedKey, FlushKey, ObjectKey};
use crate::object::{ObjectMeta, QuarantinedBlock, TenantBlock};

messages! {
    ObjectMeta {
        1: key,
        2: size,
        3: from,
        4: through,
        5: level,
        6: created_at,
        7: tenants,
        8: data_at with data_at,
        9: revision,
    }
    TenantBlock {
        1: tenant with index_or_name,
        3: offset,
        4: length,
        5: tail_length,
        6: min_time,
        7: max_time,
        8: spans,
        9: traces,
        10: splits,
        11: ids with id_range,
        12: logs,
    }
    LogBlockMeta {
        1: offset,
        2: length,
        3: tail_length,
        4: min_time,
        5: max_time,
        6: records,
        7: traces,
        8: detached,
        9: orphan_check,
    }
    OrphanCheck { 1: age, 2: is_complete }
    FlatObjectKey { 1: kind, 2: shard, 3: incarnation, 4: through, 5: random with fixed, 6: job }
    QuarantinedBlock { 1: object, 2: tenant, 3: reason, 4: at, 5: min_time, 6: max_time }
    DataGap {
        1: shard,
        2: incarnation,
        3: from,
        4: through,
        5: object,
        6: min_time,
        7: max_time,
        8: at,
    }
}

/// The fields of both kinds of [`ObjectKey`].
struct FlatObjectKey {
    kind: u32,
    shard: ShardId,
    incarnation: u64,
    through: u64,
    random: u64,
    job: u64,
}

impl WireMessage for ObjectKey {
    fn write(&self, out: &mut MessageWriter) {
        let flat = match *self {
            ObjectKey::Flush(FlushKey { shard, incarnation, through, random }) => FlatObjectKey {
                kind: 0,
                shard,
                incarnation: incarnation.0,
                through,
                random,
                job: 0,
            },
            ObjectKey::Compacted(CompactedKey { shard, job, random }) => {
                FlatObjectKey { kind: 1, shard, incarnation: 0, through: 0, random, job: job.0 }
            }
        };
        flat.write(out);
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        match FlatObjectKey::read(fields)? {
            FlatObjectKey { kind: 0, shard, incarnation, through, random, job: 0 } => {
                Ok(ObjectKey::flush(shard, Incarnation(incarnation), through, random))
            }
            FlatObjectKey { kind: 1, shard, incarnation: 0, through: 0, random, job } => {
                Ok(ObjectKey::compacted(shard, JobId(job), random))
            }
            _ => Err(CatalogDecodeError::Inconsistent { what: "object key" }),
        }
    }
}

/// A shared object comes from a catalog, so it has to be valid. One in a command is checked when
/// the command is applied.
impl WireMessage for Arc<ObjectMeta> {
    fn write(&self, out: &mut MessageWriter) {
        ObjectMeta::write(self, out);
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        let object = ObjectMeta::read(fields)?;
        ensure(object.validate().is_ok(), "object")?;
        Ok(Arc::new(object))
    }
}

impl WireMessage for Box<LogBlockMeta> {
    fn write(&self, out: &mut MessageWriter) {
        LogBlockMeta::write(self, out);
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        LogBlockMeta::read(fields).map(Box::new)
    }
}

impl KeyedValue for QuarantinedBlock {
    type Key = (TenantId, ObjectKey);

    fn key(&self) -> Self::Key {
        (self.tenant.clone(), self.object)
    }
}

/// Missing in objects that were written before there was compaction: then it is `created_at`.
mod data_at {
    use super::*;

    pub(super) fn put(out: &mut MessageWriter, number: u32, at: &UnixNanos) {
        at.put(out, number);
    }

    pub(super) fn get(fields: MessageFields<'_>, number: u32) -> Result<UnixNanos> {
        const CREATED_AT: u32 = 6;
        super::get::<Option<_>>(fields, number)?.map_or_else(|| super::get(fields, CREATED_AT), Ok)
    }
}

/// Two fields: the 1-based index in the tenant table of a snapshot, or else the tenant's name.
mod index_or_name {
    use super::*;

    pub(super) fn put(out: &mut MessageWriter, number: u32, tenant: &TenantId) {
        match out.tenants.binary_search(tenant) {
            Ok(at) => super::put(out, number, &(at as u64 + 1)),
            Err(_) => super::put(out, number + 1, tenant),
        }
    }

    pub(super) fn get(fields: MessageFields<'_>, number: u32) -> Result<TenantId> {
        let Some(at) = super::get::<u32>(fields, number)?.checked_sub(1) else {
            return super::get(fields, number + 1);
        };
        ensure(fields.field(number + 1).all.is_empty(), "tenant place")?;
        let tenant = fields.tenants.get(at as usize).cloned();
        tenant.ok_or(CatalogDecodeError::Inconsistent { what: "tenant place" })
    }
}

/// The lowest and the highest trace ID, or nothing.
mod id_range {
    use super::*;

    pub(super) fn put(out: &mut MessageWriter, number: u32, ids: &Option<(TraceId, TraceId)>) {
        super::put(out, number, &ids.map(|(low, high)| vec![low, high]));
    }

    pub(super) fn get(
        fields: MessageFields<'_>,
        number: u32,
    ) -> Result<Option<(TraceId, TraceId)>> {
        match super::get::<Vec<TraceId>>(fields, number)?[..] {
            [] => Ok(None),
            [low, high] => Ok(Some((low, high))),
            _ => Err(CatalogDecodeError::Inconsistent { what: "trace ids" }),
        }
    }
}

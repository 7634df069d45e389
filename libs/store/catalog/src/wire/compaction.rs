//! The encodings of compactions, dead objects and deletions.

use std::sync::Arc;

use clew_model::TraceId;

use super::adapters::KeyedValue;
use super::{
    MessageFields, MessageWriter, Result, WireField, WireMessage, decode, encode, ensure, get,
    messages, put,
};
use crate::compaction::{
    CompactionJob, DeadObject, FailureCount, JobSpec, OrphanCheckSpec, TenantJobSpec,
};
use crate::deletion::{Deletion, DeletionScope};
use crate::erasure::{ConfirmErased, Erasure};
use crate::ids::{DeletionId, JobId};
use crate::key::ObjectKey;

const SPEC_VERSION: u32 = 1;

messages! {
    CompactionJob { 1: job, 2: worker, 3: request, 4: shard, 5: level, 6: inputs, 7: expires_at }
    JobSpec {
        2: job,
        3: shard,
        4: level,
        5: expires_at,
        6: inputs,
        7: deletions,
        8: tenants,
        9: neighbours with if_known,
        11: age,
        12: around with if_known,
        14: contended,
        15: stale_watermark,
        16: orphan_check,
    }
    OrphanCheckSpec { 1: age, 2: objects with if_known, 4: watermarks, 5: is_sampling_done }
    // Field 5 has another meaning in earlier releases.
    TenantJobSpec { 1: tenant, 3: class, 4: sampling, 6: pending with if_known, 8: shards }
    DeadObject { 1: object, 2: at }
    FailureCount { 2: count, 3: reason, 4: at }
    Deletion {
        1: id,
        2: request,
        3: tenant,
        4: scope with scope,
        6: query,
        7: named,
        8: at,
        9: done_at,
        10: traces,
        11: spans,
        14: erasure,
    }
    Erasure { 1: revision, 2: incarnation, 3: confirmed_by }
    ConfirmErased { 1: holders, 2: revision }
}

impl JobSpec {
    /// Encodes the job.
    pub fn encode(&self) -> Vec<u8> {
        encode(SPEC_VERSION, |out| self.write(out))
    }

    /// Decodes the job.
    ///
    /// # Errors
    /// If the bytes are malformed, or come from a later release.
    pub fn decode(bytes: &[u8]) -> Result<JobSpec> {
        decode(SPEC_VERSION, bytes, JobSpec::read)
    }
}

impl WireMessage for Arc<Deletion> {
    fn write(&self, out: &mut MessageWriter) {
        Deletion::write(self, out);
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        Deletion::read(fields).map(Arc::new)
    }
}

impl KeyedValue for Arc<Deletion> {
    type Key = DeletionId;

    fn key(&self) -> Self::Key {
        self.id
    }
}

impl KeyedValue for CompactionJob {
    type Key = JobId;

    fn key(&self) -> Self::Key {
        self.job
    }
}

impl KeyedValue for DeadObject {
    type Key = ObjectKey;

    fn key(&self) -> Self::Key {
        self.object.key
    }
}

/// Two fields: whether a list is known, and the list.
mod if_known {
    use super::*;

    pub(super) fn put<T: WireField>(out: &mut MessageWriter, number: u32, list: &Option<T>) {
        super::put(out, number, &list.is_some());
        super::put(out, number + 1, list);
    }

    pub(super) fn get<T: WireField>(fields: MessageFields<'_>, number: u32) -> Result<Option<T>> {
        Ok(super::get::<bool>(fields, number)?.then_some(super::get(fields, number + 1)?))
    }
}

/// Whether the whole tenant is deleted, or else the traces in ascending order. Series have a flag
/// and a list of their own.
mod scope {
    use super::*;

    const IS_SERIES: u32 = 12;
    const NAME_HASHES: u32 = 13;

    pub(super) fn put(out: &mut MessageWriter, number: u32, scope: &DeletionScope) {
        match scope {
            DeletionScope::Tenant => super::put(out, number, &true),
            DeletionScope::Traces(ids) => super::put(out, number + 1, &ids.to_vec()),
            DeletionScope::Series(hashes) => {
                super::put(out, IS_SERIES, &true);
                super::put(out, NAME_HASHES, &hashes.to_vec());
            }
        }
    }

    pub(super) fn get(fields: MessageFields<'_>, number: u32) -> Result<DeletionScope> {
        let ids: Vec<TraceId> = super::get(fields, number + 1)?;
        ensure(ids.is_sorted_by(|a, b| a < b), "deleted traces")?;
        if super::get(fields, number)? {
            ensure(ids.is_empty(), "deletion")?;
            return Ok(DeletionScope::Tenant);
        }
        if super::get(fields, IS_SERIES)? {
            let hashes: Vec<u64> = super::get(fields, NAME_HASHES)?;
            ensure(ids.is_empty() && hashes.is_sorted_by(|a, b| a < b), "deleted series")?;
            return Ok(DeletionScope::Series(hashes.into()));
        }
        Ok(DeletionScope::Traces(ids.into()))
    }
}

//! What the catalog knows about compactions, and about objects that are no longer read.
//!
//! An object is *live* until a job replaces it or it expires. Then it is *dead*: new queries do not
//! see it, its bytes stay for a grace period so that running queries can finish, and the catalog
//! forgets it once its bytes are known to be gone.

use std::sync::Arc;
use std::time::Duration;

use clew_model::{TenantId, UnixNanos};
use clew_ring::ShardId;

use crate::deletion::Deletion;
use crate::ids::{JobId, RequestId};
use crate::key::ObjectKey;
use crate::object::ObjectMeta;
use crate::sampling::TenantSampling;

/// Maximum number of objects that one job merges.
pub const JOB_INPUTS_MAX: usize = 256;

/// The longest lease of a job.
pub const JOB_LEASE_MAX: Duration = Duration::from_secs(3_600);

/// The failure count at which compaction skips an object, because retrying does not help.
pub const FAILURE_COUNT_MAX: u32 = 12;

/// Added to the failure count of an object that caused a merge to fail.
pub const FAILURE_WEIGHT_ERROR: u32 = 4;

/// Added to the failure count of every input when a compactor stops responding, because any of them
/// may be the cause.
pub const FAILURE_WEIGHT_TIMEOUT: u32 = 1;

/// A compaction in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompactionJob {
    /// Also the fencing token against earlier attempts.
    pub job: JobId,
    /// The name of the worker, for display.
    pub worker: String,
    /// The request that began it.
    pub request: RequestId,
    /// The shard of all its inputs.
    pub shard: ShardId,
    /// The level of the outputs.
    pub level: u32,
    /// Sorted by key.
    pub inputs: Vec<ObjectKey>,
    /// Past this time another job may take its inputs.
    pub expires_at: UnixNanos,
}

/// An object that is no longer read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadObject {
    /// Its last metadata.
    pub object: Arc<ObjectMeta>,
    /// When it was marked dead.
    pub at: UnixNanos,
}

/// The compaction failures that are attributed to an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureCount {
    /// The weighted number of failures. At [`FAILURE_COUNT_MAX`], the object is parked.
    pub count: u32,
    /// The reason for the last failure.
    pub reason: String,
    /// The time of the last failure.
    pub at: UnixNanos,
}

impl FailureCount {
    /// Whether compaction skips the object.
    pub fn is_parked(&self) -> bool {
        self.count >= FAILURE_COUNT_MAX
    }
}

/// How long spans are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retention {
    /// Spans that arrived longer ago are dropped. `None` keeps them forever.
    pub age: Option<Duration>,
    /// Maximum bytes in the bucket; the oldest blocks are deleted first. `None` for no limit.
    pub bytes: Option<u64>,
}

/// The retention overrides of a tenant. Unset fields use the default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TenantSettings {
    /// As [`Retention::age`]; zero keeps spans forever.
    pub age: Option<Duration>,
    /// Like [`Retention::bytes`]; zero means no limit.
    pub bytes: Option<u64>,
}

impl TenantSettings {
    /// The effective retention: these overrides on top of `default`.
    pub fn retention(&self, default: Retention) -> Retention {
        let age = match self.age {
            None => default.age,
            Some(age) => (!age.is_zero()).then_some(age),
        };
        let bytes = match self.bytes {
            None => default.bytes,
            Some(bytes) => (bytes > 0).then_some(bytes),
        };
        Retention { age, bytes }
    }
}

/// Everything that a compactor needs to run a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobSpec {
    pub job: JobId,
    /// The shard of its inputs.
    pub shard: ShardId,
    /// The level of the outputs.
    pub level: u32,
    /// When the lease ends, unless it is renewed.
    pub expires_at: UnixNanos,
    /// Sorted by key.
    pub inputs: Vec<Arc<ObjectMeta>>,
    /// Deletions that apply to at least one input.
    pub deletions: Vec<Arc<Deletion>>,
    /// The retention and sampling parameters of each tenant in the inputs, sorted by tenant.
    pub tenants: Vec<TenantJobSpec>,
    /// Other objects that may have spans of the traces in the inputs. `None` if there are too many;
    /// then all marks of split traces stay.
    pub neighbours: Option<Vec<Arc<ObjectMeta>>>,
    /// The age of the youngest spans, or zero if the job must not sample.
    pub age: Duration,
    /// Other objects, of any shard, that may have or have had fragments of the traces that the
    /// sampling rules evaluate. `None` if unknown; then no trace is removed. For a job that keeps
    /// rollups, the later objects that may have copies of its spans.
    pub around: Option<Vec<Arc<ObjectMeta>>>,
    /// The objects in `around` from which jobs that began earlier may be removing traces,
    /// ascending.
    pub contended: Vec<ObjectKey>,
    /// The watermark of the shard, if it has not been flushed since a rule began to apply to the
    /// inputs. Its head may then have parts of their traces that arrived in time.
    pub stale_watermark: Option<u64>,
    /// Set if the job drops the log records of traces that have no spans.
    pub orphan_check: Option<OrphanCheckSpec>,
}

/// Where a job looks for the spans of detached log records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrphanCheckSpec {
    /// The age of the youngest records.
    pub age: Duration,
    /// The objects that may have or have had the spans, or have recent records. They are reduced to
    /// the relevant blocks. `None` if one of them is damaged.
    pub objects: Option<Vec<Arc<ObjectMeta>>>,
    /// The watermark of each shard, ascending by shard. Later spans are in none of the objects.
    pub watermarks: Vec<(ShardId, u64)>,
    /// Whether no input is due for sampling, so that rules are no reason to rewrite one.
    pub is_sampling_done: bool,
}

/// The per-tenant part of a [`JobSpec`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TenantJobSpec {
    pub tenant: TenantId,
    /// The retention of the tenant; zero for no limit. Tenants with the same retention share
    /// objects, so that these expire as a whole.
    pub class: Duration,
    /// Its sampling rules, if they were set by API.
    pub sampling: Option<TenantSampling>,
    /// The objects in [`JobSpec::around`] that are yet to be sampled for the age that the inputs
    /// have reached, ascending. They will lose the rest of the traces that this job removes. `None`
    /// if there may be compactors that do not do that.
    pub pending: Option<Vec<ObjectKey>>,
    /// How many shards have its spans from the same day as the inputs. They share its budget. Zero
    /// if no rule applies.
    pub shards: u32,
}

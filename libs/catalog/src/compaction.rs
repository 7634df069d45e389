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

/// The most objects that one job merges.
pub const JOB_INPUTS_MAX: usize = 256;

/// The longest lease of a job.
pub const LEASE_MAX: Duration = Duration::from_secs(3_600);

/// With this many strikes, compaction skips an object, because trying again does not help.
pub const STRIKES_MAX: u32 = 12;

/// The strikes for an object that caused a merge to fail.
pub const STRIKES_OF_FAILURE: u32 = 4;

/// The strikes for all inputs of a merge whose compactor stopped responding, because any of them
/// may be the cause.
pub const STRIKES_OF_SILENCE: u32 = 1;

/// A compaction under way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompactionJob {
    /// Names it, and fences off earlier attempts.
    pub job: JobId,
    /// Who does it, for people.
    pub worker: String,
    /// The request that began it.
    pub request: RequestId,
    /// The shard of all its inputs.
    pub shard: ShardId,
    /// The level of what it makes.
    pub level: u32,
    /// What it merges, ascending.
    pub inputs: Vec<ObjectKey>,
    /// Past this time another job may take its inputs.
    pub expires_at: UnixNanos,
}

/// An object that is no longer read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadObject {
    /// What it was when it died.
    pub object: Arc<ObjectMeta>,
    /// When it died.
    pub at: UnixNanos,
}

/// What went wrong with an object so far.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureCount {
    /// How much; [`STRIKES_MAX`] parks it.
    pub count: u32,
    /// What the last worker said.
    pub reason: String,
    /// When.
    pub at: UnixNanos,
}

impl FailureCount {
    /// Whether compactions leave the object alone.
    pub fn is_parked(&self) -> bool {
        self.count >= STRIKES_MAX
    }
}

/// How long spans are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retention {
    /// Spans that arrived longer ago are dropped; nothing keeps them for ever.
    pub age: Option<Duration>,
    /// Maximum bytes in the bucket; the oldest blocks are deleted first. Nothing for no limit.
    pub bytes: Option<u64>,
}

/// What a tenant has of its own; what is missing is as for all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TenantSettings {
    /// As [`Retention::age`]; zero keeps spans for ever.
    pub age: Option<Duration>,
    /// Like [`Retention::bytes`]; zero means no limit.
    pub bytes: Option<u64>,
}

impl TenantSettings {
    /// The tenant's retention, where `default` is that of all.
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

/// Everything that whoever merges the objects of a job has to know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobSpec {
    pub job: JobId,
    /// The shard of its inputs.
    pub shard: ShardId,
    /// The level of what it makes.
    pub level: u32,
    /// When the lease ends, unless it is renewed.
    pub expires_at: UnixNanos,
    /// What it merges, ascending by key.
    pub inputs: Vec<Arc<ObjectMeta>>,
    /// Deletions that concern one of the inputs or more.
    pub deletions: Vec<Arc<Deletion>>,
    /// For each tenant of the inputs, in the same order: the time before which its spans have
    /// expired, and its retention.
    pub tenants: Vec<TenantJobSpec>,
    /// Other objects that may have spans of the traces in the inputs. Nothing if there are too
    /// many; then all marks of split traces stay.
    pub neighbours: Option<Vec<Arc<ObjectMeta>>>,
    /// How old the youngest spans are, if rules may remove traces of that age; else zero.
    pub age: Duration,
    /// Other objects that may have parts of the traces that rules judge, or may have had some, of
    /// this shard and of others. Nothing if that is not known; then no trace goes.
    pub around: Option<Vec<Arc<ObjectMeta>>>,
    /// The objects in `around` from which jobs that began earlier may be removing traces, ascending.
    pub contended: Vec<ObjectKey>,
    /// The watermark of the shard, if it has not been flushed since a rule began to apply to the
    /// inputs. Its head may then have parts of their traces that arrived in time.
    pub stale_watermark: Option<u64>,
}

/// What a job has to know of a tenant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TenantJobSpec {
    pub tenant: TenantId,
    /// The retention of the tenant; zero for no limit. Tenants with the same retention share
    /// objects, so that these expire as a whole.
    pub class: Duration,
    /// Its sampling rules, if they were set by API.
    pub sampling: Option<TenantSampling>,
    /// The objects in [`JobSpec::around`] that are yet to be sampled for the age that the inputs
    /// have reached, ascending. They will lose the rest of the traces that this job removes. Nothing
    /// if there may be compactors that do not do that.
    pub pending: Option<Vec<ObjectKey>>,
    /// How many shards have its spans from the same day as the inputs. They share its budget. Zero
    /// if no rule applies.
    pub shards: u32,
}

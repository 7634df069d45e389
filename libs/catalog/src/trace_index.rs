//! The keys of trace indexes, and how these refer to blocks. The catalog does not list them.

use clew_model::TenantId;
use clew_ring::ShardId;
use clew_ring::hash::hash;

use crate::ids::ClusterId;
use crate::key::ObjectKey;
use crate::object::TenantBlock;

/// `trace-index/<shard>/<seed>/<first job>-<last job>-<pages>-<random>`
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TraceIndexKey {
    pub shard: ShardId,
    /// The seed of its hashes, which also stands for the tenant.
    pub seed: u64,
    /// The range of [`ObjectKey::job_number`] of its blocks. It only tells whether the index is
    /// worth reading.
    pub first_job: u64,
    pub last_job: u64,
    pub pages: u32,
    pub random: u64,
}

impl TraceIndexKey {
    pub const PREFIX: &'static str = "trace-index/";

    /// The seed of a tenant. Senders do not know the cluster ID, so they cannot fill one page.
    pub fn tenant_seed(cluster: ClusterId, tenant: &TenantId) -> u64 {
        hash(hash(0, &cluster.0), tenant.as_str().as_bytes())
    }

    /// The directory with the indexes of all tenants in a shard.
    pub fn shard_directory(shard: ShardId) -> String {
        format!("{}{:05}", TraceIndexKey::PREFIX, shard.0)
    }

    /// The directory with the indexes of one tenant in a shard.
    pub fn tenant_directory(shard: ShardId, seed: u64) -> String {
        format!("{}/{seed:016x}", TraceIndexKey::shard_directory(shard))
    }

    /// The name of a block in an index. Keys are never reused, so it always means the same traces.
    pub fn block_digest(object: ObjectKey, block: &TenantBlock) -> u64 {
        let words = match object {
            ObjectKey::Flush(key) => [0, key.incarnation.0, key.through, key.random],
            ObjectKey::Compacted(key) => [1, 0, key.job.0, key.random],
        };
        hash(block.offset, words.map(u64::to_le_bytes).as_flattened())
    }

    /// Parses exactly what [`std::fmt::Display`] prints.
    pub fn parse(key: &str) -> Option<TraceIndexKey> {
        let parts: Vec<&str> = key.strip_prefix(TraceIndexKey::PREFIX)?.split(['/', '-']).collect();
        let [shard, seed, first_job, last_job, pages, random] = *parts else { return None };
        let parsed = TraceIndexKey {
            shard: ShardId(shard.parse().ok()?),
            seed: u64::from_str_radix(seed, 16).ok()?,
            first_job: first_job.parse().ok()?,
            last_job: last_job.parse().ok()?,
            pages: pages.parse().ok().filter(|pages| *pages > 0)?,
            random: u64::from_str_radix(random, 16).ok()?,
        };
        (parsed.to_string() == key).then_some(parsed)
    }
}

impl std::fmt::Display for TraceIndexKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let TraceIndexKey { shard, seed, first_job, last_job, pages, random } = self;
        let directory = TraceIndexKey::tenant_directory(*shard, *seed);
        write!(f, "{directory}/{first_job}-{last_job}-{pages}-{random:016x}")
    }
}

impl ObjectKey {
    /// The ID of the job that wrote the object, or 0 for a flush.
    pub fn job_number(&self) -> u64 {
        match self {
            ObjectKey::Flush(_) => 0,
            ObjectKey::Compacted(key) => key.job.0,
        }
    }
}

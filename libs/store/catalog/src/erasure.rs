//! The last step of a deletion. Once its objects have left the bucket, there are still copies of its
//! values in logs, caches and indexes. Whoever holds such copies erases them, and confirms that.

use std::collections::BTreeMap;
use std::fmt;

use clew_model::TenantId;
use clew_ring::ShardId;

/// Whoever may have copies of deleted values. A role is known by the address of its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyHolder<'a> {
    /// The logs of its shards.
    Ingester(&'a str),
    /// The log and the snapshots of the catalog.
    Metastore(&'a str),
    /// Its disk cache, and the sums of rollups in the bucket.
    Querier(&'a str),
    /// The value indexes of a shard. The first shard also stands for unregistered objects.
    Shard(ShardId),
}

/// The catalog stores these names, so they can never change.
impl fmt::Display for CopyHolder<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CopyHolder::Ingester(addr) => write!(f, "ingester {addr}"),
            CopyHolder::Metastore(addr) => write!(f, "metastore {addr}"),
            CopyHolder::Querier(addr) => write!(f, "querier {addr}"),
            CopyHolder::Shard(shard) => write!(f, "shard {}", shard.0),
        }
    }
}

/// The progress of the erasure of one deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Erasure {
    /// The revision at which it began.
    pub revision: u64,
    /// The incarnation of the catalog then. A backup may lack confirmations that nobody repeats, so
    /// the erasure begins again after a restore.
    pub(crate) incarnation: u64,
    /// The holders whose latest confirmation reaches this erasure, but no later one. A confirmation
    /// also holds for all earlier erasures.
    pub(crate) confirmed_by: Vec<String>,
}

/// The erasures in progress: for each tenant, the revision at which its latest began.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PendingErasures {
    pub tenants: BTreeMap<TenantId, u64>,
}

impl PendingErasures {
    /// The revision of the latest, if a holder that has confirmed `confirmed` has more to erase.
    pub fn after(&self, confirmed: u64) -> Option<u64> {
        self.tenants.values().copied().max().filter(|latest| *latest > confirmed)
    }
}

/// Confirms that some holders have no copies left for the erasures that began up to a revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfirmErased {
    /// The names of [`CopyHolder`]s.
    pub holders: Vec<String>,
    pub revision: u64,
}

impl ConfirmErased {
    pub fn new<'a>(holders: impl IntoIterator<Item = CopyHolder<'a>>, revision: u64) -> Self {
        let holders = holders.into_iter().map(|holder| holder.to_string()).collect();
        ConfirmErased { holders, revision }
    }
}

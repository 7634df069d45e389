//! Replicated logs and state machines: openraft for consensus, RocksDB for the log, one of each per
//! process for all groups. Neither library shows through.
//!
//! - A [`LogStore`] is the process's log database with its single writer thread.
//! - A [`RaftHost`] opens replicas of groups on it and answers their peers; a [`Transport`]
//!   connects it to other hosts.
//! - A [`RaftGroup`] replicates commands into a [`StateMachine`] (the metastore's catalog); a
//!   [`ShardGroup`] is a log of payloads that is consumed with [`RaftGroup::read_committed`] and
//!   purged by [`RaftGroup::advance_watermark`] up to its watermark, exactly.
//!
//! Invariants:
//! - What [`RaftGroup::propose`] or [`RaftGroup::append`] returned successfully is synced on a
//!   majority of the voters.
//! - In every replica: purged ≤ watermark ≤ applied ≤ committed. A purge and its marker are one
//!   write, and the state that covers it is durable first.
//! - Every write to the database goes through one queue into one write-ahead log, so that after a
//!   crash what was written later never survives what was written earlier.
//! - The first failed write or sync stops all writes ([`LogStore::failed`]); the process must end.
//!
//! A failed call may still take effect, unless [`RaftGroupError`] says otherwise.

mod codec;
mod damaged_copies;
mod error;
mod exit;
#[cfg(feature = "test-support")]
pub mod fuzz;
mod group;
mod host;
mod ids;
mod leader_transfer;
mod leadership;
mod log;
mod machine;
mod openraft_machine;
mod registry;
mod replica;
mod rpc;
mod runtime;
mod shard;
mod snapshot_transfer;
mod store;
mod transport;
mod types;
mod wire;

pub use damaged_copies::{DAMAGED_COPY_PREFIX, remove_damaged_copies};
pub use error::RaftGroupError;
pub use exit::ReplicaExit;
pub use group::{ProposalResult, RaftGroup, ShardGroup};
pub use host::{GroupOptions, GroupSpec, RaftHost};
pub use ids::{GroupId, LogId, NodeAddr, ReplicaId};
pub use leadership::Leadership;
pub use machine::StateMachine;
pub use replica::{CommittedEntry, GroupMembers, GroupStatus};
pub use rpc::{AddressResolver, MESSAGE_DEADLINE, PeerServer, PeerTransport};
pub use shard::ShardState;
#[cfg(feature = "test-support")]
pub use store::SimulatedDisk;
#[cfg(feature = "rocksdb")]
pub use store::repair::{DamagedLog, DroppedTail, SurvivingLog};
pub use store::{LogOptions, LogStore};
pub use transport::{NoPeers, Transport};
pub use wire::MESSAGE_BYTES_MAX;

//! The ingester stores shard replicas, keeps the recent spans of the shards it leads in memory,
//! flushes them as blocks, and answers queries about them.
//!
//! A shard is a raft group whose log is the write-ahead log. What happens to a batch:
//!
//! 1. [`append`]: waiting batches become one log entry, which is acknowledged after the commit,
//!    when a majority of the replicas has synced it. Of a batch in the bucket, the entry only has a
//!    reference ([`payloads`]).
//! 2. [`head`]: the committed log, starting at the watermark, is added to indexed tables in memory.
//!    The same code runs during ingest, after a restart and after a failover.
//! 3. [`flush`]: a sealed prefix of the head becomes one object in the bucket and is registered in
//!    the catalog, by compare-and-set on the watermark. Only after that, the log drops it.
//!
//! Invariants:
//! - An entry is in exactly one source for a reader that knows the watermark W and the consumed
//!   index U: in blocks if its index is at or below W, in the head if it lies in (W, U]. Only the spans
//!   that a draining segment took are in blocks although they lie above W; see [`replay`].
//! - No entry above a watermark uses the type definitions of one at or below it.
//! - The log is purged only up to a watermark the catalog has confirmed.
//! - Segments of the head cover the log without gap or overlap and are dropped oldest first.

mod append;
mod apply_lag;
mod boot;
mod build_failure;
mod config;
mod erasure;
mod error;
mod flush;
mod head;
mod hosting;
mod late;
mod late_check;
mod leader;
mod load_filters;
mod metrics;
mod moved;
mod moved_check;
mod overflow;
mod payloads;
mod probe;
mod read;
mod reconcile;
mod registration;
mod replay;
mod sections;
mod segment_size;
mod service;
mod shard;
mod split;
mod type_epoch;

pub use boot::{DISK_ID_FILE, Ingester, IngesterDeps, IngesterHandle};
pub use config::{FlushConfig, IngesterConfig};
pub use error::IngesterError;
pub use head::read_entry;
pub use payloads::PayloadError;
pub use service::ShardServer;
pub use shard::condition::IngesterCondition;

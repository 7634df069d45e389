//! The clients with which roles and commands call the metastore and the leaders of shards.

mod metastore;
mod shards;

pub use self::metastore::{ApplyError, MetastoreClient, ViewScope, is_transient};
pub use self::shards::{PROBE_TRACES_MAX, ProbeDepth, ShardClient, TraceProbe};

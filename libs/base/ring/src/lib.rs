//! Which shard a trace belongs to, and which nodes hold a shard.
//!
//! Writers and readers of a cluster compute the shard of a trace independently and must agree, even with
//! different releases and processor architectures. So everything here depends only on its
//! arguments, and the hash function is fixed in [`hash`]; golden tests check the results. To change
//! any of it, a new map generation has to use a new version of the function.
//!
//! - [`MapGeneration`]: the shards that exist from some point on. A cluster has one or several live
//!   generations ([`ShardMap`]); writers use the newest, readers the union.
//! - [`Ring`]: a generation prepared for quick look-ups; [`Ring::tenant`] gives the part of it that
//!   a tenant uses, and [`TenantRing::candidate_shards`] the shards of a trace.
//! - [`balance_replicas`]: spreads replicas and leaders over the nodes. Only the metastore runs it.

mod map;
mod node;
mod placement;
mod ring;
mod table;

pub use map::{MapError, MapGeneration, MapShard, SHARDS_MAX, ShardId, ShardMap};
pub use node::{NODE_ID_BYTES_MAX, NodeId, NodeIdError};
pub use placement::{CandidateNode, balance_replicas};
pub use ring::{CandidateShards, Ring, TenantRing};

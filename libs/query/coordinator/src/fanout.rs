//! Sends a leaf query to every source: to the leaders of shards for their heads, and to the
//! queriers that have the blocks in their caches.

pub(crate) mod block_placer;
pub(crate) mod block_set;
pub(crate) mod blocks;
pub(crate) mod context;
pub(crate) mod heads;
pub(crate) mod join_cache;
mod leaf;
pub(crate) mod leaf_query;
pub(crate) mod local_blocks;
pub(crate) mod resumable;
pub(crate) mod scope;
pub(crate) mod slow_blocks;

//! Checkpoints of rollups: running sums of the last hours of a tenant, over all shards and families.
//! `docs/design/checkpoints.md` explains the design.
//!
//! They are a cache in the bucket, which the catalog does not know. Invariants:
//! - The runs of a checkpoint add up to the rollup of exactly the blocks that it lists, with the
//!   fragments of each trace joined.
//! - A query only uses one if it can tell of each of its own blocks whether the spans are in the sums.
//! - If a part is missing or damaged, the query reads the blocks. The response is the same.

pub(crate) mod checkpointer;
mod manifest;
mod reader;
pub(crate) mod store;
mod update;

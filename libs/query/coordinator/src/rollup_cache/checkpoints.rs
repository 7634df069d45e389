//! Checkpoints of rollups: running sums of the last hours of a tenant, over all shards and families.
//! `docs/design/sums.md` explains the design.
//!
//! Invariants:
//! - The runs of a checkpoint add up to the rollup of exactly the blocks that it lists, with the
//!   fragments of each trace joined.
//! - A query only uses one if it can tell of each of its own blocks whether the spans are in the sums.

pub(super) mod checkpointer;
mod finder;
pub(super) mod head_sums;
mod head_sums_runs;
mod head_sums_writer;
pub(super) mod keys;
pub(super) mod manifest;
mod manifest_id;
pub(super) mod runs;
mod tenant;
mod update;

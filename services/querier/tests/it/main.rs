//! The querier against a small cluster in memory: real catalog, real blocks, real heads.

#![allow(clippy::unwrap_used, reason = "a test that meets the unexpected has failed")]

mod api;
mod block_placement;
mod changes;
mod checkpoints;
mod cluster;
mod diagnose;
mod error_counts;
mod error_groups;
mod faults;
mod metastore;
mod prometheus;
mod random;
mod receiver;
mod remote_write;
mod services;
mod shard;
mod slos;
mod spans;
mod stream;
mod tail_sampling;
mod traffic;
mod ui;
mod usage;
mod values;

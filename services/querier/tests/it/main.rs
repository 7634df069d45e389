//! The querier against a small cluster in memory: real catalog, real blocks, real heads.

#![allow(clippy::unwrap_used, reason = "a test that meets the unexpected has failed")]

mod api;
mod block_placement;
mod cluster;
mod diagnose;
mod faults;
mod metastore;
mod prometheus;
mod random;
mod shard;
mod spans;
mod stream;
mod ui;
mod values;

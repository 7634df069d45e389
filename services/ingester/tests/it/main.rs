//! Integration tests of the ingester.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod hostile;
mod shard;

//! Integration tests of the catalog.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod compaction;
mod data_safety;
mod erasure;
mod evidence;
mod features;
mod fixtures;
mod golden;
mod laws;
mod protocol;
mod restore;

//! Analyses that combine many queries: why requests are slow, what is failing, and what changed.
//!
//! They read through a [`TenantReader`], and know nothing of snapshots, shards, blocks or HTTP. Their
//! statistics are in the pure crate `clew_diagnose`.

pub mod changes;
pub mod diagnose;
pub mod error_groups;
mod expiry;
pub mod llm_usage;
mod minutes;
pub mod operation_tree;
pub mod owners;
mod reader;
mod requests;
pub mod services;
mod span_counts;
pub mod usage;

pub use reader::TenantReader;

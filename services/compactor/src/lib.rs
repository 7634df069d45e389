//! The compactor gets jobs from the metastore, merges blocks, applies retention and deletions, and
//! deletes objects that nobody reads any more from the bucket.
//!
//! It has no state, and can stop between any two steps. An object that it wrote but did not
//! register can be recognised as garbage by its key alone. Registering the outputs and retiring the
//! inputs is one command.
//!
//! Invariants:
//! - An object is written once, and registered before anything refers to it.
//! - Bytes are deleted only if the metastore calls the object dead: its grace period is over, or no
//!   command can ever register it.
//! - Memory is bounded by the size of one output, not by that of the inputs.

mod compactor;
mod config;
mod context;
mod deleted_names;
mod deleted_traces;
mod error;
mod job;
mod log_merge;
mod merge;
mod metastore;
mod metrics;
mod orphan_logs;
mod output;
mod pages;
mod payloads;
mod retried_spans;
mod rollup_accumulator;
mod rollups;
mod sampling;
mod shard_rings;
mod skip_index;
mod split_flags;
mod split_id_cache;
mod sweep;
mod throttle;

pub use compactor::{Compactor, CompactorDeps};
pub use config::{CompactorConfig, RetentionConfig, SamplingConfig};
pub use error::CompactorError;
pub use pages::block_identity;
pub use sampling::{RuleEvaluator, SamplingDecision};
pub use skip_index::SkipIndexer;

/// A failpoint at which tests can abort the process.
pub(crate) fn crash_point(name: &str) {
    fail::fail_point!(name, |_| std::process::abort());
    let _ = name;
}

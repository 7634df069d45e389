//! Describes a source without reading it.

use std::sync::Arc;

use clew_model::{TimeRange, UnixNanos};

/// What is known about a source without reading it.
#[derive(Debug, Clone)]
pub struct SourceInfo {
    /// Names the source in errors: the object's key, or the shard.
    pub name: Arc<str>,
    pub spans: u64,
    /// Number of traces with spans in the source.
    pub traces: u64,
    pub bytes: u64,
    /// No span starts before this.
    pub min_time: UnixNanos,
    /// No span starts or ends after this.
    pub max_time: UnixNanos,
}

impl SourceInfo {
    pub(crate) fn overlaps(&self, range: TimeRange) -> bool {
        range.overlaps(self.min_time, self.max_time)
    }
}

/// The memory for each span of a source whose tail is read, or whose index is probed.
pub(crate) const PROBE_BYTES_PER_SPAN: u64 = 8;

/// The same if columns are read.
pub(crate) const COLUMN_BYTES_PER_SPAN: u64 = 48;

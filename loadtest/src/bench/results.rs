//! The raw measurements of the benchmark's two servers.

use crate::check::Mismatches;
use crate::measure::{LatencySummary, ResourceUsage};
use crate::queries::QueryClassCost;
use crate::verify::GroundTruth;

/// Measurements of the server with default settings.
pub(crate) struct FlushedResults {
    pub(crate) spans: u64,
    pub(crate) spans_per_second: f64,
    pub(crate) used: ResourceUsage,
    pub(crate) idle_cores: f64,
    /// The text of `/metrics` after all spans have been flushed.
    pub(crate) metrics: String,
    /// CPU seconds of the threads of the log's database, which no phase covers.
    pub(crate) database_seconds: f64,
    pub(crate) costs: Vec<QueryClassCost>,
    pub(crate) findings: Mismatches,
    pub(crate) truth: GroundTruth,
}

/// Measurements of the server that keeps all spans in its head.
pub(crate) struct UnflushedResults {
    pub(crate) found_by_search: LatencySummary,
    pub(crate) found_by_id: LatencySummary,
    pub(crate) never_found: u64,
    pub(crate) costs: Vec<QueryClassCost>,
    pub(crate) findings: Mismatches,
}

//! Measurements: latencies, counts over time, and the server's CPU time and memory.

mod histogram;
mod process;
mod stats;

pub use self::histogram::{LatencyHistogram, LatencySummary};
pub use self::process::{ProcessMonitor, ResourceUsage};
pub use self::stats::{IntervalStats, ReadKind, RunStats, RunTotals};

//! Measurements: latencies, counts over time, and the server's CPU time and memory.

mod exposition;
mod histogram;
mod process;
mod stats;

pub(crate) use self::exposition::{metric_total, sum_by_label};
pub use self::histogram::{LatencyHistogram, LatencySummary};
pub use self::process::{ProcessMonitor, ResourceUsage, ThreadCpuTimes};
pub use self::stats::{IntervalStats, ReadKind, RunStats, RunTotals};

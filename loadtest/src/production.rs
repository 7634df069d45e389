//! The profile `production`: its data sets, and the dashboards and SLOs that read them.
//!
//! A count must include what was acknowledged before its query, and cannot include more than was
//! sent before the response. Once everything is acknowledged, both bounds are the same.

mod counts;
mod dashboard;
mod panels;
mod slos;

use std::time::Duration;

use clew_model::UnixNanos;
use clew_workload::{DataSet, ProductionTraffic, TRACE_SPANS_MEAN};

pub use self::counts::CountBounds;
pub(crate) use self::counts::{CountIncrement, LiveCounts, increments_by_request};
pub use self::dashboard::DashboardReport;
pub(crate) use self::dashboard::{Dashboard, verify_counts};
pub(crate) use self::panels::{DashboardPanel, PanelQuery};
pub(crate) use self::slos::SloSet;

pub const SERVICES_DEFAULT: usize = 1000;
pub const PODS_PER_SERVICE: usize = 10;
/// Spans per second.
pub const RATE_DEFAULT: f64 = 10_000.0;
/// Searches and reads by ID per second.
pub const READS_DEFAULT: f64 = 2.0;

/// The size of the simulated system.
#[derive(Debug, Clone, Copy)]
pub struct SystemSize {
    pub services: usize,
    pub pods: usize,
}

impl SystemSize {
    /// The traffic from `base` on, for `length` at `rate` spans per second.
    pub fn data_set(self, base: UnixNanos, length: Duration, rate: f64) -> DataSet {
        let nanos = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let interval = Duration::try_from_secs_f64(TRACE_SPANS_MEAN as f64 / rate);
        let interval_nanos = interval.map_or(u64::MAX, nanos).max(1);
        let end_unix_nanos = Some(base.0.saturating_add(nanos(length)));
        DataSet {
            base_unix_nanos: base.0,
            interval_nanos,
            services: self.services,
            production: Some(ProductionTraffic { pods: self.pods, end_unix_nanos }),
            ..DataSet::reference((nanos(length) / interval_nanos).max(1))
        }
    }
}

//! A service level objective (SLO).

use std::time::Duration;

use clew_rollup::{RollupSeries, SeriesStats};

use crate::history::{MINUTES_MAX, RequestCounts};
use crate::selection::RequestFilter;

/// What users of a service may count on.
#[derive(Debug, Clone, PartialEq)]
pub struct Slo {
    /// Its name, unique for its service and tenant.
    pub name: String,
    /// The service that it is about, for labels.
    pub service: String,
    /// What it is for, for people.
    pub description: String,
    /// The tenant whose spans count, if the document names one.
    pub tenant: Option<String>,
    /// Every request that counts.
    pub total: RequestFilter,
    /// Those of them that are good.
    pub good: RequestFilter,
    /// The share of good ones that is promised, between 0 and 1.
    pub target: f64,
    /// The time over which it is promised.
    pub window: Duration,
    /// A window with fewer requests does not alert.
    pub requests_min: u64,
    /// Where it was not read as it is written, for people.
    pub notes: Vec<String>,
}

impl Slo {
    /// The share that may be bad.
    pub fn budget(&self) -> f64 {
        1.0 - self.target
    }

    /// Whether rollups cannot answer it, so that it needs a [`RecordedHistory`](crate::RecordedHistory).
    pub const fn needs_spans(&self) -> bool {
        self.total.needs_spans() || self.good.needs_spans()
    }

    /// TraceQL filters for the good requests and for all of them. In OpenSLO, the filter for good
    /// ones may also select spans that do not count at all.
    pub fn filters(&self) -> [String; 2] {
        let good = format!("{{ ({}) && ({}) }}", self.total.inner(), self.good.inner());
        [good, self.total.text().to_owned()]
    }

    /// The key of its record. It depends on the filters alone, so an SLO keeps its past if it gets
    /// another name, target or window.
    pub fn key(&self) -> u64 {
        clew_ring::hash::hash(0, self.filters().concat().as_bytes())
    }

    /// Whether requests in a series of rollups may count.
    pub fn concerns(&self, series: &RollupSeries) -> bool {
        self.total.concerns(series)
    }

    /// The requests in the figures of a series.
    pub fn count(&self, series: &RollupSeries, stats: &SeriesStats) -> RequestCounts {
        let total = self.total.count(series, stats);
        RequestCounts { good: self.good.count(series, stats).min(total), total }
    }

    /// Its window in minutes.
    pub fn minutes(&self) -> u32 {
        u32::try_from(self.window.as_secs() / 60).unwrap_or(MINUTES_MAX).min(MINUTES_MAX)
    }

    /// A TraceQL filter for the requests that are not good.
    pub fn bad(&self) -> String {
        format!("{{ ({}) && !({}) }}", self.total.inner(), self.good.inner())
    }
}

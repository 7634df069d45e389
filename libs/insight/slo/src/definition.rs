//! A service level objective (SLO).

use std::time::Duration;

use clew_traceql::FieldExpr;

use crate::indicator::RollupIndicator;
use crate::selection::RequestFilter;

/// The longest window of an SLO, in minutes.
pub const MINUTES_MAX: u32 = 90 * 24 * 60;

/// A service level objective: the share of a service's requests that must be good within a window.
#[derive(Debug, Clone, PartialEq)]
pub struct Slo {
    /// Unique for its service and tenant.
    pub name: String,
    /// The value of the label `service`.
    pub service: String,
    pub description: String,
    /// The tenant whose spans count, if the document names one.
    pub tenant: Option<String>,
    /// Selects all requests that count.
    pub total: RequestFilter,
    /// Selects the good requests among them.
    pub good: RequestFilter,
    /// The target share of good requests, between 0 and 1.
    pub target: f64,
    /// The rolling window over which the target applies.
    pub window: Duration,
    /// A window with fewer requests does not alert.
    pub requests_min: u64,
    /// Warnings about values that were interpreted differently than written.
    pub notes: Vec<String>,
}

impl Slo {
    /// The error budget: the share of requests that may be bad.
    pub fn budget(&self) -> f64 {
        1.0 - self.target
    }

    /// Its filters for rollups.
    pub fn indicator(&self) -> RollupIndicator {
        RollupIndicator::new(&self.total, &self.good)
    }

    /// TraceQL conditions for the good requests and for all of them. In OpenSLO, the filter for good
    /// ones may also select spans that do not count at all.
    pub fn conditions(&self) -> [String; 2] {
        let total = self.total.condition();
        [format!("({total}) && ({})", self.good.condition()), total.to_owned()]
    }

    /// The same as trees.
    pub fn filters(&self) -> [FieldExpr; 2] {
        let total = &self.total.expr;
        [FieldExpr::and([total.clone(), self.good.expr.clone()]), total.clone()]
    }

    /// The key of its record. It depends on the filters alone, so an SLO keeps its history if its
    /// name, target or window changes.
    pub fn key(&self) -> u64 {
        let [good, _] = self.conditions();
        clew_model::hash::hash(0, format!("{{ {good} }}{}", self.total.text()).as_bytes())
    }

    /// Its window in minutes.
    pub fn minutes(&self) -> u32 {
        u32::try_from(self.window.as_secs() / 60).unwrap_or(MINUTES_MAX).min(MINUTES_MAX)
    }

    /// A TraceQL condition for the requests that are not good.
    pub fn bad_condition(&self) -> String {
        format!("({}) && !({})", self.total.condition(), self.good.condition())
    }

    /// The same as a filter.
    pub fn bad_filter(&self) -> String {
        format!("{{ {} }}", self.bad_condition())
    }

    /// A TraceQL filter for those of them that have failed, as opposed to being slow. A request that
    /// is quick enough can only be bad because of its outcome, whatever the status of its span.
    pub fn failed_filter(&self) -> String {
        match self.good.thresholds().into_iter().min() {
            Some(nanos) => {
                format!(
                    "{{ {} && (status = error || duration <= {nanos}ns) }}",
                    self.bad_condition()
                )
            }
            None => self.bad_filter(),
        }
    }
}

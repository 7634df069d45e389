//! The parameters of a fleet workload.

use std::ops::{Range, RangeInclusive};
use std::path::Path;

use clew_model::UnixNanos;
use clew_model::time::HOUR_SECONDS;
use clew_workload::{DataSet, FleetTraffic, INDIRECT_EDGES};
use serde::{Deserialize, Serialize};

use crate::error::LoadtestError;

/// The default number of edges per service. It keeps the traffic of a service independent of the
/// size of the fleet.
pub const EDGES_PER_SERVICE: u64 = 10;
/// The position of the service that queries about a single one select.
pub(super) const SAMPLE_SERVICE: usize = 4;
/// The number of distinct span names above which the server replaces the IDs of a service.
const SPAN_NAMES_MAX: u64 = 1000;

/// Everything that the spans of a fleet depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FleetSpec {
    pub seed: u64,
    pub services: u64,
    /// Server operations per service.
    pub operations: u64,
    /// Distinct edges of the service map, including users, databases and queues.
    pub edges: u64,
    /// Distinct span names per round of each service that has IDs in its names; may be zero.
    pub id_names: u64,
    /// Each round contains every operation and every edge, within one minute.
    pub rounds: u64,
    /// The rounds are spread evenly over this many minutes.
    pub minutes: u64,
    /// The start of the first minute, in Unix seconds.
    pub start: u64,
}

impl FleetSpec {
    /// Validates a spec from a command line or a file.
    ///
    /// # Errors
    /// [`LoadtestError::Setting`] names the first value that is out of range.
    pub fn validate(&self) -> Result<(), LoadtestError> {
        let invalid = |name, value, allowed| Err(LoadtestError::Setting { name, value, allowed });
        let require = |name, value, range: RangeInclusive<u64>| match range.contains(&value) {
            true => Ok(()),
            false => invalid(name, value, format!("{} to {}", range.start(), range.end())),
        };
        require("services", self.services, 12..=10_000)?;
        require("operations", self.operations, 1..=500)?;
        // A service cannot call all others directly.
        let edges_max = (self.services * self.services).min(200_000);
        require("edges", self.edges, INDIRECT_EDGES * self.services..=edges_max)?;
        require("rounds", self.rounds, 1..=10_000)?;
        require("minutes", self.minutes, 1..=7 * 24 * 60)?;
        require("start", self.start, HOUR_SECONDS..=u64::from(u32::MAX))?;
        if !self.start.is_multiple_of(60) {
            return invalid("start", self.start, "a multiple of 60".to_owned());
        }
        if self.id_names != 0 && !(SPAN_NAMES_MAX + 1..=100_000).contains(&self.id_names) {
            let allowed = format!("0, or {} to 100000", SPAN_NAMES_MAX + 1);
            return invalid("ID names", self.id_names, allowed);
        }
        Ok(())
    }

    /// The latest full hour at which `minutes` can start and still end an hour before `now`.
    pub fn default_start(now: u64, minutes: u64) -> u64 {
        (now / HOUR_SECONDS).saturating_sub(minutes.div_ceil(60) + 1) * HOUR_SECONDS
    }

    pub(super) fn data_set(&self) -> DataSet {
        let FleetSpec { operations, edges, id_names, rounds, minutes, .. } = *self;
        FleetTraffic { operations, edges, id_names, rounds, minutes }.data_set(
            self.seed,
            self.services,
            UnixNanos::from_seconds(self.start).0,
        )
    }

    /// The first full hour after all spans, at which queries are evaluated.
    pub(super) fn query_time(&self) -> u64 {
        (self.start + self.minutes * 60).next_multiple_of(HOUR_SECONDS)
    }

    /// The whole hours with spans, because only hourly rollups remain once the spans have expired.
    pub(super) fn hours(&self) -> Range<u64> {
        self.start / HOUR_SECONDS..self.query_time() / HOUR_SECONDS
    }

    /// PromQL for the increase of `selector` over all spans, summed by `labels`.
    pub(super) fn sum_query(&self, selector: &str, labels: &[&str]) -> String {
        let hours = self.hours().count();
        match labels {
            [] => format!("sum(increase({selector}[{hours}h]))"),
            _ => format!("sum by ({}) (increase({selector}[{hours}h]))", labels.join(", ")),
        }
    }

    /// Reads a spec from a JSON file.
    ///
    /// # Errors
    /// [`LoadtestError::File`], and the errors of [`FleetSpec::validate`].
    pub fn load(path: &Path) -> Result<FleetSpec, LoadtestError> {
        let spec: FleetSpec = crate::files::read_json(path)?;
        spec.validate()?;
        Ok(spec)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::fleet) fn small_spec(services: u64) -> FleetSpec {
        FleetSpec {
            seed: 42,
            services,
            operations: 8,
            edges: services * EDGES_PER_SERVICE,
            id_names: 0,
            rounds: 2,
            minutes: 60,
            start: 1_749_999_600,
        }
    }

    #[test]
    fn queries_cover_whole_hours() {
        let aligned = small_spec(20);
        assert_eq!(aligned.query_time(), aligned.start + 3600);
        assert_eq!(aligned.sum_query("a", &["b", "c"]), "sum by (b, c) (increase(a[1h]))");
        let shifted = FleetSpec { start: aligned.start + 60, ..aligned };
        assert_eq!(shifted.query_time(), aligned.start + 7200);
        assert_eq!(shifted.sum_query("a", &[]), "sum(increase(a[2h]))");
    }

    #[test]
    fn invalid_values_are_named() {
        let valid = small_spec(20);
        assert!(valid.validate().is_ok());
        for (spec, name) in [
            (FleetSpec { services: u64::MAX, ..valid }, "services"),
            (FleetSpec { edges: 79, ..valid }, "edges"),
            (FleetSpec { edges: 401, ..valid }, "edges"),
            (FleetSpec { start: valid.start + 1, ..valid }, "start"),
            (FleetSpec { id_names: 1000, ..valid }, "ID names"),
        ] {
            assert!(spec.validate().unwrap_err().to_string().contains(name), "{name}");
        }
    }
}

//! The SLOs of the profile: one for availability and one for latency of each of the first services,
//! where most requests begin.

use std::ops::RangeInclusive;
use std::time::Duration;

use clew_api::slos::{SloDefinition, SlosQuery, SlosResponse};
use clew_api::{ApiQuery as _, NumberOrText};
use clew_workload::{PRODUCTION_ENVIRONMENT, ServiceTopology};
use http::Method;

use super::counts::{CountedMetric, RequestClass, minute_of};
use crate::check::parse_json;
use crate::check::promql::TotalsByLabels;
use crate::error::LoadtestError;
use crate::target::status::{require_success, wait_until};
use crate::target::{TempoClient, TempoResponse};

pub(super) const SLOS_PATH: &str = SlosQuery::PATH;
/// How long an SLO that was set by API may take to be listed.
const LISTED_TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const SLO_SERVICES: usize = 50;
pub(super) const THRESHOLD_MILLIS: u64 = 100;
/// Each round of SLOs reads this many minutes again. Spans that arrive later count within an hour.
pub(super) const LATE_MINUTES_MAX: u64 = 15;
const WINDOW_DAYS: u64 = 30;
const INDICATORS: [(&str, RequestClass); 2] =
    [("availability", RequestClass::Successful), ("latency", RequestClass::Fast)];

/// Two sets of SLOs that count the same requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SloSet {
    /// Evaluated while spans arrive.
    Running,
    /// Set afterwards. Its filters differ, so the server counts anew, however late the spans were.
    Final,
}

impl SloSet {
    pub(crate) fn prefix(self) -> &'static str {
        match self {
            SloSet::Running => "loadtest-running-",
            SloSet::Final => "loadtest-final-",
        }
    }

    /// The name, service and good requests of each SLO.
    fn slos(
        self,
        topology: &ServiceTopology,
    ) -> impl Iterator<Item = (String, &str, RequestClass)> {
        topology.services.iter().take(SLO_SERVICES).flat_map(move |service| {
            let (prefix, service) = (self.prefix(), service.name.as_str());
            INDICATORS.map(|(name, good)| (format!("{prefix}{service}-{name}"), service, good))
        })
    }

    pub(crate) fn count(self, topology: &ServiceTopology) -> usize {
        self.slos(topology).count()
    }

    /// Sets the SLOs, and waits until the server lists them.
    pub(crate) async fn create(
        self,
        topology: &ServiceTopology,
        client: &TempoClient,
    ) -> Result<(), LoadtestError> {
        for (name, service, good) in self.slos(topology) {
            let document = SloDefinition {
                service: Some(service.to_owned()),
                environment: (self == SloSet::Final).then(|| PRODUCTION_ENVIRONMENT.to_owned()),
                faster_than: (good == RequestClass::Fast).then(|| format!("{THRESHOLD_MILLIS}ms")),
                target: NumberOrText::Text("99.5".to_owned()),
                window: Some(format!("{WINDOW_DAYS}d")),
                ..SloDefinition::default()
            };
            require_success(client.put_json(&format!("{SLOS_PATH}/{name}"), &document).await?)?;
        }
        wait_until(client.clock(), "the SLOs to be listed", LISTED_TIMEOUT, async || {
            let counts = self.parse_counts(&client.admin(Method::GET, SLOS_PATH).await?);
            // The next query reports an error response.
            Ok(counts.ok().is_none_or(|counts| counts.len() >= 2 * self.count(topology)))
        })
        .await
    }

    pub(crate) async fn delete(
        self,
        topology: &ServiceTopology,
        client: &TempoClient,
    ) -> Result<(), LoadtestError> {
        for (name, ..) in self.slos(topology) {
            require_success(client.admin(Method::DELETE, &format!("{SLOS_PATH}/{name}")).await?)?;
        }
        Ok(())
    }

    /// The counts `good` and `total` of each SLO, or why the listing is incomplete.
    pub(super) fn parse_counts(self, response: &TempoResponse) -> Result<TotalsByLabels, String> {
        let listing: SlosResponse = parse_json(response.status, &response.body)?;
        if let Some(missing) = listing.partial.missing() {
            return Err(format!("partial: {missing}"));
        }
        if let Some(problem) = &listing.problem {
            return Err(format!("problem: {problem}"));
        }
        if let Some(warning) = listing.warnings.first() {
            return Err(format!("unexpected warning: {warning}"));
        }
        let mut counts = TotalsByLabels::new();
        for slo in listing.slos.into_iter().filter(|slo| slo.name.starts_with(self.prefix())) {
            if slo.incomplete {
                let note = slo.note.flatten().unwrap_or_default();
                return Err(format!("{} is incomplete: {note}", slo.name));
            }
            for (key, count) in [("good", slo.good), ("total", slo.total)] {
                counts.insert(vec![slo.name.clone(), key.into()], count as f64);
            }
        }
        Ok(counts)
    }

    /// The same counts, from the totals of each metric by service.
    pub(super) fn expected_counts(
        self,
        topology: &ServiceTopology,
        totals: impl Fn(CountedMetric) -> TotalsByLabels,
    ) -> TotalsByLabels {
        let [all, successful, fast] =
            [RequestClass::All, RequestClass::Successful, RequestClass::Fast]
                .map(|class| totals(CountedMetric::Requests(class)));
        let mut counts = TotalsByLabels::new();
        for (name, service, good) in self.slos(topology) {
            let good = if good == RequestClass::Fast { &fast } else { &successful };
            for (key, requests) in [("good", good), ("total", &all)] {
                let count = requests.get([service.to_owned()].as_slice()).copied();
                counts.insert(vec![name.clone(), key.into()], count.unwrap_or(0.0));
            }
        }
        counts
    }
}

/// The minutes that are certainly in the window of an SLO, which begins at a full day.
pub(super) fn window_minutes(now_unix_nanos: u64) -> RangeInclusive<u64> {
    let now = minute_of(now_unix_nanos);
    now.saturating_sub((WINDOW_DAYS - 1) * 24 * 60)..=now
}

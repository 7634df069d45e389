//! Runs the panels: again and again during ingest, and once over everything at the end.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use clew_api::PartialNotice;
use clew_workload::ServiceTopology;
use parking_lot::Mutex;
use serde::Serialize;

use super::counts::{CountedMetric, LiveCounts};
use super::panels::{DashboardPanel, PanelQuery, to_seconds};
use super::slos::SloSet;
use crate::check::promql::TotalsByLabels;
use crate::check::{Mismatches, parse_json};
use crate::drilldown::{DrilldownScreen, RootCounts, screen_name};
use crate::error::LoadtestError;
use crate::measure::{LatencyHistogram, LatencySummary};
use crate::target::{QueryTransport, TempoClient, TempoResponse};
use crate::verify::{GroundTruth, VerifyReport};

/// The pause between two refreshes.
const REFRESH_PAUSE: Duration = Duration::from_secs(10);
const RANGE_MINUTES: u64 = 15;

/// The default range of Traces Drilldown.
const DRILLDOWN_MINUTES: u64 = 30;
/// Its steps are aligned to multiples of their length, so they reach up to this far beyond the range.
const DRILLDOWN_MARGIN_MINUTES: u64 = 3;

/// What the dashboard saw during ingest.
#[derive(Debug, Clone, Default, Serialize)]
pub struct DashboardReport {
    /// Of complete responses, by panel.
    pub latencies: BTreeMap<&'static str, LatencySummary>,
    /// Queries that failed, or whose response said that it is partial.
    pub incomplete: Mismatches,
    /// Complete responses that contradict the ledger.
    pub findings: Mismatches,
}

/// A dashboard of the last minutes that were sent.
pub(crate) struct Dashboard<'a> {
    topology: &'a ServiceTopology,
    client: &'a TempoClient,
    counts: &'a Mutex<LiveCounts>,
    latencies: BTreeMap<&'static str, LatencyHistogram>,
    report: DashboardReport,
}

impl<'a> Dashboard<'a> {
    /// Sets the SLOs.
    pub(crate) async fn open(
        topology: &'a ServiceTopology,
        client: &'a TempoClient,
        counts: &'a Mutex<LiveCounts>,
    ) -> Result<Dashboard<'a>, LoadtestError> {
        SloSet::Running.create(topology, client).await?;
        let (latencies, report) = Default::default();
        Ok(Dashboard { topology, client, counts, latencies, report })
    }

    /// Refreshes until `sending` ends.
    pub(crate) async fn refresh_during<T>(&mut self, sending: impl Future<Output = T>) -> T {
        let refreshing = async {
            loop {
                self.client.clock().sleep(REFRESH_PAUSE).await;
                self.refresh().await;
            }
        };
        let (sending, refreshing) = (std::pin::pin!(sending), Box::pin(refreshing));
        futures::future::select(sending, refreshing).await.factor_first().0
    }

    /// Refreshes a last time, and removes the SLOs.
    pub(crate) async fn close(mut self) -> DashboardReport {
        self.refresh().await;
        // The ledger must be written even if the server is gone.
        if let Err(error) = SloSet::Running.delete(self.topology, self.client).await {
            self.report.incomplete.record("removal of SLOs", "", vec![error.to_string()]);
        }
        let latencies = self.latencies.iter().map(|(name, histogram)| (*name, histogram.summary()));
        DashboardReport { latencies: latencies.collect(), ..self.report }
    }

    async fn refresh(&mut self) {
        let Some(last) = self.counts.lock().last_minute else { return };
        let minutes = last.saturating_sub(RANGE_MINUTES - 1)..=last;
        let (topology, client) = (self.topology, self.client);
        for panel in DashboardPanel::all(SloSet::Running) {
            let query = PanelQuery { panel, minutes: minutes.clone(), topology, client };
            let lower = query.lower_bound(&self.counts.lock().bounds);
            let response = query.send().await;
            let upper = query.upper_bound(&self.counts.lock().bounds);
            self.record(panel.name(), response, |response| {
                query.compare(response, &lower, &upper, false)
            });
        }
        self.refresh_uncounted(&minutes).await;
        for transport in QueryTransport::ALL {
            self.refresh_drilldown(transport, last).await;
        }
    }

    /// Head sums cannot answer these queries, so their counts are current despite `max_age`.
    async fn refresh_drilldown(&mut self, transport: QueryTransport, last: u64) {
        let (topology, counts) = (self.topology, self.counts);
        let first = last.saturating_sub(DRILLDOWN_MINUTES - 1);
        let covered =
            first.saturating_sub(DRILLDOWN_MARGIN_MINUTES)..=last + DRILLDOWN_MARGIN_MINUTES;
        let minutes = first..=last;
        let lower = root_counts(|metric| counts.lock().bounds.lower(topology, metric, &minutes));
        let screen = DrilldownScreen::open(self.client, transport, to_seconds(&minutes)).await;
        let upper = root_counts(|metric| counts.lock().bounds.upper(topology, metric, &covered));
        let name = screen_name(transport);
        match screen {
            Ok(screen) => self.record(name, Ok(screen.slowest().clone()), |_| {
                screen.compare_counts(&lower, &upper)
            }),
            Err(error) => self.record_incomplete(name, error.to_string()),
        }
    }

    /// Runs the queries whose results have no bounds while traces are still arriving.
    async fn refresh_uncounted(&mut self, minutes: &RangeInclusive<u64>) {
        const QUANTILES: &str =
            "{ kind = server } | quantile_over_time(duration, .99) by (resource.service.name)";
        let require_complete = |response: &TempoResponse| {
            let notice: PartialNotice = parse_json(response.status, &response.body)?;
            notice.missing().map_or(Ok(Vec::new()), |missing| Err(format!("partial: {missing}")))
        };
        let range = to_seconds(minutes);
        let response = self.client.metrics(0, QUANTILES, range, 60).await;
        self.record("TraceQL p99 by service", response, require_complete);
        let response = self.client.search(0, "{ trace:duration > 2s }", 20, range).await;
        self.record("search for slow traces", response, require_complete);
    }

    /// `compare` returns the differences from the ledger, or why the response is incomplete.
    fn record(
        &mut self,
        name: &'static str,
        response: Result<TempoResponse, LoadtestError>,
        compare: impl FnOnce(&TempoResponse) -> Result<Vec<String>, String>,
    ) {
        let response = response.map_err(|error| error.to_string());
        match response.and_then(|response| Ok((compare(&response)?, response))) {
            Ok((differences, response)) => {
                self.latencies.entry(name).or_default().record(response.latency);
                self.report.findings.record(name, &response.uri, differences);
            }
            Err(reason) => self.record_incomplete(name, reason),
        }
    }

    fn record_incomplete(&mut self, name: &str, reason: String) {
        let time = format!("at Unix time {}", self.client.clock().now_unix().as_seconds());
        self.report.incomplete.record(name, &time, vec![reason]);
    }
}

fn root_counts(totals: impl Fn(CountedMetric) -> TotalsByLabels) -> RootCounts {
    RootCounts {
        all: totals(CountedMetric::RootSpans),
        failed: totals(CountedMetric::FailedRootSpans),
    }
}

/// Compares all panels with a ledger, over its whole time. The tenant must have no other spans.
pub(crate) async fn verify_counts(
    truth: &GroundTruth,
    client: &TempoClient,
    verified: &mut VerifyReport,
) -> Result<(), LoadtestError> {
    let (topology, counts) = (&*truth.topology, &truth.results.counts);
    let minutes = truth.range.start.div_ceil(60)..=truth.range.end.div_ceil(60);
    SloSet::Final.create(topology, client).await?;
    let compared = async {
        for panel in DashboardPanel::all(SloSet::Final) {
            let query = PanelQuery { panel, minutes: minutes.clone(), topology, client };
            let (lower, upper) = (query.lower_bound(counts), query.upper_bound(counts));
            let response = query.send().await?;
            let differences = query
                .compare(&response, &lower, &upper, truth.results.closed)
                .unwrap_or_else(|reason| vec![reason]);
            verified.findings.record(panel.name(), &response.uri, differences);
            let exact = upper.iter().filter(|(labels, most)| lower.get(*labels) == Some(most));
            verified.exact_counts.insert(panel.name(), exact.count());
        }
        Ok(())
    }
    .await;
    compared.and(SloSet::Final.delete(topology, client).await)
}

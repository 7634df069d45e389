//! The queries whose counts are checked against the ledger.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use clew_workload::ServiceTopology;
use http::Method;

use super::counts::{CountBounds, CountedMetric};
use super::slos::{SLOS_PATH, SloSet, window_minutes};
use crate::check::promql::{
    EDGE_LABELS, GRAPH_FAILURES, GRAPH_REQUESTS, SPAN_CALLS, TotalsByLabels, compare_counts,
    parse_totals,
};
use crate::check::sum_samples;
use crate::error::LoadtestError;
use crate::target::{SecondsRange, TempoClient, TempoResponse};

const SERVICE_NAME: &str = "resource.service.name";

/// A query of a dashboard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DashboardPanel {
    OneService,
    AllServices,
    Errors,
    ServiceMap,
    FailedCalls,
    TraceqlSpans,
    TraceqlErrors,
    Slos(SloSet),
}

impl DashboardPanel {
    pub(super) fn all(slos: SloSet) -> [DashboardPanel; 8] {
        [
            Self::OneService,
            Self::AllServices,
            Self::Errors,
            Self::ServiceMap,
            Self::FailedCalls,
            Self::TraceqlSpans,
            Self::TraceqlErrors,
            Self::Slos(slos),
        ]
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::OneService => "rate of one service",
            Self::AllServices => "rates of all services",
            Self::Errors => "errors by service",
            Self::ServiceMap => "service map",
            Self::FailedCalls => "failed calls by edge",
            Self::TraceqlSpans => "TraceQL spans by service",
            Self::TraceqlErrors => "TraceQL errors by service",
            Self::Slos(_) => "round of SLOs",
        }
    }

    fn has_edges(self) -> bool {
        matches!(self, Self::ServiceMap | Self::FailedCalls)
    }

    fn promql_labels(self) -> &'static [&'static str] {
        if self.has_edges() { EDGE_LABELS } else { &["service"] }
    }
}

/// A panel with a time range, for the first tenant of a server.
pub(crate) struct PanelQuery<'a> {
    pub(crate) panel: DashboardPanel,
    /// Ignored by SLOs, which have their own window.
    pub(crate) minutes: RangeInclusive<u64>,
    pub(crate) topology: &'a ServiceTopology,
    pub(crate) client: &'a TempoClient,
}

pub(super) fn to_seconds(minutes: &RangeInclusive<u64>) -> SecondsRange {
    SecondsRange { start: minutes.start().saturating_sub(1) * 60, end: minutes.end() * 60 }
}

impl PanelQuery<'_> {
    pub(crate) async fn send(&self) -> Result<TempoResponse, LoadtestError> {
        let range = to_seconds(&self.minutes);
        let traceql = async |filter: &str| {
            let query = format!("{filter} | count_over_time() by ({SERVICE_NAME})");
            self.client.metrics(0, &query, range, 60).await
        };
        let selector = match self.panel {
            DashboardPanel::OneService => {
                format!(r#"{SPAN_CALLS}{{service="{}"}}"#, self.service())
            }
            DashboardPanel::AllServices => SPAN_CALLS.to_owned(),
            DashboardPanel::Errors => format!(r#"{SPAN_CALLS}{{status_code="STATUS_CODE_ERROR"}}"#),
            DashboardPanel::ServiceMap => GRAPH_REQUESTS.to_owned(),
            DashboardPanel::FailedCalls => GRAPH_FAILURES.to_owned(),
            DashboardPanel::TraceqlSpans => return traceql("{}").await,
            DashboardPanel::TraceqlErrors => return traceql("{ status = error }").await,
            DashboardPanel::Slos(_) => return self.client.admin(Method::GET, SLOS_PATH).await,
        };
        let (labels, seconds) = (self.panel.promql_labels().join(", "), range.end - range.start);
        let query = format!("sum by ({labels}) (increase({selector}[{seconds}s]))");
        self.client.promql(0, &query, range.end).await
    }

    /// The counts that are out of bounds, or why the response is not a complete result. `is_closed`
    /// means that all spans of all traces have been acknowledged.
    pub(crate) fn compare(
        &self,
        response: &TempoResponse,
        lower: &TotalsByLabels,
        upper: &TotalsByLabels,
        is_closed: bool,
    ) -> Result<Vec<String>, String> {
        let mut found = self.parse(response)?;
        if !is_closed {
            self.remove_unpaired_calls(&mut found);
        }
        Ok(compare_counts(&found, lower, upper))
    }

    fn parse(&self, response: &TempoResponse) -> Result<TotalsByLabels, String> {
        let (status, body) = (response.status, &response.body);
        match self.panel {
            DashboardPanel::Slos(slos) => slos.parse_counts(response),
            DashboardPanel::TraceqlSpans | DashboardPanel::TraceqlErrors => {
                let sums = sum_samples(SERVICE_NAME, to_seconds(&self.minutes), status, body)?;
                Ok(sums.into_iter().map(|(service, sum)| (vec![service], sum)).collect())
            }
            panel => parse_totals(panel.promql_labels(), status, body),
        }
    }

    /// What must be counted. Call it before the query is sent.
    pub(crate) fn lower_bound(&self, counts: &CountBounds) -> TotalsByLabels {
        let minutes = match self.panel {
            DashboardPanel::Slos(_) => window_minutes(self.client.clock().now_unix().0),
            _ => self.minutes.clone(),
        };
        self.expected(|metric| counts.lower(self.topology, metric, &minutes))
    }

    /// What may be counted. Call it after the response has arrived.
    pub(crate) fn upper_bound(&self, counts: &CountBounds) -> TotalsByLabels {
        let minutes = match self.panel {
            DashboardPanel::Slos(_) => 0..=u64::MAX,
            _ => self.minutes.clone(),
        };
        self.expected(|metric| counts.upper(self.topology, metric, &minutes))
    }

    /// Removes the edges that exist only while one side of a call is missing: those that lead to
    /// the host of a service, or to or from a queue.
    fn remove_unpaired_calls(&self, found: &mut TotalsByLabels) {
        if self.panel.has_edges() {
            let services = self.topology.services.iter();
            let topics = services.clone().filter_map(|service| Some(&service.topic.as_ref()?.name));
            let nodes: BTreeSet<_> = services.map(|service| &service.host).chain(topics).collect();
            found.retain(|labels, _| !labels.iter().any(|label| nodes.contains(label)));
        }
    }

    fn expected(&self, totals: impl Fn(CountedMetric) -> TotalsByLabels) -> TotalsByLabels {
        match self.panel {
            DashboardPanel::OneService => {
                let all = totals(CountedMetric::Spans).into_iter();
                all.filter(|(labels, _)| labels[0] == self.service()).collect()
            }
            DashboardPanel::AllServices | DashboardPanel::TraceqlSpans => {
                totals(CountedMetric::Spans)
            }
            DashboardPanel::Errors | DashboardPanel::TraceqlErrors => {
                totals(CountedMetric::FailedSpans)
            }
            DashboardPanel::ServiceMap => totals(CountedMetric::Calls),
            DashboardPanel::FailedCalls => totals(CountedMetric::FailedCalls),
            DashboardPanel::Slos(slos) => slos.expected_counts(self.topology, totals),
        }
    }

    /// The service where most traces begin.
    fn service(&self) -> &str {
        &self.topology.services[0].name
    }
}

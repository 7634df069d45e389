//! The first screen of Grafana's Traces Drilldown: its requests as it spells them, and the checks of
//! their responses.

use std::cmp::Reverse;

use clew_api::PartialNotice;
use futures::future::try_join_all;

use crate::check::promql::{TotalsByLabels, compare_counts};
use crate::check::{
    ExpectedSummaryIndex, SearchOrder, compare_names, compare_search, parse_json, sum_all_samples,
};
use crate::error::LoadtestError;
use crate::expect::{ExpectedHit, ExpectedSummary};
use crate::target::{GrafanaQuery, QueryTransport, SecondsRange, TempoClient, TempoResponse};
use crate::verify::GroundTruth;

const ROOT_SPANS: &str = "nestedSetParent<0 && true";
const SERVICE_NAME: &str = "resource.service.name";

/// The number of steps of a chart, and of the heat map.
const CHART_STEPS: u64 = 64;
const HEAT_MAP_STEPS: u64 = 24;

const TRACES_LIMIT: u32 = 200;
const SPANS_PER_SPAN_SET: u32 = 10;

/// A response that is marked as an estimate may be off by this factor.
const ESTIMATE_ERROR: f64 = 2.0;

/// The name of the screen in reports.
pub(crate) const fn screen_name(transport: QueryTransport) -> &'static str {
    match transport {
        QueryTransport::Http => "Drilldown over HTTP",
        QueryTransport::Grpc => "Drilldown over gRPC",
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DrilldownPanel {
    Rate,
    Errors,
    HeatMap,
    RateByService,
    Traces,
    AttributeNames,
}

impl DrilldownPanel {
    const ALL: [DrilldownPanel; 6] = [
        Self::Rate,
        Self::Errors,
        Self::HeatMap,
        Self::RateByService,
        Self::Traces,
        Self::AttributeNames,
    ];

    fn query(self, range: SecondsRange) -> GrafanaQuery {
        let metrics = |terms: &str, function: &str, steps: u64| GrafanaQuery::Metrics {
            query: format!("{{{ROOT_SPANS}{terms}}} | {function}"),
            step: ((range.end - range.start) / steps).max(1),
        };
        match self {
            Self::Rate => metrics("", "rate() with(sample=true)", CHART_STEPS),
            Self::Errors => metrics(" && status=error", "rate() with(sample=true)", CHART_STEPS),
            Self::HeatMap => {
                metrics("", "histogram_over_time(duration) with(sample=true)", HEAT_MAP_STEPS)
            }
            Self::RateByService => metrics(
                &format!(" && {SERVICE_NAME} != nil"),
                &format!("rate() by({SERVICE_NAME})"),
                CHART_STEPS,
            ),
            Self::Traces => GrafanaQuery::Search {
                query: format!("{{{ROOT_SPANS}}}"),
                limit: TRACES_LIMIT,
                spans_per_span_set: SPANS_PER_SPAN_SET,
            },
            Self::AttributeNames => GrafanaQuery::TagNames,
        }
    }

    /// The spans that its series add up to, by service. Series without a service have an empty name.
    fn expected(self, roots: &RootCounts) -> TotalsByLabels {
        let total = |counts: &TotalsByLabels| {
            TotalsByLabels::from([(vec![String::new()], counts.values().sum())])
        };
        match self {
            Self::RateByService => roots.all.clone(),
            Self::Errors => total(&roots.failed),
            _ => total(&roots.all),
        }
    }
}

/// The numbers of root spans by service.
#[derive(Debug, Default)]
pub(crate) struct RootCounts {
    pub(crate) all: TotalsByLabels,
    pub(crate) failed: TotalsByLabels,
}

impl RootCounts {
    fn of_traces<'a>(traces: impl Iterator<Item = &'a ExpectedSummary>) -> RootCounts {
        let mut counts = RootCounts::default();
        for trace in traces {
            let service = vec![trace.root_service.to_string()];
            if trace.is_root_failed {
                *counts.failed.entry(service.clone()).or_default() += 1.0;
            }
            *counts.all.entry(service).or_default() += 1.0;
        }
        counts
    }
}

/// The responses for one view of the screen, for the first tenant of a server.
pub(crate) struct DrilldownScreen {
    range: SecondsRange,
    responses: [TempoResponse; DrilldownPanel::ALL.len()],
}

impl DrilldownScreen {
    /// Sends all requests at once, as a browser does.
    pub(crate) async fn open(
        client: &TempoClient,
        transport: QueryTransport,
        range: SecondsRange,
    ) -> Result<DrilldownScreen, LoadtestError> {
        let queries = DrilldownPanel::ALL.map(|panel| panel.query(range));
        let requests = queries.iter().map(|query| client.query_as_grafana(transport, query, range));
        let responses = try_join_all(requests).await?;
        Ok(DrilldownScreen { range, responses: std::array::from_fn(|at| responses[at].clone()) })
    }

    /// The response that completes the screen.
    pub(crate) fn slowest(&self) -> &TempoResponse {
        let [first, others @ ..] = &self.responses;
        others.iter().fold(first, |a, b| if b.latency > a.latency { b } else { a })
    }

    fn response(&self, panel: DrilldownPanel) -> &TempoResponse {
        &self.responses[panel as usize]
    }

    /// The counts that are out of bounds, or why a response is incomplete.
    pub(crate) fn compare_counts(
        &self,
        lower: &RootCounts,
        upper: &RootCounts,
    ) -> Result<Vec<String>, String> {
        let mut differences = Vec::new();
        for panel in DrilldownPanel::ALL {
            let found = self.compare_panel(panel, lower, upper);
            let named = |text: String| format!("{panel:?}: {text}");
            differences.extend(found.map_err(named)?.into_iter().map(named));
        }
        Ok(differences)
    }

    fn compare_panel(
        &self,
        panel: DrilldownPanel,
        lower: &RootCounts,
        upper: &RootCounts,
    ) -> Result<Vec<String>, String> {
        let TempoResponse { status, body, .. } = self.response(panel);
        let GrafanaQuery::Metrics { step, .. } = panel.query(self.range) else {
            let notice: PartialNotice = parse_json(*status, body)?;
            return notice.missing().map_or(Ok(Vec::new()), |why| Err(format!("partial: {why}")));
        };
        let (sums, is_estimate) = sum_all_samples(SERVICE_NAME, *status, body)?;
        let seconds = if panel == DrilldownPanel::HeatMap { 1.0 } else { step as f64 };
        let found = sums.into_iter().map(|(service, sum)| (vec![service], sum * seconds)).collect();
        let (mut lower, mut upper) = (panel.expected(lower), panel.expected(upper));
        if is_estimate {
            lower.values_mut().for_each(|count| *count /= ESTIMATE_ERROR);
            upper.values_mut().for_each(|count| *count *= ESTIMATE_ERROR);
        }
        Ok(compare_counts(&found, &lower, &upper))
    }
}

/// What the screen shows for the whole time of a ledger. The tenant must have no other spans.
pub(crate) struct ExpectedScreen<'a> {
    truth: &'a GroundTruth,
    index: ExpectedSummaryIndex<'a>,
    /// Every trace, the newest first. Each has one root span.
    hits: Vec<ExpectedHit>,
    acked: RootCounts,
    sent: RootCounts,
}

impl<'a> ExpectedScreen<'a> {
    pub(crate) fn new(truth: &'a GroundTruth) -> ExpectedScreen<'a> {
        let traces = &truth.results.traces;
        let own = || traces.iter().enumerate().filter(|(_, trace)| trace.tenant == 0);
        let mut hits = Vec::from_iter(own().map(|(trace, _)| ExpectedHit { trace, matched: 1 }));
        hits.sort_unstable_by_key(|hit| (Reverse(traces[hit.trace].start), traces[hit.trace].id));
        let summaries = || own().map(|(_, trace)| trace);
        ExpectedScreen {
            truth,
            index: ExpectedSummaryIndex::new(traces),
            hits,
            acked: RootCounts::of_traces(summaries().filter(|trace| trace.is_acked)),
            sent: RootCounts::of_traces(summaries()),
        }
    }

    /// The number of services whose count is known exactly.
    pub(crate) fn exact_counts(&self) -> usize {
        self.sent.all.iter().filter(|(name, sent)| self.acked.all.get(*name) == Some(sent)).count()
    }

    /// The differences from a screen whose range covers the ledger.
    pub(crate) fn compare(&self, screen: &DrilldownScreen, order: SearchOrder) -> Vec<String> {
        let mut differences =
            screen.compare_counts(&self.acked, &self.sent).unwrap_or_else(|why| vec![why]);
        let TempoResponse { status, body, .. } = screen.response(DrilldownPanel::Traces);
        let limit = TRACES_LIMIT as usize;
        differences.extend(compare_search(&self.hits, &self.index, limit, order, *status, body));
        if let Some(tags) = self.truth.results.tags.get(&0) {
            let TempoResponse { status, body, .. } =
                screen.response(DrilldownPanel::AttributeNames);
            differences.extend(compare_names(tags, self.truth.results.closed, *status, body));
        }
        differences
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http::StatusCode;
    use serde_json::{Value, json};

    use super::*;

    const HALF_HOUR: SecondsRange = SecondsRange { start: 0, end: 1_800 };

    #[test]
    fn the_requests_are_those_of_drilldown() {
        let requests = DrilldownPanel::ALL.map(|panel| match panel.query(HALF_HOUR) {
            GrafanaQuery::Metrics { query, step } => format!("{query} {step}s"),
            GrafanaQuery::Search { query, limit, spans_per_span_set } => {
                format!("{query} {limit} {spans_per_span_set}")
            }
            GrafanaQuery::TagNames => "tags".to_owned(),
        });
        let expected = [
            "{nestedSetParent<0 && true} | rate() with(sample=true) 28s",
            "{nestedSetParent<0 && true && status=error} | rate() with(sample=true) 28s",
            "{nestedSetParent<0 && true} | histogram_over_time(duration) with(sample=true) 75s",
            "{nestedSetParent<0 && true && resource.service.name != nil} | rate() \
             by(resource.service.name) 28s",
            "{nestedSetParent<0 && true} 200 10",
            "tags",
        ];
        assert_eq!(requests, expected);
    }

    /// The number of wrong counts in a screen of 56 root spans, of which 28 have failed.
    fn wrong_counts(rate: f64, partial: Option<&str>) -> Result<usize, String> {
        let series = |labels: Value, value: f64| {
            let samples = json!([{ "timestampMs": "28000", "value": value }]);
            json!({ "series": [{ "labels": labels, "samples": samples }] })
        };
        let mut first = series(json!([]), rate);
        if let Some(message) = partial {
            first["status"] = json!("PARTIAL");
            first["message"] = json!(message);
        }
        let shop = json!([{ "key": SERVICE_NAME, "value": { "stringValue": "shop" } }]);
        let (errors, heat_map) = (series(json!([]), 1.0), series(json!([]), 56.0));
        let bodies = [first, errors, heat_map, series(shop, 2.0), json!({}), json!({})];
        let responses = bodies.map(|body| TempoResponse {
            status: StatusCode::OK,
            body: body.to_string().into(),
            latency: Duration::ZERO,
            uri: String::new(),
        });
        let of_shop = |count| TotalsByLabels::from([(vec!["shop".to_owned()], count)]);
        let roots = RootCounts { all: of_shop(56.0), failed: of_shop(28.0) };
        let screen = DrilldownScreen { range: HALF_HOUR, responses };
        screen.compare_counts(&roots, &roots).map(|wrong| wrong.len())
    }

    #[test]
    fn only_a_marked_estimate_may_differ_from_the_ledger() {
        let estimated = Some("with(sample): values are estimated");
        assert_eq!(wrong_counts(2.0, None), Ok(0));
        assert_eq!(wrong_counts(2.5, None), Ok(1));
        assert_eq!(wrong_counts(2.5, estimated), Ok(0));
        assert_eq!(wrong_counts(0.5, estimated), Ok(1));
        assert!(wrong_counts(2.0, Some("shard 1: no leader")).is_err());
    }
}

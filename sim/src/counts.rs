//! The queries with which clients count spans by their names.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_model::time::HOUR_NANOS;
use serde_json::Value;

use crate::http_client::percent_encode;
use crate::ledger::GroupIndex;

/// The last whole minute there is, because the clocks of senders may say anything.
const LAST_MINUTE: u32 = u32::MAX - u32::MAX % 60;

pub(crate) const DASHBOARD_MAX_AGE: Duration = Duration::from_secs(15);

const YEAR_SECONDS: u32 = 365 * 24 * 60 * 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CountQuery {
    /// The spans of a group. Indexes answer this, because rollups know nothing of groups.
    Group,
    /// All spans of its tenant, in whole minutes and without exemplars, so that blocks use rollups.
    Tenant,
    /// The same in the Prometheus API, which joins the span trees of split traces.
    Promql,
    /// The same as on a dashboard, which accepts [some age](DASHBOARD_MAX_AGE).
    Dashboard,
}

impl CountQuery {
    /// The query and the path of its request.
    pub(crate) fn request(self, group: GroupIndex, now_nanos: u64) -> (String, String) {
        let range = format!("start=60&end={LAST_MINUTE}");
        let (query, path) = match self {
            CountQuery::Group => (
                format!("{{ .group = \"g{group}\" }} | count_over_time() by (name)"),
                format!("/api/metrics/query?{range}&q="),
            ),
            CountQuery::Tenant => (
                "{} | count_over_time() by (name) with (exemplars=false)".to_owned(),
                format!("/api/metrics/query_range?{range}&step={YEAR_SECONDS}&q="),
            ),
            CountQuery::Dashboard => {
                let (hour, max_age) = (now_nanos / HOUR_NANOS * 3_600, DASHBOARD_MAX_AGE.as_secs());
                let range = format!("start={}&end={}&step=1h", hour - 24 * 3_600, hour + 2 * 3_600);
                // Only an estimate takes a step that has not ended from head sums. With so few spans,
                // nothing else is estimated.
                (
                    "{} | count_over_time() by (name)".to_owned(),
                    format!("/api/metrics/query_range?{range}&max_age={max_age}s&estimate=true&q="),
                )
            }
            CountQuery::Promql => (
                "sum by (span_name) (increase(traces_spanmetrics_calls_total[1d]))".to_owned(),
                format!("/prometheus/api/v1/query?time={}&query=", now_nanos / 1_000_000_000 + 60),
            ),
        };
        let path = path + &percent_encode(&query);
        (query, path)
    }

    /// The count of each name in a response, over all steps.
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a value that is not a count differs from the expected one anyway"
    )]
    pub(crate) fn read(self, response: &Value) -> BTreeMap<String, usize> {
        let is_promql = self == CountQuery::Promql;
        let series = if is_promql { &response["data"]["result"] } else { &response["series"] };
        let series = series.as_array().into_iter().flatten();
        let counts =
            series.filter_map(if is_promql { parse_promql_sample } else { parse_traceql_sample });
        counts.map(|(name, count)| (name.to_owned(), count.round() as usize)).collect()
    }
}

fn parse_promql_sample(series: &Value) -> Option<(&str, f64)> {
    Some((series["metric"]["span_name"].as_str()?, series["value"][1].as_str()?.parse().ok()?))
}

fn parse_traceql_sample(series: &Value) -> Option<(&str, f64)> {
    let total = match series["samples"].as_array() {
        Some(samples) => samples.iter().filter_map(|sample| sample["value"].as_f64()).sum(),
        None => series["value"].as_f64()?,
    };
    Some((series["labels"][0]["value"]["stringValue"].as_str()?, total))
}

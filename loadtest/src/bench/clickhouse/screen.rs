//! The first screen of Traces Drilldown in SQL.

use super::answers::parse_rows;
use super::session::SqlResult;
use crate::check::promql::TotalsByLabels;
use crate::drilldown::RootCounts;
use crate::target::SecondsRange;

const ROOT_SPANS: &str = "FROM otel_traces WHERE ParentSpanId = ''";
const FAILED: &str = "AND StatusCode = 'Error'";

/// A statement for each panel. The traces have only their root spans, which is less work than for Clew.
pub(super) fn panel_statements(range: SecondsRange) -> [String; 6] {
    let step = |steps: u64| {
        let seconds = ((range.end - range.start) / steps).max(1);
        format!("intDiv(toUnixTimestamp(Timestamp), {seconds}) AS step")
    };
    let (chart, heat_map) = (step(64), step(24));
    [
        format!("SELECT {chart}, count() {ROOT_SPANS} GROUP BY step"),
        format!("SELECT {chart}, count() {ROOT_SPANS} {FAILED} GROUP BY step"),
        format!(
            "SELECT {heat_map}, ceil(log2(Duration)) AS bucket, count() {ROOT_SPANS} \
             GROUP BY step, bucket"
        ),
        format!("SELECT {chart}, ServiceName, count() {ROOT_SPANS} GROUP BY step, ServiceName"),
        format!(
            "SELECT TraceId, ServiceName, SpanName, Timestamp, Duration {ROOT_SPANS} \
             ORDER BY Timestamp DESC LIMIT 200"
        ),
        "SELECT groupUniqArrayArray(SpanAttributes.keys), \
         groupUniqArrayArray(ResourceAttributes.keys) FROM otel_traces"
            .to_owned(),
    ]
}

/// The statements whose results [`parse_root_counts`] takes.
pub(super) fn root_count_statements() -> [String; 2] {
    ["", FAILED]
        .map(|filter| format!("SELECT ServiceName, count() {ROOT_SPANS} {filter} GROUP BY 1"))
}

pub(super) fn parse_root_counts(all: SqlResult, failed: SqlResult) -> Option<RootCounts> {
    let by_service = |result: SqlResult| {
        let rows = parse_rows(result.rows)?.into_iter();
        Some(TotalsByLabels::from_iter(rows.map(|(service, spans)| (vec![service], spans as f64))))
    };
    Some(RootCounts { all: by_service(all)?, failed: by_service(failed)? })
}

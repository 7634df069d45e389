//! The response to a search.

use clew_api::Uint64;
use clew_api::stats::{ExplainedQuery, QueryStats};
use clew_proto::tempopb::{
    SearchMetrics, SearchResponse, ServiceStatsEntry, Span, SpanSet, TraceSearchMetadata,
};

use super::PARTIAL;
use super::raw_json::{put, put_int64, put_list, put_str};
use super::value::put_attribute;

/// A search response as JSON. What is missing is in fields that Tempo does not have.
pub(crate) struct SearchJson<'a> {
    pub(crate) response: &'a SearchResponse,
    pub(crate) missing: Option<&'a str>,
    /// How the search ran, if requested.
    pub(crate) explained: Option<&'a ExplainedQuery>,
}

impl SearchJson<'_> {
    pub(crate) fn to_vec(&self) -> serde_json::Result<Vec<u8>> {
        let mut out = Vec::new();
        put_list(&mut out, r#"{"traces":"#, &self.response.traces, put_found_trace)?;
        self.put_rest(&mut out)?;
        Ok(out)
    }

    /// The bytes before and after the traces.
    pub(crate) fn around_traces(&self) -> serde_json::Result<(Vec<u8>, Vec<u8>)> {
        let mut tail = vec![b']'];
        self.put_rest(&mut tail)?;
        Ok((br#"{"traces":["#.to_vec(), tail))
    }

    /// Writes what follows the list of traces.
    fn put_rest(&self, out: &mut Vec<u8>) -> serde_json::Result<()> {
        let SearchResponse { metrics, next_cursor, searched_after_unix_nano, .. } = self.response;
        let none = SearchMetrics::default();
        put(out, r#","metrics":"#, &query_stats(metrics.as_ref().unwrap_or(&none)))?;
        if !next_cursor.is_empty() {
            put(out, r#","nextCursor":"#, next_cursor)?;
        }
        if *searched_after_unix_nano != 0 {
            put(out, r#","searchedAfterUnixNano":"#, &searched_after_unix_nano.to_string())?;
        }
        if let Some(message) = self.missing {
            put(out, r#","status":"#, &PARTIAL)?;
            put(out, r#","message":"#, &message)?;
        } else if !self.response.message.is_empty() {
            put(out, r#","message":"#, &self.response.message)?;
        }
        if let Some(explained) = self.explained {
            put(out, r#","explain":"#, explained)?;
        }
        out.push(b'}');
        Ok(())
    }
}

pub(crate) fn put_found_trace(
    out: &mut Vec<u8>,
    trace: &TraceSearchMetadata,
) -> serde_json::Result<()> {
    put_str(out, r#"{"traceID":"#, &trace.trace_id)?;
    if !trace.root_service_name.is_empty() {
        put_str(out, r#","rootServiceName":"#, &trace.root_service_name)?;
    }
    if !trace.root_trace_name.is_empty() {
        put_str(out, r#","rootTraceName":"#, &trace.root_trace_name)?;
    }
    put_int64(out, r#","startTimeUnixNano":"#, trace.start_time_unix_nano)?;
    if trace.duration_ms != 0 {
        put(out, r#","durationMs":"#, &trace.duration_ms)?;
    }
    put_spansets(out, &trace.span_sets)?;
    if !trace.service_stats.is_empty() {
        out.extend_from_slice(br#","serviceStats":{"#);
        for ServiceStatsEntry { name, stats } in &trace.service_stats {
            put_str(out, "", name)?;
            put(out, r#":{"spanCount":"#, &stats.span_count)?;
            if stats.error_count != 0 {
                put(out, r#","errorCount":"#, &stats.error_count)?;
            }
            out.extend_from_slice(b"},");
        }
        out.pop();
        out.push(b'}');
    }
    if trace.weight > 1 {
        put(out, r#","weight":"#, &trace.weight)?;
    }
    out.push(b'}');
    Ok(())
}

/// The Tempo API has the first spanset twice, because older clients only read `spanSet`.
fn put_spansets(out: &mut Vec<u8>, sets: &[SpanSet]) -> serde_json::Result<()> {
    let Some((first, others)) = sets.split_first() else { return Ok(()) };
    out.extend_from_slice(br#","spanSet":"#);
    let start = out.len();
    put_spanset(out, first)?;
    let written = start..out.len();
    out.extend_from_slice(br#","spanSets":["#);
    out.extend_from_within(written);
    for set in others {
        out.push(b',');
        put_spanset(out, set)?;
    }
    out.push(b']');
    Ok(())
}

fn put_spanset(out: &mut Vec<u8>, set: &SpanSet) -> serde_json::Result<()> {
    // Kiali reads the first span without checking, and Grafana the number. So both always exist.
    put_list(out, r#"{"spans":"#, &set.spans, put_span)?;
    put(out, r#","matched":"#, &set.matched)?;
    if !set.attributes.is_empty() {
        put_list(out, r#","attributes":"#, &set.attributes, put_attribute)?;
    }
    out.push(b'}');
    Ok(())
}

fn put_span(out: &mut Vec<u8>, span: &Span) -> serde_json::Result<()> {
    put_str(out, r#"{"spanID":"#, &span.span_id)?;
    if !span.name.is_empty() {
        put_str(out, r#","name":"#, &span.name)?;
    }
    put_int64(out, r#","startTimeUnixNano":"#, span.start_time_unix_nano)?;
    put_int64(out, r#","durationNanos":"#, span.duration_nanos)?;
    if !span.attributes.is_empty() {
        put_list(out, r#","attributes":"#, &span.attributes, put_attribute)?;
    }
    out.push(b'}');
    Ok(())
}

/// How much data a query read.
pub(super) fn query_stats(metrics: &SearchMetrics) -> QueryStats {
    QueryStats {
        inspected_traces: metrics.inspected_traces,
        inspected_spans: Uint64(metrics.inspected_spans),
        total_blocks: metrics.total_blocks,
        completed_jobs: metrics.completed_jobs,
        total_jobs: metrics.total_jobs,
        inspected_bytes: Uint64(metrics.inspected_bytes),
        total_block_bytes: Uint64(metrics.total_block_bytes),
        backend_reads: Uint64(metrics.backend_reads),
        backend_bytes: Uint64(metrics.backend_bytes),
    }
}

#[cfg(test)]
mod tests {
    use clew_proto::common::v1::any_value::Value;
    use clew_proto::common::v1::{AnyValue, KeyValue};
    use clew_proto::tempopb::ServiceStats;

    use super::*;
    use crate::tempo::encode::assert_reads_as;

    fn text(json: &SearchJson<'_>) -> String {
        String::from_utf8(json.to_vec().unwrap()).unwrap()
    }

    fn attribute(key: &str, value: Value) -> KeyValue {
        KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }) }
    }

    fn service(name: &str, span_count: u32, error_count: u32) -> ServiceStatsEntry {
        ServiceStatsEntry { name: name.into(), stats: ServiceStats { span_count, error_count } }
    }

    fn response() -> SearchResponse {
        let set = SpanSet {
            spans: vec![Span {
                span_id: "00000000000000a1".to_owned(),
                name: "GET /".to_owned(),
                start_time_unix_nano: 1_700_000_000_000_000_001,
                duration_nanos: 0,
                attributes: vec![
                    attribute("http.status_code", Value::IntValue(500)),
                    attribute("ratio", Value::DoubleValue(0.5)),
                ],
            }],
            matched: 2,
            attributes: vec![attribute("by(status)", Value::StringValue("error".to_owned()))],
        };
        let trace = TraceSearchMetadata {
            trace_id: "abc".to_owned(),
            root_service_name: "shop".to_owned(),
            root_trace_name: "GET /".to_owned(),
            start_time_unix_nano: 1_700_000_000_000_000_000,
            duration_ms: 12,
            span_set: None,
            span_sets: vec![set],
            service_stats: vec![service("shop", 3, 1)],
            weight: 0,
        };
        let metrics = SearchMetrics {
            inspected_traces: 4,
            inspected_bytes: 1 << 40,
            total_jobs: 1,
            completed_jobs: 1,
            ..SearchMetrics::default()
        };
        SearchResponse { traces: vec![trace], metrics: Some(metrics), ..SearchResponse::default() }
    }

    #[test]
    fn a_search_response_is_protobuf_json() {
        let set = concat!(
            r#"{"spans":[{"spanID":"00000000000000a1","name":"GET /","#,
            r#""startTimeUnixNano":"1700000000000000001","durationNanos":"0","attributes":["#,
            r#"{"key":"http.status_code","value":{"intValue":"500"}},"#,
            r#"{"key":"ratio","value":{"doubleValue":0.5}}]}],"matched":2,"#,
            r#""attributes":[{"key":"by(status)","value":{"stringValue":"error"}}]}"#,
        );
        let golden = [
            r#"{"traces":[{"traceID":"abc","rootServiceName":"shop","rootTraceName":"GET /","#,
            r#""startTimeUnixNano":"1700000000000000000","durationMs":12,"spanSet":"#,
            set,
            r#","spanSets":["#,
            set,
            r#"],"serviceStats":{"shop":{"spanCount":3,"errorCount":1}}}],"#,
            r#""metrics":{"inspectedTraces":4,"completedJobs":1,"totalJobs":1,"#,
            r#""inspectedBytes":"1099511627776"}}"#,
        ]
        .concat();
        let response = response();
        let json = SearchJson { response: &response, missing: None, explained: None };
        assert_eq!(text(&json), golden);
    }

    #[test]
    fn clients_have_a_type_for_every_field() {
        let mut response = SearchResponse { next_cursor: "next".to_owned(), ..response() };
        response.traces[0].weight = 10;
        response.traces.push(TraceSearchMetadata::default());
        let explained = Some(&ExplainedQuery::default());
        let json = SearchJson { response: &response, missing: Some("shard 1"), explained };
        assert_reads_as::<clew_api::search::SearchResponse>(&json.to_vec().unwrap());
    }

    #[test]
    fn any_names_and_several_spansets_stay_valid_json() {
        let odd = "a\"},{\\\n\u{0}é";
        let mut response = response();
        let trace = &mut response.traces[0];
        trace.root_trace_name = odd.to_owned();
        trace.service_stats.push(service(odd, 7, 0));
        let attributes = vec![attribute(odd, Value::StringValue(odd.to_owned()))];
        trace.span_sets.push(SpanSet { spans: Vec::new(), matched: 9, attributes });
        let json = SearchJson { response: &response, missing: None, explained: None };
        let parsed: serde_json::Value = serde_json::from_str(&text(&json)).unwrap();
        let trace = &parsed["traces"][0];
        assert_eq!(trace["rootTraceName"], odd);
        assert_eq!(trace["serviceStats"][odd], serde_json::json!({ "spanCount": 7 }));
        assert_eq!(trace["spanSets"][0], trace["spanSet"]);
        let attribute = serde_json::json!({ "key": odd, "value": { "stringValue": odd } });
        let second = serde_json::json!({ "spans": [], "matched": 9, "attributes": [attribute] });
        assert_eq!(trace["spanSets"][1], second);
    }

    #[test]
    fn nothing_found_and_something_missing_are_told_apart() {
        let empty = SearchResponse::default();
        let whole = SearchJson { response: &empty, missing: None, explained: None };
        assert_eq!(text(&whole), r#"{"traces":[],"metrics":{}}"#);
        let part = SearchJson { response: &empty, missing: Some("shard 1: gone"), explained: None };
        assert_eq!(
            text(&part),
            r#"{"traces":[],"metrics":{},"status":"PARTIAL","message":"shard 1: gone"}"#
        );
    }
}

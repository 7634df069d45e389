//! What a client can handle: fields that Tempo does not have, and values of every type.
//!
//! Grafana decodes searches and instant queries with Go's strict `jsonpb.Unmarshal`, against
//! Tempo's messages of May 2025, so one unknown field fails the query. Unknown fields in protobuf
//! and on streams are skipped, and need no such care.

use clew_proto::tempopb::{MetadataMetrics, SearchMetrics, SearchResponse, TraceSearchMetadata};
use clew_traceql::series::StepSeries;
use http::header::USER_AGENT;
use http::{HeaderMap, HeaderValue};

use super::scalar_values::{simplify_labels, unify_columns};
use crate::http::error::ApiError;
use crate::http::header_choice::choose;

/// The request header that selects [`ResponseFields`].
const FIELDS_HEADER: &str = "x-clew-fields";

/// How the `User-Agent` of Grafana and of its Tempo plugin begins, in lower case.
const GRAFANA_AGENTS: [&str; 2] = ["grafana", "tempo/"];

/// Some versions send Go's default `User-Agent`, but add these headers to queries from panels,
/// Explore and alert rules, besides those that begin with `x-grafana-`.
const GRAFANA_HEADERS: [&str; 7] = [
    "x-datasource-uid",
    "x-dashboard-uid",
    "x-panel-id",
    "x-panel-plugin-id",
    "x-query-group-id",
    "x-rule-uid",
    "fromalert",
];

/// The fields that a JSON response of the Tempo API may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResponseFields {
    /// Only those that Grafana knows.
    Tempo,
    /// Also Clew's own, such as `weight`.
    All,
}

impl ResponseFields {
    pub(crate) fn from_headers(headers: &HeaderMap) -> Result<ResponseFields, ApiError> {
        let choices = [("tempo", ResponseFields::Tempo), ("all", ResponseFields::All)];
        Ok(match choose(headers, FIELDS_HEADER, choices)? {
            Some(fields) => fields,
            None if is_from_grafana(headers) => ResponseFields::Tempo,
            None => ResponseFields::All,
        })
    }

    /// The value of one of Clew's own fields, if the client may get it.
    pub(crate) fn extension<T>(self, value: Option<T>) -> Option<T> {
        value.filter(|_| self == ResponseFields::All)
    }

    /// Clears the fields that the client does not know, so that the encoder leaves them out.
    pub(crate) fn restrict_search(self, response: &mut SearchResponse) {
        if self == ResponseFields::Tempo {
            response.traces.iter_mut().for_each(|trace| trace.weight = 0);
            response.message.clear();
            response.next_cursor.clear();
            response.searched_after_unix_nano = 0;
            self.restrict_values(&mut response.traces);
            self.restrict_search_metrics(&mut response.metrics);
        }
    }

    /// Converts the values of attributes that the client cannot show.
    pub(crate) fn restrict_values(self, traces: &mut [TraceSearchMetadata]) {
        if self == ResponseFields::Tempo {
            unify_columns(traces);
        }
    }

    pub(crate) fn restrict_labels(self, series: &mut [StepSeries]) {
        if self == ResponseFields::Tempo {
            simplify_labels(series);
        }
    }

    pub(crate) fn restrict_search_metrics(self, metrics: &mut Option<SearchMetrics>) {
        if let (ResponseFields::Tempo, Some(metrics)) = (self, metrics) {
            (metrics.backend_reads, metrics.backend_bytes) = (0, 0);
        }
    }

    pub(crate) fn restrict_tag_metrics(self, metrics: &mut Option<MetadataMetrics>) {
        if let (ResponseFields::Tempo, Some(metrics)) = (self, metrics) {
            (metrics.backend_reads, metrics.backend_bytes) = (0, 0);
        }
    }
}

/// Makes Tempo's fields the default for a call of Tempo's gRPC service. Grafana cannot be
/// recognised there, because Go's gRPC drops its `User-Agent`.
pub(crate) fn default_to_tempo_fields(headers: &mut HeaderMap) {
    headers.entry(FIELDS_HEADER).or_insert(HeaderValue::from_static("tempo"));
}

/// Whether a request may come from Grafana. Its test of a data source has none of the headers of
/// a query, and in some versions the default `User-Agent` of Go.
pub(crate) fn may_be_from_grafana(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).map(HeaderValue::as_bytes).unwrap_or_default();
    agent.starts_with(b"Go-http-client/")
        || headers.contains_key(FIELDS_HEADER)
        || is_from_grafana(headers)
}

fn is_from_grafana(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).map(|agent| agent.as_bytes().to_ascii_lowercase());
    let agent = agent.unwrap_or_default();
    let mut names = headers.keys().map(http::HeaderName::as_str);
    GRAFANA_AGENTS.iter().any(|prefix| agent.starts_with(prefix.as_bytes()))
        || names.any(|name| name.starts_with("x-grafana-") || GRAFANA_HEADERS.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::header_map;

    #[test]
    fn grafana_is_recognised_unless_the_header_says_otherwise() {
        use ResponseFields::{All, Tempo};
        let go = ("User-Agent", "Go-http-client/1.1");
        for (given, expected) in [
            (&[][..], All),
            (&[("User-Agent", "curl/8.5.0")], All),
            (&[("User-Agent", "tempo-cli")], All),
            (&[go], All),
            (&[("User-Agent", "Grafana/12.1.0")], Tempo),
            (&[("User-Agent", "tempo/13.0.0 (go1.25; linux; amd64) Grafana/13.0.0")], Tempo),
            (&[go, ("X-Grafana-Org-Id", "1")], Tempo),
            (&[go, ("X-Datasource-Uid", "clew")], Tempo),
            (&[go, ("FromAlert", "true")], Tempo),
            (&[go, ("X-Clew-Fields", "Tempo")], Tempo),
            (&[("User-Agent", "Grafana/12.1.0"), ("X-Clew-Fields", "all")], All),
        ] {
            assert_eq!(ResponseFields::from_headers(&header_map(given)), Ok(expected), "{given:?}");
        }
        let error = ResponseFields::from_headers(&header_map(&[("X-Clew-Fields", "few")]));
        assert!(error.unwrap_err().message.ends_with("use tempo or all"));
    }
}

//! What a client can handle: fields that Tempo does not have, and partial search results.
//!
//! Grafana decodes searches and instant queries with Go's strict `jsonpb.Unmarshal`, against
//! Tempo's messages of May 2025, so one unknown field fails the query. Unknown fields in protobuf
//! and on streams are skipped, and need no such care.

use clew_coordinator::MissingSources;
use clew_proto::tempopb::{MetadataMetrics, SearchMetrics, SearchResponse};
use http::header::USER_AGENT;
use http::{HeaderMap, StatusCode};

use crate::config::QuerierConfig;
use crate::http::error::ApiError;

/// The request header that selects [`ResponseFields`].
const FIELDS_HEADER: &str = "x-clew-fields";

/// The request header that overrides `querier.partial_search_enabled`.
const ALLOW_PARTIAL_HEADER: &str = "x-clew-allow-partial";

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
            response.next_cursor.clear();
            self.restrict_search_metrics(&mut response.metrics);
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

fn is_from_grafana(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).map(|agent| agent.as_bytes().to_ascii_lowercase());
    let agent = agent.unwrap_or_default();
    let mut names = headers.keys().map(http::HeaderName::as_str);
    GRAFANA_AGENTS.iter().any(|prefix| agent.starts_with(prefix.as_bytes()))
        || names.any(|name| name.starts_with("x-grafana-") || GRAFANA_HEADERS.contains(&name))
}

/// What a search returns if a shard or a block could not be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartialSearchPolicy {
    /// The traces that were found, marked as partial.
    Allow,
    /// An error, for clients such as Grafana that would not show the mark.
    Fail,
}

impl PartialSearchPolicy {
    pub(crate) fn from_headers(
        headers: &HeaderMap,
        config: &QuerierConfig,
    ) -> Result<PartialSearchPolicy, ApiError> {
        let allowed = choose(headers, ALLOW_PARTIAL_HEADER, [("true", true), ("false", false)])?;
        Ok(match allowed.unwrap_or(config.partial_search_enabled) {
            true => PartialSearchPolicy::Allow,
            false => PartialSearchPolicy::Fail,
        })
    }

    pub(crate) fn check(self, missing: &MissingSources) -> Result<(), ApiError> {
        let (PartialSearchPolicy::Fail, Some(why)) = (self, missing.message()) else {
            return Ok(());
        };
        let message = format!(
            "the search is incomplete: {why}. To get the traces that were found, send the header \
             X-Clew-Allow-Partial: true"
        );
        Err(match missing.is_temporary() {
            true => ApiError::unavailable(message),
            false => ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, message),
        })
    }
}

/// The choice that a header names, in any letter case.
fn choose<T: Copy>(
    headers: &HeaderMap,
    name: &str,
    choices: [(&str, T); 2],
) -> Result<Option<T>, ApiError> {
    let Some(value) = headers.get(name) else { return Ok(None) };
    let value = String::from_utf8_lossy(value.as_bytes());
    match choices.iter().find(|(word, _)| value.trim().eq_ignore_ascii_case(word)) {
        Some((_, choice)) => Ok(Some(*choice)),
        None => {
            let [(one, _), (other, _)] = choices;
            Err(ApiError::bad_request(format!(
                "invalid header {name}: {value:?}; use {one} or {other}"
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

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
            assert_eq!(ResponseFields::from_headers(&headers(given)), Ok(expected), "{given:?}");
        }
        let error = ResponseFields::from_headers(&headers(&[("X-Clew-Fields", "few")]));
        assert!(error.unwrap_err().message.ends_with("use tempo or all"));
    }

    #[test]
    fn only_temporary_errors_are_retryable() {
        for (reason, status, retries) in [("shard", 503, true), ("quarantined", 422, false)] {
            let mut missing = MissingSources::default();
            assert_eq!(PartialSearchPolicy::Fail.check(&missing), Ok(()));
            missing.add(reason, "block 7".to_owned(), "unreadable");
            assert_eq!(PartialSearchPolicy::Allow.check(&missing), Ok(()));
            let error = PartialSearchPolicy::Fail.check(&missing).unwrap_err();
            assert_eq!((error.status.as_u16(), error.retry_after.is_some()), (status, retries));
            assert!(error.message.contains("block 7: unreadable"));
        }
    }
}

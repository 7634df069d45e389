//! The Tempo API of the server under test.

use std::time::Duration;

use bytes::Bytes;
use clew_model::TraceId;
use clew_runtime::Clock;
use http::{Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde_json::{Value, json};

use super::RequestOptions;
use super::http::TargetHttpClient;
use super::streaming::StreamingClient;
use crate::error::LoadtestError;

/// The number of spans per span set that searches request.
pub(crate) const SPANS_PER_SET: usize = 3;

/// The header of the provisioned data source that lets results be older.
const MAX_AGE_HEADER: (&str, &str) = ("X-Clew-Max-Age", "30s");

/// How Grafana sends its queries, depending on `streamingEnabled`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueryTransport {
    Http,
    Grpc,
}

impl QueryTransport {
    pub(crate) const ALL: [QueryTransport; 2] = [Self::Http, Self::Grpc];
}

/// A query that Grafana can send over either transport.
#[derive(Debug, Clone)]
pub(crate) enum GrafanaQuery {
    /// `step` is in seconds.
    Metrics {
        query: String,
        step: u64,
    },
    Search {
        query: String,
        limit: u32,
        spans_per_span_set: u32,
    },
    TagNames,
}

impl GrafanaQuery {
    fn path(&self, SecondsRange { start, end }: SecondsRange) -> String {
        let encode = |query: &str| utf8_percent_encode(query, NON_ALPHANUMERIC).to_string();
        let route = match self {
            Self::Metrics { query, step } => {
                format!("/api/metrics/query_range?q={}&step={step}s&", encode(query))
            }
            Self::Search { query, limit, spans_per_span_set } => {
                format!("/api/search?q={}&limit={limit}&spss={spans_per_span_set}&", encode(query))
            }
            Self::TagNames => "/api/v2/search/tags?".to_owned(),
        };
        format!("{route}start={start}&end={end}")
    }
}

/// A client for the query API. Requests only fail with [`LoadtestError::NoResponse`].
#[derive(Clone)]
pub struct TempoClient {
    client: TargetHttpClient,
    streams: StreamingClient,
    request_options: RequestOptions,
    clock: Clock,
}

/// A response with any status.
#[derive(Debug, Clone)]
pub struct TempoResponse {
    pub status: StatusCode,
    pub body: Bytes,
    /// From sending to the last byte of the response.
    pub latency: Duration,
    /// The URL of the request.
    pub uri: String,
}

/// The time range of queries, in seconds since the epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecondsRange {
    /// The first second.
    pub start: u64,
    /// The second after the last.
    pub end: u64,
}

impl SecondsRange {
    /// The whole seconds that cover `nanos`, with a margin of a second at both ends.
    pub fn around(nanos: &std::ops::Range<u64>) -> SecondsRange {
        let second = 1_000_000_000;
        SecondsRange {
            start: (nanos.start / second).saturating_sub(1),
            end: nanos.end / second + 2,
        }
    }
}

impl TempoClient {
    /// The API at `address`, `http://host:port`.
    ///
    /// # Errors
    /// [`LoadtestError::Address`].
    pub fn new(
        address: &str,
        request_options: RequestOptions,
        clock: Clock,
    ) -> Result<TempoClient, LoadtestError> {
        let (client, streams) = (TargetHttpClient::new(address)?, StreamingClient::new(address)?);
        Ok(TempoClient { client, streams, request_options, clock })
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// A trace by its ID, as protobuf.
    pub async fn trace(&self, tenant: u64, id: TraceId) -> Result<TempoResponse, LoadtestError> {
        self.get(tenant, &format!("/api/v2/traces/{id}"), "application/protobuf").await
    }

    /// A TraceQL search.
    pub async fn search(
        &self,
        tenant: u64,
        query: &str,
        limit: usize,
        range: SecondsRange,
    ) -> Result<TempoResponse, LoadtestError> {
        let SecondsRange { start, end } = range;
        let query = utf8_percent_encode(query, NON_ALPHANUMERIC);
        let path = format!(
            "/api/search?q={query}&limit={limit}&spss={SPANS_PER_SET}&start={start}&end={end}"
        );
        self.get(tenant, &path, "application/json").await
    }

    /// A TraceQL metrics query. `step` is in seconds.
    pub async fn metrics(
        &self,
        tenant: u64,
        query: &str,
        range: SecondsRange,
        step: u64,
    ) -> Result<TempoResponse, LoadtestError> {
        let SecondsRange { start, end } = range;
        let query = utf8_percent_encode(query, NON_ALPHANUMERIC);
        let path =
            format!("/api/metrics/query_range?q={query}&start={start}&end={end}&step={step}");
        self.get(tenant, &path, "application/json").await
    }

    /// A query of the first tenant, as Grafana's provisioned data source sends it. A stream that fails
    /// gets the status 500.
    pub(crate) async fn query_as_grafana(
        &self,
        transport: QueryTransport,
        query: &GrafanaQuery,
        range: SecondsRange,
    ) -> Result<TempoResponse, LoadtestError> {
        let mut grafana = self.clone();
        let (name, value) = MAX_AGE_HEADER;
        grafana.request_options.headers.push((name.to_owned(), value.to_owned()));
        let path = query.path(range);
        if transport == QueryTransport::Http {
            return grafana.get(0, &path, "application/json").await;
        }
        let response = async {
            let stream = self.streams.send(query, range, grafana.request_options.headers(0));
            Ok(match Box::pin(stream).await {
                Ok(body) => (StatusCode::OK, body.to_string().into()),
                Err(status) => (StatusCode::INTERNAL_SERVER_ERROR, status.to_string().into()),
            })
        };
        self.timed(format!("the stream for {}", self.client.uri(&path)), response).await
    }

    /// A PromQL query at a time in seconds since the epoch.
    pub async fn promql(
        &self,
        tenant: u64,
        query: &str,
        time: u64,
    ) -> Result<TempoResponse, LoadtestError> {
        let query = utf8_percent_encode(query, NON_ALPHANUMERIC);
        let path = format!("/prometheus/api/v1/query?query={query}&time={time}");
        self.get(tenant, &path, "application/json").await
    }

    /// The names of attributes.
    pub async fn tag_names(
        &self,
        tenant: u64,
        range: SecondsRange,
    ) -> Result<TempoResponse, LoadtestError> {
        let SecondsRange { start, end } = range;
        let path = format!("/api/v2/search/tags?start={start}&end={end}");
        self.get(tenant, &path, "application/json").await
    }

    /// The values of an attribute, named as in TraceQL.
    pub async fn tag_values(
        &self,
        tenant: u64,
        tag: &str,
        range: SecondsRange,
    ) -> Result<TempoResponse, LoadtestError> {
        let SecondsRange { start, end } = range;
        let path = format!("/api/v2/search/tag/{tag}/values?start={start}&end={end}");
        self.get(tenant, &path, "application/json").await
    }

    /// A request that is about the server, not its data, such as `/ready` or `/metrics`.
    pub async fn admin(&self, method: Method, path: &str) -> Result<TempoResponse, LoadtestError> {
        self.send_query(method, 0, path, "*/*", None).await
    }

    /// Creates or replaces a document, such as an SLO.
    pub async fn put_json(
        &self,
        path: &str,
        document: &impl Serialize,
    ) -> Result<TempoResponse, LoadtestError> {
        self.send_query(Method::PUT, 0, path, "application/json", Some(&json!(document))).await
    }

    async fn get(
        &self,
        tenant: u64,
        path: &str,
        accept: &str,
    ) -> Result<TempoResponse, LoadtestError> {
        self.send_query(Method::GET, tenant, path, accept, None).await
    }

    async fn send_query(
        &self,
        method: Method,
        tenant: u64,
        path: &str,
        accept: &str,
        document: Option<&Value>,
    ) -> Result<TempoResponse, LoadtestError> {
        let uri = self.client.uri(path);
        let accept = ("accept".to_owned(), accept.to_owned());
        let content_type =
            document.map(|_| ("content-type".to_owned(), "application/json".to_owned()));
        let headers = self.request_options.headers(tenant).chain([accept]).chain(content_type);
        let body = document.map_or_else(Bytes::new, |document| document.to_string().into());
        let response = async {
            let response = self.client.send(method, path, headers, body).await?;
            Ok((response.status(), response.into_body()))
        };
        self.timed(uri, response).await
    }

    async fn timed(
        &self,
        uri: String,
        response: impl Future<Output = Result<(StatusCode, Bytes), String>>,
    ) -> Result<TempoResponse, LoadtestError> {
        let sent = self.clock.monotonic();
        let timeout = self.request_options.timeout;
        let response = match self.clock.timeout(timeout, response).await {
            None => Err(format!("no response within {timeout:?}")),
            Some(response) => response,
        };
        let (status, body) =
            response.map_err(|reason| LoadtestError::NoResponse { uri: uri.clone(), reason })?;
        let latency = self.clock.monotonic().saturating_sub(sent);
        Ok(TempoResponse { status, body, latency, uri })
    }
}

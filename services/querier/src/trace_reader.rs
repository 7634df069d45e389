//! What the query APIs of Jaeger and Zipkin read, in terms of neither: services, operations,
//! dependencies, and searches that return whole traces.

pub(crate) mod conditions;
pub(crate) mod services;

use std::io::{self, Write as _};
use std::time::Duration;

use axum::response::Response;
use clew_coordinator::request::metrics::check_length;
use clew_coordinator::request::{SearchRequest, TagValuesQuery};
use clew_coordinator::{
    MissingSources, PartialResult, QueryConfig, SearchProgress, TraceLookupResult,
};
use clew_engine::traces_bytes;
use clew_model::{TenantId, TimeRange, Trace, TraceId, UnixNanos};
use clew_proto::tempopb::TraceSearchMetadata;
use clew_runtime::memory_budget::MemoryReservation;
use clew_traceql::{FieldExpr, FieldRef};
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use http::HeaderMap;

use crate::http::error::{ApiError, QueryOutcome};
use crate::http::partial::{PartialMark, PartialResponsePolicy, SEARCH_TIMEOUT, TRACE_TOO_LARGE};
use crate::http::query_string::saturating_nanos;
use crate::http::reserved_body::ResponseBuffer;
use crate::http::tenant::request_tenants;
use crate::state::QuerierState;
use crate::tempo::handlers::size_problem;
use crate::tempo::params::check_search;
use crate::tempo::responses::{SearchPolicy, run_search};

/// Number of traces that one request looks up at the same time.
const CONCURRENT_LOOKUPS: usize = 8;

/// A search gets this share of the timeout, so that there is time to fetch what it has found.
const SEARCH_SHARE: f64 = 0.85;

/// Reads for one request, with its tenants and their limits.
pub(crate) struct TraceReader<'a> {
    pub(crate) api: &'a QuerierState,
    pub(crate) tenants: Vec<TenantId>,
    pub(crate) limits: QueryConfig,
    partial: PartialResponsePolicy,
    /// Whether the format of the response says that it is partial.
    mark: PartialMark,
    search_policy: SearchPolicy,
}

/// A search for the newest traces.
#[derive(Debug, Clone)]
pub(crate) struct TraceSearch {
    /// In TraceQL.
    pub(crate) query: String,
    pub(crate) range: TimeRange,
    /// With 0, nothing is found.
    pub(crate) limit: u32,
}

/// A trace with its spans. Span IDs that a client and a server share have been made unique.
#[derive(Debug)]
pub(crate) struct FetchedTrace {
    pub(crate) trace: Trace,
    /// Whether the trace is too large, so that some of its spans are missing.
    pub(crate) too_large: bool,
    /// Says so if log records were dropped.
    pub(crate) logs_notice: Option<String>,
    /// The number of traces that it stands for, if others were dropped by sampling.
    pub(crate) weight: u64,
    _reservations: Vec<MemoryReservation>,
}

/// A trace to fetch, and where to look for it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TraceLocation {
    id: TraceId,
    range: Option<TimeRange>,
}

/// The size of these traces as OTLP.
pub(crate) fn fetched_bytes(traces: &[FetchedTrace]) -> u64 {
    traces.iter().map(|fetched| traces_bytes(std::slice::from_ref(&fetched.trace))).sum()
}

impl<'a> TraceReader<'a> {
    pub(crate) fn new(
        api: &'a QuerierState,
        headers: &HeaderMap,
        mark: PartialMark,
    ) -> Result<Self, ApiError> {
        let tenants = request_tenants(headers, &api.config)?;
        let partial = PartialResponsePolicy::from_headers(headers, &api.config)?;
        let partial = if mark == PartialMark::Hidden { partial.without_mark() } else { partial };
        let timeout = api.config.query_timeout.0.mul_f64(SEARCH_SHARE);
        let search_policy = SearchPolicy::without_cursor(api, partial, timeout);
        let limits = api.limits.for_tenants(&tenants);
        Ok(TraceReader { api, tenants, limits, partial, mark, search_policy })
    }

    /// Marks a partial response, and counts what is missing.
    pub(crate) fn finish(&self, response: Response, missing: &MissingSources) -> Response {
        let response = self.api.finish(response, missing);
        match self.mark {
            PartialMark::Hidden => PartialMark::Hidden.attach(response),
            // That leaves it to the client, which may be Grafana.
            PartialMark::Shown => response,
        }
    }

    /// The traces with commas between them, in a format that is about `growth` times larger.
    pub(crate) async fn encode_traces(
        &self,
        traces: Vec<FetchedTrace>,
        growth: u64,
        [open, close]: [&'static str; 2],
        write_trace: fn(&Trace, &mut ResponseBuffer) -> io::Result<()>,
    ) -> Result<Response, ApiError> {
        let response = self.api.encode_json(growth * fetched_bytes(&traces), move |out| {
            out.write_all(open.as_bytes())?;
            for (at, fetched) in traces.iter().enumerate() {
                out.write_all(if at == 0 { b"" } else { b"," })?;
                write_trace(&fetched.trace, out)?;
            }
            out.write_all(close.as_bytes())
        });
        response.await
    }

    /// The range of a search that names no start: `lookback` before `end`, or as much as the limit
    /// allows.
    pub(crate) fn default_range(&self, end: UnixNanos, lookback: Duration) -> TimeRange {
        let longest = self.limits.search_range_max.0;
        let lookback = if longest.is_zero() { lookback } else { lookback.min(longest) };
        TimeRange { start: end.saturating_sub(lookback), end }
    }

    /// The values of a field on all stored spans that match `filter`, sorted.
    pub(crate) async fn list_values(
        &self,
        field: &FieldRef,
        filter: &FieldExpr,
    ) -> QueryOutcome<Vec<String>> {
        let query = format!("{{ {filter} }}");
        check_length(&query, &self.limits)?;
        let tag = field.to_string();
        let request = TagValuesQuery { tag, decoded_again: None, query, range: None, limit: 0 };
        let PartialResult { value, missing } =
            self.api.coordinator.tag_values(&self.tenants, &request).await?;
        let mut value: Vec<String> = value.values.into_iter().map(|found| found.value).collect();
        value.sort_unstable();
        value.dedup();
        Ok(PartialResult { value, missing })
    }

    /// The matching traces with their spans, newest first.
    pub(crate) async fn search_traces(
        &self,
        search: &TraceSearch,
    ) -> QueryOutcome<Vec<FetchedTrace>> {
        let PartialResult { value: locations, mut missing } = self.locate_traces(search).await?;
        let fetched = self.collect_traces(locations).await?;
        missing.merge(fetched.missing);
        self.check_complete(&missing)?;
        Ok(PartialResult { value: fetched.value, missing })
    }

    /// These traces in the given order, without those that are unknown.
    pub(crate) async fn fetch_traces(&self, ids: &[TraceId]) -> QueryOutcome<Vec<FetchedTrace>> {
        self.collect_traces(ids.iter().map(|id| TraceLocation { id: *id, range: None }).collect())
            .await
    }

    /// The matching traces without their spans, newest first.
    pub(crate) async fn locate_traces(
        &self,
        search: &TraceSearch,
    ) -> QueryOutcome<Vec<TraceLocation>> {
        check_length(&search.query, &self.limits)?;
        let request = SearchRequest {
            query: search.query.as_str().into(),
            // Leaves read an end of 0 as no range at all.
            range: Some(TimeRange { end: search.range.end.max(UnixNanos(1)), ..search.range }),
            limit: search.limit,
            spans_per_spanset: 1,
            ..SearchRequest::default()
        };
        check_search(&request, &self.limits)?;
        if search.limit == 0 {
            return Ok(PartialResult::complete(Vec::new()));
        }
        let (policy, no_progress) = (self.search_policy.clone(), SearchProgress::default());
        let PartialResult { value, missing } =
            run_search(self.api, &self.tenants, &request, policy, &no_progress).await?;
        // The blocks that were too slow for the search would hold up the look-ups, too.
        let horizon = match missing.reasons().any(|reason| reason == SEARCH_TIMEOUT) {
            true => Duration::ZERO,
            false => self.api.config.trace_horizon.0,
        };
        let traces = value.response.traces.iter();
        let value = traces.filter_map(|found| TraceReader::locate(found, horizon)).collect();
        Ok(PartialResult { value, missing })
    }

    /// Fetches traces in the given order, a few at a time. Unknown ones are `None`.
    pub(crate) fn stream_traces(
        &self,
        locations: Vec<TraceLocation>,
    ) -> impl Stream<Item = QueryOutcome<Option<FetchedTrace>>> + Send + Unpin {
        let lookups = futures::stream::iter(locations).map(|at| self.fetch_trace(at));
        lookups.buffered(CONCURRENT_LOOKUPS).boxed()
    }

    /// Fails a search that could not read everything, unless the client accepts that.
    pub(crate) fn check_complete(&self, missing: &MissingSources) -> Result<(), ApiError> {
        if missing.reasons().all(|reason| reason == TRACE_TOO_LARGE) {
            return Ok(());
        }
        self.partial.check_search(missing).inspect_err(|_| self.api.count_missing(missing))
    }

    /// The rest of a trace is within the horizon of what the search saw of it, which spares the
    /// look-up all other blocks.
    fn locate(found: &TraceSearchMetadata, horizon: Duration) -> Option<TraceLocation> {
        let horizon = saturating_nanos(horizon);
        let start = found.start_time_unix_nano;
        let end = start.saturating_add((u64::from(found.duration_ms) + 1) * 1_000_000);
        let range = TimeRange {
            start: UnixNanos(start.saturating_sub(horizon)),
            end: UnixNanos(end.saturating_add(horizon)),
        };
        let has_times = start > 0 && found.duration_ms < u32::MAX;
        let id = TraceId::parse_padded(&found.trace_id).ok()?;
        Some(TraceLocation { id, range: has_times.then_some(range) })
    }

    async fn collect_traces(
        &self,
        locations: Vec<TraceLocation>,
    ) -> QueryOutcome<Vec<FetchedTrace>> {
        let mut all = PartialResult::complete(Vec::new());
        let mut lookups = self.stream_traces(locations);
        while let Some(PartialResult { value, missing }) = lookups.try_next().await? {
            all.value.extend(value);
            all.missing.merge(missing);
        }
        Ok(all)
    }

    async fn fetch_trace(
        &self,
        TraceLocation { id, range }: TraceLocation,
    ) -> QueryOutcome<Option<FetchedTrace>> {
        let PartialResult { value, mut missing } =
            self.api.coordinator.trace(&self.tenants, id, range, None).await?;
        if let Some(why) = size_problem(self.api, &value) {
            missing.add(TRACE_TOO_LARGE, format!("trace {id}"), why);
        }
        let TraceLookupResult { trace, too_large, logs_notice, weight, reservations, .. } = value;
        let value = trace.filter(|trace| !trace.spans.is_empty()).map(|trace| FetchedTrace {
            trace,
            too_large,
            logs_notice,
            weight,
            _reservations: reservations,
        });
        Ok(PartialResult { value, missing })
    }
}

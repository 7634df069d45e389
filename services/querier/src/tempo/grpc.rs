//! The streaming form of the Tempo API, `tempopb.StreamingQuerier`. Responses are the same as over
//! HTTP, but clients receive results while the query still runs.
//!
//! New results are sent at most every half second. The last messages contain the complete response,
//! divided into packets. An invalid query fails with the first message.

use std::collections::HashMap;
use std::iter;
use std::sync::Arc;
use std::time::Duration;

use clew_coordinator::request::SearchRequest;
use clew_coordinator::request::metrics::MetricsRequest;
use clew_coordinator::{
    PartialResult, QueryConfig, ReadFreshness, SearchProgress, SearchResult, SeriesProgress,
};
use clew_model::TenantId;
use clew_proto::tempopb::streaming_querier_server::{StreamingQuerier, StreamingQuerierServer};
use clew_proto::tempopb::{
    QueryInstantRequest, QueryInstantResponse, QueryRangeRequest, QueryRangeResponse,
    SearchResponse, SearchTagValuesRequest, SearchTagValuesResponse, SearchTagValuesV2Response,
    SearchTagsRequest, SearchTagsResponse, SearchTagsV2Response, TraceSearchMetadata,
};
use clew_runtime::error::retry_info_details;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use http::{HeaderMap, StatusCode};
use prost::Message;
use tokio::sync::mpsc;
use tonic::codec::CompressionEncoding;
use tonic::{Code, Request, Response, Status};

use super::client_options::{ResponseFields, default_to_tempo_fields};
use super::metrics_params::{for_client, parse_grpc_range};
use super::params::{parse_grpc_search, parse_grpc_tag_names, parse_grpc_tag_values};
use super::responses::{self, MetricsResult, SearchPolicy};
use crate::config::QuerierConfig;
use crate::http::admission::run_admitted;
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::freshness::accepted_age;
use crate::http::partial::PartialResponsePolicy;
use crate::http::tenant::request_tenants;
use crate::state::QuerierState;

/// Time between two messages of a running query.
const PROGRESS_EVERY: Duration = Duration::from_millis(500);

/// Maximum size of a message in bytes, unless a single trace or value is larger.
const PACKET_BYTES_MAX: usize = 1 << 20;

/// The largest message that gRPC clients such as Grafana accept by default, in bytes.
const CLIENT_MESSAGE_BYTES_MAX: usize = 4 << 20;

/// Number of messages that are buffered for a slow client.
const WAITING_MAX: usize = 4;

/// Maximum size of a request in bytes. A query has at most 128 KiB.
const REQUEST_BYTES_MAX: usize = 1 << 20;

type ResponseStream<T> = BoxStream<'static, Result<T, Status>>;

/// The messages of a query.
pub(crate) type MessageReceiver<T> = mpsc::Receiver<Result<T, ApiError>>;

/// What the headers of a streaming request say.
pub(crate) struct StreamCaller {
    tenants: Vec<TenantId>,
    partial: PartialResponsePolicy,
    fields: ResponseFields,
    max_age: Option<Duration>,
}

impl StreamCaller {
    pub(crate) fn from_headers(
        headers: &HeaderMap,
        config: &QuerierConfig,
    ) -> Result<StreamCaller, ApiError> {
        Ok(StreamCaller {
            tenants: request_tenants(headers, config)?,
            partial: PartialResponsePolicy::from_headers(headers, config)?,
            fields: ResponseFields::from_headers(headers)?,
            max_age: accepted_age(None, headers)?,
        })
    }
}

#[derive(Clone)]
pub struct StreamingService(Arc<QuerierState>);

impl StreamingService {
    pub(crate) fn new(api: Arc<QuerierState>) -> StreamingService {
        StreamingService(api)
    }

    pub(crate) fn server(self) -> StreamingQuerierServer<StreamingService> {
        StreamingQuerierServer::new(self)
            .accept_compressed(CompressionEncoding::Gzip)
            .send_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(REQUEST_BYTES_MAX)
    }

    fn caller<T>(&self, request: &Request<T>) -> Result<StreamCaller, Status> {
        let mut headers = request.metadata().clone().into_headers();
        default_to_tempo_fields(&mut headers);
        StreamCaller::from_headers(&headers, &self.0.config).map_err(to_grpc_status)
    }

    /// Rejects a request before it runs.
    fn refuse(&self, tenants: &[TenantId], error: ApiError) -> Status {
        self.0.limits.count(tenants, &error);
        to_grpc_status(error)
    }

    /// Reads a request for tags, and who sends it.
    fn accept_tags<M, R>(
        &self,
        request: Request<M>,
        parse: fn(M, &QueryConfig) -> Result<R, ApiError>,
    ) -> Result<(StreamCaller, R), Status> {
        let caller = self.caller(&request)?;
        Ok((caller, parse(request.into_inner(), &self.0.config.query).map_err(to_grpc_status)?))
    }

    /// The same for a metrics query.
    fn accept_metrics(
        &self,
        request: Request<QueryRangeRequest>,
    ) -> Result<(StreamCaller, MetricsRequest), Status> {
        let caller = self.caller(&request)?;
        let (metadata, _, request) = request.into_parts();
        let limits = self.0.limits.for_tenants(&caller.tenants);
        let request = parse_grpc_range(request, &limits, self.0.deps.clock.now_unix());
        let request = request.map_err(|error| self.refuse(&caller.tenants, error))?;
        Ok((caller, for_client(request, metadata.as_ref())))
    }

    /// Runs a request whose response is only sent at the end.
    fn run_unary<T: Send + 'static, I: Iterator<Item = T> + Send + 'static>(
        &self,
        route: &'static str,
        caller: StreamCaller,
        response: impl Future<Output = QueryOutcome<T>> + Send + 'static,
        packets: impl FnOnce(T) -> I + Send + 'static,
    ) -> Response<ResponseStream<T>> {
        let packets = move |whole| (packets(whole), ());
        respond(self.run_streaming(route, caller, response, || None, packets))
    }

    /// Runs a request. While it runs, the client receives the messages from `latest`, and then the
    /// packets of the response. These are encoded as the client reads them. The memory of the
    /// response stays reserved until then.
    fn run_streaming<T, W, I, H>(
        &self,
        route: &'static str,
        caller: StreamCaller,
        response: impl Future<Output = QueryOutcome<W>> + Send + 'static,
        mut latest: impl FnMut() -> Option<T> + Send + 'static,
        packets: impl FnOnce(W) -> (I, H) + Send + 'static,
    ) -> MessageReceiver<T>
    where
        T: Send + 'static,
        W: Send + 'static,
        I: Iterator<Item = T> + Send + 'static,
        H: Send + 'static,
    {
        let (api, (sender, receiver)) = (Arc::clone(&self.0), mpsc::channel(WAITING_MAX));
        // Boxed, because the futures of some queries are large.
        let response = Box::pin(response);
        self.0.deps.tasks.spawn(async move {
            let response = async {
                let freshness = ReadFreshness::new(&api.deps.clock, caller.max_age);
                let PartialResult { value, missing } = freshness.scope(response).await?;
                api.count_missing(&missing);
                caller.partial.check(&missing).map(|()| value)
            };
            let mut query = Box::pin(run_admitted(&api, route, &caller.tenants, response, |_| 200));
            let result = loop {
                tokio::select! {
                    result = &mut query => break result,
                    // A client that disconnected needs no response.
                    () = sender.closed() => return,
                    () = api.deps.clock.sleep(PROGRESS_EVERY) => {
                        if let Some(latest) = latest() {
                            let _ = sender.try_send(Ok(latest));
                        }
                    }
                }
            };
            match result {
                Ok(value) => {
                    let (packets, reservation) = packets(value);
                    for packet in packets {
                        if sender.send(Ok(packet)).await.is_err() {
                            break;
                        }
                    }
                    drop(reservation);
                }
                Err(error) => {
                    let _ = sender.send(Err(error)).await;
                }
            }
        });
        receiver
    }

    /// Runs a search, for any protocol.
    pub(crate) fn stream_search(
        &self,
        route: &'static str,
        caller: StreamCaller,
        request: SearchRequest,
    ) -> MessageReceiver<SearchResponse> {
        let (api, tenants, progress) =
            (Arc::clone(&self.0), caller.tenants.clone(), SearchProgress::with_listener());
        let StreamCaller { partial, fields, .. } = caller;
        let (listener, mut sent) = (progress.clone(), SentTraces::default());
        let policy = SearchPolicy::new(&api, partial);
        let response =
            async move { responses::run_search(&api, &tenants, &request, policy, &progress).await };
        let latest = move || Some(sent.next_update(&listener, fields));
        self.run_streaming(route, caller, response, latest, move |found| {
            let SearchResult { mut response, reservations, .. } = found;
            fields.restrict_values(&mut response.traces);
            (search_packets(response), reservations)
        })
    }
}

#[tonic::async_trait]
impl StreamingQuerier for StreamingService {
    type SearchStream = ResponseStream<SearchResponse>;
    type SearchTagsStream = ResponseStream<SearchTagsResponse>;
    type SearchTagsV2Stream = ResponseStream<SearchTagsV2Response>;
    type SearchTagValuesStream = ResponseStream<SearchTagValuesResponse>;
    type SearchTagValuesV2Stream = ResponseStream<SearchTagValuesV2Response>;
    type MetricsQueryRangeStream = ResponseStream<QueryRangeResponse>;
    type MetricsQueryInstantStream = ResponseStream<QueryInstantResponse>;

    async fn search(
        &self,
        request: Request<clew_proto::tempopb::SearchRequest>,
    ) -> Result<Response<Self::SearchStream>, Status> {
        let caller = self.caller(&request)?;
        let request =
            parse_grpc_search(request.into_inner(), &self.0.limits.for_tenants(&caller.tenants));
        let request =
            request.and_then(|request| self.0.limits.check_search(&caller.tenants, request));
        let request = request.map_err(|error| self.refuse(&caller.tenants, error))?;
        Ok(respond(self.stream_search("stream_search", caller, request)))
    }

    async fn search_tags(
        &self,
        request: Request<SearchTagsRequest>,
    ) -> Result<Response<Self::SearchTagsStream>, Status> {
        let (caller, request) = self.accept_tags(request, parse_grpc_tag_names)?;
        let (api, tenants) = (Arc::clone(&self.0), caller.tenants.clone());
        let response = async move { responses::run_tag_names_v1(&api, &tenants, &request).await };
        Ok(self.run_unary("stream_tag_names_v1", caller, response, |mut whole| {
            let parts = chunks(std::mem::take(&mut whole.tag_names), String::len);
            parts.map(move |tag_names| SearchTagsResponse { tag_names, ..whole.clone() })
        }))
    }

    async fn search_tags_v2(
        &self,
        request: Request<SearchTagsRequest>,
    ) -> Result<Response<Self::SearchTagsV2Stream>, Status> {
        let (caller, request) = self.accept_tags(request, parse_grpc_tag_names)?;
        let (api, tenants) = (Arc::clone(&self.0), caller.tenants.clone());
        let response = async move { responses::run_tag_names_v2(&api, &tenants, &request).await };
        // The size of tags is limited, so the response fits into one packet.
        Ok(self.run_unary("stream_tag_names_v2", caller, response, iter::once))
    }

    async fn search_tag_values(
        &self,
        request: Request<SearchTagValuesRequest>,
    ) -> Result<Response<Self::SearchTagValuesStream>, Status> {
        let (caller, request) = self.accept_tags(request, parse_grpc_tag_values)?;
        let (api, tenants) = (Arc::clone(&self.0), caller.tenants.clone());
        let response = async move { responses::run_tag_values_v1(&api, &tenants, &request).await };
        Ok(self.run_unary("stream_tag_values_v1", caller, response, |mut whole| {
            let parts = chunks(std::mem::take(&mut whole.tag_values), String::len);
            parts.map(move |tag_values| SearchTagValuesResponse { tag_values, ..whole.clone() })
        }))
    }

    async fn search_tag_values_v2(
        &self,
        request: Request<SearchTagValuesRequest>,
    ) -> Result<Response<Self::SearchTagValuesV2Stream>, Status> {
        let (caller, request) = self.accept_tags(request, parse_grpc_tag_values)?;
        let (api, tenants) = (Arc::clone(&self.0), caller.tenants.clone());
        let response = async move { responses::run_tag_values_v2(&api, &tenants, &request).await };
        Ok(self.run_unary("stream_tag_values_v2", caller, response, |mut whole| {
            let parts = chunks(std::mem::take(&mut whole.tag_values), Message::encoded_len);
            parts.map(move |tag_values| SearchTagValuesV2Response { tag_values, ..whole.clone() })
        }))
    }

    async fn metrics_query_range(
        &self,
        request: Request<QueryRangeRequest>,
    ) -> Result<Response<Self::MetricsQueryRangeStream>, Status> {
        let (caller, request) = self.accept_metrics(request)?;
        let (api, tenants, progress) =
            (Arc::clone(&self.0), caller.tenants.clone(), SeriesProgress::with_listener());
        let fields = caller.fields;
        let (listener, streamed_request) = (progress.clone(), request.clone());
        let response = async move {
            responses::run_metrics_range(&api, &tenants, &request, fields, &progress).await
        };
        let latest = move || Some(responses::range_update(&listener, &streamed_request, fields));
        let packets =
            |MetricsResult::<QueryRangeResponse> { mut response, reservation, .. }| {
                let parts = chunks(std::mem::take(&mut response.series), Message::encoded_len);
                (
                    parts.map(move |series| QueryRangeResponse { series, ..response.clone() }),
                    reservation,
                )
            };
        Ok(respond(self.run_streaming("stream_metrics_range", caller, response, latest, packets)))
    }

    async fn metrics_query_instant(
        &self,
        request: Request<QueryInstantRequest>,
    ) -> Result<Response<Self::MetricsQueryInstantStream>, Status> {
        let as_range = |QueryInstantRequest { query, start, end }| QueryRangeRequest {
            query,
            start,
            end,
            instant: Some(true),
            ..QueryRangeRequest::default()
        };
        let (caller, request) = self.accept_metrics(request.map(as_range))?;
        let (api, tenants, progress) =
            (Arc::clone(&self.0), caller.tenants.clone(), SeriesProgress::with_listener());
        let fields = caller.fields;
        let (listener, mut last) = (progress.clone(), Vec::new());
        let response = async move {
            let counted =
                responses::run_metrics_instant(&api, &tenants, &request, fields, &progress).await?;
            check_instant_size(&counted.value.response, fields).map(|()| counted)
        };
        let latest = move || {
            let update = responses::instant_update(&listener, &mut last, fields);
            check_instant_size(&update, fields).is_ok().then_some(update)
        };
        // In one packet, because clients only show the last message of such a query.
        let packets =
            |MetricsResult { response, reservation, .. }| (iter::once(response), reservation);
        Ok(respond(self.run_streaming("stream_metrics_instant", caller, response, latest, packets)))
    }
}

/// Refuses a message that Grafana would refuse without saying what to do. Dividing it is no way
/// out, because Grafana would show only the last part.
fn check_instant_size(
    response: &QueryInstantResponse,
    fields: ResponseFields,
) -> Result<(), ApiError> {
    let bytes = response.encoded_len();
    if fields == ResponseFields::All || bytes <= CLIENT_MESSAGE_BYTES_MAX {
        return Ok(());
    }
    let message = format!(
        "{} series take {bytes} bytes, and a streamed instant query can return \
         {CLIENT_MESSAGE_BYTES_MAX}: group by fewer attributes, add topk(), or turn off the \
         streaming of metrics in the data source",
        response.series.len()
    );
    Err(ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, message))
}

/// The traces that were already sent.
#[derive(Default)]
struct SentTraces(HashMap<String, TraceSearchMetadata>);

impl SentTraces {
    /// New and changed traces, up to the size of a packet, and the progress of the search.
    fn next_update(&mut self, progress: &SearchProgress, fields: ResponseFields) -> SearchResponse {
        let found = progress.take();
        let mut traces = Vec::new();
        let mut bytes = 0;
        let metrics = Some(responses::progress_metrics(&found));
        let mut latest = found.latest.unwrap_or_default();
        fields.restrict_values(&mut latest);
        for mut trace in latest {
            responses::show_first_spanset(&mut trace);
            bytes += trace.encoded_len();
            if self.0.get(&trace.trace_id) == Some(&trace) {
                continue;
            }
            if bytes > PACKET_BYTES_MAX {
                break;
            }
            self.0.insert(trace.trace_id.clone(), trace.clone());
            traces.push(trace);
        }
        SearchResponse { traces, metrics, ..SearchResponse::default() }
    }
}

/// The complete response. Each packet has its status and metrics.
fn search_packets(mut whole: SearchResponse) -> impl Iterator<Item = SearchResponse> {
    let traces = std::mem::take(&mut whole.traces).into_iter().map(|mut trace| {
        responses::show_first_spanset(&mut trace);
        trace
    });
    chunks(traces, Message::encoded_len)
        .map(move |traces| SearchResponse { traces, ..whole.clone() })
}

/// Divides a list into parts that fit into a packet. An empty list becomes one empty part.
fn chunks<T>(
    all: impl IntoIterator<Item = T>,
    size: impl Fn(&T) -> usize,
) -> impl Iterator<Item = Vec<T>> {
    // Maximum overhead of an entry: a tag and a length.
    const FRAMING: usize = 8;
    let (mut all, mut is_first) = (all.into_iter().peekable(), true);
    std::iter::from_fn(move || {
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        while let Some(next) = all.peek() {
            bytes += size(next) + FRAMING;
            if !chunk.is_empty() && bytes > PACKET_BYTES_MAX - 4096 {
                break;
            }
            chunk.extend(all.next());
        }
        let is_any = !chunk.is_empty() || is_first;
        is_first = false;
        is_any.then_some(chunk)
    })
}

fn respond<T: Send + 'static>(mut parts: MessageReceiver<T>) -> Response<ResponseStream<T>> {
    let parts = stream::poll_fn(move |context| parts.poll_recv(context));
    Response::new(parts.map(|part| part.map_err(to_grpc_status)).boxed())
}

/// Converts status codes like Tempo.
fn to_grpc_status(error: ApiError) -> Status {
    let code = match error.status {
        StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY => Code::InvalidArgument,
        StatusCode::UNAUTHORIZED => Code::Unauthenticated,
        StatusCode::NOT_FOUND => Code::NotFound,
        StatusCode::TOO_MANY_REQUESTS => Code::ResourceExhausted,
        StatusCode::SERVICE_UNAVAILABLE => Code::Unavailable,
        StatusCode::GATEWAY_TIMEOUT => Code::DeadlineExceeded,
        status if status.is_server_error() => Code::Internal,
        _ => Code::Unknown,
    };
    match error.retry_after {
        None => Status::new(code, error.message),
        Some(delay) => {
            let details = retry_info_details(code, &error.message, delay);
            Status::with_details(code, error.message, details.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_split_into_packets_without_loss() {
        let trace = |at: usize| TraceSearchMetadata {
            trace_id: format!("{at:x}"),
            root_trace_name: "x".repeat(100_000),
            ..TraceSearchMetadata::default()
        };
        let traces: Vec<_> = (1..=35).map(trace).collect();
        let whole = SearchResponse { traces: traces.clone(), ..SearchResponse::default() };
        let packets: Vec<_> = search_packets(whole).collect();
        assert_eq!(packets.len(), 4);
        assert!(packets.iter().all(|packet| packet.encoded_len() <= PACKET_BYTES_MAX));
        let joined: Vec<_> = packets.into_iter().flat_map(|packet| packet.traces).collect();
        assert_eq!(joined, traces);
        assert_eq!(search_packets(SearchResponse::default()).count(), 1);
        let lists: Vec<_> = chunks([5 << 20, 1, 1], |bytes| *bytes).collect();
        assert_eq!(lists, [vec![5 << 20], vec![1, 1]]);
    }

    #[test]
    fn progress_names_what_is_new_or_changed() {
        use clew_proto::query::v1 as query;

        let found = |names: &[(&str, u32)]| {
            let found = |(id, duration_ms): &(&str, u32)| query::FoundTrace {
                metadata: Some(Box::new(TraceSearchMetadata {
                    trace_id: (*id).to_owned(),
                    duration_ms: *duration_ms,
                    ..TraceSearchMetadata::default()
                })),
                ..query::FoundTrace::default()
            };
            query::SearchResponse {
                traces: names.iter().map(found).collect(),
                ..query::SearchResponse::default()
            }
        };
        let (progress, mut sent) = (SearchProgress::with_listener(), SentTraces::default());
        let mut latest = || {
            let latest = sent.next_update(&progress, ResponseFields::All);
            let metrics = latest.metrics.unwrap();
            let names = latest.traces.into_iter().map(|trace| trace.trace_id).collect::<Vec<_>>();
            (names.join(" "), metrics.completed_jobs, metrics.total_jobs)
        };
        progress.add_steps(2);
        assert_eq!(latest(), (String::new(), 0, 2));
        progress.report(2, &found(&[("a", 1), ("b", 1)]));
        assert_eq!(latest(), ("a b".to_owned(), 2, 3));
        assert_eq!(latest(), (String::new(), 2, 3));
        progress.add_steps(1);
        progress.report(1, &found(&[("a", 1), ("b", 2), ("c", 1)]));
        assert_eq!(latest(), ("b c".to_owned(), 3, 4));
    }

    #[test]
    fn errors_have_the_same_grpc_codes_as_in_tempo() {
        for (status, code) in [
            (StatusCode::BAD_REQUEST, Code::InvalidArgument),
            (StatusCode::TOO_MANY_REQUESTS, Code::ResourceExhausted),
            (StatusCode::NOT_FOUND, Code::NotFound),
            (StatusCode::INTERNAL_SERVER_ERROR, Code::Internal),
        ] {
            assert_eq!(to_grpc_status(ApiError::new(status, "x")).code(), code);
        }
    }
}

//! `POST /api/import`: imports a file of traces, for the web UI and for `clew import`.
//!
//! The spans always pass through the OTLP route of a distributor, so that its limits and its
//! redaction rules apply.

use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, BodyDataStream, to_bytes};
use axum::extract::{Query, Request};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, ORIGIN, RETRY_AFTER};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use clew_api::import::ImportResponse;
use clew_api::params::parse_bool;
use clew_client::http::{LazyClient, ProxyPolicy, causes};
use clew_client::import::{
    BatchSender, PushFailure, PushResponse, PushTransport, RetryLimits, describe_file,
    describe_totals, find_interval, import_file,
};
use clew_import::{ImportLimits, TimeShift};
use clew_model::TENANT_HEADER;
use clew_model::otlp::Signal;
use clew_runtime::fair_semaphore::{FairPermit, FairSemaphore};
use clew_runtime::{Clock, TaskSpawner};
use clew_wiring::Config;
use futures::StreamExt as _;
use tower::ServiceExt as _;

use crate::status::json_response;

/// A file is kept in memory, because shifting its timestamps reads it twice.
const BODY_BYTES_MAX: usize = 64 << 20;

const LIMITS: ImportLimits = ImportLimits {
    record_bytes_max: 32 << 20,
    decompressed_bytes_max: 1 << 30,
    allows_parquet: false,
};

/// Imports that run at the same time. One tenant cannot take all slots.
const IMPORTS_MAX: usize = 3;
const TENANT_IMPORTS_MAX: usize = 2;

/// How many others may wait for their turn, and for how long.
const QUEUED_MAX: usize = 1_000;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an upload may stall, and how long it may take together with its import.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
const IMPORT_TIMEOUT: Duration = Duration::from_secs(300);

/// Longer waits are left to the client, because others wait for their turn.
const RETRY_LIMITS: RetryLimits =
    RetryLimits { throttled: Duration::from_secs(15), unavailable: Duration::from_secs(15) };

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// What the distributor needs to know about the caller.
static FORWARDED_HEADERS: [HeaderName; 2] = [AUTHORIZATION, HeaderName::from_static(TENANT_HEADER)];

/// Handles the imports of a process.
pub(crate) struct ImportService {
    is_enabled: bool,
    distributor: Option<DistributorRoute>,
    is_multitenant: bool,
    slots: FairSemaphore,
    /// Threads of its own, because a reader waits for the distributor.
    tasks: TaskSpawner,
    clock: Clock,
}

enum DistributorRoute {
    Local(Router),
    Remote { base: String, client: LazyClient },
}

impl ImportService {
    /// `otlp` has the routes of the distributor, if this process runs one.
    pub(crate) fn new(config: &Config, otlp: Option<Router>, clock: &Clock) -> ImportService {
        let remote = config.querier.import_otlp_url.trim_end_matches('/');
        let remote = (!remote.is_empty()).then(|| DistributorRoute::Remote {
            base: remote.trim_end_matches(Signal::Traces.path()).to_owned(),
            client: LazyClient::new(ProxyPolicy::Direct),
        });
        ImportService {
            is_enabled: config.querier.import_enabled,
            distributor: otlp.map(DistributorRoute::Local).or(remote),
            is_multitenant: config.multitenancy_enabled,
            slots: FairSemaphore::new(IMPORTS_MAX, QUEUED_MAX, clock),
            tasks: TaskSpawner::new(IMPORTS_MAX),
            clock: clock.clone(),
        }
    }

    pub(crate) async fn import(&self, request: Request) -> Response {
        let (head, body) = request.into_parts();
        let mut body = body.into_data_stream();
        let importing = Box::pin(self.try_import(&head, &mut body));
        let result = self.clock.timeout(IMPORT_TIMEOUT, importing).await.unwrap_or_else(|| {
            let message = "the import takes too long, and may be incomplete: use `clew import`";
            Err(refusal(StatusCode::GATEWAY_TIMEOUT, message))
        });
        result.unwrap_or_else(|failure| failure_response(&failure))
    }

    async fn try_import(
        &self,
        head: &Parts,
        body: &mut BodyDataStream,
    ) -> Result<Response, PushFailure> {
        let (distributor, shift_to_now, slot) = match self.admit(head).await {
            Ok(admitted) => admitted,
            Err(failure) => {
                self.drain(body).await;
                return Err(failure);
            }
        };
        let file = UploadedFile { bytes: self.receive(body).await?, _slot: Arc::new(slot) };
        let mut shift = TimeShift::default();
        if shift_to_now {
            let interval = find_interval(&self.tasks, file.clone(), LIMITS).await;
            shift = TimeShift::ending_at(interval, self.clock.now_unix());
        }
        let forwarded = FORWARDED_HEADERS.iter().flat_map(|name| {
            head.headers.get_all(name).iter().map(|value| (name.clone(), value.clone()))
        });
        let transport = DistributorTransport { distributor, headers: forwarded.collect() };
        let mut sender = BatchSender::new(transport, self.clock.clone(), RETRY_LIMITS);
        let (report, result) =
            import_file(&self.tasks, file.clone(), LIMITS, shift, &mut sender).await;
        drop(file);
        let summary = sender.summary();
        result.map_err(|mut failure| {
            if summary.spans > 0 {
                failure.message += &format!("; only {} spans were imported", summary.spans);
            }
            failure
        })?;
        let response = ImportResponse {
            totals: describe_totals(summary, shift),
            file: describe_file(&report),
        };
        Ok(json_response(&response))
    }

    async fn admit(
        &self,
        head: &Parts,
    ) -> Result<(&DistributorRoute, bool, FairPermit), PushFailure> {
        if !self.is_enabled {
            let message = "imports are turned off on this port (querier.import_enabled): use \
                           `clew import --otlp-url`";
            return Err(refusal(StatusCode::FORBIDDEN, message));
        }
        // Any site can make a browser send a form with the user's credentials, but not this type.
        let is_binary =
            head.headers.get(CONTENT_TYPE).is_some_and(|t| t == "application/octet-stream");
        if head.headers.contains_key(ORIGIN) && !is_binary {
            let message = "browsers must use the content type application/octet-stream";
            return Err(refusal(StatusCode::UNSUPPORTED_MEDIA_TYPE, message));
        }
        let shift_to_now = parse_shift(&head.uri)?;
        let distributor = self.distributor.as_ref().ok_or_else(|| {
            let message = "this process does not run the distributor role: set \
                           querier.import_otlp_url, or use `clew import --otlp-url`";
            refusal(StatusCode::CONFLICT, message)
        })?;
        let slot = self.acquire_slot(&head.headers).await.ok_or_else(|| PushFailure {
            retry_after: Some(RETRY_DELAY),
            ..refusal(
                StatusCode::TOO_MANY_REQUESTS,
                "too many imports in progress, try again later",
            )
        })?;
        Ok((distributor, shift_to_now, slot))
    }

    async fn acquire_slot(&self, headers: &HeaderMap) -> Option<FairPermit> {
        // The distributor refuses an invalid tenant.
        let tenant = headers.get(TENANT_HEADER).filter(|_| self.is_multitenant);
        let tenant = tenant.and_then(|tenant| tenant.to_str().ok()).unwrap_or_default();
        let slot = self.slots.enqueue_with_limit(tenant, TENANT_IMPORTS_MAX)?;
        self.clock.timeout(QUEUE_TIMEOUT, slot.granted()).await?;
        Some(slot)
    }

    async fn receive(&self, body: &mut BodyDataStream) -> Result<Bytes, PushFailure> {
        let mut file = Vec::new();
        loop {
            let chunk = match self.clock.timeout(STALL_TIMEOUT, body.next()).await {
                Some(None) => return Ok(file.into()),
                Some(Some(Ok(chunk))) => chunk,
                Some(Some(Err(error))) => {
                    let message = format!("the upload is incomplete: {error}");
                    return Err(refusal(StatusCode::BAD_REQUEST, &message));
                }
                None => return Err(refusal(StatusCode::REQUEST_TIMEOUT, "the upload has stalled")),
            };
            if file.len() + chunk.len() > BODY_BYTES_MAX {
                drop(file);
                self.drain(body).await;
                let mebibytes = BODY_BYTES_MAX >> 20;
                let message = format!(
                    "the file has more than {mebibytes} MiB: compress it, or use `clew import`"
                );
                return Err(refusal(StatusCode::PAYLOAD_TOO_LARGE, &message));
            }
            file.extend_from_slice(&chunk);
        }
    }

    /// Many clients read the response only after they have sent everything.
    async fn drain(&self, body: &mut BodyDataStream) {
        let draining = async { while let Some(Ok(_)) = body.next().await {} };
        self.clock.timeout(STALL_TIMEOUT, draining).await;
    }
}

fn parse_shift(uri: &Uri) -> Result<bool, PushFailure> {
    let invalid = |message: String| refusal(StatusCode::BAD_REQUEST, &message);
    let Query(parameters) = Query::<Vec<(String, String)>>::try_from_uri(uri)
        .map_err(|error| invalid(error.body_text()))?;
    // A misspelled name must not import the spans at the wrong time.
    parameters.iter().try_fold(false, |_, (name, value)| match name.as_str() {
        "shift_to_now" => parse_bool(name, value).map_err(|error| invalid(error.to_string())),
        _ => Err(invalid(format!("unknown parameter {name:?}: there is only shift_to_now"))),
    })
}

fn refusal(status: StatusCode, message: &str) -> PushFailure {
    PushFailure { status: Some(status), message: message.to_owned(), retry_after: None }
}

fn failure_response(failure: &PushFailure) -> Response {
    let status = failure.status.filter(|status| status.as_u16() >= 400);
    let text = format!("{}\n", failure.message);
    let mut response = (status.unwrap_or(StatusCode::BAD_GATEWAY), text).into_response();
    if let Some(delay) = failure.retry_after {
        response.headers_mut().insert(RETRY_AFTER, delay.as_secs().into());
    }
    response
}

/// Keeps its slot for as long as a thread reads it, even if the client has gone.
#[derive(Clone)]
struct UploadedFile {
    bytes: Bytes,
    _slot: Arc<FairPermit>,
}

impl Read for UploadedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let chunk = self.bytes.split_to(buffer.len().min(self.bytes.len()));
        buffer[..chunk.len()].copy_from_slice(&chunk);
        Ok(chunk.len())
    }
}

struct DistributorTransport<'a> {
    distributor: &'a DistributorRoute,
    headers: HeaderMap,
}

impl PushTransport for DistributorTransport<'_> {
    async fn push(&self, signal: Signal, body: Vec<u8>) -> Result<PushResponse, PushFailure> {
        let failed = |error: &dyn std::error::Error| PushFailure::without_response(causes(error));
        match self.distributor {
            DistributorRoute::Remote { base, client } => {
                let client = client.get().await.map_err(PushFailure::without_response)?;
                let url = format!("{base}{}", signal.path());
                PushResponse::fetch(client.post(url).headers(self.headers.clone()), body).await
            }
            DistributorRoute::Local(router) => {
                let mut request = Request::new(Body::from(body));
                *request.method_mut() = Method::POST;
                *request.uri_mut() = Uri::from_static(signal.path());
                *request.headers_mut() = self.headers.clone();
                let protobuf = HeaderValue::from_static(PushResponse::PROTOBUF);
                request.headers_mut().insert(CONTENT_TYPE, protobuf);
                let Ok(response) = router.clone().oneshot(request).await;
                let (head, body) = response.into_parts();
                let body = to_bytes(body, PushResponse::BODY_BYTES_MAX).await;
                let body = body.map_err(|error| failed(&error))?.into();
                Ok(PushResponse { status: head.status, headers: head.headers, body })
            }
        }
    }
}

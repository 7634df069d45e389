//! The distributor role: its construction, its in-process handle and its routes.

use std::sync::Arc;
use std::time::Duration;

use axum::Router as AxumRouter;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::post;
use bytes::Bytes;
use clew_bucket::Bucket;
use clew_model::TenantId;
use clew_model::otlp::Signal;
use clew_proto::metastore::v1::TenantRefusals;
use clew_runtime::{Deps, ServiceError, StopToken};
use futures::future::BoxFuture;

use crate::admission::{AdmissionController, AdmissionLimits};
use crate::combine::RequestCombiner;
use crate::config::{DistributorBuildError, DistributorConfig};
use crate::content_encoding::ContentEncoding;
use crate::context::{IngestContext, SignalPipeline};
use crate::error::PushError;
use crate::http::{self, cors};
use crate::metrics::IngestMetrics;
use crate::push::{BodyFormat, PushOutcome, PushRequest};
use crate::rate::RateLimiter;
use crate::rate_unit::RateUnit;
use crate::redaction::RedactionSource;
use crate::ring_cache::RingCache;
use crate::router::WriteRouter;
use crate::{grpc, misdirected};

const DELETION_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// What the distributor needs of the rest of the process.
pub struct DistributorDeps {
    /// The shard map and the shards' leaders.
    pub router: Arc<dyn WriteRouter>,
    /// For payloads. Spans are accepted even if it cannot be used.
    pub bucket: Bucket,
    /// Whether the header `X-Scope-OrgID` names the tenant. Otherwise there is one tenant.
    pub multitenancy_enabled: bool,
}

/// The role that accepts spans. It only has caches, so any number of them can run side by side.
pub struct Distributor {
    ingest: Arc<IngestContext>,
}

/// A cheap handle for pushing spans.
#[derive(Clone)]
pub struct DistributorHandle {
    pub(crate) ingest: Arc<IngestContext>,
}

impl DistributorConfig {
    /// Builds the distributor. `deps.tasks` decompresses, checks and packs large requests, so it
    /// should not share its limit with work that takes seconds.
    ///
    /// # Errors
    /// [`DistributorBuildError`] naming the setting that is not allowed.
    pub fn build(
        self,
        deps: Deps,
        parts: DistributorDeps,
    ) -> Result<Distributor, DistributorBuildError> {
        self.validate()?;
        let metrics = IngestMetrics::new(&deps.metrics);
        let pipeline = |bytes_max, request_bytes_max: usize, unit, gauge| {
            let limits = AdmissionLimits {
                requests_max: self.requests_in_flight_max,
                bytes_max,
                wait_max: self.queue_wait_max.0,
                retry_after: self.retry_after.0,
            };
            let mut scan_limits = self.scan_limits();
            scan_limits.request_bytes_max = scan_limits.request_bytes_max.min(request_bytes_max);
            SignalPipeline {
                admission: AdmissionController::new(limits, deps.clock.clone(), gauge),
                body_bytes_max: self.body_bytes_max.as_usize().min(request_bytes_max),
                scan_limits,
                byte_rates: RateLimiter::new(unit),
                combiner: RequestCombiner::default(),
            }
        };
        let ingest = IngestContext {
            redaction: RedactionSource::new(
                &self.redaction,
                parts.multitenancy_enabled,
                &deps.metrics,
            )?,
            severity_min: self.logs.parse_severity_min()?,
            filtered_logs: Default::default(),
            types: Default::default(),
            warnings: clew_runtime::RateLimitedLog::new(&deps.clock),
            traces: pipeline(
                self.bytes_in_flight_max.0,
                usize::MAX,
                RateUnit::Bytes,
                metrics.inflight_bytes.clone(),
            ),
            logs: pipeline(
                self.logs.bytes_in_flight_max.0,
                self.logs.request_bytes_max(),
                RateUnit::LogBytes,
                metrics.log_inflight_bytes.clone(),
            ),
            multitenancy_enabled: parts.multitenancy_enabled,
            deps,
            router: parts.router,
            bucket: parts.bucket,
            payloads: Default::default(),
            metrics,
            refusals: Default::default(),
            span_rates: RateLimiter::new(RateUnit::Spans),
            rings: RingCache::default(),
            config: self,
        };
        Ok(Distributor { ingest: Arc::new(ingest) })
    }
}

impl Distributor {
    /// Reloads the redaction rules when their file changes, and keeps deleted names out of metrics,
    /// until `stop`.
    pub fn run(&self, stop: StopToken) -> BoxFuture<'static, ()> {
        let ingest = self.ingest.clone();
        Box::pin(async move {
            let clock = &ingest.deps.clock;
            let follow_deletions = async {
                while stop.run_until_stopped(clock.sleep(DELETION_POLL_INTERVAL)).await.is_some() {
                    ingest.metrics.follow_deletions(&*ingest.router);
                }
            };
            futures::join!(ingest.redaction.watch(clock, &stop), follow_deletions);
        })
    }

    /// A handle for pushing spans from this process.
    pub fn handle(&self) -> DistributorHandle {
        DistributorHandle { ingest: self.ingest.clone() }
    }

    /// OTLP over gRPC and HTTP. Both ports serve both protocols, distinguished by path and content
    /// type, because senders often confuse the ports.
    pub fn router(&self) -> AxumRouter {
        let origins = &self.ingest.config.cors_origins;
        let mut router = AxumRouter::new();
        for signal in [Signal::Traces, Signal::Logs] {
            let over_http = post(move |ingest, request| http::export(signal, ingest, request));
            let over_grpc = post(move |ingest, request| export_if_grpc(signal, ingest, request));
            router = router
                .route(
                    signal.path(),
                    cors::restrict(over_http.fallback(misdirected::refuse_method), origins),
                )
                .route(grpc::path(signal), cors::restrict(over_grpc, origins));
        }
        router.fallback(misdirected::refuse).with_state(self.ingest.clone())
    }
}

/// Handles the path of the gRPC call, where any other content type is misdirected.
async fn export_if_grpc(
    signal: Signal,
    ingest: State<Arc<IngestContext>>,
    request: Request,
) -> Response {
    if grpc::is_grpc(request.headers()) {
        grpc::export(signal, ingest, request).await
    } else {
        misdirected::refuse(ingest, request).await
    }
}

impl DistributorHandle {
    /// Ingests an encoded `ExportTraceServiceRequest` (or `TracesData`). When this returns, every
    /// accepted span is durable and visible to queries. `deadline` is on the monotonic clock of
    /// `Deps`; after it, the append continues, but its outcome is unknown.
    ///
    /// # Errors
    /// A [`ServiceError`] of kind `Invalid` for a permanent failure, `Overloaded` or `Unavailable`
    /// with a retry hint for a transient one, `Cancelled` when the deadline passes. After an error,
    /// some spans may be stored; sending all of them again is safe.
    pub async fn push(
        &self,
        tenant: &TenantId,
        body: Bytes,
        deadline: Option<Duration>,
    ) -> Result<PushOutcome, ServiceError> {
        let push = async {
            let permit = self.ingest.traces.admission.admit_complete(body.len())?;
            let (coding, format) =
                (ContentEncoding::Identity, BodyFormat::Protobuf(Signal::Traces));
            let (tenant, raw) = (tenant.clone(), body);
            self.ingest.ingest(PushRequest { tenant, raw, coding, format, deadline, permit }).await
        };
        push.await.map_err(|refusal: PushError| {
            self.ingest.record_refused_export(Signal::Traces, Some(tenant), &refusal);
            ServiceError::from(refusal)
        })
    }

    /// The tenants whose spans were lately refused because of a limit or a failure of Clew.
    pub fn recent_refusals(&self) -> Vec<TenantRefusals> {
        self.ingest.refusals.report(self.ingest.deps.clock.monotonic())
    }
}

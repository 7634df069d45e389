//! The distributor role: its construction, its in-process handle and its routes.

use std::sync::Arc;
use std::time::Duration;

use axum::Router as AxumRouter;
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::Response;
use axum::routing::post;
use bytes::Bytes;
use clew_model::TenantId;
use clew_runtime::{Deps, ServiceError, StopToken};

use crate::admission::{AdmissionController, AdmissionLimits};
use crate::combine::RequestCombiner;
use crate::config::{DistributorBuildError, DistributorConfig};
use crate::content_encoding::ContentEncoding;
use crate::context::IngestContext;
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

/// What the distributor needs of the rest of the process.
pub struct DistributorDeps {
    /// The shard map and the shards' leaders.
    pub router: Arc<dyn WriteRouter>,
    /// Whether the header `X-Scope-OrgID` names the tenant. Otherwise there is one tenant.
    pub multitenancy_enabled: bool,
}

/// The role that accepts spans. It has no state, so any number of them can run side by side.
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
        let limits = AdmissionLimits {
            requests_max: self.requests_in_flight_max,
            bytes_max: self.bytes_in_flight_max.0,
            wait_max: self.queue_wait_max.0,
            retry_after: self.retry_after.0,
        };
        let admission =
            AdmissionController::new(limits, deps.clock.clone(), metrics.inflight_bytes.clone());
        let ingest = IngestContext {
            redaction: RedactionSource::new(&self.redaction, &deps.metrics)?,
            scan_limits: self.scan_limits(),
            multitenancy_enabled: parts.multitenancy_enabled,
            deps,
            router: parts.router,
            admission,
            metrics,
            byte_rates: RateLimiter::new(RateUnit::Bytes),
            span_rates: RateLimiter::new(RateUnit::Spans),
            rings: RingCache::default(),
            combiner: RequestCombiner::default(),
            config: self,
        };
        Ok(Distributor { ingest: Arc::new(ingest) })
    }
}

impl Distributor {
    /// Reloads the redaction rules when their file changes, until `stop`.
    pub fn watch_redaction_rules(
        &self,
        stop: StopToken,
    ) -> impl Future<Output = ()> + Send + 'static {
        let ingest = self.ingest.clone();
        async move { ingest.redaction.watch(&ingest.deps.clock, &stop).await }
    }

    /// A handle for pushing spans from this process.
    pub fn handle(&self) -> DistributorHandle {
        DistributorHandle { ingest: self.ingest.clone() }
    }

    /// OTLP over gRPC and HTTP. Both ports serve both protocols, distinguished by path and content
    /// type, because senders often confuse the ports.
    pub fn router(&self) -> AxumRouter {
        let cors = cors::layer(&self.ingest.config.cors_origins);
        AxumRouter::new()
            .route(http::PATH, post(http::export).fallback(misdirected::refuse_method).layer(cors))
            .route(grpc::PATH, post(export_if_grpc))
            .fallback(misdirected::refuse)
            .with_state(self.ingest.clone())
    }
}

/// Handles the path of the gRPC call, where any other content type is misdirected.
async fn export_if_grpc(ingest: State<Arc<IngestContext>>, request: Request) -> Response {
    if request.headers().get(CONTENT_TYPE).is_some_and(grpc::is_grpc) {
        grpc::export(ingest, request).await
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
        let pushed = self.accept(tenant, body, deadline).await;
        pushed.map_err(|refusal| {
            self.ingest.metrics.record_refused(Some(tenant), refusal.reason());
            ServiceError::from(refusal)
        })
    }

    async fn accept(
        &self,
        tenant: &TenantId,
        raw: Bytes,
        deadline: Option<Duration>,
    ) -> Result<PushOutcome, PushError> {
        let permit = self.ingest.admission.admit_complete(raw.len())?;
        let (tenant, coding, format) =
            (tenant.clone(), ContentEncoding::Identity, BodyFormat::Protobuf);
        self.ingest.ingest(PushRequest { tenant, raw, coding, format, deadline, permit }).await
    }
}

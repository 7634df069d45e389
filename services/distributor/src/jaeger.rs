//! Jaeger's protocols for spans: gRPC, Thrift over HTTP, and Thrift in datagrams.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::post;
use bytes::Bytes;
use clew_jaeger::{JaegerError, datagram_to_otlp, protobuf_to_otlp, thrift_to_otlp};
use clew_model::TenantId;
use clew_model::otlp::Signal;

use crate::content_encoding::ContentEncoding;
use crate::context::IngestContext;
use crate::error::PushError;
use crate::http::{accept_translated, cors, has_media_type, quote_content_type};
use crate::push::{BodyFormat, PushRequest};
use crate::translator::SpanTranslator;
use crate::{Distributor, DistributorHandle, grpc};

const GRPC_PATH: &str = "/jaeger.api_v2.CollectorService/PostSpans";
const HTTP_PATH: &str = "/api/traces";
const THRIFT_TYPES: [&str; 2] = ["application/x-thrift", "application/vnd.apache.thrift.binary"];

const GRPC: SpanTranslator = SpanTranslator {
    protocol: "jaeger_grpc",
    is_text: false,
    translate: |body, bytes_max| protobuf_to_otlp(body, bytes_max).map_err(to_refusal),
};

const THRIFT_HTTP: SpanTranslator = SpanTranslator {
    protocol: "jaeger_thrift_http",
    is_text: false,
    translate: |body, bytes_max| thrift_to_otlp(body, bytes_max).map_err(to_refusal),
};

const THRIFT_UDP: SpanTranslator = SpanTranslator {
    protocol: "jaeger_thrift_udp",
    is_text: false,
    translate: |body, bytes_max| datagram_to_otlp(body, bytes_max).map_err(to_refusal),
};

impl Distributor {
    /// The routes of Jaeger's collector: gRPC, and Thrift over HTTP.
    pub fn jaeger_router(&self) -> Router {
        let ingest = self.handle().ingest;
        let origins = &ingest.config.cors_origins;
        Router::new()
            .route(HTTP_PATH, cors::restrict(post(post_thrift).fallback(refuse), origins))
            .route(GRPC_PATH, cors::restrict(post(post_spans), origins))
            .fallback(refuse)
            .with_state(ingest)
    }
}

impl DistributorHandle {
    /// Admits a datagram of the Jaeger agent protocol. Returns a future that ingests it, or `None` if
    /// the distributor is too busy. The sender gets no response, so only metrics show a refusal.
    pub fn admit_jaeger_datagram(
        &self,
        tenant: &TenantId,
        raw: Bytes,
    ) -> Option<impl Future<Output = ()> + Send + use<>> {
        let (ingest, tenant) = (self.ingest.clone(), tenant.clone());
        let started = ingest.deps.clock.monotonic();
        let admitted = ingest.traces.admission.admit_complete(raw.len());
        let permit = admitted
            .inspect_err(|refusal| record_datagram(&ingest, &tenant, started, Some(refusal)))
            .ok()?;
        let (coding, format) = (ContentEncoding::Identity, BodyFormat::Translated(THRIFT_UDP));
        let request =
            PushRequest { tenant: tenant.clone(), raw, coding, format, deadline: None, permit };
        Some(async move {
            let refusal = ingest.ingest(request).await.err();
            record_datagram(&ingest, &tenant, started, refusal.as_ref());
        })
    }
}

/// Counts a datagram under the code that a gRPC call would get.
fn record_datagram(
    ingest: &IngestContext,
    tenant: &TenantId,
    started: Duration,
    refusal: Option<&PushError>,
) {
    if let Some(refusal) = refusal {
        ingest.record_refused_export(Signal::Traces, Some(tenant), refusal);
    }
    let code = refusal.map_or(tonic::Code::Ok, PushError::grpc_code);
    let elapsed = ingest.deps.clock.monotonic() - started;
    ingest.metrics.record_request(THRIFT_UDP.protocol, &format!("{code:?}"), elapsed);
}

async fn post_thrift(State(ingest): State<Arc<IngestContext>>, request: Request) -> Response {
    let translator = match has_media_type(request.headers(), &THRIFT_TYPES) {
        true => Ok(THRIFT_HTTP),
        false => Err(PushError::NotThrift(quote_content_type(request.headers()))),
    };
    accept_translated(&ingest, request, translator).await
}

async fn post_spans(ingest: State<Arc<IngestContext>>, request: Request) -> Response {
    if !grpc::is_grpc(request.headers()) {
        return refuse(ingest, request).await;
    }
    // `PostSpansResponse` has no fields, so it cannot tell about rejected spans.
    let format = BodyFormat::Translated(GRPC);
    grpc::receive(&ingest, request, GRPC.protocol, format, |_| Vec::new()).await
}

/// Tells the sender of any other request what this port is for.
async fn refuse(State(ingest): State<Arc<IngestContext>>, request: Request) -> Response {
    let refusal = PushError::NotJaeger;
    if grpc::is_grpc(request.headers()) {
        ingest.metrics.record_refused(None, refusal.reason());
        return grpc::error_response(&refusal);
    }
    accept_translated(&ingest, request, Err(refusal)).await
}

fn to_refusal(error: JaegerError) -> PushError {
    match error {
        JaegerError::TooLarge { bytes_max } => PushError::TooLarge { form: "as OTLP", bytes_max },
        malformed => PushError::Untranslatable(malformed.to_string()),
    }
}

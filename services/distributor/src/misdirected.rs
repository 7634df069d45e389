//! Requests that match no route: other signals, protocols or paths. They are refused in a form
//! that their sender understands, with a hint where to send them, so that nobody takes the mistake
//! for a success.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use clew_model::otlp::Signal;
use http::{Request, Response};

use crate::body::IncomingBody;
use crate::context::IngestContext;
use crate::error::PushError;
use crate::grpc;
use crate::http::{error_response, parse_content_type};

/// The signals of OTLP that are not stored, as paths name them.
const OTHER_SIGNALS: [&str; 2] = ["metrics", "profiles"];

/// Refuses a request that matches no route of an OTLP port.
pub(crate) async fn refuse(
    State(ingest): State<Arc<IngestContext>>,
    request: Request<Body>,
) -> Response<Body> {
    let refusal = error_for_path(request.uri().path());
    reject(&ingest, request, &refusal).await
}

/// Refuses a request to a path for exports with another method than POST.
pub(crate) async fn refuse_method(
    State(ingest): State<Arc<IngestContext>>,
    request: Request<Body>,
) -> Response<Body> {
    reject(&ingest, request, &PushError::NotPost).await
}

async fn reject(
    ingest: &IngestContext,
    request: Request<Body>,
    refusal: &PushError,
) -> Response<Body> {
    let (head, body) = request.into_parts();
    ingest.metrics.record_refused(None, refusal.reason());
    let response = match grpc::is_grpc(&head.headers) {
        true => grpc::error_response(refusal),
        false => error_response(parse_content_type(Signal::Traces, &head.headers).ok(), refusal),
    };
    IncomingBody::new(&head, body).drain(&ingest.deps.clock).await;
    ingest.metrics.requests.with_label_values(&["other", response.status().as_str()]).inc();
    response
}

/// `/v1/metrics` over HTTP, `/opentelemetry.proto.collector.metrics.v1.MetricsService/Export` over
/// gRPC.
fn error_for_path(path: &str) -> PushError {
    let names = |signal: &&str| path.split(['/', '.']).any(|part| part == *signal);
    match OTHER_SIGNALS.iter().find(|signal| names(signal)) {
        Some(signal) => PushError::OtherSignal(signal),
        None => PushError::NotOtlp,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_signals_are_told_by_their_paths() {
        for (path, signal) in [
            ("/v1/metrics", Some("metrics")),
            ("/v1development/profiles", Some("profiles")),
            ("/opentelemetry.proto.collector.metrics.v1.MetricsService/Export", Some("metrics")),
            ("/", None),
            ("/api/v2/spans", None),
            ("/v1/metricsx", None),
        ] {
            let expected = signal.map_or(PushError::NotOtlp, PushError::OtherSignal);
            assert_eq!(error_for_path(path), expected, "{path}");
        }
    }
}

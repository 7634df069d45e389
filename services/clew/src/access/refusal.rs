//! The response to a refused request, in a form that its sender understands.

use std::time::Duration;

use axum::body::Body;
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, Version};
use axum::response::{IntoResponse, Response};
use clew_access::AccessDenial;
use clew_model::wire::{put_bytes_field, put_varint_field};
use clew_runtime::Clock;
use clew_runtime::error::retry_info_details;
use clew_wiring::is_grpc;
use futures::StreamExt as _;
use serde_json::json;
use tonic::Code;

use super::port::PortKind;

/// The `WWW-Authenticate` challenges. `Basic` makes browsers prompt the user.
const CHALLENGES: [&str; 2] = ["Basic realm=\"Clew\", charset=\"UTF-8\"", "Bearer realm=\"Clew\""];

/// How much of a body is read, and for how long, so that its sender also reads the response.
const DRAINED_MAX: usize = 32 << 20;
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Refuses the request. `challenge` replaces the usual ones, because some clients only read the
/// first.
pub(super) async fn denial_response(
    port: PortKind,
    denial: &AccessDenial,
    challenge: Option<HeaderValue>,
    (head, body): (Parts, Body),
    clock: &Clock,
) -> Response {
    let (status, text) = (denial.status(), denial.to_string());
    let code = match status {
        StatusCode::FORBIDDEN => Code::PermissionDenied,
        StatusCode::SERVICE_UNAVAILABLE => Code::Unavailable,
        _ => Code::Unauthenticated,
    };
    if is_grpc(&head.headers) {
        let wait = denial.retry_after().map(|wait| retry_info_details(code, &text, wait));
        let details = wait.unwrap_or_default().into();
        return tonic::Status::with_details(code, text, details).into_http();
    }
    // Over HTTP/2, the response is read whatever becomes of the body.
    if head.version < Version::HTTP_2 {
        clock.timeout(DRAIN_TIMEOUT, drain(body)).await;
    }
    let sent = head.headers.get(CONTENT_TYPE).and_then(|sent| sent.to_str().ok());
    let mut response = match (port, sent.unwrap_or_default()) {
        // OTLP has errors in the encoding of the request.
        (PortKind::Otlp, "application/x-protobuf") => {
            let mut message = Vec::new();
            put_varint_field(&mut message, 1, u64::from(code as i32 as u32));
            put_bytes_field(&mut message, 2, text.as_bytes());
            (status, [(CONTENT_TYPE, "application/x-protobuf")], message).into_response()
        }
        (PortKind::Otlp, "application/json") => {
            let message = json!({ "code": code as i32, "message": text }).to_string();
            (status, [(CONTENT_TYPE, "application/json")], message).into_response()
        }
        _ => (status, format!("{text}\n")).into_response(),
    };
    if let Some(wait) = denial.retry_after() {
        let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    if status == StatusCode::UNAUTHORIZED {
        // The web UI asks for the admin token itself, and can say where it is.
        let skipped = usize::from(matches!(denial, AccessDenial::NeedsAdminToken { .. }));
        let usual = || CHALLENGES.map(HeaderValue::from_static)[skipped..].to_vec();
        for challenge in challenge.map_or_else(usual, |only| vec![only]) {
            response.headers_mut().append(WWW_AUTHENTICATE, challenge);
        }
    }
    response
}

async fn drain(body: Body) {
    let (mut chunks, mut read) = (body.into_data_stream(), 0);
    while let Some(Ok(chunk)) = chunks.next().await {
        read += chunk.len();
        if read > DRAINED_MAX {
            return;
        }
    }
}

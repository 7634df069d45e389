//! gRPC answers every request with status 200, and only its own clients read the headers that say
//! what is wrong. Others would take the response for a success.

use axum::body::Body;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use clew_wiring::is_grpc;

/// The response to a request of either kind. A gRPC response to another kind of request becomes a
/// refusal.
pub(crate) fn error_response(request_is_grpc: bool, response: Response<Body>) -> Response<Body> {
    if !request_is_grpc && is_grpc(response.headers()) {
        let text = "this path is for gRPC: content type application/grpc\n";
        return (StatusCode::UNSUPPORTED_MEDIA_TYPE, text).into_response();
    }
    response
}

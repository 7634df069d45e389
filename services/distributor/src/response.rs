//! The bodies of responses: `ExportTraceServiceResponse` (opentelemetry-proto,
//! `collector/trace/v1/trace_service.proto`) and `google.rpc.Status`, in both encodings.

use clew_model::otlp::Signal;
use clew_model::wire::{put_bytes_field, put_varint_field};
use clew_runtime::error::retry_info_details;
use serde_json::{Value, json};
use tonic::Code;

use crate::error::{PushError, shorten};
use crate::push::PushOutcome;

/// The longest message about rejected spans, in bytes: it quotes from the request.
const MESSAGE_BYTES_MAX: usize = 4_096;

/// The protobuf response to an accepted request. A `partial_success` without rejected spans is a
/// warning, so it is left out if there is nothing to say.
pub(crate) fn success_protobuf(outcome: &PushOutcome) -> Vec<u8> {
    let mut out = Vec::new();
    if let Some(message) = message(outcome) {
        let mut partial = Vec::new();
        put_varint_field(&mut partial, 1, outcome.rejected.total());
        put_bytes_field(&mut partial, 2, message.as_bytes());
        put_bytes_field(&mut out, 1, &partial);
    }
    out
}

/// The JSON response to an accepted request.
pub(crate) fn success_json(outcome: &PushOutcome) -> Value {
    let Some(message) = message(outcome) else { return json!({}) };
    let rejected = outcome.rejected.total().to_string();
    let field = match outcome.signal {
        Signal::Traces => "rejectedSpans",
        Signal::Logs => "rejectedLogRecords",
    };
    json!({ "partialSuccess": { field: rejected, "errorMessage": message } })
}

/// What the client should know about an accepted request.
pub(crate) fn message(outcome: &PushOutcome) -> Option<String> {
    let rejected =
        (!outcome.rejected.is_empty()).then(|| outcome.rejected.message_about(outcome.signal));
    let parts: Vec<String> =
        rejected.into_iter().chain(outcome.ignored.warning(outcome.signal)).collect();
    (!parts.is_empty()).then(|| shorten(parts.join("; "), MESSAGE_BYTES_MAX))
}

/// The `google.rpc.Status` of a refusal; with a `RetryInfo` if it can be sent again.
pub(crate) fn status_protobuf(refusal: &PushError) -> Vec<u8> {
    let (code, message) = (refusal.grpc_code(), refusal.message());
    if let Some(delay) = refusal.retry_after() {
        return retry_info_details(code, &message, delay);
    }
    let mut out = Vec::new();
    put_varint_field(&mut out, 1, number(code).unsigned_abs().into());
    put_bytes_field(&mut out, 2, message.as_bytes());
    out
}

/// The same in protobuf's JSON mapping.
pub(crate) fn status_json(refusal: &PushError) -> Value {
    let mut status = json!({ "code": number(refusal.grpc_code()), "message": refusal.message() });
    if let Some(delay) = refusal.retry_after() {
        let delay = format!("{}.{:09}s", delay.as_secs(), delay.subsec_nanos());
        let info = "type.googleapis.com/google.rpc.RetryInfo";
        status["details"] = json!([{ "@type": info, "retryDelay": delay }]);
    }
    status
}

fn number(code: Code) -> i32 {
    code as i32
}

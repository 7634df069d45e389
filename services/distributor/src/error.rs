//! Why a request was refused, and the only mapping from these errors to HTTP and gRPC codes.
//!
//! OTLP clients drop data if an error is not retryable, and send it again if it is, so the code
//! decides whether data is lost. Retryable over HTTP are 429, 502, 503 and 504; over gRPC
//! `UNAVAILABLE`, `RESOURCE_EXHAUSTED` with `RetryInfo`, and also `OUT_OF_RANGE`, `DATA_LOSS`,
//! `ABORTED`, `CANCELLED` and `DEADLINE_EXCEEDED`. So a body that is too large is
//! `INVALID_ARGUMENT` here, not `OUT_OF_RANGE` or `RESOURCE_EXHAUSTED` as in other servers.

use std::time::Duration;

use clew_model::text::truncate_bytes;
use clew_model::{ErrorKind, ModelError, TenantError};
use clew_runtime::ServiceError;
use clew_runtime::error::{grpc_code, http_status};
use clew_runtime::tasks::TaskError;
use http::StatusCode;
use tonic::Code;

use crate::content_encoding::ContentEncoding;
use crate::rate_unit::RateUnit;

/// The longest message sent to a client, in bytes; parts of it may come from the client.
const MESSAGE_BYTES_MAX: usize = 1_024;

/// Why a request was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PushError {
    /// The tenant is missing or invalid.
    #[error(transparent)]
    Tenant(#[from] TenantError),
    /// The body is not an OTLP request.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// The body is not a valid message of Jaeger or Zipkin.
    #[error("{0}")]
    Untranslatable(String),
    /// The body is larger than allowed.
    #[error("the request body is too large {form}: more than {bytes_max} bytes")]
    TooLarge {
        /// `as sent`, `after decompression` or `as OTLP`.
        form: &'static str,
        /// The limit in bytes.
        bytes_max: usize,
    },
    /// The body cannot be decompressed.
    #[error("the request body is not valid {coding}: {message}")]
    Coding {
        /// Name of the content coding.
        coding: &'static str,
        /// The decompressor's message.
        message: String,
    },
    /// The request has more spans than allowed.
    #[error("the request has too many spans: {spans}, the limit is {spans_max}")]
    TooManySpans { spans: u64, spans_max: usize },
    /// The connection failed within the body.
    #[error("the request body is incomplete: {0}")]
    BrokenBody(String),
    /// Decompression would take too much memory.
    #[error(
        "the zstd window of the request body is too large: {bytes} bytes, the limit is \
         {bytes_max}. Use a lower compression level, without long mode"
    )]
    ZstdWindow { bytes: u64, bytes_max: u64 },
    /// The body took too long.
    #[error("the request body arrives too slowly, try again later")]
    SlowBody { retry_after: Duration },
    /// The upload was evicted to free memory.
    #[error("the request was dropped to make room for others, try again later")]
    Evicted { retry_after: Duration },
    /// The gRPC framing of the body is wrong.
    #[error("the gRPC message is malformed: {0}")]
    Framing(&'static str),
    /// The client uses a compression that is not offered.
    #[error("unsupported compression {0}: use one of {offered}", offered = ContentEncoding::OFFERED)]
    UnknownCoding(String),
    /// The body is of another content type.
    #[error("unsupported content type {0}: use application/x-protobuf or application/json")]
    UnknownType(String),
    /// A signal of OTLP that is never stored.
    #[error("this server only stores traces and their logs: send {0} elsewhere{advice}", advice = other_signal_advice(.0))]
    OtherSignal(&'static str),
    /// Logs are turned off.
    #[error(
        "this server only stores traces: to keep their logs, check the redaction rules and set \
         distributor.logs.enabled=true"
    )]
    LogsDisabled,
    /// The request is not for an OTLP route.
    #[error(
        "this port only accepts OTLP, over gRPC or HTTP (POST /v1/traces or /v1/logs): send \
         queries to the API port, 3200 by default"
    )]
    NotOtlp,
    /// The request is not for a route of Jaeger's collector.
    #[error(
        "this port only accepts Jaeger's spans, over gRPC or as Thrift (POST /api/traces): by \
         default, OTLP goes to port 4317 or 4318, and Jaeger's queries to 16686"
    )]
    NotJaeger,
    /// The request is not for the route of Zipkin's spans.
    #[error("this port only accepts spans of Zipkin's API v2: send them with POST /api/v2/spans")]
    NotZipkin,
    /// A body for Jaeger's collector is of another content type.
    #[error("unsupported content type {0}: use application/x-thrift")]
    NotThrift(String),
    /// The method is not POST.
    #[error("send spans with POST /v1/traces, and logs with POST /v1/logs")]
    NotPost,
    /// A limit on requests or bytes in flight is reached.
    #[error("too many {what} in progress, try again later: the limit is {max}")]
    Busy {
        /// `requests` or `bytes`.
        what: &'static str,
        max: u64,
        retry_after: Duration,
    },
    /// The tenant exceeds its rate limit.
    #[error(
        "RATE_LIMITED: ingestion rate limit exceeded, limit {rate} {unit}/s, burst {burst} {unit}, \
         request {requested} {unit}"
    )]
    RateLimited {
        unit: RateUnit,
        /// The limit per second.
        rate: u64,
        burst: u64,
        /// The size of this request.
        requested: u64,
        /// When the request will fit.
        retry_after: Duration,
    },
    /// A shard applies backpressure.
    #[error("a shard is overloaded, try again later: {message}")]
    Overloaded { message: String, retry_after: Duration },
    /// Some spans could not be stored now. Others may have been; sending all again is safe.
    #[error("the spans could not be stored, try again later: {message}")]
    Unavailable {
        /// A stable label for metrics.
        reason: &'static str,
        message: String,
        retry_after: Duration,
    },
    /// The client's own deadline passed; whether the spans were stored is unknown.
    #[error("the deadline passed before the spans were acknowledged")]
    Deadline,
    /// A bug in Clew.
    #[error("internal error: {0}")]
    Internal(String),
}

/// SDKs export metrics to the same endpoint as traces, unless they are told not to.
fn other_signal_advice(signal: &str) -> &'static str {
    if signal == "metrics" { ", or turn them off with OTEL_METRICS_EXPORTER=none" } else { "" }
}

impl PushError {
    /// What the client should do about it.
    pub(crate) const fn kind(&self) -> ErrorKind {
        match self {
            PushError::Model(error) => error.kind(),
            PushError::Tenant(_)
            | PushError::TooLarge { .. }
            | PushError::Coding { .. }
            | PushError::ZstdWindow { .. }
            | PushError::OtherSignal(_)
            | PushError::LogsDisabled
            | PushError::NotOtlp
            | PushError::NotJaeger
            | PushError::NotZipkin
            | PushError::NotThrift(_)
            | PushError::Untranslatable(_)
            | PushError::NotPost
            | PushError::TooManySpans { .. }
            | PushError::BrokenBody(_)
            | PushError::Framing(_)
            | PushError::UnknownCoding(_)
            | PushError::UnknownType(_) => ErrorKind::Invalid,
            PushError::Busy { .. }
            | PushError::Evicted { .. }
            | PushError::RateLimited { .. }
            | PushError::Overloaded { .. } => ErrorKind::Overloaded,
            PushError::Unavailable { .. } | PushError::SlowBody { .. } => ErrorKind::Unavailable,
            PushError::Deadline => ErrorKind::Cancelled,
            PushError::Internal(_) => ErrorKind::Internal,
        }
    }

    /// Whether a healthy Clew with room to spare would have refused the request, too.
    pub(crate) const fn is_caused_by_sender(&self) -> bool {
        matches!(self.kind(), ErrorKind::Invalid)
            || matches!(self, PushError::SlowBody { .. } | PushError::Model(_))
    }

    /// A stable identifier for metrics and clients.
    pub(crate) const fn reason(&self) -> &'static str {
        match self {
            PushError::Tenant(TenantError::Missing) => "no_tenant",
            PushError::Tenant(_) => "bad_tenant",
            PushError::Model(ModelError::TooLarge { .. }) | PushError::TooLarge { .. } => {
                "too_large"
            }
            PushError::Model(_) | PushError::Untranslatable(_) => "malformed_request",
            PushError::Coding { .. } => "malformed_compression",
            PushError::TooManySpans { .. } => "too_many_spans",
            PushError::BrokenBody(_) => "broken_body",
            PushError::ZstdWindow { .. } => "zstd_window",
            PushError::SlowBody { .. } => "slow_body",
            PushError::Evicted { .. } => "body_given_up",
            PushError::OtherSignal(_) | PushError::LogsDisabled => "other_signal",
            PushError::NotOtlp | PushError::NotPost => "not_otlp",
            PushError::NotJaeger => "not_jaeger",
            PushError::NotZipkin => "not_zipkin",
            PushError::Framing(_) => "malformed_frame",
            PushError::UnknownCoding(_) => "unknown_compression",
            PushError::UnknownType(_) | PushError::NotThrift(_) => "unknown_content_type",
            PushError::Busy { .. } => "busy",
            PushError::RateLimited { unit: RateUnit::Bytes | RateUnit::LogBytes, .. } => {
                "rate_limited"
            }
            PushError::RateLimited { unit: RateUnit::Spans, .. } => "span_rate_limited",
            PushError::Overloaded { .. } => "shard_overloaded",
            PushError::Unavailable { reason, .. } => reason,
            PushError::Deadline => "deadline_exceeded",
            PushError::Internal(_) => "internal",
        }
    }

    /// The retry hint of a transient error.
    pub(crate) const fn retry_after(&self) -> Option<Duration> {
        match self {
            PushError::Busy { retry_after, .. }
            | PushError::SlowBody { retry_after }
            | PushError::Evicted { retry_after }
            | PushError::RateLimited { retry_after, .. }
            | PushError::Overloaded { retry_after, .. }
            | PushError::Unavailable { retry_after, .. } => Some(*retry_after),
            _ => None,
        }
    }

    pub(crate) fn http_status(&self) -> StatusCode {
        match self {
            PushError::Tenant(TenantError::Missing) => StatusCode::UNAUTHORIZED,
            PushError::Model(ModelError::TooLarge { .. }) | PushError::TooLarge { .. } => {
                StatusCode::PAYLOAD_TOO_LARGE
            }
            PushError::UnknownCoding(_) | PushError::UnknownType(_) | PushError::NotThrift(_) => {
                StatusCode::UNSUPPORTED_MEDIA_TYPE
            }
            PushError::OtherSignal(_)
            | PushError::LogsDisabled
            | PushError::NotOtlp
            | PushError::NotJaeger
            | PushError::NotZipkin => StatusCode::NOT_FOUND,
            PushError::NotPost => StatusCode::METHOD_NOT_ALLOWED,
            PushError::Deadline => StatusCode::GATEWAY_TIMEOUT,
            _ => http_status(self.kind()),
        }
    }

    /// The gRPC code, which is also used in the `Status` body of an HTTP response.
    pub(crate) fn grpc_code(&self) -> Code {
        match self {
            PushError::Tenant(TenantError::Missing) => Code::Unauthenticated,
            PushError::UnknownCoding(_)
            | PushError::OtherSignal(_)
            | PushError::LogsDisabled
            | PushError::NotOtlp
            | PushError::NotJaeger
            | PushError::NotZipkin => Code::Unimplemented,
            PushError::Deadline => Code::DeadlineExceeded,
            _ => grpc_code(self.kind()),
        }
    }

    /// The message for the client, truncated to fit into a header.
    pub(crate) fn message(&self) -> String {
        shorten(self.to_string(), MESSAGE_BYTES_MAX)
    }
}

impl From<TaskError> for PushError {
    fn from(error: TaskError) -> PushError {
        PushError::Internal(error.to_string())
    }
}

impl From<PushError> for ServiceError {
    fn from(refusal: PushError) -> ServiceError {
        let error = ServiceError::new(refusal.kind(), refusal.reason(), refusal.message());
        match refusal.retry_after() {
            Some(delay) => error.retry_after(delay),
            None => error,
        }
    }
}

/// Truncates `text` to at most `bytes_max` bytes, including an ellipsis.
pub(crate) fn shorten(mut text: String, bytes_max: usize) -> String {
    const MARK: &str = "…";
    if text.len() > bytes_max {
        let room = bytes_max.saturating_sub(MARK.len());
        text.truncate(truncate_bytes(&text, room).len());
        text.push_str(MARK);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples() -> Vec<PushError> {
        let retry_after = Duration::from_secs(2);
        vec![
            PushError::Tenant(TenantError::Missing),
            PushError::Tenant(TenantError::Several),
            PushError::Model(ModelError::TooLarge { bytes: 2, bytes_max: 1 }),
            PushError::Model(ModelError::Json { message: "x".to_owned(), line: 1, column: 2 }),
            PushError::TooLarge { form: "as sent", bytes_max: 1 },
            PushError::Coding { coding: "gzip", message: "x".to_owned() },
            PushError::TooManySpans { spans: 2, spans_max: 1 },
            PushError::BrokenBody("x".to_owned()),
            PushError::ZstdWindow { bytes: 2, bytes_max: 1 },
            PushError::SlowBody { retry_after },
            PushError::Evicted { retry_after },
            PushError::OtherSignal("metrics"),
            PushError::LogsDisabled,
            PushError::NotOtlp,
            PushError::NotJaeger,
            PushError::NotZipkin,
            PushError::NotThrift("x".to_owned()),
            PushError::Untranslatable("x".to_owned()),
            PushError::NotPost,
            PushError::Framing("x"),
            PushError::UnknownCoding("x".to_owned()),
            PushError::UnknownType("x".to_owned()),
            PushError::Busy { what: "bytes", max: 1, retry_after },
            PushError::RateLimited {
                unit: RateUnit::Bytes,
                rate: 1,
                burst: 1,
                requested: 1,
                retry_after,
            },
            PushError::Overloaded { message: "x".to_owned(), retry_after },
            PushError::Unavailable { reason: "x", message: "x".to_owned(), retry_after },
            PushError::Deadline,
            PushError::Internal("x".to_owned()),
        ]
    }

    /// Whether clients retry over HTTP and over gRPC, according to the OTLP specification.
    fn is_retried(refusal: &PushError) -> (bool, bool) {
        let http = matches!(refusal.http_status().as_u16(), 429 | 502 | 503 | 504);
        let grpc = match refusal.grpc_code() {
            Code::ResourceExhausted => refusal.retry_after().is_some(),
            code => matches!(
                code,
                Code::Cancelled
                    | Code::DeadlineExceeded
                    | Code::Aborted
                    | Code::OutOfRange
                    | Code::Unavailable
                    | Code::DataLoss
            ),
        };
        (http, grpc)
    }

    #[test]
    fn only_transient_errors_get_retryable_codes() {
        for refusal in samples() {
            let expected = match refusal {
                PushError::Deadline => (true, true),
                ref other => (other.kind().is_retryable(), other.kind().is_retryable()),
            };
            assert_eq!(is_retried(&refusal), expected, "{refusal:?}");
            assert_eq!(refusal.retry_after().is_some(), refusal.kind().is_retryable());
        }
    }

    #[test]
    fn long_messages_are_cut_between_characters() {
        let text = shorten("é".repeat(1_000), 1_024);
        assert!(text.len() <= 1_024 && text.ends_with('…'));
        assert_eq!(shorten("short".to_owned(), 1_024), "short");
    }
}

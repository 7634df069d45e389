//! Translates between Jaeger's data model and OTLP.
//!
//! - [`thrift_to_otlp`], [`datagram_to_otlp`], [`protobuf_to_otlp`] and [`json_to_otlp`] turn what
//!   Jaeger's clients send, and what its UI downloads, into an OTLP request.
//! - [`JaegerTrace::from_otlp`] turns a stored trace into the JSON of Jaeger's query API.
//!
//! The mapping is OpenTelemetry's. Where its collector renames or infers something (`hostname`,
//! `jaeger.version`, a status from `http.status_code`), this crate does not, so that tags, logs,
//! references and processes come back as they came.
//!
//! The binary formats are decoded one span at a time, and borrow their strings. No length that a
//! message announces is ever allocated.

mod error;
mod from_otlp;
mod json;
mod model;
mod protobuf;
mod tags;
#[cfg(test)]
mod tests;
mod thrift;
mod to_otlp;

pub use self::error::JaegerError;
pub use self::from_otlp::{JaegerTrace, format_trace_id};
pub use self::json::json_to_otlp;
pub use self::model::ReferenceType;
pub use self::protobuf::protobuf_to_otlp;
pub use self::tags::{NO_SERVICE_NAME, parse_span_kind, span_kind_name};
pub use self::thrift::{datagram_to_otlp, thrift_to_otlp};

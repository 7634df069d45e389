//! Translates between the spans of Zipkin's API v2 and OTLP. This crate is pure.
//!
//! - [`json_to_otlp`] and [`protobuf_to_otlp`] make an OTLP request, one span at a time.
//! - [`write_trace_json`] gives a stored trace back as a list of Zipkin's spans.
//!
//! The mapping is that of the OpenTelemetry specification. What OTLP has no field for is kept in
//! the attributes of [`keys`], so that spans come back as they were sent.

mod annotation;
mod from_otlp;
mod json;
pub mod keys;
mod protobuf;
mod span;
mod to_otlp;

pub use from_otlp::write_trace_json;
pub use json::json_to_otlp;
pub use protobuf::protobuf_to_otlp;
pub use to_otlp::ZipkinError;

#[cfg(test)]
mod tests;

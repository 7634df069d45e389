//! The core data types of Clew: identifiers, tenants, error kinds, spans as OTLP bytes, and the
//! rules for merging the fragments of a trace.
//!
//! This crate is pure: no clock, no I/O, no async runtime. A span stays in the bytes in which it
//! arrived (an encoded `opentelemetry.proto.trace.v1.Span`) and is read through borrowed views, so
//! the write path never builds owned span structs.
//!
//! Invariants:
//! - [`TraceId`] and [`SpanId`] of a stored span are never all zero.
//! - A span's identity is (tenant, trace ID, span ID, kind); [`trace::Trace::merge`] keeps one span
//!   per identity, chosen by a fixed total order, so merging is associative, commutative and
//!   idempotent. Spans from Zipkin may come in parts, which are joined instead.

mod block;
pub mod byte_reader;
pub mod error;
pub mod hash;
pub mod id;
mod injected_bug;
pub mod json_path;
pub mod log_buckets;
pub mod logs;
pub mod otlp;
pub mod semconv;
pub mod tenant;
pub mod text;
pub mod time;
pub mod trace;
pub mod translated;
pub mod utf8;
pub mod wire;

pub use block::{LogBlockMeta, OrphanCheck, TenantBlock};
pub use error::{ErrorKind, ModelError};
pub use id::{IdError, SpanId, TraceId};
pub use injected_bug::is_bug_injected;
pub use tenant::{TENANT_HEADER, TenantError, TenantId};
pub use time::{TimeInterval, TimeRange, UnixNanos};
pub use trace::{Trace, TraceSummary};

//! A trace as a set of spans, each with the resource and scope it was reported under.
//!
//! Merge rules: the identity of a span is its span ID and kind. Of several spans with the same
//! identity, the one that ends last stays, which is the finished one if a span was also sent before
//! it ended. After that, the one with the most content stays, and then the greatest by encoded
//! bytes, resource and scope. This is a total order, so [`Trace::merge`] gives the same trace for
//! the same spans in any order, in any grouping, and any number of times.
//!
//! Spans from Zipkin follow its own rules: see `span_parts`.

mod conflicts;
mod decode;
mod encode;
mod merge;
mod parents;
mod span_parts;
mod summary;
mod unshare;

use std::sync::Arc;

use bytes::Bytes;

pub use self::conflicts::{
    SPAN_ID_CONFLICT, has_conflict, is_conflict, merge_traces_marking_conflicts,
};
pub(crate) use self::encode::{ResourceGroup, ScopeGroup, group_spans};
pub use self::merge::{SpanVersion, is_preferred};
pub use self::parents::{ParentLink, ParentResolver, SpanParent};
pub use self::span_parts::may_be_parts;
pub use self::summary::{RootRank, ServiceStats, TraceSummary};
pub use self::unshare::unshared_ids;
use crate::TraceId;
use crate::translated::zipkin;

/// A resource as it was sent: the encoded `Resource` message and its schema URL.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct ResourceRecord {
    /// The encoded `Resource`; empty when none was sent.
    pub bytes: Bytes,
    /// `ResourceSpans.schema_url`.
    pub schema_url: Arc<str>,
}

/// An instrumentation scope as it was sent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct ScopeRecord {
    /// The encoded `InstrumentationScope`; empty when none was sent.
    pub bytes: Bytes,
    /// `ScopeSpans.schema_url`.
    pub schema_url: Arc<str>,
}

impl ScopeRecord {
    /// Whether its spans were translated from Zipkin's, and so may be parts of spans.
    pub fn is_zipkin(&self) -> bool {
        &*self.schema_url == zipkin::SCHEMA_URL
    }
}

/// An encoded span with its resource and scope.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpanRecord {
    /// The resource that reported it.
    pub resource: Arc<ResourceRecord>,
    /// The scope that reported it.
    pub scope: Arc<ScopeRecord>,
    /// The encoded `Span`.
    pub bytes: Bytes,
}

#[cfg(test)]
impl SpanRecord {
    /// A span without a resource or a scope.
    pub(crate) fn bare(bytes: impl Into<Bytes>) -> SpanRecord {
        SpanRecord { resource: Arc::default(), scope: Arc::default(), bytes: bytes.into() }
    }
}

/// A trace, or the fragment of it that one source holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trace {
    pub id: TraceId,
    pub spans: Vec<SpanRecord>,
}

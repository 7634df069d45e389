//! Validated requests to the root of a query. This is the interface between the HTTP API and the
//! engine.

use std::collections::BTreeMap;

use clew_block::Grid;
use clew_model::{TraceId, UnixNanos};
use clew_traceql::ast::{MetricsExpr, MetricsFunction};

/// A time range, including both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeRange {
    pub(crate) start: UnixNanos,
    pub(crate) end: UnixNanos,
}

impl TimeRange {
    pub(crate) const ALL: TimeRange = TimeRange { start: UnixNanos(0), end: UnixNanos(u64::MAX) };

    /// The time that the steps of a grid cover.
    pub(crate) fn of(grid: Grid) -> TimeRange {
        TimeRange { start: UnixNanos(grid.after().saturating_add(1)), end: UnixNanos(grid.until()) }
    }

    /// Whether the range overlaps the period from `min` to `max`, including both ends.
    pub(crate) fn overlaps(&self, min: UnixNanos, max: UnixNanos) -> bool {
        min <= self.end && self.start <= max
    }

    /// Extends the range by `margin` nanoseconds at both ends.
    pub(crate) fn widened(&self, margin: u64) -> TimeRange {
        TimeRange {
            start: UnixNanos(self.start.0.saturating_sub(margin)),
            end: UnixNanos(self.end.0.saturating_add(margin)),
        }
    }
}

/// A search by query or by tags. With neither, it finds all traces.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct SearchAsk {
    pub(crate) query: String,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) min_duration_nanos: u64,
    /// 0 for none.
    pub(crate) max_duration_nanos: u64,
    pub(crate) range: Option<TimeRange>,
    pub(crate) limit: u32,
    pub(crate) spans_per_spanset: u32,
    /// Whether split traces may be left out if they only match in blocks outside of the range. Then
    /// these blocks need not be searched.
    pub(crate) examples_only: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct MetricsAsk {
    pub(crate) expr: MetricsExpr,
    /// The steps of the series. An instant query has one.
    pub(crate) grid: Grid,
    /// The length of time that rates are computed over, in nanoseconds.
    pub(crate) window: u64,
    /// 0 for none.
    pub(crate) exemplars: u32,
    /// Maximum number of series in the response, or 0 for all.
    pub(crate) series: u32,
    /// Queries with more series are rejected.
    pub(crate) series_max: u32,
    /// Traces count once, even if they stand for others that were thinned out.
    pub(crate) as_stored: bool,
}

impl MetricsAsk {
    /// The time range in which spans must start to count.
    pub(crate) fn range(&self) -> TimeRange {
        TimeRange::of(self.grid)
    }

    /// Whether series and values that were computed from some of the spans still exist when all
    /// have been counted. Clients merge what they receive while a query runs, and never remove
    /// anything.
    pub(crate) fn grows(&self) -> bool {
        match &self.expr {
            MetricsExpr::Query(query) => !matches!(query.function, MetricsFunction::Compare { .. }),
            _ => false,
        }
    }
}

/// Deletes the given traces, or all that a search finds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeletionAsk {
    pub(crate) ids: Vec<TraceId>,
    pub(crate) search: Option<SearchAsk>,
    /// Only report what would be deleted.
    pub(crate) dry_run: bool,
}

/// The scopes for which a client can request tag names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TagScope {
    All,
    /// This scope has no attributes.
    Trace,
    Resource,
    Span,
    /// The fixed list of intrinsics.
    Intrinsic,
    Event,
    Link,
    Instrumentation,
}

impl TagScope {
    pub(crate) fn parse(name: &str) -> Option<TagScope> {
        Some(match name {
            "" | "none" => TagScope::All,
            "trace" => TagScope::Trace,
            "resource" => TagScope::Resource,
            "span" => TagScope::Span,
            "intrinsic" => TagScope::Intrinsic,
            "event" => TagScope::Event,
            "link" => TagScope::Link,
            "instrumentation" => TagScope::Instrumentation,
            _ => return None,
        })
    }

    /// The scope for the request to leaves, or an empty string for all. `None` if leaves have none
    /// of these names.
    pub(crate) fn leaf_scope(self) -> Option<&'static str> {
        match self {
            TagScope::All => Some(""),
            TagScope::Resource => Some("resource"),
            TagScope::Span => Some("span"),
            TagScope::Event => Some("event"),
            TagScope::Link => Some("link"),
            TagScope::Instrumentation => Some("instrumentation"),
            TagScope::Trace | TagScope::Intrinsic => None,
        }
    }

    /// Whether the response includes intrinsics.
    pub(crate) fn has_intrinsics(self) -> bool {
        matches!(self, TagScope::All | TagScope::Intrinsic)
    }
}

/// A request for attribute names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TagNamesAsk {
    pub(crate) scope: TagScope,
    pub(crate) query: String,
    pub(crate) range: Option<TimeRange>,
    /// Maximum number of names per scope, or 0 for all.
    pub(crate) limit: u32,
}

/// A request for the values of an attribute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TagValuesAsk {
    /// A TraceQL attribute or intrinsic.
    pub(crate) tag: String,
    /// The intended name if the client encoded it twice, like Grafana.
    pub(crate) decoded_again: Option<String>,
    pub(crate) query: String,
    pub(crate) range: Option<TimeRange>,
    /// 0 for all.
    pub(crate) limit: u32,
}

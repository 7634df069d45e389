//! Validated requests: the interface between the APIs and the coordinator.

pub mod metrics;
pub mod restriction;

use std::collections::{BTreeMap, BTreeSet};

use clew_block::StepGrid;
use clew_engine::{SearchPage, SearchPlan};
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_proto::query::v1 as query;
use clew_runtime::ServiceError;
use clew_traceql::ParsedQuery;

use crate::config::QueryConfig;

/// The time that the steps of a grid cover.
pub(crate) fn grid_range(grid: StepGrid) -> TimeRange {
    TimeRange { start: UnixNanos(grid.after().saturating_add(1)), end: UnixNanos(grid.until()) }
}

pub(crate) const fn decode_range(period: query::Period) -> TimeRange {
    TimeRange { start: UnixNanos(period.start_unix_nanos), end: UnixNanos(period.end_unix_nanos) }
}

pub(crate) const fn encode_range(range: TimeRange) -> query::Period {
    query::Period { start_unix_nanos: range.start.0, end_unix_nanos: range.end.0 }
}

/// A search by query or by tags. With neither, it finds all traces.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SearchRequest {
    pub query: ParsedQuery,
    pub tags: BTreeMap<String, String>,
    pub min_duration_nanos: u64,
    /// 0 for none.
    pub max_duration_nanos: u64,
    pub range: Option<TimeRange>,
    pub limit: u32,
    pub spans_per_spanset: u32,
    /// Whether any matching traces will do. Then they come from as few shards as have enough, and
    /// split traces are left out if they only match in blocks outside of the range.
    pub exemplars_only: bool,
    /// Split traces that the caller does not want, and that are therefore not evaluated.
    pub skipped_split_traces: BTreeSet<TraceId>,
    /// `None` for the newest traces, without a next page.
    pub page: Option<SearchPage>,
    /// If an earlier page ran out of time: the traces that start after this time were all searched.
    pub searched_after: Option<UnixNanos>,
}

impl SearchRequest {
    pub(crate) fn plan(&self, config: &QueryConfig) -> Result<SearchPlan, ServiceError> {
        Ok(SearchPlan::new(&self.query, &to_leaf_request(self, config))?)
    }

    /// The part of the range that earlier pages have not covered.
    pub fn remaining_range(&self) -> TimeRange {
        let range = self.range.unwrap_or(TimeRange::ALL);
        let end = self.searched_after.map_or(range.end, |end| end.min(range.end).max(range.start));
        TimeRange { end, ..range }
    }
}

/// Deletes the given traces, or all that a search finds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletionRequest {
    pub ids: Vec<TraceId>,
    pub search: Option<SearchRequest>,
    /// Only report what would be deleted.
    pub dry_run: bool,
}

/// The scopes for which a client can request tag names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TagScope {
    #[default]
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
    pub fn parse(name: &str) -> Option<TagScope> {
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
    pub fn leaf_scope(self) -> Option<&'static str> {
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
    pub fn has_intrinsics(self) -> bool {
        matches!(self, TagScope::All | TagScope::Intrinsic)
    }
}

/// A request for attribute names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TagNamesQuery {
    pub scope: TagScope,
    pub query: String,
    pub range: Option<TimeRange>,
    /// Maximum number of names per scope, or 0 for all.
    pub limit: u32,
    /// Whether some of the blocks will do, if the range has many spans.
    pub may_sample: bool,
}

/// A request for the values of an attribute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagValuesQuery {
    /// A TraceQL attribute or intrinsic.
    pub tag: String,
    /// The name decoded a second time, in case the client encoded it twice, as Grafana does.
    pub decoded_again: Option<String>,
    pub query: String,
    pub range: Option<TimeRange>,
    /// 0 for all.
    pub limit: u32,
}

/// The bounds of a range in leaf requests, where 0 for both means no range.
pub(crate) fn leaf_bounds(range: Option<TimeRange>) -> (u64, u64) {
    range.map_or((0, 0), |range| (range.start.0, range.end.0))
}

pub(crate) fn to_leaf_request(
    search: &SearchRequest,
    config: &QueryConfig,
) -> query::SearchRequest {
    let (start_unix_nanos, end_unix_nanos) = leaf_bounds(search.range);
    query::SearchRequest {
        tenant: String::new(),
        query: search.query.text().to_owned(),
        tags: search.tags.clone(),
        min_duration_nanos: search.min_duration_nanos,
        max_duration_nanos: search.max_duration_nanos,
        start_unix_nanos,
        end_unix_nanos,
        // One more trace shows whether there is a next page.
        limit: search.limit.saturating_add(u32::from(search.page.is_some())),
        page: search.page.map(SearchPage::to_message),
        spans_per_spanset: search.spans_per_spanset,
        split_ids: bytes::Bytes::new(),
        weight_attribute: config.weight_attribute.clone(),
        time_limit_nanos: 0,
    }
}

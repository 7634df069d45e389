//! The order of search results, and where a page starts in it.
//!
//! The order is total, because ties go to the smaller trace ID. It depends only on whole traces, so
//! a position in it keeps its meaning when spans move from heads to blocks, or blocks are merged.

use clew_model::TraceId;
pub use clew_proto::query::v1::search_page::SortField;
use clew_proto::query::v1::{self as query, FoundTrace};

use crate::QueryError;
use crate::select::candidate_trace::CandidateTrace;
use crate::source::info::SourceInfo;

/// How results are sorted. The default is newest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SortOrder {
    pub field: SortField,
    pub ascending: bool,
}

/// The last trace of a page. The next page has the traces that come after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SearchAfter {
    /// Its value of the [`SortField`].
    pub value: u64,
    pub id: TraceId,
}

/// A page of sorted results. The default is the newest traces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SearchPage {
    pub order: SortOrder,
    /// `None` for the first page.
    pub after: Option<SearchAfter>,
}

/// The position of a trace in the results: the smallest comes first. The number is a
/// [sort key](SortOrder::key).
pub(crate) type TraceRank = (u64, TraceId);

/// The ranks that a trace may turn out to have, including both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RankBounds {
    pub(crate) best: TraceRank,
    pub(crate) worst: TraceRank,
}

impl SortOrder {
    pub const NEWEST_FIRST: SortOrder = SortOrder { field: SortField::Start, ascending: false };

    /// Whether traces are sorted by their longest matching span or, in ascending order, by the
    /// shortest. The spans of each spanset are shown in that order, too.
    pub const fn sorts_spans(self) -> bool {
        matches!(self.field, SortField::SpanDuration)
    }

    /// Maps a value of the field to a number that is smaller for earlier results.
    pub(crate) const fn key(self, value: u64) -> u64 {
        if self.ascending { value } else { !value }
    }

    /// The position of a result, from which the next page continues.
    pub fn position(self, found: &FoundTrace) -> Option<SearchAfter> {
        Some(SearchAfter { value: self.value(found), id: TraceId::from_wire(&found.trace_id)? })
    }

    fn value(self, found: &FoundTrace) -> u64 {
        match self.field {
            SortField::Start => found.start_unix_nanos,
            SortField::Duration => found.duration_nanos,
            SortField::Spans => u64::from(found.span_count),
            SortField::SpanDuration => {
                let sets = found.metadata.iter().flat_map(|metadata| &metadata.span_sets);
                let firsts = sets.filter_map(|set| Some(set.spans.first()?.duration_nanos));
                firsts.min_by_key(|nanos| self.key(*nanos)).unwrap_or(0)
            }
        }
    }

    pub(crate) fn rank(self, id: TraceId, found: &FoundTrace) -> TraceRank {
        (self.key(self.value(found)), id)
    }

    /// Compares the ranks of two entries. Their IDs are elsewhere in memory, so only ties read them.
    pub(crate) fn compare(self, a: &FoundTrace, b: &FoundTrace) -> std::cmp::Ordering {
        let key = |found| self.key(self.value(found));
        key(a).cmp(&key(b)).then_with(|| a.trace_id.cmp(&b.trace_id))
    }

    /// The ranks of a trace whose value is between `min` and `max`.
    pub(crate) fn bounds(self, id: TraceId, min: u64, max: u64) -> RankBounds {
        let (best, worst) = if self.ascending { (min, max) } else { (max, min) };
        RankBounds { best: (self.key(best), id), worst: (self.key(worst), id) }
    }

    /// The ranks of a trace that is in one source, from the trace table alone. The copies of a span
    /// may have different times, so a trace with duplicates may start later than its first row.
    pub(crate) fn candidate_bounds(self, candidate: &CandidateTrace) -> RankBounds {
        let CandidateTrace { id, start, end, spans, has_duplicates, .. } = *candidate;
        let value = match self.field {
            SortField::Start if has_duplicates => return self.bounds(id, start.0, end.0),
            SortField::Start => start.0,
            SortField::Duration if has_duplicates => {
                return self.bounds(id, 0, end.0.saturating_sub(start.0));
            }
            SortField::Duration => end.0.saturating_sub(start.0),
            SortField::Spans if has_duplicates => return self.bounds(id, 1, u64::from(spans)),
            SortField::Spans => u64::from(spans),
            SortField::SpanDuration => return self.bounds(id, 0, end.0.saturating_sub(start.0)),
        };
        self.bounds(id, value, value)
    }

    /// The smallest sort key that a trace in the source can have.
    pub(crate) fn source_key_min(self, source: &SourceInfo) -> u64 {
        match self.field {
            SortField::Start => self.key(source.min_time.0).min(self.key(source.max_time.0)),
            SortField::Duration | SortField::Spans | SortField::SpanDuration => 0,
        }
    }

    /// What the first results are, such as "slowest".
    pub(crate) const fn superlative(self) -> &'static str {
        match (self.field, self.ascending) {
            (SortField::Start, false) => "newest",
            (SortField::Start, true) => "oldest",
            (SortField::Duration | SortField::SpanDuration, false) => "slowest",
            (SortField::Duration | SortField::SpanDuration, true) => "fastest",
            (SortField::Spans, false) => "largest",
            (SortField::Spans, true) => "smallest",
        }
    }
}

impl SearchPage {
    /// Whether a trace of this rank belongs to an earlier page.
    pub(crate) fn is_passed(&self, rank: TraceRank) -> bool {
        self.after.is_some_and(|after| rank <= (self.order.key(after.value), after.id))
    }

    /// Whether the root ranks split traces by their extents before it evaluates them. The newest
    /// traces need none, because the matching fragments show how new their trace can be.
    pub fn needs_split_extents(&self) -> bool {
        *self != SearchPage::default()
    }

    pub fn to_message(self) -> query::SearchPage {
        query::SearchPage {
            field: self.order.field.into(),
            ascending: self.order.ascending,
            after_trace_id: self.after.map(|after| after.id.0.to_vec()).unwrap_or_default().into(),
            after_value: self.after.map_or(0, |after| after.value),
        }
    }

    pub(crate) fn from_message(page: &query::SearchPage) -> Result<SearchPage, QueryError> {
        let field = SortField::try_from(page.field)
            .map_err(|error| QueryError::bad_request("sort", error.to_string()))?;
        let after = match <[u8; 16]>::try_from(&*page.after_trace_id) {
            Ok(id) => Some(SearchAfter { value: page.after_value, id: TraceId(id) }),
            Err(_) if page.after_trace_id.is_empty() => None,
            Err(_) => return Err(QueryError::bad_request("cursor", "the trace ID is incomplete")),
        };
        Ok(SearchPage { order: SortOrder { field, ascending: page.ascending }, after })
    }
}

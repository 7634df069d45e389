//! Which traces to find in a source, and which ones may match.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{RowSet, TraceExtent};
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_proto::common::v1::KeyValue;
use clew_traceql::plan::Prefilter;

use super::index::RowIndex;
use crate::eval::pipeline::{CompiledPipeline, span_part_prefilter};
use crate::logs::LogPlan;
use crate::search::order::SearchPage;
use crate::split::split_set::SplitSet;

/// A trace of a source, or the fragment that is stored there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CandidateTrace {
    /// Its ordinal in this source.
    pub ordinal: u32,
    pub id: TraceId,
    /// The earliest start of its spans here.
    pub start: UnixNanos,
    /// The latest end of its spans here.
    pub end: UnixNanos,
    /// Number of its spans here, including duplicates.
    pub spans: u32,
    /// Whether `start` and `spans` may include copies of spans that do not count.
    pub has_duplicates: bool,
}

impl CandidateTrace {
    pub(crate) fn new(ordinal: u32, extent: &TraceExtent) -> CandidateTrace {
        let TraceExtent { id, start, end, spans } = *extent;
        let (start, end) = (UnixNanos(start), UnixNanos(end));
        CandidateTrace { ordinal, id, start, end, spans, has_duplicates: false }
    }
}

/// Which traces to find in a source.
#[derive(Debug, Clone)]
pub struct TraceSelection {
    /// For traces that are not split, each of these must match some span.
    pub conditions: Vec<Prefilter>,
    /// For split traces, this must match some span in at least one of the sources.
    pub fragment: Prefilter,
    /// Traces that are not split must overlap this range.
    pub range: TimeRange,
    /// Minimum duration of traces that are not split, in nanoseconds.
    pub min_duration: u64,
    /// Traces that may have spans elsewhere.
    pub split: SplitSet,
    /// Whether a span matches if and only if it meets the conditions. Then exact lookups avoid
    /// decoding spans.
    pub decisive: bool,
    /// Whether every span matches, as with `{}`.
    pub matches_all: bool,
    /// Maximum number of traces to return, if they definitely match.
    pub limit: usize,
    /// Which traces come first, and which ones earlier pages had.
    pub page: SearchPage,
    /// The pipeline, if the search is more than the conditions.
    pub(crate) pipeline: Option<Arc<CompiledPipeline>>,
    /// Set if log records count as events.
    pub(crate) logs: Option<Arc<LogPlan>>,
}

impl TraceSelection {
    /// What replaces [`TraceSelection::fragment`] in a source that may have only parts of spans.
    pub(crate) fn span_part_condition(&self, index: &impl RowIndex) -> Option<Prefilter> {
        (!self.split.is_empty() && index.has_zipkin_spans())
            .then(|| span_part_prefilter(&self.fragment))
    }

    /// Selects the fragments of all split traces, whether they match or not, and nothing else.
    pub(crate) fn all_fragments(&self) -> TraceSelection {
        TraceSelection::fragments(self.split.clone(), Prefilter::All)
    }

    /// Selects the fragments of these traces that may pass a condition, and nothing else.
    pub(crate) fn fragments(split: SplitSet, fragment: Prefilter) -> TraceSelection {
        TraceSelection {
            conditions: vec![Prefilter::None],
            fragment,
            range: TimeRange::ALL,
            min_duration: 0,
            split,
            decisive: false,
            matches_all: false,
            limit: usize::MAX,
            page: SearchPage::default(),
            pipeline: None,
            logs: None,
        }
    }
}

/// The traces of a source that may match.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SelectedTraces {
    /// Traces that are only in this source.
    pub whole: Vec<CandidateTrace>,
    /// Fragments of split traces.
    pub split: Vec<CandidateTrace>,
    /// The matching rows, if the index could decide.
    pub matches: Option<Arc<RowSet>>,
    /// Otherwise the rows that may match, if there is a single condition.
    pub candidate_rows: Option<Arc<RowSet>>,
    /// The results of groups and aggregates for the spansets of these traces.
    pub attributes: BTreeMap<TraceId, Vec<KeyValue>>,
    /// Whether traces were left out because of [`TraceSelection::limit`].
    pub cut: bool,
    /// If the search sorts by spans: for each ordinal, the smallest sort key that a matching span of
    /// the trace can have here.
    pub span_keys: Vec<u64>,
}

impl SelectedTraces {
    /// The entry of a trace in `span_keys`, or 0 if nothing is known.
    pub(crate) fn span_key_min(&self, trace: &CandidateTrace) -> u64 {
        self.span_keys.get(trace.ordinal as usize).copied().unwrap_or(0)
    }
}

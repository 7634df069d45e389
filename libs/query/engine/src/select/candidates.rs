//! Which traces to find in a source, and which ones may match.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::RowSet;
use clew_model::{TimeRange, TraceId};
use clew_proto::common::v1::KeyValue;
use clew_traceql::plan::Prefilter;

use super::candidate_trace::CandidateTrace;
use super::index::RowIndex;
use crate::eval::pipeline::{CompiledPipeline, FragmentCondition};
use crate::logs::LogPlan;
use crate::projection::Projection;
use crate::search::order::SearchPage;
use crate::split::split_set::SplitSet;

/// Chooses traces of a source by their IDs and times.
pub type TraceTest = Arc<dyn Fn(&CandidateTrace) -> bool + Send + Sync>;

/// Which traces to find in a source.
#[derive(Debug, Clone)]
pub struct TraceSelection {
    /// Without a pipeline, each of these must match some span of a trace that is not split.
    pub conditions: Vec<Prefilter>,
    /// For split traces, this must match some span in at least one of the sources.
    pub(crate) fragment: FragmentCondition,
    /// Traces that are not split must overlap this range.
    pub range: TimeRange,
    /// Minimum duration of traces that are not split, in nanoseconds.
    pub min_duration: u64,
    /// Traces that may have spans elsewhere.
    pub split: SplitSet,
    /// Whether the caller can [build results](crate::SpanSource::build_results) from matching rows.
    pub builds_results: bool,
    /// Maximum number of traces to return, if they definitely match.
    pub limit: usize,
    /// Which traces come first, and which ones earlier pages had.
    pub page: SearchPage,
    /// The query, if it is in TraceQL.
    pub(crate) pipeline: Option<Arc<CompiledPipeline>>,
    /// Set if log records count as events.
    pub(crate) logs: Option<Arc<LogPlan>>,
    /// The fields that a trace needs in order to be evaluated. `None` for all.
    pub(crate) projection: Option<Arc<Projection>>,
}

impl TraceSelection {
    /// Selects all traces that a pipeline matches.
    pub(crate) fn for_pipeline(
        pipeline: Arc<CompiledPipeline>,
        range: TimeRange,
    ) -> TraceSelection {
        TraceSelection {
            conditions: Vec::new(),
            fragment: pipeline.fragment.clone(),
            range,
            pipeline: Some(pipeline),
            ..TraceSelection::fragments(SplitSet::default(), Prefilter::None)
        }
    }

    /// What some row of a split trace has to pass in this source. `None` if no trace is split.
    pub(crate) fn split_condition(&self, index: &impl RowIndex) -> Option<&Prefilter> {
        let FragmentCondition { spans, span_parts } = &self.fragment;
        (!self.split.is_empty()).then(|| if index.has_zipkin_spans() { span_parts } else { spans })
    }

    /// Selects the fragments of all split traces, whether they match or not, and nothing else.
    pub(crate) fn all_fragments(&self) -> TraceSelection {
        TraceSelection::fragments(self.split.clone(), Prefilter::All)
    }

    /// Selects the fragments of these traces that may pass a condition, and nothing else.
    pub(crate) fn fragments(split: SplitSet, fragment: Prefilter) -> TraceSelection {
        TraceSelection {
            conditions: vec![Prefilter::None],
            fragment: FragmentCondition::new(fragment),
            range: TimeRange::ALL,
            min_duration: 0,
            split,
            builds_results: false,
            limit: usize::MAX,
            page: SearchPage::default(),
            pipeline: None,
            logs: None,
            projection: None,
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
    /// The matching rows, if results can be built from them.
    pub matches: Option<Arc<RowSet>>,
    /// The ordinals of the traces in `whole` that have to be decoded all the same.
    pub undecided: RowSet,
    /// The rows that may match, if the query is a single filter that one lookup does not decide.
    pub candidate_rows: Option<Arc<RowSet>>,
    /// The results of groups and aggregates for the spansets of these traces.
    pub attributes: BTreeMap<TraceId, Vec<KeyValue>>,
    /// Whether traces were left out because of [`TraceSelection::limit`], in favour of some that may
    /// turn out not to match.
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

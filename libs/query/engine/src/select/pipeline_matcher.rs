//! Runs a pipeline on the traces of one source, from its index and columns.

use std::borrow::Cow;
use std::cell::{Cell, OnceCell};
use std::ops::ControlFlow;

use clew_block::{BlockError, RowSet};
use clew_traceql::{EvalError, FieldRef, Static};

use super::candidate_trace::CandidateTrace;
use super::candidates::TraceSelection;
use super::index::{FilterRows, RowIndex, TraceRows};
use super::row_matcher::{RowMatcher, RowMatches};
use super::rows::{OrdinalSet, condition_rows, split_traces, split_traces_with};
use crate::columns::ColumnBatch;
use crate::eval::pipeline::{CompiledPipeline, Spanset, TraceCondition, TraceSize, TraceSpans};
use crate::eval::structure::{SpanParent, TraceStructure};

/// A pipeline on one source.
pub(super) struct PipelineMatcher<'a, I> {
    index: &'a I,
    pipeline: &'a CompiledPipeline,
    filters: Vec<RowMatcher<'a, I>>,
}

/// The results of all filters for some traces.
struct TraceBatch {
    /// The matching rows of each filter. `None` stands for all.
    filters: Vec<Option<FilterRows>>,
    /// The fields of groups and aggregates. `None` if they need nothing but durations.
    values: Option<ColumnBatch>,
    /// The traces that the index cannot decide.
    undecided: RowSet,
}

impl<'a, I: RowIndex> PipelineMatcher<'a, I> {
    pub(super) fn new(index: &'a I, pipeline: &'a CompiledPipeline) -> PipelineMatcher<'a, I> {
        let filters = pipeline.filters().iter().map(|leaf| RowMatcher::new(index, &leaf.rows));
        PipelineMatcher { index, pipeline, filters: filters.collect() }
    }

    pub(super) fn filter(&self, filter: usize) -> &RowMatcher<'a, I> {
        &self.filters[filter]
    }

    /// The traces that may meet a condition, according to the prefilters.
    pub(super) fn traces(&self, condition: &TraceCondition) -> Result<OrdinalSet, BlockError> {
        match condition {
            TraceCondition::All => Ok(OrdinalSet::All),
            TraceCondition::None => Ok(OrdinalSet::Some(RowSet::new())),
            TraceCondition::Has(filter) => {
                let mut traces = self.rows_to_traces(&self.filter(*filter).candidates()?.set);
                for elsewhere in self.pipeline.filters()[*filter].other_span_conditions() {
                    let found = condition_rows(self.index, elsewhere)?;
                    traces = traces.intersect(self.rows_to_traces(&found.set));
                }
                Ok(traces)
            }
            TraceCondition::And(parts) => {
                let mut traces = OrdinalSet::All;
                for part in parts {
                    traces = traces.intersect(self.traces(part)?);
                    if traces.is_empty() {
                        break;
                    }
                }
                Ok(traces)
            }
            TraceCondition::Or(parts) => {
                let mut traces = RowSet::new();
                for part in parts {
                    match self.traces(part)? {
                        OrdinalSet::All => return Ok(OrdinalSet::All),
                        OrdinalSet::Some(more) => traces.union_with(&more),
                    }
                }
                Ok(OrdinalSet::Some(traces))
            }
        }
    }

    /// The fragments of split traces that may match.
    pub(super) fn split_traces(
        &self,
        selection: &TraceSelection,
    ) -> Result<Vec<CandidateTrace>, BlockError> {
        let condition = selection.split_condition(self.index);
        // Mostly, the condition is that of a filter, which need not be looked up twice.
        match self
            .pipeline
            .filters()
            .iter()
            .position(|leaf| Some(leaf.rows.prefilter()) == condition)
        {
            Some(filter) => Ok(split_traces_with(
                self.index,
                &selection.split,
                &self.filter(filter).candidates()?.set,
            )),
            None => split_traces(self.index, selection),
        }
    }

    /// Visits whole traces in the given order, each with its spansets, whose spans are rows. `None`
    /// means that the trace has to be decoded. Traces that are too small to match are skipped.
    /// Stops if parts of the index have to be loaded first.
    pub(super) fn run(
        &self,
        traces: &[CandidateTrace],
        mut visit: impl FnMut(CandidateTrace, Option<Vec<Spanset>>) -> ControlFlow<()>,
    ) -> Result<(), BlockError> {
        let traces = self.without_small_traces(traces)?;
        let batch = self.read_batch(&traces)?;
        let _ = traces.iter().try_for_each(|trace| {
            if self.index.is_missing_index_parts() {
                return ControlFlow::Break(());
            }
            visit(*trace, self.spansets(trace.ordinal, &batch))
        });
        Ok(())
    }

    /// Skips traces that are too small for a later aggregate, so that their values are not read.
    fn without_small_traces<'t>(
        &self,
        traces: &'t [CandidateTrace],
    ) -> Result<Cow<'t, [CandidateTrace]>, BlockError> {
        let (index, pipeline) = (self.index, self.pipeline);
        if !pipeline.has_size_min() {
            return Ok(Cow::Borrowed(traces));
        }
        // Counting the candidate spans only pays if `by` would have to decode them.
        let filter = pipeline.first_filter().filter(|_| pipeline.has_groups());
        let candidates = filter.map(|filter| self.filter(filter).candidates()).transpose()?;
        let candidates = candidates.and_then(|of| of.set.as_some());
        let candidates = candidates.map(|rows| FilterRows::new(rows.clone(), index));
        // A Zipkin span may last longer than any of its parts.
        let has_parts = index.has_zipkin_spans();
        let may_match = |trace: &&CandidateTrace| {
            let nanos =
                if has_parts { u64::MAX } else { trace.end.0.saturating_sub(trace.start.0) };
            let admits = |spans| pipeline.admits_size(TraceSize { spans, nanos });
            let count = |of| Some(index.trace_rows(trace.ordinal)?.matching_positions(of).len());
            admits(trace.spans.into())
                && candidates.as_ref().and_then(count).is_none_or(|spans| admits(spans as u64))
        };
        Ok(traces.iter().filter(may_match).copied().collect())
    }

    /// Drops fragments without a matching span. If lookups are inexact, this checks the columns.
    pub(super) fn rule_out_fragments(
        &self,
        fragments: &mut Vec<CandidateTrace>,
    ) -> Result<(), BlockError> {
        let (index, pipeline) = (self.index, self.pipeline);
        if fragments.is_empty()
            || !pipeline.is_single_filter()
            || !pipeline.filters()[0].rows.needs_only_span
            || index.has_zipkin_spans()
            || self.filter(0).candidates()?.exact
        {
            return Ok(());
        }
        let ordinals = RowSet::from_iter(fragments.iter().map(|fragment| fragment.ordinal));
        let RowMatches { mut matching, undecided } =
            self.filter(0).matches(index.rows_of_traces(&ordinals))?;
        matching.union_with(&undecided);
        fragments.retain(|of| of.has_duplicates || index.has_row(of.ordinal, &matching));
        Ok(())
    }

    fn read_batch(&self, traces: &[CandidateTrace]) -> Result<TraceBatch, BlockError> {
        let (index, pipeline) = (self.index, self.pipeline);
        let mut ordinals = Vec::from_iter(traces.iter().map(|trace| trace.ordinal));
        ordinals.sort_unstable();
        let (ordinals, rows) = (RowSet::from_ascending(&ordinals), OnceCell::new());
        let rows = || rows.get_or_init(|| index.rows_of_traces(&ordinals));
        let (mut filters, mut undecided) = (Vec::new(), RowSet::new());
        for filter in &self.filters {
            let candidates = filter.candidates()?;
            let matching = match &candidates.set {
                OrdinalSet::All if candidates.exact => None,
                OrdinalSet::Some(matching) if candidates.exact => Some(matching.clone()),
                _ => {
                    let found = filter.matches(rows().clone())?;
                    undecided.union_with(&index.traces_with_rows(&found.undecided));
                    Some(found.matching)
                }
            };
            filters.push(matching.map(|rows| FilterRows::new(rows, index)));
        }
        let mut values = None;
        if !traces.is_empty() && !index.is_missing_index_parts() {
            if pipeline.reads_span_columns() {
                index.require_traces(&ordinals);
            }
            let fields = &pipeline.value_fields;
            values = (!fields.is_empty())
                .then(|| ColumnBatch::read(index, rows(), fields))
                .transpose()?;
            if let Some(logs) = index.logs().filter(|_| fields.iter().any(FieldRef::is_event)) {
                undecided.union_with(&logs.traces);
            }
        }
        Ok(TraceBatch { filters, values, undecided })
    }

    fn spansets(&self, ordinal: u32, batch: &TraceBatch) -> Option<Vec<Spanset>> {
        if batch.undecided.contains(ordinal) {
            return None;
        }
        // Sums of floats, and the first of several equal values, depend on the order of the spans.
        let rows = match batch.values {
            Some(_) => self.index.ordered_trace_rows(ordinal)?,
            None => self.index.trace_rows(ordinal)?,
        };
        let trace = IndexedTraceSpans {
            matcher: self,
            batch,
            rows,
            structure: OnceCell::new(),
            is_incomplete: Cell::new(false),
        };
        // An error occurs again when the trace is decoded, and is reported then.
        let mut spansets = self.pipeline.run(&trace).ok().filter(|_| !trace.is_incomplete.get())?;
        for span in spansets.iter_mut().flat_map(|spanset| &mut spanset.spans) {
            *span = trace.rows.row(*span);
        }
        Some(spansets)
    }

    fn rows_to_traces(&self, rows: &OrdinalSet) -> OrdinalSet {
        match rows {
            OrdinalSet::All => OrdinalSet::All,
            OrdinalSet::Some(rows) => OrdinalSet::Some(self.index.traces_with_rows(rows)),
        }
    }
}

/// The rows of one trace.
struct IndexedTraceSpans<'a, I> {
    matcher: &'a PipelineMatcher<'a, I>,
    batch: &'a TraceBatch,
    rows: Box<dyn TraceRows + 'a>,
    structure: OnceCell<TraceStructure>,
    /// Whether the pipeline has asked for a value that the index does not have.
    is_incomplete: Cell<bool>,
}

impl<I: RowIndex> TraceSpans for IndexedTraceSpans<'_, I> {
    fn count(&self) -> u32 {
        self.rows.count()
    }

    fn matching_spans(&self, filter: usize, spans: Option<&[u32]>) -> Result<Vec<u32>, EvalError> {
        Ok(match (self.batch.filters.get(filter), spans) {
            (None, _) => Vec::new(),
            (Some(None), Some(spans)) => spans.to_vec(),
            (Some(None), None) => (0..self.count()).collect(),
            (Some(Some(rows)), None) => self.rows.matching_positions(rows),
            (Some(Some(rows)), Some(spans)) => {
                let passes = |span: &u32| rows.contains(self.rows.row(*span));
                spans.iter().copied().filter(passes).collect()
            }
        })
    }

    fn value(&self, value: usize, span: u32) -> Result<Static, EvalError> {
        let (PipelineMatcher { index, pipeline, .. }, row) = (self.matcher, self.rows.row(span));
        let Some(values) = &self.batch.values else {
            return Ok(Static::duration(index.duration(row).unwrap_or(0)));
        };
        values.evaluate_row(row, |span| pipeline.value(value, span)).unwrap_or_else(|| {
            self.is_incomplete.set(true);
            Ok(Static::Nil)
        })
    }

    fn structure(&self) -> &TraceStructure {
        self.structure.get_or_init(|| self.rows.structure())
    }

    fn parent(&self, span: u32) -> Option<SpanParent> {
        Some(self.rows.parent(span))
    }
}

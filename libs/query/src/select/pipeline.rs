//! Finds the traces of one source that may match a pipeline. If the index can look up every filter
//! exactly, this finds the traces that do match and their resulting spans, without decoding any.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{BlockError, RowSet};
use clew_proto::common::v1::KeyValue;
use clew_traceql::EvalError;
use clew_traceql::value::Static;

use super::candidates::{CandidateTrace, SelectedTraces, TraceSelection};
use super::index::{FilterRows, RowIndex, TraceRows};
use super::ranked::CandidateSet;
use super::rows::{CandidateRows, OrdinalSet, condition_rows, split_traces};
use crate::eval::pipeline::{CompiledPipeline, TraceCondition, TraceSpans, union_spans};
use crate::eval::structure::{SpanParent, TraceStructure};
use crate::search::trace_match::spanset_attributes;

/// The traces of the source that may match.
pub(super) fn select(
    index: &impl RowIndex,
    selection: &TraceSelection,
    pipeline: &CompiledPipeline,
) -> Result<SelectedTraces, BlockError> {
    let mut lookups = FilterLookups::new(index, pipeline);
    let set = lookups.candidates()?;
    let split = split_traces(index, selection)?;
    let undecided =
        |split| SelectedTraces { whole: set.all(index, selection), split, ..Default::default() };
    if !selection.decisive {
        return Ok(undecided(split));
    }
    let mut candidates = set.ranked(index, selection).peekable();
    if candidates.peek().is_none() {
        return Ok(SelectedTraces { split, ..SelectedTraces::default() });
    }
    let Some(filters) = lookups.all()?.filter(|_| !index.is_missing_index_parts()) else {
        return Ok(undecided(split));
    };
    let (mut decided, mut evaluated) = (CandidateVerdicts::default(), 0usize);
    while decided.ranked < selection.limit
        && let Some(candidate) = candidates.next()
    {
        evaluated += 1;
        if decided.take(candidate, index, pipeline, &filters).is_err() {
            // The error occurs again when the traces are decoded, and is reported then.
            return Ok(undecided(split));
        }
        if index.is_missing_index_parts() {
            // Each pass gets at least four times as far as the one before.
            let ahead = evaluated.max(selection.limit).saturating_mul(3);
            let traces = candidates.take(ahead).filter_map(|next| index.trace_rows(next.ordinal));
            for trace in traces {
                index.require(&[trace.row(0), trace.row(trace.count().saturating_sub(1))]);
            }
            return Ok(SelectedTraces::default());
        }
    }
    decided.rows.sort_unstable();
    Ok(SelectedTraces {
        whole: decided.kept,
        split,
        matches: Some(Arc::new(RowSet::from_ascending(&decided.rows))),
        candidate_rows: None,
        attributes: decided.attributes,
        cut: candidates.next().is_some(),
        span_keys: Vec::new(),
    })
}

/// The rows of each filter (`None` for all), if the index can look up all of them exactly.
pub(super) fn exact_filters(
    index: &impl RowIndex,
    pipeline: &CompiledPipeline,
) -> Result<Option<Vec<Option<FilterRows>>>, BlockError> {
    FilterLookups::new(index, pipeline).all()
}

/// The rows of the spans that a pipeline returns for a trace, or `None` if the trace has to be
/// decoded.
pub(super) fn result_rows(
    index: &impl RowIndex,
    ordinal: u32,
    pipeline: &CompiledPipeline,
    filters: &[Option<FilterRows>],
) -> Result<Option<Vec<u32>>, EvalError> {
    let Some(rows) = index.trace_rows(ordinal) else { return Ok(None) };
    let trace = IndexedTraceSpans { index, rows, filters, structure: OnceCell::new() };
    let spans = union_spans(&pipeline.run(&trace)?);
    Ok(Some(spans.into_iter().map(|span| trace.rows.row(span)).collect()))
}

/// The rows of each filter, looked up when first needed.
pub(super) struct FilterLookups<'a, I> {
    index: &'a I,
    pipeline: &'a CompiledPipeline,
    by_filter: BTreeMap<usize, CandidateRows>,
}

impl<'a, I: RowIndex> FilterLookups<'a, I> {
    pub(super) fn new(index: &'a I, pipeline: &'a CompiledPipeline) -> FilterLookups<'a, I> {
        FilterLookups { index, pipeline, by_filter: BTreeMap::new() }
    }

    /// The rows that may match a filter.
    pub(super) fn take(mut self, filter: usize) -> Result<OrdinalSet, BlockError> {
        self.rows(filter)?;
        Ok(self.by_filter.remove(&filter).map_or(OrdinalSet::All, |found| found.set))
    }

    pub(super) fn rows(&mut self, filter: usize) -> Result<&CandidateRows, BlockError> {
        if !self.by_filter.contains_key(&filter) {
            let leaf = &self.pipeline.filters()[filter];
            let found = if leaf.filter.is_always() {
                CandidateRows { set: OrdinalSet::All, exact: true }
            } else {
                condition_rows(self.index, &leaf.prefilter)?
            };
            self.by_filter.insert(filter, found);
        }
        Ok(&self.by_filter[&filter])
    }

    fn candidates(&mut self) -> Result<CandidateSet, BlockError> {
        let pipeline = self.pipeline;
        // Rows only have to be mapped to traces in order to combine them with those of other spans.
        if let TraceCondition::Has(filter) = *pipeline.condition()
            && pipeline.filters()[filter].other_span_conditions().is_empty()
            && let OrdinalSet::Some(rows) = &self.rows(filter)?.set
        {
            return Ok(CandidateSet::Rows(rows.clone()));
        }
        self.traces(pipeline.condition()).map(CandidateSet::Traces)
    }

    pub(super) fn traces(&mut self, condition: &TraceCondition) -> Result<OrdinalSet, BlockError> {
        match condition {
            TraceCondition::All => Ok(OrdinalSet::All),
            TraceCondition::None => Ok(OrdinalSet::Some(RowSet::new())),
            TraceCondition::Has(filter) => {
                let (index, pipeline) = (self.index, self.pipeline);
                let mut traces = rows_to_traces(index, &self.rows(*filter)?.set);
                for elsewhere in pipeline.filters()[*filter].other_span_conditions() {
                    let found = condition_rows(index, elsewhere)?;
                    traces = traces.intersect(rows_to_traces(index, &found.set));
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

    /// The rows of every filter (`None` for all), if all of them are exact.
    pub(super) fn all(mut self) -> Result<Option<Vec<Option<FilterRows>>>, BlockError> {
        for filter in 0..self.pipeline.filters().len() {
            if !self.rows(filter)?.exact {
                return Ok(None);
            }
        }
        let index = self.index;
        let rows = |found: CandidateRows| found.set.into_filter(index);
        Ok(Some(self.by_filter.into_values().map(rows).collect()))
    }
}

fn rows_to_traces(index: &impl RowIndex, rows: &OrdinalSet) -> OrdinalSet {
    match rows {
        OrdinalSet::All => OrdinalSet::All,
        OrdinalSet::Some(rows) => OrdinalSet::Some(index.traces_with_rows(rows)),
    }
}

/// The results for the candidates evaluated so far.
#[derive(Default)]
struct CandidateVerdicts {
    /// Candidates that match, and those that have to be decoded.
    kept: Vec<CandidateTrace>,
    /// Number of these whose rank is certain. Only they displace later candidates.
    ranked: usize,
    rows: Vec<u32>,
    attributes: BTreeMap<clew_model::TraceId, Vec<KeyValue>>,
}

impl CandidateVerdicts {
    fn keep(&mut self, candidate: CandidateTrace) {
        self.ranked += usize::from(!candidate.has_duplicates);
        self.kept.push(candidate);
    }

    fn take(
        &mut self,
        candidate: CandidateTrace,
        index: &impl RowIndex,
        pipeline: &CompiledPipeline,
        filters: &[Option<FilterRows>],
    ) -> Result<(), EvalError> {
        let Some(rows) = index.trace_rows(candidate.ordinal) else {
            self.keep(candidate);
            return Ok(());
        };
        let trace = IndexedTraceSpans { index, rows, filters, structure: OnceCell::new() };
        // Without groups, there is at most one spanset.
        let Some(found) = pipeline.run(&trace)?.pop() else { return Ok(()) };
        self.keep(candidate);
        self.rows.extend(found.spans.iter().map(|span| trace.rows.row(*span)));
        if !found.attributes.is_empty() {
            self.attributes.insert(candidate.id, spanset_attributes(&found.attributes));
        }
        Ok(())
    }
}

/// Runs a pipeline on the rows of one trace.
struct IndexedTraceSpans<'a, I> {
    index: &'a I,
    rows: Box<dyn TraceRows + 'a>,
    filters: &'a [Option<FilterRows>],
    structure: OnceCell<TraceStructure>,
}

impl<I: RowIndex> TraceSpans for IndexedTraceSpans<'_, I> {
    fn count(&self) -> u32 {
        self.rows.count()
    }

    fn matching_spans(&self, filter: usize, spans: Option<&[u32]>) -> Result<Vec<u32>, EvalError> {
        Ok(match (self.filters.get(filter), spans) {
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

    /// An indexed pipeline only asks for durations.
    fn value(&self, _: usize, span: u32) -> Result<Static, EvalError> {
        let nanos = self.index.duration(self.rows.row(span)).unwrap_or(0);
        Ok(Static::Duration(i64::try_from(nanos).unwrap_or(i64::MAX)))
    }

    fn structure(&self) -> &TraceStructure {
        self.structure.get_or_init(|| {
            let parents: Vec<SpanParent> =
                (0..self.count()).map(|position| self.rows.parent(position)).collect();
            TraceStructure::from_parents(&parents)
        })
    }

    fn parent(&self, span: u32) -> Option<SpanParent> {
        Some(self.rows.parent(span))
    }
}

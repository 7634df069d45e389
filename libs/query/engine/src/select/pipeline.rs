//! Finds the first traces of one source that match a pipeline, and their resulting spans.

use std::ops::ControlFlow;
use std::sync::Arc;

use clew_block::{BlockError, RowSet};

use super::candidate_trace::CandidateTrace;
use super::candidates::{SelectedTraces, TraceSelection};
use super::index::RowIndex;
use super::newest::newest_traces;
use super::pipeline_matcher::PipelineMatcher;
use super::ranked::CandidateSet;
use super::rows::OrdinalSet;
use super::top_traces::{scan_top_traces, top_traces_with_rows};
use crate::eval::pipeline::{CompiledPipeline, Spanset, TraceCondition};
use crate::search::trace_match::spanset_attributes;

/// Each batch of candidates may cost round trips to the bucket, so batches grow quickly.
const BATCH_GROWTH: usize = 4;

/// The traces of the source that match, and those that have to be decoded to find out.
pub(super) fn select(
    index: &impl RowIndex,
    selection: &TraceSelection,
    pipeline: &CompiledPipeline,
) -> Result<SelectedTraces, BlockError> {
    let matcher = PipelineMatcher::new(index, pipeline);
    let only_filter =
        pipeline.is_single_filter().then(|| matcher.filter(0).candidates()).transpose()?;
    let selected = match only_filter {
        Some(rows) if rows.exact => select_by_rows(index, selection, &rows.set),
        _ => SelectedTraces {
            candidate_rows: only_filter.and_then(|rows| rows.set.as_some()).cloned().map(Arc::new),
            ..select_by_evaluation(index, selection, pipeline, &matcher)?
        },
    };
    let mut split = matcher.split_traces(selection)?;
    // If matches are common, the search ends before it has gathered many split traces.
    if selected.whole.len() < selection.limit && selection.logs.is_none() {
        matcher.rule_out_fragments(&mut split)?;
    }
    Ok(SelectedTraces { split, ..selected })
}

/// The whole traces that the prefilters do not rule out.
pub(super) fn candidates(
    index: &impl RowIndex,
    selection: &TraceSelection,
    pipeline: &CompiledPipeline,
) -> Result<Vec<CandidateTrace>, BlockError> {
    Ok(candidate_set(&PipelineMatcher::new(index, pipeline), pipeline)?.all(index, selection))
}

fn candidate_set(
    matcher: &PipelineMatcher<'_, impl RowIndex>,
    pipeline: &CompiledPipeline,
) -> Result<CandidateSet, BlockError> {
    // Rows only have to be mapped to traces in order to combine them with those of other spans.
    if let TraceCondition::Has(filter) = *pipeline.condition()
        && pipeline.filters()[filter].other_span_conditions().is_empty()
        && let OrdinalSet::Some(rows) = &matcher.filter(filter).candidates()?.set
    {
        return Ok(CandidateSet::Rows(rows.clone()));
    }
    matcher.traces(pipeline.condition()).map(CandidateSet::Traces)
}

/// The first traces with any of the rows, all of which match.
fn select_by_rows(
    index: &impl RowIndex,
    selection: &TraceSelection,
    rows: &OrdinalSet,
) -> SelectedTraces {
    let ((whole, cut), rows) = match rows {
        OrdinalSet::All => (
            scan_top_traces(index, selection, selection.limit, |_| true),
            RowSet::from_range(0..index.row_count()),
        ),
        OrdinalSet::Some(rows) => (
            newest_traces(index, selection, rows)
                .unwrap_or_else(|| top_traces_with_rows(index, selection, selection.limit, rows)),
            rows.clone(),
        ),
    };
    SelectedTraces { whole, matches: Some(Arc::new(rows)), cut, ..SelectedTraces::default() }
}

/// Evaluates the candidates best first, until enough of them match.
fn select_by_evaluation(
    index: &impl RowIndex,
    selection: &TraceSelection,
    pipeline: &CompiledPipeline,
    matcher: &PipelineMatcher<'_, impl RowIndex>,
) -> Result<SelectedTraces, BlockError> {
    let set = candidate_set(matcher, pipeline)?;
    let mut candidates = set.ranked(index, selection);
    let (mut verdicts, mut batch_len) = (CandidateVerdicts::default(), selection.limit);
    while verdicts.ranked < selection.limit {
        let batch = Vec::from_iter(candidates.by_ref().take(batch_len));
        // Even without candidates, the other filters request the parts that they lack.
        if !batch.is_empty() || index.is_missing_index_parts() {
            matcher.run(&batch, |candidate, spansets| {
                verdicts.add(candidate, spansets);
                match verdicts.ranked < selection.limit {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(()),
                }
            })?;
        }
        if batch.len() < batch_len || index.is_missing_index_parts() {
            break;
        }
        batch_len = batch_len.saturating_mul(BATCH_GROWTH);
    }
    let CandidateVerdicts { selected, mut rows, .. } = verdicts;
    rows.sort_unstable();
    rows.dedup();
    Ok(SelectedTraces { matches: Some(Arc::new(RowSet::from_ascending(&rows))), ..selected })
}

/// The results for the candidates evaluated so far.
#[derive(Default)]
struct CandidateVerdicts {
    selected: SelectedTraces,
    /// The number of matches whose rank is certain. Only they displace later candidates.
    ranked: usize,
    rows: Vec<u32>,
}

impl CandidateVerdicts {
    fn add(&mut self, candidate: CandidateTrace, spansets: Option<Vec<Spanset>>) {
        match spansets {
            Some(spansets) if spansets.is_empty() => return,
            Some(spansets) => {
                self.ranked += usize::from(!candidate.has_duplicates);
                self.rows.extend(spansets.iter().flat_map(|spanset| &spanset.spans));
                if let [only] = &*spansets
                    && !only.attributes.is_empty()
                {
                    self.selected
                        .attributes
                        .insert(candidate.id, spanset_attributes(&only.attributes));
                }
            }
            None => self.selected.undecided.insert(candidate.ordinal),
        }
        self.selected.whole.push(candidate);
    }
}

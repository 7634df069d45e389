//! Merges blocks of one tenant, of any size. Traces are produced in ID order, and only the current
//! pages of each block are in memory. A trace that lies entirely in one page is returned as a
//! reference into that page, from which
//! [`BlockWriter::push_merged`](crate::BlockWriter::push_merged) copies its columns. Other traces
//! are decoded and merged.
//!
//! The merger does no I/O. [`BlockMerger::step`] requests pages. The caller reads and decodes them,
//! and supplies them with a filter for the traces to keep.
//!
//! Invariants:
//! - Ids ascend strictly, so the output can go straight into a [`crate::BlockWriter`].
//! - Duplicate spans are resolved as in [`Trace::merge`], regardless of the order of the blocks.

use std::collections::VecDeque;
use std::sync::Arc;

use clew_model::{Trace, TraceId};

use crate::error::BlockError;
use crate::page::{BlockRecords, PageCursor, SpanPage};
use crate::reader::Block;

/// A page that a merge needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PageRequest {
    /// The index of the input block.
    pub input: usize,
    /// The page's number in the block.
    pub page: usize,
}

#[derive(Debug, Clone)]
pub struct MergedTrace {
    pub id: TraceId,
    /// How many spans it has, one per identity.
    pub spans: usize,
    /// A fragment was marked as split, so the trace may have more spans inside or outside this
    /// merge.
    pub split: bool,
    /// How many blocks had a fragment.
    pub fragments: usize,
    /// The number of duplicate spans that were dropped.
    pub duplicates: u64,
    /// The fragment from each input, with the input's index. Empty if there is an
    /// [only input](MergedTrace::only_input), or unless [`BlockMerger::with_fragment_reports`] was called.
    pub input_fragments: Vec<(usize, Trace)>,
    pub(crate) content: MergedSpans,
}

/// Where the spans of a merged trace are.
#[derive(Debug, Clone)]
pub(crate) enum MergedSpans {
    /// Decoded and merged.
    Joined(Trace),
    /// Still encoded, all in one page.
    Stored(StoredTrace),
}

/// The spans of a trace in one page of one input.
#[derive(Debug, Clone)]
pub(crate) struct StoredTrace {
    /// The index of the input block.
    pub(crate) input: usize,
    pub(crate) page: Arc<SpanPage>,
    /// The trace's number in the page.
    pub(crate) part: usize,
    pub(crate) records: Arc<BlockRecords>,
}

impl MergedTrace {
    /// Returns the spans of the trace, and decodes them if necessary.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the page refers to a missing value.
    pub fn trace(&self) -> Result<Trace, BlockError> {
        match &self.content {
            MergedSpans::Joined(trace) => Ok(trace.clone()),
            MergedSpans::Stored(stored) => {
                let StoredTrace { page, part, records, .. } = stored;
                let spans = page.trace_part(*part, &mut PageCursor::default(), records)?;
                Ok(Trace { id: self.id, spans })
            }
        }
    }

    /// Decodes the spans, and changes them.
    ///
    /// # Errors
    /// As [`MergedTrace::trace`].
    pub fn edit(&mut self, change: impl FnOnce(&mut Trace)) -> Result<(), BlockError> {
        let mut trace = self.trace()?;
        self.input_fragments.extend(self.only_input().map(|input| (input, trace.clone())));
        change(&mut trace);
        (self.spans, self.content) = (trace.spans.len(), MergedSpans::Joined(trace));
        Ok(())
    }

    /// The index of the input block, if the trace lies entirely in one of its pages.
    pub fn only_input(&self) -> Option<usize> {
        match &self.content {
            MergedSpans::Joined(_) => None,
            MergedSpans::Stored(stored) => Some(stored.input),
        }
    }
}

/// The result of [`BlockMerger::step`].
#[derive(Debug, Clone)]
pub enum MergeStep {
    /// The merge needs these pages, at most one per block.
    Pages(Vec<PageRequest>),
    /// The next trace.
    Trace(Box<MergedTrace>),
    /// The merge is complete.
    End,
}

/// A block that cannot be merged.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
pub struct MergeInputError {
    /// The index of the input block.
    pub input: usize,
    #[source]
    pub error: BlockError,
}

/// A streaming k-way merge of blocks.
#[derive(Debug)]
pub struct BlockMerger {
    inputs: Vec<MergeInput>,
    current: Option<TraceInProgress>,
    reports_fragments: bool,
    marks_conflicts: bool,
}

#[derive(Debug)]
struct MergeInput {
    block: Block,
    /// The next page to read.
    next: usize,
    /// The page read last.
    page: Option<Arc<SpanPage>>,
    /// Its remaining traces, with their indexes in the page.
    parts: VecDeque<(TraceId, usize)>,
    /// The last trace ID supplied, to check that the block is sorted.
    last: Option<TraceId>,
    cursor: PageCursor,
}

#[derive(Debug)]
struct TraceInProgress {
    id: TraceId,
    fragments: Vec<StoredTrace>,
}

impl MergeInput {
    fn needs_page(&self) -> bool {
        self.parts.is_empty() && self.next < self.block.pages().entries().len()
    }
}

impl BlockMerger {
    /// A merge of opened blocks of one tenant.
    pub fn new(blocks: Vec<Block>) -> BlockMerger {
        let input = |block| MergeInput {
            block,
            next: 0,
            page: None,
            parts: VecDeque::new(),
            last: None,
            cursor: PageCursor::default(),
        };
        BlockMerger {
            inputs: blocks.into_iter().map(input).collect(),
            current: None,
            reports_fragments: false,
            marks_conflicts: false,
        }
    }

    /// Makes the merge also report the fragment that each input had of a trace.
    #[must_use]
    pub fn with_fragment_reports(self) -> BlockMerger {
        BlockMerger { reports_fragments: true, ..self }
    }

    /// Sets whether fragments are joined as in [`Trace::merge_marking_conflicts`].
    #[must_use]
    pub fn with_conflict_marks(self, marks_conflicts: bool) -> BlockMerger {
        BlockMerger { marks_conflicts, ..self }
    }

    pub fn block(&self, input: usize) -> Option<&Block> {
        Some(&self.inputs.get(input)?.block)
    }

    /// Supplies the next page of an input. `keep` is called with the ID and span count of each
    /// trace in the page, and returns whether to keep it.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when its traces do not follow those before.
    pub fn supply(
        &mut self,
        input: usize,
        page: SpanPage,
        mut keep: impl FnMut(&TraceId, usize) -> bool,
    ) -> Result<(), BlockError> {
        let Some(input) = self.inputs.get_mut(input).filter(|input| input.needs_page()) else {
            return Err(BlockError::NotLoaded { section: "page" });
        };
        for (part, (id, rows)) in page.traces().enumerate() {
            if input.last.is_some_and(|last| last > id) {
                return Err(BlockError::corrupt("page", "its traces are not sorted"));
            }
            input.last = Some(id);
            if keep(&id, rows.len()) {
                input.parts.push_back((id, part));
            }
        }
        input.next += 1;
        input.page = Some(Arc::new(page));
        Ok(())
    }

    /// Advances to the next trace, or until a page is needed.
    ///
    /// # Errors
    /// [`MergeInputError`] when a fragment cannot be decoded.
    pub fn step(&mut self) -> Result<MergeStep, MergeInputError> {
        loop {
            let exhausted = self.inputs.iter().enumerate().filter(|(_, input)| input.needs_page());
            let requests: Vec<PageRequest> =
                exhausted.map(|(at, input)| PageRequest { input: at, page: input.next }).collect();
            if !requests.is_empty() {
                return Ok(MergeStep::Pages(requests));
            }
            let heads = self.inputs.iter().filter_map(|input| Some(input.parts.front()?.0));
            let next = heads.min();
            match (self.current.take(), next) {
                (Some(current), next) if next != Some(current.id) => {
                    if let Some(merged) = self.finish_trace(current)? {
                        return Ok(MergeStep::Trace(Box::new(merged)));
                    }
                }
                (None, None) => return Ok(MergeStep::End),
                (current, next) => {
                    let Some(id) = next else { continue };
                    let fresh = TraceInProgress { id, fragments: Vec::new() };
                    self.current = Some(self.collect(current.unwrap_or(fresh)));
                }
            }
        }
    }

    /// Collects the fragments of the current trace from the loaded pages.
    fn collect(&mut self, mut current: TraceInProgress) -> TraceInProgress {
        for (at, input) in self.inputs.iter_mut().enumerate() {
            let Some(page) = &input.page else { continue };
            while let Some((_, part)) = input.parts.front().filter(|(id, _)| *id == current.id) {
                let (page, records) = (Arc::clone(page), Arc::clone(input.block.records()));
                current.fragments.push(StoredTrace { input: at, page, part: *part, records });
                input.parts.pop_front();
            }
        }
        current
    }

    fn finish_trace(
        &mut self,
        current: TraceInProgress,
    ) -> Result<Option<MergedTrace>, MergeInputError> {
        let TraceInProgress { id, mut fragments } = current;
        let marked = |part: &StoredTrace| self.inputs[part.input].block.split_ids().contains(&id);
        let split = fragments.iter().any(marked);
        if fragments.len() > 1 {
            return self.join(id, fragments, split);
        }
        Ok(fragments.pop().map(|stored| MergedTrace {
            id,
            spans: stored.page.part_len(stored.part),
            split,
            fragments: 1,
            duplicates: 0,
            input_fragments: Vec::new(),
            content: MergedSpans::Stored(stored),
        }))
    }

    /// Decodes and merges the fragments.
    fn join(
        &mut self,
        id: TraceId,
        fragments: Vec<StoredTrace>,
        split: bool,
    ) -> Result<Option<MergedTrace>, MergeInputError> {
        let mut inputs: Vec<usize> = fragments.iter().map(|fragment| fragment.input).collect();
        inputs.sort_unstable();
        inputs.dedup();
        let mut traces = Vec::with_capacity(fragments.len());
        let mut input_fragments: Vec<(usize, Trace)> = Vec::new();
        let mut input_spans = 0;
        for StoredTrace { input: at, page, part, records } in fragments {
            let spans = page.trace_part(part, &mut self.inputs[at].cursor, &records);
            let spans = spans.map_err(|error| MergeInputError { input: at, error })?;
            input_spans += spans.len();
            if self.reports_fragments {
                match input_fragments.iter_mut().find(|(other, _)| *other == at) {
                    Some((_, earlier)) => earlier.spans.extend_from_slice(&spans),
                    None => input_fragments.push((at, Trace { id, spans: spans.clone() })),
                }
            }
            traces.push(Trace { id, spans });
        }
        let Some(trace) = Trace::merge_with(traces, self.marks_conflicts) else { return Ok(None) };
        Ok(Some(MergedTrace {
            id,
            spans: trace.spans.len(),
            split,
            fragments: inputs.len(),
            duplicates: (input_spans - trace.spans.len()) as u64,
            input_fragments,
            content: MergedSpans::Joined(trace),
        }))
    }
}

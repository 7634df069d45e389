//! An index for tests of ranking, which counts the traces that are read.

use std::cell::Cell;

use clew_block::{BlockError, LookupResult, RowColumns, RowSet, TRACES_PER_START_BOUND};
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_traceql::plan::{AnyFieldCondition, FieldCondition, Prefilter};

use super::candidate_trace::CandidateTrace;
use super::candidates::TraceSelection;
use super::{RowIndex, TraceRows};

/// Traces of two rows each.
pub(super) struct FakeIndex {
    starts: Vec<u64>,
    newest_starts: Vec<u64>,
    ordinals_by_start: Vec<u32>,
    pub(super) traces_read: Cell<usize>,
}

impl FakeIndex {
    /// Takes the start of each trace and whether it matches. Also returns the matching rows.
    pub(super) fn new(traces: &[(u64, bool)]) -> (FakeIndex, RowSet) {
        let starts: Vec<u64> = traces.iter().map(|(start, _)| *start).collect();
        let groups = starts.chunks(TRACES_PER_START_BOUND as usize);
        let newest_starts = groups.filter_map(|group| group.iter().copied().max()).collect();
        let matching = (0u32..).zip(traces).filter(|(_, (_, matches))| *matches);
        let rows = matching.map(|(ordinal, _)| ordinal * 2 + 1).collect();
        let mut ordinals_by_start = Vec::from_iter((0u32..).take(starts.len()));
        ordinals_by_start.sort_by_key(|ordinal| starts[*ordinal as usize]);
        (FakeIndex { starts, newest_starts, ordinals_by_start, traces_read: Cell::new(0) }, rows)
    }
}

impl RowIndex for FakeIndex {
    fn lookup_resources(&self, _: &[&Prefilter]) -> Result<LookupResult, BlockError> {
        Ok(LookupResult { rows: RowSet::new(), exact: true })
    }

    fn rows_with_several_events(&self) -> Result<RowSet, BlockError> {
        Ok(RowSet::new())
    }

    fn lookup(&self, _: &FieldCondition) -> Result<LookupResult, BlockError> {
        unreachable!("the rows are given")
    }

    fn lookup_any_field(&self, _: &AnyFieldCondition) -> Result<LookupResult, BlockError> {
        unreachable!("the rows are given")
    }

    fn filter(&self, _: &FieldCondition, _: &mut RowSet) -> Option<bool> {
        None
    }

    fn trace_count(&self) -> u32 {
        u32::try_from(self.starts.len()).unwrap()
    }

    fn traces_with_rows(&self, rows: &RowSet) -> RowSet {
        rows.iter().map(|row| row / 2).collect()
    }

    fn candidate(&self, ordinal: u32) -> Option<CandidateTrace> {
        self.traces_read.set(self.traces_read.get() + 1);
        let start = self.starts[ordinal as usize];
        let mut id = [0; 16];
        id[12..].copy_from_slice(&(u32::MAX - ordinal).to_be_bytes());
        let (id, start) = (TraceId(id), UnixNanos(start));
        Some(CandidateTrace { ordinal, id, start, end: start, spans: 2, has_duplicates: false })
    }

    fn add_rows(&self, _: u32, _: &mut RowSet) {}

    fn has_row(&self, ordinal: u32, rows: &RowSet) -> bool {
        rows.contains(ordinal * 2) || rows.contains(ordinal * 2 + 1)
    }

    fn newest_starts(&self) -> &[u64] {
        &self.newest_starts
    }

    fn ordinals_by_start(&self) -> Option<&[u32]> {
        Some(&self.ordinals_by_start)
    }

    fn find(&self, _: &TraceId) -> Option<u32> {
        None
    }

    fn columns(&self) -> Box<dyn RowColumns + '_> {
        unreachable!("no values are read")
    }

    fn trace_rows(&self, _: u32) -> Option<Box<dyn TraceRows + '_>> {
        None
    }

    fn span_id(&self, _: u32) -> Option<[u8; 8]> {
        None
    }

    fn duration(&self, _: u32) -> Option<u64> {
        None
    }

    fn start_end(&self, _: u32) -> Option<(u64, u64)> {
        None
    }
}

pub(super) fn selection(limit: usize) -> TraceSelection {
    let plan = crate::SearchPlan::from_request(&clew_proto::query::v1::SearchRequest {
        query: "{ .a = 1 }".to_owned(),
        limit: u32::try_from(limit).unwrap(),
        ..clew_proto::query::v1::SearchRequest::default()
    });
    let plan = plan.unwrap();
    let mut selection = TraceSelection::clone(plan.selection());

    selection.range = TimeRange::ALL;
    selection
}

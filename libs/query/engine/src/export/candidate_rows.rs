//! If each span decides by itself whether it is exported, the other spans of its trace need not be
//! assembled.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_block::RowSet;
use clew_model::{Trace, TraceId, TraceSummary};

use super::ExportPlan;
use crate::QueryError;
use crate::select::candidates::SelectedTraces;
use crate::source::{SpanSource, downsampling_weights};

/// The spans of a block that an export may have, apart from those of split traces.
#[derive(Debug)]
pub struct CandidateRows {
    rows: Arc<RowSet>,
    /// Their traces, in ascending order. That is also the order of their IDs.
    ordinals: Vec<u32>,
}

/// Traces with only those of their spans that may match.
#[derive(Debug, Default)]
pub struct PartialTraces {
    pub traces: Vec<Trace>,
    /// These describe the whole traces.
    pub summaries: BTreeMap<TraceId, TraceSummary>,
    /// The weights from downsampling.
    pub weights: BTreeMap<TraceId, u64>,
}

impl CandidateRows {
    /// Approximate size in memory.
    pub fn bytes(&self) -> u64 {
        (self.rows.memory_bytes() + size_of_val(&*self.ordinals)) as u64
    }
}

impl ExportPlan {
    /// The rows behind the [candidates](Self::find_candidates) of a source. `None` if their whole
    /// traces are needed.
    ///
    /// # Errors
    /// [`QueryError`] if the source cannot be read.
    pub async fn candidate_rows(
        &self,
        source: &dyn SpanSource,
        candidates: &SelectedTraces,
    ) -> Result<Option<CandidateRows>, QueryError> {
        let matches = candidates.matches.as_ref().filter(|_| candidates.undecided.is_empty());
        let Some(rows) = matches.or(candidates.candidate_rows.as_ref()) else { return Ok(None) };
        // The parts of a Zipkin span are joined with regard to the other spans.
        if !self.tests_spans_alone || source.as_block().is_none() || source.has_span_parts().await?
        {
            return Ok(None);
        }
        let mut ordinals = Vec::from_iter(candidates.whole.iter().map(|trace| trace.ordinal));
        ordinals.sort_unstable();
        Ok(Some(CandidateRows { rows: Arc::clone(rows), ordinals }))
    }

    /// Reads the candidates at some positions in the order of IDs, except for deleted ones.
    ///
    /// # Errors
    /// [`QueryError`] if the source cannot be read.
    pub async fn fetch_candidate_rows(
        &self,
        source: &dyn SpanSource,
        candidates: &CandidateRows,
        positions: Range<usize>,
    ) -> Result<PartialTraces, QueryError> {
        let mut fetched = PartialTraces::default();
        let Some(block) = source.as_block() else { return Ok(fetched) };
        let ordinals = &candidates.ordinals[positions];
        for found in block.fetch_candidate_spans(&self.search, &candidates.rows, ordinals).await? {
            if !block.is_deleted(&found.spans.id) {
                fetched.summaries.insert(found.spans.id, found.summary);
                fetched.traces.push(found.spans);
            }
        }
        let weights = downsampling_weights(source, &fetched.traces).await?;
        fetched.weights = fetched.traces.iter().map(|trace| trace.id).zip(weights).collect();
        Ok(fetched)
    }
}

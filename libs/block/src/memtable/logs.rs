//! A span table of [carriers](clew_model::logs). It has each record once, and caps those of a
//! trace.

use clew_model::logs::{DROPPED_COUNT_MAX, TraceLogCap, empty_carrier};
use clew_model::otlp::view::{SpanView, status};

use super::{SpanBatch, SpanTable, TablePushStats};
use crate::error::BlockError;
use crate::term::store::widen_hash;

impl SpanTable {
    /// Appends the new carriers of a batch. Also returns the number of records that the cap
    /// dropped.
    ///
    /// # Errors
    /// As [`SpanTable::push`].
    pub fn push_logs(
        &mut self,
        batch: &SpanBatch<'_>,
        cap: TraceLogCap,
    ) -> Result<(TablePushStats, u64), BlockError> {
        let mut admission = LogAdmission { cap: cap.0, dropped: 0 };
        Ok((self.push_admitted(batch, Some(&mut admission))?, admission.dropped))
    }

    fn has_record(&self, trace: u32, id: [u8; 8]) -> bool {
        let is_same = |(_, row): &(u32, u32)| {
            self.row_traces[*row as usize] == trace && self.rows[*row as usize].span_id == id
        };
        self.identities.find(widen_hash(self.identity_hash(trace, id)), is_same).is_some()
    }
}

/// Decides what a table stores of each carrier.
pub(super) struct LogAdmission {
    cap: u32,
    dropped: u64,
}

impl LogAdmission {
    pub(super) fn admit<'a>(
        &mut self,
        table: &mut SpanTable,
        carrier: &'a [u8],
    ) -> Option<&'a [u8]> {
        let known = SpanView::parse(carrier)
            .ok()
            .and_then(|view| Some((table.find(&view.trace()?)?, view.span()?, view.status_code)));
        let Some((trace, id, status)) = known else { return Some(carrier) };
        if table.has_record(trace, id.0) {
            return None;
        }
        let Some(excess) = table.traces[trace as usize].rows.checked_sub(self.cap) else {
            return Some(carrier);
        };
        // Rows never change, so errors cannot displace other records before the next merge.
        let errors = table.errors_beyond_cap.entry(trace).or_default();
        if status == status::ERROR && *errors < self.cap {
            *errors += 1;
            return Some(carrier);
        }
        self.dropped += 1;
        (excess < DROPPED_COUNT_MAX).then(|| empty_carrier(carrier))
    }
}

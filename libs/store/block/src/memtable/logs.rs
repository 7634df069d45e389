//! A span table of [carriers](clew_model::logs). It has each record once, and caps those of a
//! trace.

use std::borrow::Cow;
use std::collections::BTreeMap;

use clew_model::logs::{
    DROPPED_COUNT_MAX, Severity, TraceLogCap, empty_carrier, marked_carrier, priority,
};
use clew_model::otlp::view::SpanView;

use super::{SpanBatch, SpanTable, TablePushStats};
use crate::error::BlockError;
use crate::term::store::widen_hash;

impl SpanTable {
    /// Appends the new carriers of a batch. Also returns the number of records that the cap
    /// dropped. With `marks_dropped`, the first of each trace leaves a [mark](marked_carrier).
    ///
    /// # Errors
    /// As [`SpanTable::push`].
    pub fn push_logs(
        &mut self,
        batch: &SpanBatch<'_>,
        cap: TraceLogCap,
        marks_dropped: bool,
    ) -> Result<(TablePushStats, u64), BlockError> {
        let mut admission = LogAdmission { cap: cap.0, marks_dropped, dropped: 0 };
        Ok((self.push_admitted(batch, Some(&mut admission))?, admission.dropped))
    }

    fn has_record(&self, trace: u32, id: [u8; 8]) -> bool {
        let is_same = |(_, row): &(u32, u32)| {
            self.row_traces[*row as usize] == trace && self.rows[*row as usize].span_id == id
        };
        self.identities.find(widen_hash(self.identity_hash(trace, id)), is_same).is_some()
    }
}

/// What has become of the records of a trace beyond its cap.
#[derive(Debug, Clone, Default)]
pub(super) struct CappedTrace {
    /// By level.
    kept: BTreeMap<Severity, u32>,
    dropped: u32,
}

/// Decides what a table stores of each carrier.
pub(super) struct LogAdmission {
    cap: u32,
    marks_dropped: bool,
    dropped: u64,
}

impl LogAdmission {
    pub(super) fn admit<'a>(
        &mut self,
        table: &mut SpanTable,
        carrier: &'a [u8],
    ) -> Option<Cow<'a, [u8]>> {
        let known = SpanView::parse(carrier)
            .ok()
            .and_then(|view| Some((table.find(&view.trace()?)?, view.span()?, view)));
        let Some((trace, id, view)) = known else { return Some(carrier.into()) };
        if table.has_record(trace, id.0) {
            return None;
        }
        if table.traces[trace as usize].rows < self.cap {
            return Some(carrier.into());
        }
        // Rows never change, so a record cannot displace others before the next merge.
        let capped = table.capped_traces.entry(trace).or_default();
        let kept = capped.kept.entry(priority(&view)).or_default();
        if *kept < self.cap {
            *kept += 1;
            return Some(carrier.into());
        }
        self.dropped += 1;
        capped.dropped = capped.dropped.saturating_add(1);
        match capped.dropped {
            1 if self.marks_dropped => Some(marked_carrier(carrier).into()),
            ..=DROPPED_COUNT_MAX => Some(empty_carrier(carrier).into()),
            _ => None,
        }
    }
}

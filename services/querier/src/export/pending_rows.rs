//! The rows of a batch, which are written in as many chunks as their size requires.

use std::collections::VecDeque;

use clew_coordinator::queries::export::ExportBatch;
use clew_engine::ExportedSpan;
use clew_export::{ExportError, SpanRow, SpanWriter};
use clew_model::{TenantId, TraceId};
use clew_runtime::memory_budget::MemoryReservation;

/// Smaller chunks are not worth a step of their own.
const CHUNK_BYTES_MIN: u64 = 64 << 10;

pub(super) struct PendingRows {
    tenant: TenantId,
    traces: VecDeque<(TraceId, Vec<SpanRow>)>,
    /// The number of rows of the first trace that have been written.
    position: usize,
    /// The memory for the rows and for one chunk.
    pub(super) reservation: MemoryReservation,
}

impl PendingRows {
    pub(super) fn new(ExportBatch { tenant, traces, reservation }: ExportBatch) -> PendingRows {
        let to_row = |ExportedSpan { span, weight, matched, selected }| SpanRow {
            span,
            weight,
            matched,
            selected,
        };
        let traces =
            traces.into_iter().map(|(id, spans)| (id, spans.into_iter().map(to_row).collect()));
        PendingRows { tenant, traces: traces.collect(), position: 0, reservation }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.traces.is_empty()
    }

    /// Writes as many rows as the reservation has room for, and returns the next bytes of the file.
    pub(super) fn write_chunk(&mut self, writer: &mut SpanWriter) -> Result<Vec<u8>, ExportError> {
        let mut room = (self.reservation.bytes() / 2).max(CHUNK_BYTES_MIN);
        while room > 0
            && let Some((id, rows)) = self.traces.front()
        {
            let mut rest = &rows[self.position..];
            room = room.saturating_sub(writer.write_next(&self.tenant, *id, &mut rest)? as u64);
            self.position = rows.len() - rest.len();
            if rest.is_empty() {
                self.traces.pop_front();
                self.position = 0;
            }
        }
        Ok(writer.take_output())
    }
}

//! The *narrow columns* of a block: copies of what most metrics queries need of every span. With
//! them, such a query reads up to three bytes per span instead of all columns.

use super::sections::SectionBuffer;
use crate::columns::ColumnRow;
use crate::columns::narrow::NarrowColumn;
use crate::columns::quantized_duration::QuantizedDuration;
use crate::columns::start_seconds::StartSecondsWriter;
use crate::error::BlockError;
use crate::format::footer::{FormatVersion, SectionKind};

#[derive(Debug, Default)]
pub(super) struct NarrowColumnsWriter {
    seconds: StartSecondsWriter,
    resources: Vec<u32>,
    durations: Vec<u32>,
}

impl NarrowColumnsWriter {
    /// Adds the next row, whose trace starts at `trace_start`.
    pub(super) fn push(&mut self, trace_start: u64, row: &ColumnRow) {
        self.seconds.push(trace_start.saturating_add(row.start_in_trace));
        self.resources.push(row.resource);
        self.durations.push(QuantizedDuration::from_nanos(row.duration).0.into());
    }

    pub(super) fn finish(
        self,
        version: FormatVersion,
        out: &mut SectionBuffer,
    ) -> Result<(), BlockError> {
        match version >= FormatVersion::V4 {
            true => out.put_compressed(SectionKind::Seconds, &self.seconds.finish())?,
            false => out.put_raw(SectionKind::Seconds, &self.seconds.finish()),
        }
        out.put_compressed(SectionKind::RowResources, &NarrowColumn::write(&self.resources))?;
        let write = match version >= FormatVersion::V4 {
            true => NarrowColumn::write_planes,
            false => NarrowColumn::write,
        };
        out.put_compressed(SectionKind::QuantizedDurations, &write(&self.durations))
    }
}

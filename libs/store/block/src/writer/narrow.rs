//! The *narrow columns* of a block: copies of what most metrics queries need of every span. With
//! them, such a query reads up to three bytes per span instead of all columns.

use bytes::Bytes;

use crate::columns::narrow::NarrowColumn;
use crate::columns::open_chunks;
use crate::columns::quantized_duration::QuantizedDuration;
use crate::columns::start_seconds::StartSecondsWriter;
use crate::error::BlockError;
use crate::format::page_entry::PageEntry;
use crate::format::trace_table::TraceTableInput;

pub(super) struct NarrowColumns {
    pub(super) seconds: Vec<u8>,
    pub(super) resources: Vec<u8>,
    pub(super) durations: Vec<u8>,
}

impl NarrowColumns {
    pub(super) fn from_pages(
        columns: &Bytes,
        pages: &[PageEntry],
        traces: &[TraceTableInput],
    ) -> Result<NarrowColumns, BlockError> {
        let start_per_row =
            |trace: &TraceTableInput| std::iter::repeat_n(trace.start, trace.spans as usize);
        let mut trace_starts = traces.iter().flat_map(start_per_row);
        let (mut seconds, mut resources, mut durations) =
            (StartSecondsWriter::default(), Vec::new(), Vec::new());
        for chunk in open_chunks(columns, pages)? {
            chunk.starts.values().for_each(|_, offset| {
                seconds.push(trace_starts.next().unwrap_or(0).saturating_add(offset));
            });
            chunk
                .resources
                .values()
                .for_each(|_, number| resources.push(u32::try_from(number).unwrap_or(0)));
            chunk
                .durations
                .values()
                .for_each(|_, nanos| durations.push(QuantizedDuration::from_nanos(nanos).0.into()));
            chunk.check()?;
        }
        let (resources, durations) =
            (NarrowColumn::write(&resources), NarrowColumn::write(&durations));
        Ok(NarrowColumns { seconds: seconds.finish(), resources, durations })
    }
}

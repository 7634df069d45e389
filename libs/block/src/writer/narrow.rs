//! The *narrow columns* of a block: copies of what most metrics queries need of every span. With
//! them, such a query reads up to three bytes per span instead of all columns.

use bytes::Bytes;

use crate::columns::open_chunks;
use crate::error::BlockError;
use crate::narrow::Narrow;
use crate::page::PageEntry;
use crate::rough::RoughDuration;
use crate::seconds::SecondsWriter;
use crate::traces::NewTrace;

pub(super) struct NarrowColumns {
    pub(super) seconds: Vec<u8>,
    pub(super) resources: Vec<u8>,
    pub(super) durations: Vec<u8>,
}

impl NarrowColumns {
    pub(super) fn of(
        columns: &Bytes,
        pages: &[PageEntry],
        traces: &[NewTrace],
    ) -> Result<NarrowColumns, BlockError> {
        let of_rows = |trace: &NewTrace| std::iter::repeat_n(trace.start, trace.spans as usize);
        let mut trace_starts = traces.iter().flat_map(of_rows);
        let (mut seconds, mut resources, mut durations) =
            (SecondsWriter::default(), Vec::new(), Vec::new());
        for chunk in open_chunks(columns, pages)? {
            chunk.starts.for_each(|_, offset| {
                seconds.push(trace_starts.next().unwrap_or(0).saturating_add(offset));
            });
            chunk
                .resources
                .for_each(|_, number| resources.push(u32::try_from(number).unwrap_or(0)));
            chunk.durations.for_each(|_, nanos| durations.push(RoughDuration::of(nanos).0.into()));
        }
        let (resources, durations) = (Narrow::write(&resources), Narrow::write(&durations));
        Ok(NarrowColumns { seconds: seconds.finish(), resources, durations })
    }
}

//! The *narrow columns* of a block: copies of what most metrics queries need of every span. With
//! them, counting by service or attribute reads one byte per span instead of all columns.

use bytes::Bytes;

use crate::columns::open_chunks;
use crate::error::BlockError;
use crate::page::PageEntry;
use crate::row_resources::RowResources;
use crate::seconds::SecondsWriter;
use crate::traces::NewTrace;

pub(super) struct NarrowColumns {
    pub(super) seconds: Vec<u8>,
    pub(super) resources: Vec<u8>,
}

impl NarrowColumns {
    pub(super) fn of(
        columns: &Bytes,
        pages: &[PageEntry],
        traces: &[NewTrace],
    ) -> Result<NarrowColumns, BlockError> {
        let of_rows = |trace: &NewTrace| std::iter::repeat_n(trace.start, trace.spans as usize);
        let mut trace_starts = traces.iter().flat_map(of_rows);
        let (mut seconds, mut resources) = (SecondsWriter::default(), Vec::new());
        for chunk in open_chunks(columns, pages)? {
            chunk.starts.for_each(|_, offset| {
                seconds.push(trace_starts.next().unwrap_or(0).saturating_add(offset));
            });
            chunk.resources.unpack(&mut resources);
        }
        let resources = RowResources::write(&resources);
        Ok(NarrowColumns { seconds: seconds.finish(), resources })
    }
}

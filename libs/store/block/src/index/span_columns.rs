//! The fields that every span has, for all rows of a trace. They come from the columns, so no page
//! is read.

use super::BlockSearcher;
use crate::columns::ParentLocation;

/// What the columns of a block have about a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanColumns {
    pub span_id: [u8; 8],
    /// Zero for a root. `None` if only the page has it. A server span that shares its ID with a client
    /// span has that ID here, too.
    pub parent_id: Option<[u8; 8]>,
    /// In nanoseconds since the epoch.
    pub start: u64,
    pub duration: u64,
    /// The ordinal of its resource.
    pub resource: u32,
    pub kind: u8,
    pub status: u8,
}

impl BlockSearcher {
    /// The columns of each span of a trace. `None` if they are missing or damaged.
    pub fn span_columns(&self, ordinal: u32) -> Option<Vec<SpanColumns>> {
        let trace = self.traces().get(ordinal)?;
        let (mut chunk_of, mut parent_chunk_of) =
            (self.columns().chunks(), self.columns().chunks());
        let read = |row| {
            let chunk = chunk_of(row)?;
            Some(SpanColumns {
                span_id: chunk.span_id(row)?,
                parent_id: match chunk.parent(row)? {
                    ParentLocation::Root => Some([0; 8]),
                    ParentLocation::Row(parent) => parent_chunk_of(parent)?.span_id(parent),
                    ParentLocation::Elsewhere => {
                        chunk.absent_parent(row).filter(|id| *id != [0; 8])
                    }
                },
                start: trace.start().saturating_add(chunk.start_in_trace(row)?),
                duration: chunk.duration(row)?,
                resource: chunk.resource(row)?,
                kind: chunk.kind(row)?,
                status: chunk.status(row)?,
            })
        };
        trace.rows().map(read).collect()
    }
}

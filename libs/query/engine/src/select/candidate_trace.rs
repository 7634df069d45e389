//! A trace as the index of a source describes it.

use clew_block::TraceExtent;
use clew_model::{TraceId, UnixNanos};

/// A trace of a source, or the fragment that is stored there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CandidateTrace {
    /// Its ordinal in this source.
    pub ordinal: u32,
    pub id: TraceId,
    /// The earliest start of its spans here.
    pub start: UnixNanos,
    /// The latest end of its spans here.
    pub end: UnixNanos,
    /// Number of its spans here, including duplicates.
    pub spans: u32,
    /// Whether `start` and `spans` may include copies of spans that do not count.
    pub has_duplicates: bool,
}

impl CandidateTrace {
    pub(crate) fn new(ordinal: u32, extent: &TraceExtent) -> CandidateTrace {
        let TraceExtent { id, start, end, spans } = *extent;
        let (start, end) = (UnixNanos(start), UnixNanos(end));
        CandidateTrace { ordinal, id, start, end, spans, has_duplicates: false }
    }
}

//! What the cache keeps of a block besides its parts: copies of split traces, and results.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::SpanColumns;
use clew_model::TraceId;

use crate::metrics::SourceMetrics;

#[derive(Debug)]
pub(super) struct FragmentCache<T> {
    pub(super) traces: BTreeMap<TraceId, Arc<T>>,
    pub(super) bytes: usize,
}

#[derive(Debug)]
pub(super) struct TraceSpanIds {
    pub(super) id: TraceId,
    pub(super) spans: Box<[[u8; 8]]>,
}

/// The columns of the spans of one trace.
#[derive(Debug)]
pub(super) struct TraceColumns {
    pub(super) id: TraceId,
    pub(super) ordinal: u32,
    pub(super) spans: Box<[SpanColumns]>,
}

/// Everything that a block's result depends on.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct MetricsCacheKey {
    pub(super) query: String,
    /// The first and the last time of the block that count.
    pub(super) period: (u64, u64),
    /// The end of the first step in that period, and the length of steps. `None` if it has one step.
    pub(super) steps: Option<(u64, u64)>,
    /// The block's traces that are left to the root.
    pub(super) split: Vec<TraceId>,
    /// Its split traces that are counted here, if their log records matter.
    pub(super) reported: Vec<TraceId>,
    pub(super) deleted: Arc<[TraceId]>,
    pub(super) deleted_names: Vec<u64>,
}

#[derive(Debug)]
pub(super) struct CachedMetrics {
    pub(super) key: MetricsCacheKey,
    /// The step in which the period starts, for the query that was counted.
    pub(super) first_step: u32,
    pub(super) metrics: SourceMetrics,
}

//! Evaluates TraceQL on one trace, without I/O.

pub(crate) mod pipeline;
pub(crate) mod row_filter;
pub(crate) mod sample_weights;
pub(crate) mod structure;
pub(crate) mod trace_view;
pub(crate) mod zeros;

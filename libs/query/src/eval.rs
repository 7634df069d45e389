//! Evaluates TraceQL on one trace, without I/O.

pub(crate) mod index_filter;
pub(crate) mod pipeline;
pub(crate) mod sample_weights;
pub(crate) mod structure;
pub(crate) mod trace_view;

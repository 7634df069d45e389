//! One module per kind of query. Each fans out leaf queries and merges their responses.

pub mod budgeted;
mod capped_logs;
mod coverage;
pub mod exemplars;
pub mod export;
pub mod messages;
pub(crate) mod metrics;
pub mod promql;
mod queue_waits;
pub(crate) mod rollups;
pub(crate) mod search;
pub mod storage;
pub(crate) mod tags;
pub(crate) mod trace_by_id;
mod trace_scan;

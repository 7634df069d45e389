//! Traces with spans in several sources, which no leaf can evaluate alone.

pub(crate) mod batches;
pub(crate) mod detached;
pub(crate) mod fetch;
pub(crate) mod logs;

//! Traces with spans in several sources, which no leaf can evaluate alone.

pub(crate) mod batches;
pub(crate) mod detached;
pub(crate) mod fetch;
mod locate;
pub(crate) mod logs;
pub(crate) mod paused;

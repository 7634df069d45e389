//! Traces with spans in several sources: the set of their IDs, and their fragments.

mod extents;
pub(crate) mod fetch;

pub(crate) mod ranking;
pub(crate) mod split_set;

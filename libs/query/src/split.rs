//! Traces with spans in several sources: the set of their IDs, their partial matches, and their
//! fragments.

mod extents;
pub(crate) mod fetch;
pub(crate) mod partial_match;
pub(crate) mod ranking;
pub(crate) mod split_set;

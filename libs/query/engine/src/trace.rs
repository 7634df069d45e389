//! Operations on a single trace that was fetched by ID.

pub(crate) mod alignment;
mod endpoints;
pub(crate) mod log_list;
pub(crate) mod messages;
pub(crate) mod origin;
pub(crate) mod outline;
pub(crate) mod prune;

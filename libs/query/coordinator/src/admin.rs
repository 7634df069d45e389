//! Operations that change the catalog: deletions, sampling rules, documents and leases.

pub(crate) mod deletion;
pub(crate) mod documents;
mod erasure;
mod incidents;
mod name_query;
pub(crate) mod named_values;
mod orphan_logs;
mod sampling;
pub(crate) mod series_deletion;
pub(crate) mod slos;

//! What a query reads: one view of the catalog, and a range of the log of every shard.

pub(crate) mod block_ref;
pub(crate) mod catalog_view;
pub(crate) mod coverage;
mod increment;
pub(crate) mod open_cuts;
pub(crate) mod rings;
pub(crate) mod selection;
mod shard;
pub(crate) mod tenant;

//! Sources that could not be read: how responses name them, and how damaged blocks are reported.

pub(crate) mod missing;
pub(crate) mod quarantine;
mod unreadable;

//! The metastore: the catalog of `clew_catalog` replicated by one raft group, behind
//! `clew.metastore.v1.MetastoreService`.
//!
//! Invariants: only committed commands change the catalog. A view is never older than its request,
//! because it waits for a read index that was taken after the request arrived.

mod backup;
mod beats;
mod blocks;
mod clocks;
mod compaction;
mod config;
mod controller;
mod error;
mod form;
mod leader;
mod levels;
mod machine;
mod pause;
mod restore;
mod service;
mod status;
mod time;
mod vacant;

pub use config::Config;
pub use error::MetastoreError;
pub use service::{Metastore, Parts};
pub use vacant::Vacant;

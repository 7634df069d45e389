//! The metastore: the catalog of `clew_catalog` replicated by one raft group, behind
//! `clew.metastore.v1.MetastoreService`.
//!
//! Invariants: only committed commands change the catalog. A view is never older than its request,
//! because it waits for a read index that was taken after the request arrived.

mod audit;
mod awaiting_restore;
mod backlog;
mod backup;
mod backup_scheduler;
mod blocks;
mod bootstrap;
mod clocks;
mod cluster_time;
mod compaction;
mod config;
mod controller;
mod documents;
mod erasure;
mod error;
mod heartbeats;
mod leader;
mod levels;
mod machine;
mod member;
mod pause;
mod restore;
mod service;
mod status;
mod time;
mod views;

pub use awaiting_restore::AwaitingRestore;
pub use config::MetastoreConfig;
pub use error::MetastoreError;
pub use member::{Metastore, MetastoreDeps};
pub use views::ViewReply;

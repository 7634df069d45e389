//! The tools of operators: what the commands of `clew` do, except for `serve`. The status pages of
//! a server show the same reports as [`cluster`] and [`tenant`].
//!
//! Errors are messages for the user.

pub mod access_file;
pub mod blocks;
pub mod catalog;
pub mod changes;
pub mod cli;
mod clocks;
pub mod cluster;
mod comparison;
pub mod delete;
pub mod diagnose;
mod drain;
pub mod errors;
pub mod explain;
pub mod export;
pub mod fsck;
pub mod http_client;
pub mod import;
mod metastore;
pub mod migrate;
pub mod probe;
pub mod query;
pub mod rollback;
mod scale;
pub mod slo;
mod table;
pub mod tenant;
pub mod token;

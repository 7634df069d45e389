//! The tools of operators: what the commands of `clew` do, except for `serve`.
//!
//! Errors are messages for the user.

mod address;
pub mod alerts;
mod api_client;
pub mod blocks;
pub mod catalog;
pub mod changes;
pub mod cli;
pub mod cluster;
mod comparison;
pub mod delete;
pub mod demo;
pub mod diagnose;
pub mod documents;
mod drain;
pub mod errors;
pub mod explain;
pub mod export;
pub mod fsck;
pub mod health;
pub mod import;
pub mod incidents;
pub mod llm_usage;
pub mod login;
pub mod mark;
mod metastore;
pub mod migrate;
pub mod mute;
pub mod operations;
pub mod pin;
pub mod probe;
pub mod query;
pub mod receivers;
pub mod rollback;
pub mod sampling;
mod saved_login;
mod scale;
pub mod slo;
pub mod tenant;
pub mod terminal;
pub mod token;
pub mod usage;

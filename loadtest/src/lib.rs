//! A load test for trace stores. It generates realistic traces, sends them over OTLP, remembers
//! what was acknowledged, and checks through the Tempo API that all of it is found exactly once,
//! and complete.
//!
//! - [`clew_workload`] generates the traces, deterministically.
//! - [`send`] sends them and keeps the [`ledger`].
//! - [`expect`] computes the expected results from the generated traces alone.
//! - [`check`] compares responses with them, [`verify`] runs all queries, and [`queries`] measures
//!   their cost.
//! - [`bench`] does all of this with a fixed workload and its own server, for numbers that can be
//!   compared. [`soak`] and [`overload`] test the promises of such a server, with a crash in the
//!   middle, and with more load than it can handle.
//! - [`fleet`] checks span metrics, the service map and SLOs with thousands of services.
//! - [`production`] checks dashboards and SLOs while spans arrive as they do in production.

pub mod bench;
pub mod check;
mod drilldown;
pub mod error;
pub mod expect;
pub mod files;
pub mod fleet;
pub mod ledger;
mod local_cluster;
pub mod local_server;
pub mod measure;
pub mod overload;
pub mod production;
pub mod queries;
pub mod report;
pub mod send;
pub mod soak;
pub mod target;
pub mod verify;

pub use error::LoadtestError;

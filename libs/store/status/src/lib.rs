//! Reports on a cluster and its tenants. The status pages of a server and the command line show the
//! same ones.

pub mod clocks;
pub mod cluster;
mod metastore;
pub mod survey;
pub mod table;
pub mod tenants;
pub mod verdict;

pub use self::metastore::{
    fetch_status, fetch_survey, fetch_topology, is_unsupported, report_client,
};

//! The requests and responses of Clew's HTTP API, for the server and all of its clients.
//!
//! `make generate` derives OpenAPI's schemas and the web UI's types from those that a module names
//! in its `describe`, with the doc comments as their descriptions.
//!
//! Clients also talk to servers of the last release. So a new field is an `Option`, or has
//! `#[serde(default)]` if an empty value is true of those servers. A count that is missing must
//! never be read as 0.

mod common;
#[cfg(test)]
mod generate;
pub mod params;
mod query;
mod scalar;
mod scope;

pub mod alert_rules;
pub mod changes;
pub mod cluster;
pub mod deletions;
pub mod diagnose;
pub mod diff;
pub mod documents;
pub mod errors;
pub mod figure;
pub mod import;
pub mod incidents;
pub mod link;
pub mod llm_usage;
pub mod login;
pub mod markers;
pub mod metrics;
pub mod mutes;
pub mod operation_tree;
pub mod pins;
pub mod receivers;
pub mod sampling;
pub mod search;
pub mod services;
pub mod slos;
pub mod stats;
pub mod status;
pub mod tags;
pub mod text;
pub mod trace;
pub mod usage;

pub use self::common::{
    AnyValue, ArrayValue, ESTIMATE_NOTE, KeyValue, KeyValueList, PartialNotice, PartialStatus,
    SpanReference,
};
pub use self::query::{ApiQuery, ComparisonQuery, to_parameters};
use self::scalar::is_zero;
pub use self::scalar::{
    Double, HexSpanId, Int64, NumberOrText, Uint64, parse_variant, variant_name,
};
pub use self::scope::{ScopeLabels, ScopeQuery};

#[cfg(test)]
const MODULES: &[fn(&mut generate::ApiDescription)] = &[
    alert_rules::describe,
    changes::describe,
    cluster::describe,
    deletions::describe,
    diagnose::describe,
    diff::describe,
    documents::describe,
    errors::describe,
    import::describe,
    incidents::describe,
    login::describe,
    markers::describe,
    metrics::describe,
    mutes::describe,
    llm_usage::describe,
    operation_tree::describe,
    pins::describe,
    receivers::describe,
    sampling::describe,
    search::describe,
    services::describe,
    slos::describe,
    stats::describe,
    status::describe,
    tags::describe,
    trace::describe,
    usage::describe,
];

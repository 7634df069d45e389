//! The names, filters and health of services, of the peers that they call, and of these calls.
//!
//! - `traffic` adds up requests, and `health` says when they are failing, slower or lagging.
//! - `totals` reads the traffic of services and calls from rollups.
//! - `filters` has the TraceQL conditions for the spans that were counted.
//! - `list` and `graph` make the responses. `queues` adds what only spans know to the graph.

mod filters;
mod graph;
mod health;
mod list;
mod queues;
mod totals;
mod traffic;

pub use graph::{ServiceGraphRequest, service_graph};
pub use list::{CallSummary, ServiceHealthRequest, list_calls, list_service_names, service_health};

//! The names, filters and health of services, of the peers that they call, and of these calls.
//!
//! - `traffic` adds up requests, and `health` says when they are failing, slower or lagging.
//! - `drift` compares services with yesterday and last week.
//! - `totals` reads the traffic of services and calls from rollups.
//! - `filters` has the TraceQL conditions for the spans that were counted.
//! - `directory` knows which services there are, and `suggestion` which one a wrong name may mean.
//! - `edges` connects the nodes. `queues` adds what only spans know.
//! - `graph` judges nodes and edges, and `excerpt` chooses those that a map draws.
//! - `tail_sampling` infers the weights that a tail sampler did not record.
//! - `list`, `graph_response` and `history` make the responses.

mod directory;
mod drift;
mod edges;
mod excerpt;
mod filters;
mod graph;
mod graph_response;
mod health;
mod history;
mod list;
mod queues;
mod suggestion;
mod tail_sampling;
mod thresholds;
mod totals;
mod traffic;

pub(crate) use self::drift::{DriftFinder, ServiceDrift, ServiceDrifts};
pub use directory::{list_scopes, list_services};
pub use excerpt::ExcerptRequest;
pub use graph::{ServiceGraphRequest, service_graph};
pub use graph_response::ServiceGraph;
pub use history::{ServiceHistoryRequest, service_history};
pub use list::{CallSummary, ServiceHealthRequest, list_calls, service_health};
pub use suggestion::suggest;
pub use tail_sampling::DetectedSampler;

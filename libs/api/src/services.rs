//! `GET /api/service-health` and `GET /api/service-graph`: the names, filters and health of services
//! and of what they call.

use serde::{Deserialize, Serialize};

use crate::params::TimeRangeParams;
use crate::{ApiQuery, PartialNotice};

/// List services with their requests, errors, latency and health
///
/// The time range is widened to whole minutes.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ServiceHealthQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    /// Only this service, with its operations.
    pub service: Option<String>,
    /// Only the spans of this environment.
    pub environment: Option<String>,
}

impl ApiQuery for ServiceHealthQuery {
    const PATH: &str = "/api/service-health";
    type Response = ServiceHealthResponse;
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceHealthResponse {
    /// How much of the widened range has passed. Divide by it to get rates.
    pub seconds: f64,
    /// Those with the most failed or slowed requests come first, then the busiest.
    pub services: Vec<ServiceHealth>,
    /// Those of `service`, in the same order. Empty without that parameter.
    pub operations: Vec<RequestHealth>,
    /// The values that `environment` can have.
    pub environments: Vec<String>,
    pub filters: UnitFilters,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// For each `unit`, the TraceQL condition for the counted spans of any service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct UnitFilters {
    pub requests: String,
    /// Empty if all spans count.
    pub spans: String,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceHealth {
    #[serde(flatten)]
    pub summary: RequestHealth,
    /// The TraceQL condition for the counted spans.
    pub filter: String,
}

/// The requests of a service or an operation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct RequestHealth {
    pub name: String,
    pub unit: TrafficUnit,
    #[serde(flatten)]
    pub traffic: TrafficFigures,
    /// Of the whole range and accurate to 1 %, like `p99_ms`.
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    /// Never `lagging`, which only the service graph knows.
    pub health: Health,
    /// Set if it is slower, even if it is also failing.
    pub slowdown: Option<LatencyShift>,
}

/// A span counts with the sampling weight that its sender gave it.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct TrafficFigures {
    pub requests: f64,
    pub failures: f64,
    /// Null without requests.
    pub mean_ms: Option<f64>,
}

/// What counts as a request. A service that handles none is judged by all its `spans`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum TrafficUnit {
    Requests,
    Spans,
    Calls,
    MessagesSent,
    MessagesConsumed,
}

/// The first of these that applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum Health {
    Failing,
    Lagging,
    Slower,
    Healthy,
}

/// The p90 in the first half of the range, and in its last quarter.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct LatencyShift {
    pub before_ms: f64,
    pub after_ms: f64,
}

/// Get services, databases, queues and hosts, and the calls between them
///
/// The time range is widened to whole minutes.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ServiceGraphQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    /// Only the nodes of this name, with all their edges.
    pub name: Option<String>,
    /// Only the nodes of this kind, with all their edges.
    pub kind: Option<NodeKind>,
}

impl ApiQuery for ServiceGraphQuery {
    const PATH: &str = "/api/service-graph";
    type Response = ServiceGraphResponse;
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceGraphResponse {
    /// How much of the widened range has passed. Divide by it to get rates.
    pub seconds: f64,
    /// Those with the most failed or slowed requests come first, then the busiest.
    pub nodes: Vec<ServiceNode>,
    /// Failing ones come first, then the busiest. A service's calls to itself are left out.
    pub edges: Vec<ServiceEdge>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum NodeKind {
    Service,
    Database,
    Queue,
    Host,
}

impl NodeKind {
    pub fn named(self, name: &str) -> ServiceNodeId {
        ServiceNodeId { kind: self, name: name.to_owned() }
    }
}

/// A queue or a database may have the name of a service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceNodeId {
    pub kind: NodeKind,
    pub name: String,
}

/// A service, or a peer as its callers see it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceNode {
    #[serde(flatten)]
    pub id: ServiceNodeId,
    pub unit: TrafficUnit,
    #[serde(flatten)]
    pub traffic: TrafficFigures,
    pub health: Health,
    /// The requests from outside the traced system.
    pub entry_requests: f64,
    /// The TraceQL condition for its requests.
    pub filter: String,
    /// For a queue, the condition for the spans that consume from it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub consumer_filter: Option<String>,
}

/// Calls from one node to another. Their mean is the server's, if that sends spans.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceEdge {
    pub from: ServiceNodeId,
    pub to: ServiceNodeId,
    #[serde(flatten)]
    pub traffic: TrafficFigures,
    /// `failing` or `healthy`.
    pub health: Health,
    /// Whether all of the calls are messages.
    pub messaging: bool,
    /// The TraceQL condition for the calls: for the server's spans, where there are any.
    pub filter: String,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<ServiceHealthQuery>("listServiceHealth", "Metrics");
    api.query::<ServiceGraphQuery>("getServiceGraph", "Metrics");
}

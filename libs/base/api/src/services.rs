//! `GET /api/service-health`, `/api/service-graph`, `/api/service-history` and `/api/scopes`: the names,
//! filters, figures and health of services and of what they call.

use serde::{Deserialize, Serialize};

use crate::params::{LimitBounds, TimeRangeParams};
use crate::{ApiQuery, PartialNotice, ScopeLabels, ScopeQuery};

/// Maximum number of names in a request for histories.
pub const HISTORY_NAMES_MAX: usize = 50;

/// The number of steps of a history.
pub const HISTORY_STEPS: LimitBounds = LimitBounds { default: 90, max: 360 };

/// List services with their requests, errors, latency and health
///
/// The time range is widened to whole minutes.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ServiceHealthQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// Only this service, with its operations. `<none>` selects the spans without one.
    pub service: Option<String>,
    /// Only the services of this owner. `<none>` selects those without one.
    pub owner: Option<String>,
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
    /// Those whose failures and delays do the most harm come first, then the busiest.
    pub services: Vec<ServiceHealth>,
    /// Those of `service`, in the same order. Empty without that parameter.
    pub operations: Vec<RequestHealth>,
    /// The values that `environment` can have.
    pub environments: Vec<String>,
    /// Whether some figures are extrapolated from sampling weights.
    #[serde(default)]
    pub estimated: bool,
    /// Set if the service, namespace, environment or tenant has no spans: what may have been meant.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub suggestion: Option<String>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceHealth {
    #[serde(flatten)]
    pub summary: RequestHealth,
    /// The TraceQL condition for the counted spans.
    pub filter: String,
    /// The value of the resource attribute in `querier.incidents.owner_attribute`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub owner: Option<String>,
}

/// The requests of a service or an operation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct RequestHealth {
    pub name: String,
    #[serde(flatten)]
    pub scope: ScopeLabels,
    pub unit: TrafficUnit,
    #[serde(flatten)]
    pub traffic: TrafficFigures,
    /// Of the whole range and accurate to 1 %, like `p99_ms`.
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    /// An operation is never `lagging`.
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
    /// If set, `after_ms` is the p90 of the whole range, and `before_ms` that of the same time so many
    /// days earlier: 1 or 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub compared_days_ago: Option<u32>,
}

/// Get services, databases, queues and hosts, and the calls between them
///
/// The time range is widened to whole minutes.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ServiceGraphQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// Only the nodes of this name, with all their edges.
    pub name: Option<String>,
    /// Only the nodes of this kind, with all their edges.
    pub kind: Option<NodeKind>,
    /// Adds percentiles and operations. It needs `name`.
    pub details: Option<bool>,
    /// Of a large graph, only an excerpt to draw: what is unhealthy, the main entry points, and the paths
    /// between them. The following parameters add to it.
    pub overview: Option<bool>,
    /// Puts the nodes of these names into the overview, as if they were unhealthy.
    pub include: Option<Vec<String>>,
    /// Adds the nodes of these names, and twelve more neighbours each time that one is given.
    pub expand: Option<Vec<String>>,
    /// Adds the nodes of this name, with all their edges and neighbours.
    pub select: Option<String>,
    /// Adds up to 50 nodes that have all these words in their name, namespace or environment.
    pub find: Option<String>,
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
    /// One end of an edge may be outside the scope, and is then not among the nodes.
    pub edges: Vec<ServiceEdge>,
    /// The size of the whole graph, if `overview` has left a part of it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub totals: Option<ServiceGraphTotals>,
    /// Whether some figures are extrapolated from sampling weights.
    #[serde(default)]
    pub estimated: bool,
    /// Set if the service, namespace, environment or tenant has no spans: what may have been meant.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub suggestion: Option<String>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// The number of nodes of each kind, and of those that are not healthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceGraphTotals {
    pub service: usize,
    pub database: usize,
    pub queue: usize,
    pub host: usize,
    pub unhealthy: usize,
}

/// The place of a node in an excerpt of the graph.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct NodePlacement {
    /// Whether it is drawn before anything is expanded.
    pub in_overview: bool,
    /// The number of its callers and dependencies in the whole graph.
    pub neighbours: usize,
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

/// A queue or a database may have the name of a service. It is in the environment of those that use it,
/// and has no namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceNodeId {
    pub kind: NodeKind,
    pub name: String,
    #[serde(flatten)]
    pub scope: ScopeLabels,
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
    /// Only with `details`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub percentiles: Option<LatencyPercentiles>,
    pub health: Health,
    /// How the p90 of the time that its messages wait has risen, if it has.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub lag: Option<LatencyShift>,
    /// The requests from outside the traced system, without health checks.
    pub entry_requests: f64,
    /// The TraceQL condition for its requests.
    pub filter: String,
    /// For a queue, the condition for the spans that consume from it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub consumer_filter: Option<String>,
    /// Only if the response has `totals`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub placement: Option<NodePlacement>,
    /// Only with `details`: its requests by the names of their spans. A queue has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, ts(as = "Option<_>", optional))]
    pub operations: Vec<RequestHealth>,
}

/// Calls from one node to another. Their mean is the server's, if that sends spans.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceEdge {
    pub from: ServiceNodeId,
    pub to: ServiceNodeId,
    #[serde(flatten)]
    pub traffic: TrafficFigures,
    /// Only with `details`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub percentiles: Option<LatencyPercentiles>,
    /// `failing` or `healthy`. The usual share of rejections, such as 404s, counts as failures, but leaves it
    /// healthy.
    pub health: Health,
    /// Whether all of the calls are messages.
    pub messaging: bool,
    /// The TraceQL condition for the calls: for the server's spans, where there are any.
    pub filter: String,
}

/// Of the whole range, and accurate to 1 %.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct LatencyPercentiles {
    pub p50_ms: f64,
    pub p99_ms: f64,
}

/// Get the requests, errors and latency of some nodes of the service graph over time
///
/// The time range is widened to whole minutes.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ServiceHistoryQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// The name of a node. Repeat it for several. By default, all services.
    #[cfg_attr(test, schemars(length(max = HISTORY_NAMES_MAX)))]
    pub name: Option<Vec<String>>,
    /// By default, `service`.
    pub kind: Option<NodeKind>,
    /// About how many steps there are at most.
    #[cfg_attr(test, schemars(range(min = 1, max = HISTORY_STEPS.max), extend("default" = HISTORY_STEPS.default)))]
    pub steps: Option<usize>,
}

impl ApiQuery for ServiceHistoryQuery {
    const PATH: &str = "/api/service-history";
    type Response = ServiceHistoryResponse;
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ServiceHistoryResponse {
    /// The start of the first step, and then the end of each, in Unix seconds. The first and the last
    /// step may be shorter than the others.
    pub times: Vec<u64>,
    pub nodes: Vec<NodeHistory>,
    /// Whether some figures are extrapolated from sampling weights.
    #[serde(default)]
    pub estimated: bool,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// The figures of a node in each step. Durations are null without requests.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct NodeHistory {
    #[serde(flatten)]
    pub id: ServiceNodeId,
    pub requests: Vec<f64>,
    pub failures: Vec<f64>,
    pub p50_ms: Vec<Option<f64>>,
    pub p99_ms: Vec<Option<f64>>,
    /// Only queues have any. The busiest come first.
    pub consumers: Vec<ConsumerLag>,
}

/// How long messages waited, from the end of the producer's span to the start of the consumer's.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ConsumerLag {
    #[serde(flatten)]
    pub id: ServiceNodeId,
    /// Over the whole range.
    pub mean_ms: Option<f64>,
    /// The mean in each step.
    pub series_ms: Vec<Option<f64>>,
    /// Whether it is estimated from a sample, as for producers in other traces.
    pub sampled: bool,
}

/// List the environments and namespaces that have spans
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ScopesQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    #[serde(flatten)]
    pub scope: ScopeQuery,
}

impl ApiQuery for ScopesQuery {
    const PATH: &str = "/api/scopes";
    type Response = ScopesResponse;
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ScopesResponse {
    /// Each combination once.
    pub scopes: Vec<ScopeLabels>,
    /// Up to when spans of the range have expired, and left only their hourly sums.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional), schemars(extend("format" = "date-time")))]
    pub expired_until: Option<String>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<ServiceHealthQuery>("listServiceHealth", "Metrics");
    api.query::<ServiceGraphQuery>("getServiceGraph", "Metrics");
    api.query::<ServiceHistoryQuery>("getServiceHistory", "Metrics");
    api.query::<ScopesQuery>("listScopes", "Metrics");
}

//! The fixed classes of queries, each with one or more concrete queries for a data set.

use clew_workload::{DataSet, ServiceTopology, TraceWave, user_name};

use super::criterion::TraceCriterion;
use super::filter::OracleComparison::{
    Above, Absent, AtLeast, IsBool, IsInt, IsNot, Longer, MatchesNot, Shorter,
};
use super::filter::OracleField::{
    self, Duration, Event, EventName, InstrumentationName, Kind, Link, LinkTraceId, Name, Resource,
    RootService, Span, Status, StatusMessage, TraceDuration,
};
use super::filter::OracleFilter::{self, All};
use super::filter::OraclePattern;

/// The largest `limit` in a query, which is Tempo's default maximum.
pub const LIMIT_MAX: usize = 262_144;
/// The same in the profile `production`, whose runs are long, and whose metrics count every span.
const PRODUCTION_LIMIT_MAX: usize = 50_000;
/// The `limit` of queries for the newest traces.
const NEWEST: usize = 20;
/// How many different values are looked up per class and tenant.
const LOOKUPS: u64 = 20;
/// How many tenants are queried.
const QUERIED_TENANTS: u64 = 3;

/// Queries of one kind.
#[derive(Debug, Clone)]
pub struct QueryClass {
    /// A short name for tables.
    pub name: &'static str,
    /// Whether it is one of the classes whose cost is compared between servers; the others are
    /// there for correctness only.
    pub timed: bool,
    pub queries: Vec<TenantQuery>,
}

/// One query to one tenant.
#[derive(Debug, Clone)]
pub struct TenantQuery {
    pub tenant: u64,
    pub criterion: TraceCriterion,
    /// The maximum number of traces to return.
    pub limit: usize,
}

/// The classes for `data_set`.
pub fn classes(topology: &ServiceTopology, data_set: &DataSet) -> Vec<QueryClass> {
    let tenants = data_set.tenants.min(QUERIED_TENANTS).min(data_set.waves());
    let mut classes = lookups(topology, data_set, tenants);
    for (name, timed, limit, criterion) in fixed_queries(topology) {
        let limit = data_set.production.map_or(limit, |_| limit.min(PRODUCTION_LIMIT_MAX));
        let queries = (0..tenants)
            .map(|tenant| TenantQuery { tenant, criterion: criterion.clone(), limit })
            .collect();
        classes.push(QueryClass { name, timed, queries });
    }
    classes
}

/// Lookups of values that occur in the data set, spread over its length.
fn lookups(topology: &ServiceTopology, data_set: &DataSet, tenants: u64) -> Vec<QueryClass> {
    let [mut unique, mut absent, mut user, mut link] = [const { Vec::new() }; 4];
    for tenant in 0..tenants {
        let waves = (data_set.waves() - tenant).div_ceil(data_set.tenants);
        for index in 0..LOOKUPS {
            let number = tenant + waves * index / LOOKUPS * data_set.tenants;
            let wave = TraceWave::new(topology, data_set, number);
            let trace = &wave.traces[usize::try_from(index).unwrap_or(0) % wave.traces.len()];
            let query = |filter| TenantQuery {
                tenant,
                criterion: TraceCriterion::Spans(filter),
                limit: NEWEST,
            };
            let spans = trace.spans.iter().rev();
            let text = |key| {
                spans.clone().find_map(|span| match span.attribute(key) {
                    Some(clew_workload::GeneratedValue::Text(text)) => Some(text.to_string()),
                    _ => None,
                })
            };
            if let Some(id) = text("request.id") {
                unique.push(query(Span("request.id").is(&id)));
            }
            absent.push(query(Span("request.id").is(&format!("never-sent-{index}"))));
            // Every fourth lookup is for the busiest user.
            let name = if index % 4 == 3 { Some(user_name(0)) } else { text("user.id") };
            if let Some(name) = name {
                user.push(query(OracleField::Any("user.id").is(&name)));
            }
            if index == 0
                && let Some(target) =
                    wave.traces.iter().flat_map(|t| &t.spans).flat_map(|s| &s.links).next()
            {
                link.push(query(LinkTraceId.is(&target.trace_id.to_string())));
            }
        }
    }
    vec![
        QueryClass { name: "unique value, scoped", timed: true, queries: unique },
        QueryClass { name: "unique value, unknown", timed: true, queries: absent },
        QueryClass { name: "user, unscoped", timed: true, queries: user },
        QueryClass { name: "link target", timed: true, queries: link },
    ]
}

/// Queries that depend only on the topology, not on the generated traces.
fn fixed_queries(topology: &ServiceTopology) -> Vec<(&'static str, bool, usize, TraceCriterion)> {
    let system = Span("db.system");
    let operation = Span("db.operation");
    let method = Span("http.request.method");
    let code = Span("http.response.status_code");
    let slow_update =
        vec![system.is("postgresql"), operation.is("UPDATE"), Duration.compare(Longer(40))];
    let failed = vec![Resource("service.name").is("checkout"), Status.is_keyword("error")];
    let all = vec![
        ("common value, newest 20", true, NEWEST, method.is("GET")),
        ("service and error, newest 20", true, NEWEST, All(failed)),
        ("method POST, all", true, LIMIT_MAX, method.is("POST")),
        ("slow database updates, all", true, LIMIT_MAX, All(slow_update)),
        ("status code >= 500, all", true, LIMIT_MAX, code.compare(AtLeast(500))),
        (
            "regex on a route, all",
            true,
            LIMIT_MAX,
            Span("http.route").matches("/api/v[0-9]+/orders/.*"),
        ),
        ("everything", false, LIMIT_MAX, OracleFilter::Everything),
        ("nothing", false, NEWEST, method.is("BREW")),
    ];
    let all = all.into_iter().chain(correctness_queries(topology));
    let spans =
        all.map(|(name, timed, limit, filter)| (name, timed, limit, TraceCriterion::Spans(filter)));
    spans.chain(trace_queries(topology)).collect()
}

/// Queries about several spans of a trace.
fn trace_queries(topology: &ServiceTopology) -> Vec<(&'static str, bool, usize, TraceCriterion)> {
    // Calls go from lower positions to higher ones.
    let service = |index: usize| {
        let name = &topology.services[index.min(topology.services.len() - 1)].name;
        Resource("service.name").is(name)
    };
    let failed = Status.is_keyword("error");
    let callee = topology.services[0].callees.first().map_or(0, |callee| *callee);
    let below = TraceCriterion::Below(service(0), failed.clone());
    let many = TraceCriterion::MoreThan(service(2), 5);
    vec![
        ("error below a service, all", true, LIMIT_MAX, below.clone()),
        ("error below a service, newest 20", true, NEWEST, below),
        ("more than 5 spans of a service, all", true, LIMIT_MAX, many.clone()),
        ("more than 5 spans of a service, newest 20", true, NEWEST, many),
        (
            "service below a service",
            false,
            LIMIT_MAX,
            TraceCriterion::Below(service(0), service(callee)),
        ),
        ("many errors", false, LIMIT_MAX, TraceCriterion::MoreThan(failed, 2)),
    ]
}

fn correctness_queries(
    topology: &ServiceTopology,
) -> Vec<(&'static str, bool, usize, OracleFilter)> {
    let not_redis = Span("db.system").compare(IsNot("redis".to_owned()));
    let (service, route) = (&topology.services[0], &topology.services[0].routes[0]);
    let cases = vec![
        ("not equal", All(vec![not_redis, Span("db.operation").is("DELETE")])),
        (
            "one or the other",
            OracleFilter::Any(vec![
                Span("rpc.grpc.status_code").compare(IsInt(14)),
                Span("messaging.consumer.group.name").is("main"),
            ]),
        ),
        ("event attribute", Event("exception.type").is("KeyError")),
        ("event name and kind", All(vec![EventName.is("cache.miss"), Kind.is_keyword("server")])),
        (
            "root service and trace duration",
            All(vec![RootService.is(&service.name), TraceDuration.compare(Longer(400))]),
        ),
        ("link attribute", Link("messaging.batch.message_count").compare(IsInt(1))),
        ("instrumentation", InstrumentationName.matches(".*shop-tracing")),
        (
            "truth and short",
            All(vec![Span("cache.hit").compare(IsBool(false)), Duration.compare(Shorter(1))]),
        ),
        ("fraction", Span("app.ratio").compare(Above(0.95))),
        ("list", Span("http.request.header.accept-language").is("de")),
        ("status message", StatusMessage.matches(".*timed out.*")),
        ("name", Name.is(if service.grpc { &route.rpc_name } else { &route.span_name })),
        ("resource, unscoped", OracleField::Any("k8s.node.name").matches("node-0.*")),
        (
            "not matching",
            Span("code.function")
                .compare(MatchesNot(OraclePattern::new(".*(list|get|create|internal).*"))),
        ),
        ("absent", All(vec![Span("http.route").compare(Absent), Kind.is_keyword("server")])),
        ("status ok", Status.is_keyword("ok")),
    ];
    cases.into_iter().map(|(name, filter)| (name, false, LIMIT_MAX, filter)).collect()
}

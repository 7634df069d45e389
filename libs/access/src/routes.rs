//! The permission that each route of the public ports requires.
//!
//! A route that is missing here is not served while access control is on. A test of the binary
//! compares this table with the routes that there are.

use http::Method;

use crate::Permission;

/// What a request needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccessRequirement {
    /// Open to anonymous clients.
    Nothing,
    /// Any valid credentials. The response contains no data.
    SignIn,
    /// This permission, for the tenants of the request.
    Tenant(Permission),
    /// This permission for any tenant, because the route concerns the whole cluster.
    Cluster(Permission),
}

const READ: AccessRequirement = AccessRequirement::Tenant(Permission::Read);
const DELETE: AccessRequirement = AccessRequirement::Tenant(Permission::Delete);
const OPERATE: AccessRequirement = AccessRequirement::Tenant(Permission::Operate);
const MONITOR: AccessRequirement = AccessRequirement::Cluster(Permission::Monitor);

/// The routes of the API port, as the router writes them.
const API: &[(&str, AccessRequirement)] = &[
    ("/ready", AccessRequirement::Nothing),
    // Says that the process is alive, also while it starts.
    ("/status/version", AccessRequirement::Nothing),
    ("/metrics", MONITOR),
    ("/status", MONITOR),
    ("/status/cluster", MONITOR),
    ("/status/config", MONITOR),
    ("/status/services", MONITOR),
    ("/status/tenants", MONITOR),
    ("/flush", AccessRequirement::Cluster(Permission::Operate)),
    // Says where spans are to be sent.
    ("/v1/traces", AccessRequirement::Tenant(Permission::Write)),
    // The web UI: browsers ask for credentials when they load it, and send them from then on.
    ("/", AccessRequirement::SignIn),
    ("/ui/{build}/{file}", AccessRequirement::SignIn),
    ("/api/session", AccessRequirement::SignIn),
    ("/api/echo", READ),
    ("/api/status/buildinfo", READ),
    ("/api/openapi.yaml", READ),
    ("/api/traces/{id}", READ),
    ("/api/v2/traces/{id}", READ),
    ("/api/v2/traces/{id}/outline", READ),
    ("/api/v2/traces/diff", READ),
    ("/api/search", READ),
    ("/api/search/tags", READ),
    ("/api/v2/search/tags", READ),
    ("/api/search/tag/{*rest}", READ),
    ("/api/v2/search/tag/{*rest}", READ),
    ("/api/metrics/query_range", READ),
    ("/api/metrics/query", READ),
    ("/api/changes", READ),
    ("/api/diagnose", READ),
    ("/api/errors", READ),
    ("/api/export", READ),
    // Its tools call only routes that need `READ`.
    ("/api/mcp", READ),
    ("/api/import", AccessRequirement::Tenant(Permission::Write)),
    ("/api/slos", READ),
    // GET on these only requires `READ`; see `RouteTable::requirement`.
    ("/api/slos/{name}", OPERATE),
    ("/api/sampling", OPERATE),
    ("/api/deletions", DELETE),
    ("/api/tenant", DELETE),
    ("/prometheus/api/v1/query", READ),
    ("/prometheus/api/v1/query_range", READ),
    ("/prometheus/api/v1/query_exemplars", READ),
    ("/prometheus/api/v1/series", READ),
    ("/prometheus/api/v1/labels", READ),
    ("/prometheus/api/v1/label/{name}/values", READ),
    ("/prometheus/api/v1/metadata", READ),
    ("/prometheus/api/v1/rules", READ),
    ("/prometheus/api/v1/alerts", READ),
    ("/prometheus/api/v1/format_query", READ),
    ("/prometheus/api/v1/status/buildinfo", READ),
    // gRPC.
    ("/tempopb.StreamingQuerier/{*method}", READ),
];

/// The table of the API port.
#[derive(Debug, Clone)]
pub struct RouteTable {
    table: matchit::Router<AccessRequirement>,
    prefix: String,
    anonymous_status: bool,
}

impl RouteTable {
    /// The table for an API below `prefix`. With `anonymous_status`, metrics and status need
    /// nothing.
    pub fn new(prefix: &str, anonymous_status: bool) -> RouteTable {
        let mut table = matchit::Router::new();
        for (path, requirement) in API {
            let inserted = table.insert(*path, *requirement);
            debug_assert!(inserted.is_ok(), "{path}: {inserted:?}");
        }
        RouteTable { table, prefix: prefix.to_owned(), anonymous_status }
    }

    /// What a request to this path needs; `None` if no such route is known.
    pub fn requirement(&self, method: &Method, path: &str) -> Option<AccessRequirement> {
        let below =
            || path.strip_prefix(&self.prefix).map(|rest| if rest.is_empty() { "/" } else { rest });
        let (path, requirement) = self.find(path).or_else(|| self.find(below()?))?;
        let is_status = path == "/metrics" || path == "/status" || path.starts_with("/status/");
        if self.anonymous_status && is_status {
            return Some(AccessRequirement::Nothing);
        }
        let is_readable =
            matches!(path, "/api/deletions" | "/api/sampling") || path.starts_with("/api/slos/");
        if is_readable && method == Method::GET {
            return Some(READ);
        }
        Some(requirement)
    }

    fn find<'a>(&self, path: &'a str) -> Option<(&'a str, AccessRequirement)> {
        self.table.at(path).ok().map(|found| (path, *found.value))
    }
}

/// What a request to an OTLP port needs, whatever its path.
pub fn otlp_requirement(method: &Method) -> AccessRequirement {
    // CORS preflight requests carry no credentials.
    if method == Method::OPTIONS {
        AccessRequirement::Nothing
    } else {
        AccessRequirement::Tenant(Permission::Write)
    }
}

/// What a request to Zipkin's port needs. `/api/v2/spans` takes spans with POST, and lists their
/// names with GET.
pub fn zipkin_requirement(method: &Method, path: &str) -> AccessRequirement {
    if path == "/health" {
        AccessRequirement::Nothing
    } else if method == Method::GET || method == Method::HEAD {
        READ
    } else {
        otlp_requirement(method)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn on_zipkins_port_the_method_decides() {
        let write = AccessRequirement::Tenant(Permission::Write);
        for (method, path, expected) in [
            (Method::POST, "/api/v2/spans", write),
            (Method::GET, "/api/v2/spans", READ),
            (Method::HEAD, "/api/v2/traces", READ),
            (Method::OPTIONS, "/api/v2/spans", AccessRequirement::Nothing),
            (Method::GET, "/health", AccessRequirement::Nothing),
        ] {
            assert_eq!(zipkin_requirement(&method, path), expected, "{method} {path}");
        }
    }

    #[test]
    fn every_route_is_found_with_and_without_a_prefix() {
        for (prefix, before) in [("", ""), ("/tempo", ""), ("/tempo", "/tempo"), ("/api", "/api")] {
            let routes = RouteTable::new(prefix, false);
            for (path, requirement) in API {
                let path = path.replace(['{', '}', '*'], "");
                let found = routes.requirement(&Method::POST, &format!("{before}{path}"));
                assert_eq!(found, Some(*requirement), "{before}{path}");
            }
        }
    }

    #[test]
    fn the_openapi_description_has_exactly_these_routes() {
        let description = include_str!("../../../docs/reference/openapi.yaml");
        let paths = description.lines().filter(|line| line.starts_with("  /"));
        let mut described: Vec<String> =
            paths.map(|line| line.trim().trim_end_matches(':').to_owned()).collect();
        let over_http = API.iter().filter(|(path, _)| !path.starts_with("/tempopb."));
        let mut routes: Vec<String> =
            over_http.map(|(path, _)| path.replace("{*rest}", "{tag}/values")).collect();
        described.sort();
        routes.sort();
        assert_eq!(described, routes);
    }

    #[test]
    fn what_is_not_in_the_table_is_not_served() {
        let routes = RouteTable::new("/tempo", true);
        for path in ["", "/x", "/api", "/api/search/", "/statusx", "/tempox/api/search", "//flush"]
        {
            assert_eq!(routes.requirement(&Method::GET, path), None, "{path}");
        }
    }

    #[test]
    fn anonymous_status_opens_only_status_routes() {
        let (closed, open) = (RouteTable::new("", false), RouteTable::new("", true));
        for (path, requirement) in API.iter().filter(|(path, _)| !path.contains('{')) {
            let opens = path.starts_with("/status") || *path == "/metrics";
            let expected = if opens { AccessRequirement::Nothing } else { *requirement };
            assert_eq!(open.requirement(&Method::POST, path), Some(expected), "{path}");
            assert_eq!(closed.requirement(&Method::POST, path), Some(*requirement), "{path}");
        }
    }

    #[test]
    fn get_on_admin_routes_requires_only_read() {
        let routes = RouteTable::new("", false);
        assert_eq!(routes.requirement(&Method::GET, "/api/slos/errors"), Some(READ));
        assert_eq!(routes.requirement(&Method::PUT, "/api/slos/errors"), Some(OPERATE));
        assert_eq!(routes.requirement(&Method::GET, "/api/sampling"), Some(READ));
        assert_eq!(routes.requirement(&Method::DELETE, "/api/sampling"), Some(OPERATE));
        assert_eq!(routes.requirement(&Method::GET, "/api/deletions"), Some(READ));
        assert_eq!(routes.requirement(&Method::HEAD, "/api/deletions"), Some(DELETE));
        assert_eq!(routes.requirement(&Method::GET, "/api/tenant"), Some(DELETE));
    }
}

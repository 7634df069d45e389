//! Routes with the permissions that they require. While access control is on, the API port serves
//! only those that are declared as a [`Route`].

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

impl AccessRequirement {
    /// Whether the request deletes data, or changes rules or the cluster.
    pub const fn is_change(self) -> bool {
        use AccessRequirement::{Cluster, Tenant};
        use Permission::{Annotate, Delete, Mute, Operate};
        matches!(self, Tenant(Delete | Mute | Annotate | Operate) | Cluster(Operate))
    }
}

pub const READ: AccessRequirement = AccessRequirement::Tenant(Permission::Read);
pub const WRITE: AccessRequirement = AccessRequirement::Tenant(Permission::Write);
pub const DELETE: AccessRequirement = AccessRequirement::Tenant(Permission::Delete);
pub const MUTE: AccessRequirement = AccessRequirement::Tenant(Permission::Mute);
pub const ANNOTATE: AccessRequirement = AccessRequirement::Tenant(Permission::Annotate);
pub const OPERATE: AccessRequirement = AccessRequirement::Tenant(Permission::Operate);
pub const MONITOR: AccessRequirement = AccessRequirement::Cluster(Permission::Monitor);

/// The path of a route, and who may use it.
#[derive(Debug, Clone, Copy)]
pub struct RouteAccess {
    pub path: &'static str,
    get: AccessRequirement,
    other_methods: AccessRequirement,
    is_ui_file: bool,
}

/// The declaration of a route. Routers and the [`RouteTable`] are both built from these.
#[derive(Debug)]
pub struct Route<Handler> {
    pub access: RouteAccess,
    pub handler: Handler,
}

impl<Handler> Route<Handler> {
    pub const fn new(path: &'static str, requirement: AccessRequirement, handler: Handler) -> Self {
        let (get, other_methods) = (requirement, requirement);
        Route { access: RouteAccess { path, get, other_methods, is_ui_file: false }, handler }
    }

    /// Marks a file of the web UI, which is the same for everybody.
    #[must_use]
    pub const fn ui_file(mut self) -> Self {
        self.access.is_ui_file = true;
        self
    }

    /// Lets `GET` requests pass with [`READ`] instead.
    #[must_use]
    pub const fn readable(mut self) -> Self {
        self.access.get = READ;
        self
    }
}

/// The table of the API port.
#[derive(Debug, Clone)]
pub struct RouteTable {
    table: matchit::Router<RouteAccess>,
    prefix: String,
    anonymous_status: bool,
    anonymous_ui: bool,
}

impl RouteTable {
    /// The table for an API below `prefix`. With `anonymous_status`, metrics and status need
    /// nothing.
    pub fn new(
        routes: impl IntoIterator<Item = RouteAccess>,
        prefix: &str,
        anonymous_status: bool,
    ) -> RouteTable {
        let mut table = matchit::Router::new();
        for route in routes {
            let inserted = table.insert(route.path, route);
            debug_assert!(inserted.is_ok(), "{route:?}: {inserted:?}");
        }
        RouteTable { table, prefix: prefix.to_owned(), anonymous_status, anonymous_ui: false }
    }

    /// Serves the files of the web UI to anybody, so that it can lead them to the identity provider.
    #[must_use]
    pub fn with_anonymous_ui(self, anonymous_ui: bool) -> RouteTable {
        RouteTable { anonymous_ui, ..self }
    }

    /// What a request to this path needs; `None` if no such route is known.
    pub fn requirement(&self, method: &Method, path: &str) -> Option<AccessRequirement> {
        let below =
            || path.strip_prefix(&self.prefix).map(|rest| if rest.is_empty() { "/" } else { rest });
        let route = self.find(path).or_else(|| self.find(below()?))?;
        let requirement = if method == Method::GET { route.get } else { route.other_methods };
        let is_open = self.anonymous_status && requirement == MONITOR
            || self.anonymous_ui && route.is_ui_file;
        Some(if is_open { AccessRequirement::Nothing } else { requirement })
    }

    fn find(&self, path: &str) -> Option<&RouteAccess> {
        self.table.at(path).ok().map(|found| found.value)
    }
}

/// What a request to an OTLP port needs, whatever its path.
pub fn otlp_requirement(method: &Method) -> AccessRequirement {
    // CORS preflight requests carry no credentials.
    if method == Method::OPTIONS { AccessRequirement::Nothing } else { WRITE }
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

    fn table(prefix: &str, anonymous_status: bool) -> RouteTable {
        let routes = [
            Route::new("/", AccessRequirement::SignIn, ()),
            Route::new("/status", MONITOR, ()),
            Route::new("/flush", AccessRequirement::Cluster(Permission::Operate), ()),
            Route::new("/api/search", READ, ()),
            Route::new("/api/slos/{name}", OPERATE, ()).readable(),
        ];
        RouteTable::new(routes.map(|route| route.access), prefix, anonymous_status)
    }

    #[test]
    fn routes_are_found_with_and_without_a_prefix() {
        for (prefix, before) in [("", ""), ("/tempo", ""), ("/tempo", "/tempo"), ("/api", "/api")] {
            for (path, expected) in
                [("/", AccessRequirement::SignIn), ("/status", MONITOR), ("/api/slos/a", OPERATE)]
            {
                let found =
                    table(prefix, false).requirement(&Method::POST, &format!("{before}{path}"));
                assert_eq!(found, Some(expected), "{before}{path}");
            }
        }
    }

    #[test]
    fn what_is_not_in_the_table_is_not_served() {
        for path in ["", "/x", "/api", "/api/search/", "/statusx", "/tempox/api/search", "//flush"]
        {
            assert_eq!(table("/tempo", true).requirement(&Method::GET, path), None, "{path}");
        }
    }

    #[test]
    fn anonymous_status_opens_only_status_routes() {
        let is_open = |path| {
            table("", true).requirement(&Method::GET, path) == Some(AccessRequirement::Nothing)
        };
        assert_eq!(
            ["/status", "/", "/flush", "/api/search"].map(is_open),
            [true, false, false, false]
        );
    }

    #[test]
    fn get_on_a_readable_route_requires_only_read() {
        let required = |method| table("", false).requirement(&method, "/api/slos/errors").unwrap();
        assert_eq!(
            [Method::GET, Method::HEAD, Method::PUT].map(required),
            [READ, OPERATE, OPERATE]
        );
    }
}

//! What tells services and requests apart, and how to select some of them.

use std::borrow::Cow;
use std::sync::Arc;

use clew_model::semconv::{CountingRules, PeerRole, ResourceAttributes, is_http_method};
use clew_traceql::Static;
use clew_traceql::conditions::{
    all_of, any_of, environment_equals, equals, namespace_equals, peer_fields, service_equals,
};

use crate::ids::id_pattern;
use crate::series::truncate_text;

/// Stands between the namespace and the environment in a [qualifier].
const SEPARATOR: &str = "\u{1f}@";

/// A service: its namespace and name, in an environment. A peer without spans has no namespace, and
/// the environment of the service that uses it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ServiceIdentity {
    /// `service.name`.
    pub name: Arc<str>,
    /// `service.namespace`, or empty if there is none.
    pub namespace: Arc<str>,
    /// Empty if there is none, or if environments were not
    /// [selected](crate::RollupSelection::in_scope).
    pub environment: Arc<str>,
}

impl ServiceIdentity {
    pub fn new(
        name: impl Into<Arc<str>>,
        namespace: impl Into<Arc<str>>,
        environment: impl Into<Arc<str>>,
    ) -> ServiceIdentity {
        ServiceIdentity {
            name: name.into(),
            namespace: namespace.into(),
            environment: environment.into(),
        }
    }

    /// A service without a namespace and an environment.
    pub fn named(name: impl Into<Arc<str>>) -> ServiceIdentity {
        ServiceIdentity { name: name.into(), ..ServiceIdentity::default() }
    }

    pub fn from_resource(resource: &ResourceAttributes<'_>) -> ServiceIdentity {
        let names =
            [resource.service(), resource.namespace(), resource.environment().unwrap_or_default()];
        let [name, namespace, environment] = names.map(truncate_text);
        ServiceIdentity::new(name, namespace, environment)
    }

    /// The narrowest scope that contains it.
    pub fn scope(&self) -> ServiceScope {
        ServiceScope {
            environment: Some(Arc::clone(&self.environment)),
            namespace: Some(Arc::clone(&self.namespace)),
        }
    }

    /// The TraceQL condition for its spans.
    pub fn condition(&self) -> String {
        all_of([service_equals(&self.name)].into_iter().chain(self.scope().condition()))
    }

    pub(crate) fn from_qualified(name: &Arc<str>, qualifier: &Arc<str>) -> ServiceIdentity {
        let name = Arc::clone(name);
        match split_qualifier(qualifier) {
            (_, "") => ServiceIdentity {
                name,
                namespace: Arc::clone(qualifier),
                environment: Arc::default(),
            },
            (namespace, environment) => ServiceIdentity::new(name, namespace, environment),
        }
    }

    pub(crate) fn qualifier(&self) -> Arc<str> {
        match qualifier(&self.namespace, &self.environment) {
            Cow::Borrowed(_) => Arc::clone(&self.namespace),
            Cow::Owned(both) => both.into(),
        }
    }
}

/// A namespace and an environment as one name of a series. Without an environment, it is what
/// earlier rules stored.
pub(crate) fn qualifier<'a>(namespace: &'a str, environment: &str) -> Cow<'a, str> {
    match environment {
        "" => namespace.into(),
        _ => [namespace, SEPARATOR, environment].concat().into(),
    }
}

/// The namespace and the environment.
pub(crate) fn split_qualifier(qualifier: &str) -> (&str, &str) {
    qualifier
        .split_once(SEPARATOR)
        .filter(|(_, environment)| !environment.is_empty())
        .unwrap_or((qualifier, ""))
}

/// Selects services by environment and namespace. `None` selects all, and an empty name those that
/// have none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ServiceScope {
    pub environment: Option<Arc<str>>,
    pub namespace: Option<Arc<str>>,
}

impl ServiceScope {
    pub const ALL: ServiceScope = ServiceScope { environment: None, namespace: None };

    pub fn contains(&self, service: &ServiceIdentity) -> bool {
        self.admits((&service.namespace, &service.environment))
    }

    pub(crate) fn admits(&self, (namespace, environment): (&str, &str)) -> bool {
        self.namespace.as_deref().is_none_or(|wanted| truncate_text(wanted) == namespace)
            && self.environment.as_deref().is_none_or(|wanted| truncate_text(wanted) == environment)
    }

    /// The TraceQL condition for its spans, unless it has all.
    pub fn condition(&self) -> Option<String> {
        let conditions = [
            self.namespace.as_deref().map(namespace_equals),
            self.environment.as_deref().map(environment_equals),
        ];
        (*self != ServiceScope::ALL).then(|| all_of(conditions.into_iter().flatten()))
    }
}

/// Whether somebody waits for a request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum RequestKind {
    #[default]
    User,
    HealthCheck,
    /// A client span without a parent, which sends no message and reaches no other service; or a
    /// reconnect.
    Polling,
    /// An internal span without a parent, below which nothing is called or served. From V4 on.
    Internal,
    /// A call that succeeded after more than a minute, as a watch, a stream or a long poll does.
    /// From V4 on.
    LongRunning,
    /// Counted by rules that did not tell.
    Unclassified,
}

impl RequestKind {
    /// In the order of their numbers in storage and messages.
    pub(crate) const CLASSIFIED: [RequestKind; 5] = [
        RequestKind::User,
        RequestKind::HealthCheck,
        RequestKind::Polling,
        RequestKind::Internal,
        RequestKind::LongRunning,
    ];

    /// Whether nobody ever waits for it. For the other kinds, one trace cannot tell.
    pub const fn is_background(self) -> bool {
        matches!(self, RequestKind::HealthCheck | RequestKind::Polling)
    }
}

/// The requests to one endpoint. They are named by their root span or, if that tells no endpoint,
/// by the first server span with a route. The names are empty if the root span is missing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RequestClass {
    pub service: ServiceIdentity,
    /// The name of the span. If that is only an HTTP method, the route follows.
    pub operation: Arc<str>,
    pub kind: RequestKind,
}

impl RequestClass {
    /// The TraceQL condition for the spans that name these requests.
    pub fn condition(&self) -> String {
        all_of([self.service.condition(), RequestClass::operation_condition(&self.operation)])
    }

    /// The part of that condition that is about the operation.
    pub fn operation_condition(operation: &str) -> String {
        let matches = |field: &str, name: &str| match id_pattern(name) {
            Some(pattern) => format!("{field} =~ {}", Static::string(&pattern)),
            None => equals(field, name),
        };
        let parts = operation.rsplit_once(' ').filter(|(method, _)| is_http_method(method));
        let by_route = parts.map(|(method, route)| {
            let fields = peer_fields(&[PeerRole::Route], CountingRules::LATEST);
            all_of([
                equals("name", method),
                any_of(fields.iter().map(|field| matches(field, route))),
            ])
        });
        any_of([matches("name", operation)].into_iter().chain(by_route))
    }
}

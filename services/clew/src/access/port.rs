//! The kinds of public ports, which differ in their routes and error formats.

use axum::http::Method;
use clew_access::{AccessRequirement, READ, RouteTable, otlp_requirement, zipkin_requirement};

/// What a public port serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PortKind {
    Api,
    Otlp,
    /// Jaeger's receivers over gRPC and HTTP.
    JaegerCollector,
    JaegerQuery,
    /// Zipkin has one port for spans and for queries.
    Zipkin,
}

impl PortKind {
    /// What a request to this port needs. `None` if there is no such route.
    pub(super) fn requirement(
        self,
        api: &RouteTable,
        method: &Method,
        path: &str,
    ) -> Option<AccessRequirement> {
        match self {
            PortKind::Api => api.requirement(method, path),
            PortKind::Otlp | PortKind::JaegerCollector => Some(otlp_requirement(method)),
            PortKind::JaegerQuery => Some(READ),
            PortKind::Zipkin => Some(zipkin_requirement(method, path)),
        }
    }
}

//! The kinds of public ports, which differ in their routes and error formats.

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

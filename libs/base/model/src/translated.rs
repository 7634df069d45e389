//! How spans of other protocols are stored as OTLP, as far as merging and redaction depend on it.
//!
//! The schema URL of a scope names the protocol. It costs nothing per span, and it stays with spans
//! that are translated by `clew import`, or exported and sent again.

/// Jaeger's data model.
pub mod jaeger {
    pub const SCHEMA_URL: &str = "urn:clew:schema:jaeger";
    /// The log field with the name of an event.
    pub const EVENT: &str = "event";
    /// The log field that names an event if there is no [`EVENT`].
    pub const MESSAGE: &str = "message";
    pub const TRACE_STATE: &str = "w3c.tracestate";
    /// The resource attribute for a process tag `service.name` that contradicts the service name.
    pub const SHADOWED_SERVICE_NAME: &str = "jaeger.process.service.name";
}

/// The tags that OpenTelemetry defines for fields of OTLP in other protocols.
pub mod otel {
    pub const STATUS_DESCRIPTION: &str = "otel.status_description";
    pub const SCOPE_NAME: &str = "otel.scope.name";
    pub const SCOPE_VERSION: &str = "otel.scope.version";
    pub const LIBRARY_NAME: &str = "otel.library.name";
    pub const LIBRARY_VERSION: &str = "otel.library.version";
}

/// OTLP's log records, as [carriers](crate::logs).
pub mod logs {
    /// The logging library's name of the severity, if it differs from the level.
    pub const SEVERITY_TEXT: &str = "log.severity_text";
    /// Precedes the name of an attribute that a field of the record has taken, such as `message`.
    pub const DISPLACED_PREFIX: &str = "log.attribute.";
}

/// Zipkin's API v2.
pub mod zipkin {
    pub const SCHEMA_URL: &str = "urn:clew:schema:zipkin";
    /// Marks a failed span, whatever its value, which is the status message.
    pub const ERROR: &str = "error";
    /// The name of the remote endpoint.
    pub const PEER_SERVICE: &str = "peer.service";
    pub const SHARED: &str = "zipkin.shared";
    /// The duration in microseconds of a span that was sent without a timestamp. If such a span has
    /// a start, it is the time of its first annotation.
    pub const DURATION: &str = "zipkin.duration";
    /// See [`displaced`].
    pub const DISPLACED_PREFIX: &str = "zipkin.";

    /// The attributes of an endpoint.
    #[derive(Debug)]
    pub struct EndpointKeys {
        pub address: &'static str,
        /// For an endpoint with both kinds of address.
        pub ipv6: &'static str,
        pub port: &'static str,
    }

    pub const LOCAL: EndpointKeys = EndpointKeys {
        address: "network.local.address",
        ipv6: "zipkin.local.ipv6",
        port: "network.local.port",
    };

    pub const REMOTE: EndpointKeys = EndpointKeys {
        address: "network.peer.address",
        ipv6: "zipkin.peer.ipv6",
        port: "network.peer.port",
    };

    /// Where the field of an endpoint goes if a tag has taken its attribute. It is empty there if
    /// the endpoint lacks the field.
    pub fn displaced(key: &str) -> String {
        format!("{DISPLACED_PREFIX}{key}")
    }
}

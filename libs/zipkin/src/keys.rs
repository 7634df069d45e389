//! The tags with a meaning, and the attributes for the fields of Zipkin that OTLP lacks.

/// Marks a failed span, whatever its value, which is the status message.
pub const ERROR: &str = "error";
pub const STATUS_CODE: &str = "otel.status_code";
pub const SCOPE_NAME: &str = "otel.scope.name";
pub const SCOPE_VERSION: &str = "otel.scope.version";
/// The name of the remote endpoint.
pub const PEER_SERVICE: &str = "peer.service";

pub(crate) const STATUS_DESCRIPTION: &str = "otel.status_description";
pub(crate) const LIBRARY_NAME: &str = "otel.library.name";
pub(crate) const LIBRARY_VERSION: &str = "otel.library.version";
pub(crate) const SHARED: &str = "zipkin.shared";
pub(crate) const DEBUG: &str = "zipkin.debug";

/// The attributes of an endpoint.
pub(crate) struct EndpointKeys {
    pub(crate) address: &'static str,
    /// For an endpoint with both kinds of address.
    pub(crate) ipv6: &'static str,
    pub(crate) port: &'static str,
}

pub(crate) const LOCAL: EndpointKeys = EndpointKeys {
    address: "network.local.address",
    ipv6: "zipkin.local.ipv6",
    port: "network.local.port",
};

pub(crate) const REMOTE: EndpointKeys = EndpointKeys {
    address: "network.peer.address",
    ipv6: "zipkin.peer.ipv6",
    port: "network.peer.port",
};

/// Where the field of an endpoint goes if a tag has taken its attribute. It is empty there if the
/// endpoint lacks the field.
pub fn displaced(key: &str) -> String {
    format!("zipkin.{key}")
}

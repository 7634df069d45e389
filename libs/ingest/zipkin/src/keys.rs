//! The tags with a meaning, and the attributes for the fields of Zipkin that OTLP lacks.

pub(crate) use clew_model::translated::otel::{LIBRARY_NAME, LIBRARY_VERSION, STATUS_DESCRIPTION};
pub use clew_model::translated::otel::{SCOPE_NAME, SCOPE_VERSION};
pub(crate) use clew_model::translated::zipkin::{DURATION, EndpointKeys, LOCAL, REMOTE, SHARED};
pub use clew_model::translated::zipkin::{ERROR, PEER_SERVICE, displaced};

pub const STATUS_CODE: &str = "otel.status_code";
pub(crate) const DEBUG: &str = "zipkin.debug";

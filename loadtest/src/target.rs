//! Clients for the server under test: OTLP export and the query API.

mod compression;
mod grpc;
mod http;
mod otlp;
mod outcome;
pub(crate) mod status;
mod streaming;
mod tempo;

use std::time::Duration;

pub use self::compression::Compression;
pub use self::otlp::{OtlpExporter, Protocol};
pub use self::outcome::ExportOutcome;
pub(crate) use self::tempo::{GrafanaQuery, QueryTransport, SPANS_PER_SET};
pub use self::tempo::{SecondsRange, TempoClient, TempoResponse};

/// What every request to the server has in common.
#[derive(Debug, Clone)]
pub struct RequestOptions {
    /// Headers sent with every request, such as authorization.
    pub headers: Vec<(String, String)>,
    pub timeout: Duration,
    /// Whether requests name their tenant.
    pub tenant_header: bool,
}

impl RequestOptions {
    /// Requests without headers.
    pub fn new(timeout: Duration) -> RequestOptions {
        RequestOptions { headers: Vec::new(), timeout, tenant_header: false }
    }

    /// Headers for a request of `tenant`.
    fn headers(&self, tenant: u64) -> impl Iterator<Item = (String, String)> {
        let tenant = self
            .tenant_header
            .then(|| (clew_model::TENANT_HEADER.to_owned(), clew_workload::tenant_name(tenant)));
        self.headers.iter().cloned().chain(tenant)
    }
}

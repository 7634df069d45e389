//! Why the coordinator refuses a request.

use clew_model::ErrorKind;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::OVER_SHARE;

/// The error reason for a PromQL query that is well-formed, but cannot be evaluated.
const PROMQL_EVALUATION: &str = "promql_evaluation";

/// The error reason for a PromQL query with more series than [`TenantLimit::Series`] allows.
const PROMQL_SERIES: &str = "promql_series";

/// The error reason for a PromQL query with too many values for its limit, or for its memory.
pub(crate) const PROMQL_VALUES: &str = "promql_values";

/// How many times a query starts again because a head no longer has its cut.
pub(crate) const RESTARTS_MAX: usize = 4;

/// Why a step of a query has no result.
#[derive(Debug)]
pub(crate) enum ReadError {
    /// A head was rebuilt, or had no memory to keep a flushed segment. The query has
    /// to start again with a new snapshot.
    Restart,
    Failed(ServiceError),
}

pub(crate) type ReadResult<T> = Result<T, ReadError>;

impl<E: Into<ServiceError>> From<E> for ReadError {
    fn from(error: E) -> ReadError {
        ReadError::Failed(error.into())
    }
}

/// `None` if the query has to start again.
pub(crate) fn unless_restarted<T>(result: ReadResult<T>) -> Result<Option<T>, ServiceError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(ReadError::Restart) => Ok(None),
        Err(ReadError::Failed(error)) => Err(error),
    }
}

/// Whether the request itself was rejected, as opposed to a source that could not be read.
pub(crate) fn is_request_error(error: &ServiceError) -> bool {
    matches!(error.kind, ErrorKind::Invalid | ErrorKind::Overloaded)
}

/// A limit that can be set per tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TenantLimit {
    SearchRange,
    MetricsRange,
    Series,
    Queries,
}

impl TenantLimit {
    /// The name in messages, metrics and `clew tenant limit`.
    pub const fn as_str(self) -> &'static str {
        match self {
            TenantLimit::SearchRange => "search_range_max",
            TenantLimit::MetricsRange => "metrics_range_max",
            TenantLimit::Series => "series_max",
            TenantLimit::Queries => "queries_percent",
        }
    }

    /// The limit that caused an error, if it can be set per tenant.
    pub fn exceeded_by(error: &ServiceError) -> Option<TenantLimit> {
        match error.reason.as_str() {
            OVER_SHARE => Some(TenantLimit::Queries),
            PROMQL_SERIES => Some(TenantLimit::Series),
            reason => Some(TenantLimit::MetricsRange).filter(|limit| limit.as_str() == reason),
        }
    }
}

impl std::fmt::Display for TenantLimit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An error for a request that can never succeed.
pub(crate) fn invalid_request(message: impl Into<String>) -> ServiceError {
    ServiceError::new(ErrorKind::Invalid, "request", message)
}

/// Converts an error of the PromQL engine.
pub fn promql_error(error: clew_promql::PromqlError) -> ServiceError {
    let reason = match error {
        clew_promql::PromqlError::TooLarge { what: "series", .. } => PROMQL_SERIES,
        clew_promql::PromqlError::TooLarge { what: "values", .. } => PROMQL_VALUES,
        _ if error.is_static_error() => return invalid_request(error.to_string()),
        _ => PROMQL_EVALUATION,
    };
    ServiceError::new(ErrorKind::Invalid, reason, error.to_string())
}

/// Whether a PromQL query was well-formed, but could not be evaluated. Prometheus reports this with
/// another status than a syntax error.
pub fn is_evaluation_error(error: &ServiceError) -> bool {
    [PROMQL_EVALUATION, PROMQL_SERIES, PROMQL_VALUES].contains(&error.reason.as_str())
}

//! Errors of metrics queries.

use crate::QueryError;
use crate::search::trace_match::TraceEvalError;

/// Why a trace could not be counted.
pub(super) enum MetricsEvalError {
    Evaluate(TraceEvalError),
    /// A limit of the query was exceeded.
    Query(QueryError),
}

impl<E: Into<TraceEvalError>> From<E> for MetricsEvalError {
    fn from(error: E) -> MetricsEvalError {
        MetricsEvalError::Evaluate(error.into())
    }
}

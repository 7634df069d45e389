//! What can go wrong while a query is planned or runs, and how the caller should react.

use std::sync::Arc;

use clew_block::BlockError;
use clew_model::ErrorKind;
use clew_model::wire::WireError;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::MemoryRefusal;
use clew_runtime::tasks::TaskError;
use clew_traceql::{EvalError, ParseError};

/// Why a query failed, or one of its sources. Cheap to clone, because everyone who waited for the
/// same read gets the same error.
#[derive(Debug, Clone, thiserror::Error)]
pub enum QueryError {
    /// The text is not valid TraceQL.
    #[error("invalid TraceQL query: {0}")]
    Parse(#[from] ParseError),
    /// A field of the request is invalid.
    #[error("invalid {field}: {reason}")]
    BadRequest { field: &'static str, reason: String },
    /// Evaluation failed on the data, for example by a division by zero.
    #[error("the query failed: {0}")]
    Evaluate(#[from] EvalError),
    /// A query exceeded a limit on its work.
    #[error(
        "the query reads more than {limit} {what}; use a shorter time range or a narrower filter"
    )]
    LimitExceeded {
        /// What the limit applies to, as a plural.
        what: &'static str,
        limit: u64,
    },
    /// There is not enough memory.
    #[error(transparent)]
    Memory(#[from] MemoryRefusal),
    /// A metrics query has too many groups.
    #[error(
        "the query has more than {limit} series (querier.query.series_max); group by fields with \
         fewer values, or filter"
    )]
    TooManySeries { limit: u64 },
    /// A metrics query has too many groups for its number of steps.
    #[error(
        "the series of the query have more than {limit} values (querier.query.samples_max); use a \
         longer step, a shorter time range, or fewer groups"
    )]
    TooManySamples { limit: u64 },
    /// Stored bytes failed verification.
    #[error("{source_name}: {error}")]
    Block {
        /// The block or head.
        source_name: Arc<str>,
        error: Arc<BlockError>,
    },
    /// Stored spans cannot be parsed, although their checksum is valid.
    #[error("{source_name}: stored spans are damaged: {reason}")]
    Damaged {
        /// The block or head.
        source_name: Arc<str>,
        reason: String,
    },
    /// The object store returned an error.
    #[error("{source_name}: {error}")]
    Storage { source_name: Arc<str>, error: Arc<clew_bucket::BucketError> },
    /// A background task failed.
    #[error("part of the query did not finish: {0}")]
    Task(#[from] TaskError),
}

/// The [reason](QueryError::reason) of a query that has too many series.
pub const TOO_MANY_SERIES: &str = "too_many_series";

/// The reason of an error if a query would decode or fetch more than it may.
pub const SCAN_LIMIT: &str = "scan_limit";

impl QueryError {
    /// How the caller should react.
    pub fn kind(&self) -> ErrorKind {
        match self {
            QueryError::Parse(_)
            | QueryError::BadRequest { .. }
            | QueryError::Evaluate(_)
            | QueryError::LimitExceeded { .. }
            | QueryError::TooManySeries { .. }
            | QueryError::TooManySamples { .. } => ErrorKind::Invalid,
            QueryError::Memory(refused) => refused.kind(),
            QueryError::Block { error, .. } => error.kind(),
            QueryError::Damaged { .. } => ErrorKind::Corrupt,
            QueryError::Storage { error, .. } => error.kind(),
            QueryError::Task(TaskError::Panicked(_)) => ErrorKind::Internal,
            QueryError::Task(TaskError::ShuttingDown) => ErrorKind::Unavailable,
        }
    }

    /// A stable, machine-readable error code.
    pub const fn reason(&self) -> &'static str {
        match self {
            QueryError::TooManySeries { .. } => TOO_MANY_SERIES,
            QueryError::LimitExceeded { .. } => SCAN_LIMIT,
            QueryError::Memory(refused) => refused.reason(),
            _ => "query",
        }
    }

    /// Whether the error fails the whole query, as opposed to one of its sources.
    pub fn fails_whole_query(&self) -> bool {
        matches!(
            self,
            QueryError::Evaluate(_)
                | QueryError::LimitExceeded { .. }
                | QueryError::TooManySeries { .. }
                | QueryError::TooManySamples { .. }
                | QueryError::Memory(_)
        )
    }

    /// Returns the error if it belongs to a source, so that the query can go on without it.
    ///
    /// # Errors
    /// The error, if it ends the query.
    pub(crate) fn into_source_error(self) -> Result<QueryError, QueryError> {
        if self.fails_whole_query() { Err(self) } else { Ok(self) }
    }

    pub(crate) fn bad_request(field: &'static str, reason: impl Into<String>) -> QueryError {
        QueryError::BadRequest { field, reason: reason.into() }
    }

    pub(crate) fn damaged(source: &str, error: &WireError) -> QueryError {
        QueryError::Damaged { source_name: source.into(), reason: error.to_string() }
    }

    pub(crate) fn block(name: &Arc<str>) -> impl Fn(BlockError) -> QueryError + '_ {
        |error| QueryError::Block { source_name: Arc::clone(name), error: Arc::new(error) }
    }
}

impl From<QueryError> for ServiceError {
    fn from(error: QueryError) -> ServiceError {
        match error {
            QueryError::Memory(refused) => refused.into(),
            _ => ServiceError::new(error.kind(), error.reason(), error.to_string()),
        }
    }
}

/// A trace that was merged from several sources belongs to none of them, so errors use this name.
pub(crate) const GATHERED_TRACES: &str = "gathered traces";

/// Why a query failed on a decoded trace, whose source only the caller knows.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TraceEvalError {
    #[error(transparent)]
    Evaluate(#[from] EvalError),
    #[error(transparent)]
    Damaged(#[from] WireError),
    /// A limit of the query was exceeded.
    #[error(transparent)]
    Limit(#[from] QueryError),
}

impl TraceEvalError {
    pub(crate) fn in_source(self, source: &str) -> QueryError {
        match self {
            TraceEvalError::Evaluate(error) => QueryError::Evaluate(error),
            TraceEvalError::Damaged(error) => QueryError::damaged(source, &error),
            TraceEvalError::Limit(error) => error,
        }
    }
}

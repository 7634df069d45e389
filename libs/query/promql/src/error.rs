//! Why a query failed.

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PromqlError {
    /// The query is not valid PromQL.
    #[error("invalid PromQL query: {0}")]
    Syntax(String),
    /// The query is valid, but uses something that is not supported.
    #[error("{0} is not supported")]
    Unsupported(String),
    /// The query exceeds a limit.
    #[error("the query has more than {max} {what}: {hint}")]
    TooLarge {
        /// What the limit applies to, as a plural.
        what: &'static str,
        max: usize,
        /// What to do about it.
        hint: &'static str,
    },
    /// Several series have the same labels where these must be unique.
    #[error("{0}")]
    Ambiguous(String),
    /// A function cannot work with one of its arguments.
    #[error("{0}")]
    InvalidArgument(String),
    /// The step can be run again once the [budget](crate::QueryBudget) has this much in total.
    #[error("the query needs {bytes} bytes of memory, which are not reserved")]
    MemoryNotReserved { bytes: usize },
    /// The caller dropped the query.
    #[error("the query was cancelled")]
    Cancelled,
}

impl PromqlError {
    /// Whether the error follows from the query's text alone, without reading data.
    pub const fn is_static_error(&self) -> bool {
        matches!(self, PromqlError::Syntax(_) | PromqlError::Unsupported(_))
    }

    pub(crate) fn unsupported(what: impl std::fmt::Display) -> PromqlError {
        PromqlError::Unsupported(what.to_string())
    }
}

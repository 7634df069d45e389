//! The errors of a query that does not get its memory. Their advice holds for every route.

use std::time::Duration;

use clew_model::ErrorKind;

use crate::ServiceError;
use crate::units::ByteSize;

/// The reason of a [`ServiceError`] if a tenant has used up its share.
pub const OVER_SHARE: &str = "read_memory_share";

const OVER_BUDGET: &str = "read_memory";

/// Whether a read failed for lack of memory, for whatever reason.
pub fn is_refusal(error: &ServiceError) -> bool {
    [OVER_BUDGET, OVER_SHARE].contains(&error.reason.as_str())
}

/// Whether a read failed, here or on another node, because it needs more memory than it may have.
pub fn is_too_large(error: &ServiceError) -> bool {
    error.kind == ErrorKind::Invalid && is_refusal(error)
}

/// Why a query does not get the memory that it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MemoryRefusal {
    /// It needs more than one query may have.
    #[error("the response needs more than {limit} of memory: use a shorter time range")]
    TooLarge {
        /// What one query may have.
        limit: ByteSize,
    },
    /// Other queries have kept the memory for longer than it may wait.
    #[error("too many large queries are running: try again later, or use a shorter time range")]
    Busy {
        /// When they will be done, at their present pace.
        retry_after: Duration,
    },
    /// Its tenant has used up its share.
    #[error(
        "the queries of this tenant need {asked} of memory, the limit is {limit} \
         (queries_percent): run fewer at a time, or use a shorter time range"
    )]
    OverShare {
        limit: ByteSize,
        asked: ByteSize,
        /// `None` if the query would not fit alone either.
        retry_after: Option<Duration>,
    },
}

impl From<MemoryRefusal> for ServiceError {
    fn from(refused: MemoryRefusal) -> ServiceError {
        let error = ServiceError::new(refused.kind(), refused.reason(), refused.to_string());
        ServiceError { retry_after: refused.retry_after(), ..error }
    }
}

impl MemoryRefusal {
    /// What the caller should do about it.
    pub const fn kind(self) -> ErrorKind {
        match self.retry_after() {
            None => ErrorKind::Invalid,
            Some(_) => ErrorKind::Overloaded,
        }
    }

    /// The reason of its [`ServiceError`].
    pub const fn reason(self) -> &'static str {
        match self {
            MemoryRefusal::OverShare { .. } => OVER_SHARE,
            MemoryRefusal::TooLarge { .. } | MemoryRefusal::Busy { .. } => OVER_BUDGET,
        }
    }

    /// When to try again, if that makes sense.
    pub const fn retry_after(self) -> Option<Duration> {
        match self {
            MemoryRefusal::TooLarge { .. } => None,
            MemoryRefusal::Busy { retry_after } => Some(retry_after),
            MemoryRefusal::OverShare { retry_after, .. } => retry_after,
        }
    }
}

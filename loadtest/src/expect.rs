//! Computes the expected query results from the generated traces alone.

pub(crate) mod classes;
mod criterion;
mod filter;
mod results;
mod series;

pub use self::classes::{LIMIT_MAX, QueryClass, TenantQuery, classes};
pub use self::criterion::TraceCriterion;
pub use self::filter::{OracleComparison, OracleField, OracleFilter, OraclePattern, SpanInContext};
pub(crate) use self::filter::{kind_keyword, quote_traceql, status_keyword};
pub use self::results::{ExpectedHit, ExpectedResults, ExpectedSummary, ExpectedTags, VALUE_TAGS};
pub use self::series::{ExpectedDurations, SeriesClass, SeriesFunction, expected_series};

//! What the server must answer, computed from the generated traces alone.

pub(crate) mod classes;
mod criterion;
mod filter;
mod results;
mod series;

pub use self::classes::{LIMIT_MAX, QueryClass, TenantQuery, classes};
pub use self::criterion::TraceCriterion;
pub use self::filter::{OracleField, OracleFilter, OraclePattern, OracleTest, SpanInContext};
pub use self::results::{ExpectedHit, ExpectedResults, ExpectedTags, TraceFacts, VALUE_TAGS};
pub use self::series::{ExpectedDurations, SeriesClass, SeriesFunction, known_series};

//! Compares responses with the expected results. Each comparison is a pure function of the
//! response's bytes, and each difference is a [`Mismatch`].

mod by_id;
mod mismatch;
pub(crate) mod promql;
mod search;
mod series;
mod tags;

pub(crate) use self::by_id::count_spans;
pub use self::by_id::{ExpectedTrace, compare_trace, contains_span, is_absent};
pub use self::mismatch::{Mismatch, Mismatches};
pub(crate) use self::mismatch::{ResponseDifferences, parse_json};
pub use self::search::{ExpectedSummaryIndex, SearchOrder, compare_search, contains_trace};
pub use self::series::compare_series;
pub(crate) use self::series::{sum_all_samples, sum_samples};
pub use self::tags::{compare_names, compare_values};

//! Turns the failures that rollups count into error groups, and tells which groups are new.
//!
//! An [`ErrorGrouper`] adds up failures by site and fingerprint, and joins the fingerprints that are
//! variants of one message. An [`ErrorTimeline`] gives each group its [`ErrorTrend`].
//! `docs/design/errors.md` explains the design.

mod common_text;
mod counts;
mod group;
mod grouper;
#[cfg(test)]
mod tests;
mod trend;
mod variants;

pub use self::common_text::{CommonTemplate, find_common_templates};
pub use self::counts::SortedCounts;
pub use self::group::{EntryPoint, ErrorGroup, ErrorSite, GroupStats};
pub use self::grouper::{ErrorGrouper, ErrorPeriod, FailureCount};
pub use self::trend::{ErrorTimeline, ErrorTrend};
pub use self::variants::{MessageVariation, WORD_VARIANTS_MIN};

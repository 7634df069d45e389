//! Groups failures by where and how they began, and tells which groups are new.
//!
//! [`find_origins`] picks the failed spans of a trace that no other span explains. An
//! [`ErrorGrouper`] counts them by service, operation, exception type and message template, and a
//! [`ErrorTimeline`] gives each group its [`ErrorTrend`].

mod grouper;
mod origin;
mod template;
#[cfg(test)]
mod tests;
mod trend;

pub use self::grouper::{
    EntryPoint, ErrorGroup, ErrorGrouper, ErrorSite, FailedSpan, FailureExample, GroupStats,
};
pub use self::origin::{ParentRelation, SpanOutcome, find_entry_points, find_origins};
pub use self::template::{message_template, truncate_name};
pub use self::trend::{ErrorTimeline, ErrorTrend};

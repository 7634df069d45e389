//! Decides which traces stay when a store thins them out with age.
//!
//! - [`RuleSet`]: the rules of all tenants, read from texts such as `keep 10% after 6h`. The first
//!   [`Rule`] that applies to a trace names its [`Share`].
//! - [`Draw`]: a number that follows from the trace ID alone. A trace stays if its draw is within
//!   the share. So every part of a trace and every later run decide alike, and a smaller share
//!   keeps a part of what a larger one has kept.
//! - [`Floor`]: sees all traces first, and raises the share of rare requests, so that some of
//!   them stay.
//! - [`Budget`]: chooses a share so that what stays fits into a number of bytes.
//! - [`Facts`]: what is known of a trace without its spans. Often this is enough to judge it.

mod budget;
mod classes;
mod facts;
mod floor;
mod order;
mod rule;
mod rules;
mod share;

pub use self::budget::{Budget, DailyUsage};
pub use self::classes::Class;
pub use self::facts::{Facts, judge};
pub use self::floor::{Floor, FloorCandidate};
pub use self::order::RuleWarning;
pub use self::rule::{Rule, RuleError};
pub use self::rules::{RULES_MAX, RuleSet, Rules};
pub use self::share::{Draw, Share};

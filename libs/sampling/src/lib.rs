//! Decides which traces stay when a store thins them out with age.
//!
//! - [`SamplingRuleSet`]: the rules of all tenants, read from texts such as `keep 10% after 6h`. The first
//!   [`SamplingRule`] that applies to a trace names its [`KeepRatio`].
//! - [`TraceHash`]: a number that follows from the trace ID alone. A trace stays if its draw is within
//!   the share. So every part of a trace and every later run decide alike, and a smaller share
//!   keeps a part of what a larger one has kept.
//! - [`SamplingFloor`]: sees all traces first, and raises the share of rare requests, so that some of
//!   them stay.
//! - [`SamplingBudget`]: chooses a share so that what stays fits into a number of bytes.
//! - [`WholeTraceFacts`]: what is known of a trace without its spans. Often this is enough to judge it.

mod budget;
mod classes;
mod facts;
mod floor;
mod keep_ratio;
mod order;
mod rule;
mod rules;

pub use self::budget::{DailyUsage, SamplingBudget};
pub use self::classes::TraceClass;
pub use self::facts::{WholeTraceFacts, evaluate};
pub use self::floor::{FloorCandidate, SamplingFloor};
pub use self::order::RuleWarning;
pub use self::rule::{SamplingRule, SamplingRuleError};
pub use self::rules::{RULES_MAX, SamplingRuleSet, TenantSamplingRules};
pub use keep_ratio::{KeepRatio, TraceHash};

//! Failure rules set the status of spans as they arrive. Everything that counts failures then reads
//! the stored status, so rollups and recounts agree whatever becomes of the rules.
//!
//! A matching span gets attributes with the name of the rule and the status that was sent. That makes
//! it the larger copy, which is the one that a merge keeps if a retry meets other rules.

mod rewrite;
mod rule;
#[cfg(test)]
mod tests;
mod values;

pub use rewrite::RuleMatches;
pub use rule::{FailureRule, FailureRuleSet};

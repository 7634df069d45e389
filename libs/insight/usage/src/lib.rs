//! Who sends how much, and whose instrumentation is broken. `docs/design/usage.md` explains the design.
//!
//! - [`UsageTotals`] adds up rollups.
//! - [`SamplePlan`] chooses traces, so that rare services are among them.
//! - [`UsageSample`] inspects these traces.
//! - [`UsageReport`] makes a response of both, with rules from a [`RuleWriter`].
//! - [`StoredTotals`] adds up blocks, for the bytes in the bucket.

mod attributes;
mod findings;
mod plan;
mod report;
mod rules;
mod sample;
mod stored;
mod totals;

pub use plan::{SamplePlan, SampleRequest};
pub use report::UsageReport;
pub use rules::RuleWriter;
pub use sample::UsageSample;
pub use stored::{RetentionPolicy, StoredTotals};
pub use totals::UsageTotals;

#[cfg(test)]
mod tests;

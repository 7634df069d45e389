//! Decides which traces are kept when old data is sampled.
//!
//! - [`SamplingRuleSet`]: the rules of all tenants, parsed from texts such as `keep 10% after 6h`.
//!   The first [`SamplingRule`] that applies to a trace gives its [`KeepRatio`].
//! - [`TraceHash`]: derived from the trace ID alone. A trace is kept if its hash is below the
//!   threshold of the ratio. So all fragments of a trace and all later runs decide alike, and a
//!   smaller ratio keeps a subset of what a larger one has kept.
//! - [`SamplingFloor`]: sees all traces first, and raises the ratio of rare requests, so that some
//!   of them are kept.
//! - [`TopSpan`]: names the request of a trace whose root is missing.
//! - [`SamplingBudget`]: chooses a ratio so that the kept traces fit into a number of bytes.
//! - [`WholeTraceFacts`]: the summary of a trace, which is often enough to evaluate the rules.
//! - [`TraceSample`]: forecasts what rules would keep, and proposes rules for a target.
//! - [`SamplingScheme`]: infers what a tail sampler in front of Clew keeps.

mod budget;
mod classes;
mod facts;
mod floor;
mod forecast;
mod keep_ratio;
mod order;
mod proposal;
mod rule;
mod rules;
mod sample;
mod tail_sampler;
mod top_span;

pub use self::budget::{DailyUsage, SamplingBudget};
pub use self::classes::TraceClass;
pub use self::facts::{WholeTraceFacts, evaluate};
pub use self::floor::{FloorCandidate, SamplingFloor};
pub use self::forecast::SampleForecast;
pub use self::order::RuleWarning;
pub use self::rule::{SamplingRule, SamplingRuleError, format_age};
pub use self::rules::{RULES_MAX, SamplingRuleSet, TenantSamplingRules};
pub use self::sample::{SampledTrace, SpanMatcher, TraceSample};
pub use self::tail_sampler::{KeptTrace, LatestRate, SamplingScheme};
pub use self::top_span::TopSpan;
pub use keep_ratio::{KeepRatio, TraceHash};

#[cfg(test)]
mod tests;

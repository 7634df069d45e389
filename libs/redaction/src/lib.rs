//! Removes secrets and personal data from spans before they are stored.
//!
//! A [`RedactionRuleSet`] has the rules of all tenants. [`TenantRedactionRules::apply`] rewrites an OTLP request:
//! - `drop`, `hash` and `cut` are about attributes of some name, wherever they are: in resources,
//!   scopes, spans, events, links, and inside other attributes. The first rule with a matching name
//!   decides.
//! - `mask` is about parts of texts, and looks at every text that OTLP has.
//!
//! It comes before the request is checked, so damaged parts stay as they are: they are rejected
//! later.

mod mask;
mod presets;
mod rewrite;
mod rule;
mod rules;

pub use rewrite::{GROWTH_MAX, RedactedRequest, RedactionCounts};
pub use rule::RedactionRuleError;
pub use rules::{KEY_BYTES_MIN, RULES_MAX, RedactionRuleSet, TenantRedactionRules};

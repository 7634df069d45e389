//! Removes secrets and personal data from spans before they are stored.
//!
//! A [`RedactionRuleSet`] has the rules of all tenants. [`TenantRedactionRules::apply`] rewrites an
//! OTLP request:
//! - `drop`, `hash` and `cut` select attributes by name, wherever they are unless the name has a
//!   scope: in resources, scopes, spans, events, links, and nested in other attributes. The first matching rule applies.
//! - `mask` replaces substrings, in every string field of OTLP.
//! - Rules follow the values that a translation from Jaeger, Zipkin or logs has moved or copied.
//!
//! Tokens and passwords are masked by default, so that has to be cheap: a prefilter scans the bytes
//! of a request for keywords, and only the fields that have one are parsed.
//!
//! Redaction runs before validation, so malformed parts are copied unchanged and rejected later.

mod detect;
mod json_text;
mod mask;
mod matcher;
mod name_pattern;
mod prefilter;
mod presets;
mod rewrite;
mod rule;
mod rules;
mod translated;

pub use detect::{SecretKind, find_masked_secret, find_secret, is_secret_name};
pub use mask::mask_secrets_in_json;
pub use name_pattern::quote_name;
pub use rewrite::{GROWTH_MAX, PendingRedaction, RedactedRequest, RedactionCounts};
pub use rule::{KEY_BYTES_MIN, RULES_MAX, RedactionRuleError, rule_label};
pub use rules::{RedactionRuleSet, TenantRedactionRules};

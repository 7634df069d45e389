//! Writes the sampling and redaction rules that shrink an item.

use clew_api::usage::SuggestedRule;
use clew_model::TenantId;
use clew_model::logs::{LEVEL, MESSAGE, SEVERITY_NUMBER};
use clew_model::semconv::{ENVIRONMENT_ATTRIBUTES, ErrorRole, peer_attribute_position};
use clew_redaction::{SecretKind, find_secret, quote_name};
use clew_rollup::{AttributeOwner, OVERFLOW_NAME, TEXT_BYTES_MAX, id_pattern};
use clew_traceql::conditions::{equals, service_equals};
use clew_traceql::{AttributeScope, FieldRef, Static};

use crate::totals::AttributeKey;

/// Texts are cut to about a quarter, within these lengths.
const CUT_LENGTH_MIN: u64 = 128;
const CUT_LENGTH_MAX: u64 = 1_024;

/// Writes rules that a cluster accepts.
#[derive(Debug, Clone)]
pub struct RuleWriter {
    /// The tenant that rules are limited to, if the cluster has several.
    pub tenant: Option<TenantId>,
    /// The lowest age at which sampling may remove traces, as rules write it.
    pub age_min: String,
}

impl RuleWriter {
    fn tenant_clause(&self) -> String {
        self.tenant.as_ref().map(|tenant| format!(" for {tenant}")).unwrap_or_default()
    }

    /// Thins out the traces without errors that have a span that meets a condition, as early as rules
    /// may.
    pub(crate) fn thin_out(&self, condition: &str) -> SuggestedRule {
        let (age, tenant) = (&self.age_min, self.tenant_clause());
        let text = format!("keep 10% after {age}{tenant} except errors when {{ {condition} }}");
        let mut effect = format!(
            "After {age}, nine in ten of the traces with such a span leave the bucket for good, with \
             all their spans of other services. The rule removes no trace with an error, and span \
             metrics still count what it removes. Put it below your `keep all` rules."
        );
        if self.tenant.is_some() {
            effect += " Rules without `for` then no longer apply to this tenant: repeat those that it needs.";
        }
        suggest(["compactor", "sampling"], text, effect)
    }

    fn redact(&self, rule: &str, effect: &str) -> SuggestedRule {
        let effect = format!("{effect} on arrival, in all services. Stored spans do not change.");
        suggest(["distributor", "redaction"], format!("{rule}{}", self.tenant_clause()), effect)
    }

    /// `None` if nothing can be removed safely. Sampling is no way to shrink an attribute, because it
    /// removes whole traces.
    pub(crate) fn shrink_attribute(
        &self,
        key: &str,
        mean_bytes: u64,
        is_text: bool,
    ) -> Option<SuggestedRule> {
        if is_text && mean_bytes >= 2 * CUT_LENGTH_MIN {
            let length = 1u64 << (mean_bytes / 4).clamp(CUT_LENGTH_MIN, CUT_LENGTH_MAX).ilog2();
            let mut effect = format!("Keeps the first {length} characters");
            if ErrorRole::Stacktrace.attributes().any(|name| name == key) {
                effect += ", so error groups may lose their frames,";
            }
            return Some(self.redact(&format!("cut {} to {length}", name_in_rule(key)?), &effect));
        }
        let name = name_in_rule(key).filter(|_| !is_needed(key))?;
        Some(self.redact(&format!("drop {name}"), "Removes the attribute"))
    }

    pub(crate) fn hide_secret(&self, kind: SecretKind) -> SuggestedRule {
        let text = format!("mask {}", kind.preset());
        let mut rule = self.redact(&text, "Replaces such values with ***");
        if kind != SecretKind::CardNumber {
            rule.effect += " Clew already applies this rule to new spans, unless \
                            distributor.redaction.mask_secrets is false.";
        }
        rule
    }
}

fn suggest([role, section]: [&str; 2], text: String, effect: String) -> SuggestedRule {
    let quoted = match text.contains(|it: char| it.is_control() || it == '\'') {
        true => serde_json::Value::from(text.as_str()).to_string(),
        false => format!("'{text}'"),
    };
    let yaml = format!("{role}:\n  {section}:\n    rules:\n      - {quoted}\n");
    SuggestedRule { setting: format!("{role}.{section}.rules"), text, yaml, effect }
}

/// `None` if a redaction rule cannot name just this attribute.
fn name_in_rule(key: &str) -> Option<String> {
    quote_name(key).filter(|_| is_quotable(key))
}

/// Whether services, the map, logs or error groups depend on an attribute.
fn is_needed(key: &str) -> bool {
    use ErrorRole::{GrpcCode, HttpCode, Message, Stacktrace, StatusCode, Type};
    let of_errors = [Type, Message, Stacktrace, HttpCode, GrpcCode, StatusCode];
    [MESSAGE, LEVEL, SEVERITY_NUMBER].contains(&key)
        || key.starts_with("service.")
        || ENVIRONMENT_ATTRIBUTES.contains(&key)
        || peer_attribute_position(key.as_bytes()).is_some()
        || of_errors.into_iter().flat_map(ErrorRole::attributes).any(|name| name == key)
}

/// Whether a name from rollups is surely whole, and may be shown.
fn is_quotable(name: &str) -> bool {
    name != OVERFLOW_NAME
        && name.len() + size_of::<char>() <= TEXT_BYTES_MAX
        && find_secret("", name).is_none()
}

pub(crate) fn service_condition(name: &str) -> Option<String> {
    is_quotable(name).then(|| service_equals(name))
}

/// Each `*` stands for one word.
pub(crate) fn operation_condition(name: &str) -> Option<String> {
    is_quotable(name).then(|| match id_pattern(name) {
        Some(pattern) => format!("name =~ {}", Static::string(&pattern.replace(".+", "[^/ ]+"))),
        None => equals("name", name),
    })
}

pub(crate) fn attribute_condition((owner, key): &AttributeKey) -> Option<String> {
    let scope = match owner {
        AttributeOwner::Resource => AttributeScope::Resource,
        AttributeOwner::Span => AttributeScope::Span,
        AttributeOwner::Event | AttributeOwner::Log => AttributeScope::Event,
        AttributeOwner::Link => AttributeScope::Link,
    };
    let condition = format!("{} != nil", FieldRef::attribute(Some(scope), key));
    (is_quotable(key) && clew_traceql::parse(&format!("{{ {condition} }}")).is_ok())
        .then_some(condition)
}

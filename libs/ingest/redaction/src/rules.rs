//! The rules of all tenants, and those that apply to one.

use std::collections::HashMap;
use std::sync::Arc;

use aws_lc_rs::hmac;
use clew_model::TenantId;
use regex::RegexSet;

use crate::mask::Mask;
use crate::name_pattern::{AttributeScope, NamePattern};
use crate::rule::{
    KEY_BYTES_MIN, RULES_MAX, RedactionAction, RedactionRule, RedactionRuleError, RuleEffect,
    RuleMatch, rule_label,
};
use crate::translated::FieldRules;

/// The rules that apply unless they are turned off. Card numbers are not among them, because some
/// IDs look the same.
const SECRET_MASKS: [&str; 2] = ["mask tokens", "mask url-passwords"];

/// The redaction rules of all tenants.
#[derive(Debug, Default)]
pub struct RedactionRuleSet {
    /// For tenants without rules of their own.
    default_rules: Option<TenantRedactionRules>,
    own: HashMap<TenantId, TenantRedactionRules>,
    labels: Vec<String>,
}

/// The rules that apply to a tenant: its own first, then the default rules.
#[derive(Debug)]
pub struct TenantRedactionRules {
    names: RegexSet,
    /// The patterns in `names`, each with its rule.
    patterns: Vec<(NamePattern, RuleMatch)>,
    pub(crate) fields: FieldRules,
    /// Each with the position of its rule.
    pub(crate) masks: Vec<(usize, Arc<Mask>)>,
    /// Whether the rules only change fields in which the prefilter has found a trigger.
    pub(crate) is_prefiltered: bool,
    pub(crate) key: hmac::Key,
}

impl RedactionRuleSet {
    /// Parses one rule from each string. `key` is the HMAC key for `hash` rules.
    ///
    /// # Errors
    /// [`RedactionRuleError`] for the first invalid rule, or for a missing key.
    pub fn parse<T: AsRef<str>>(
        texts: &[T],
        key: &str,
    ) -> Result<RedactionRuleSet, RedactionRuleError> {
        RedactionRuleSet::parse_with(texts, &[], key)
    }

    /// Like [`parse`](Self::parse), but adds `mask tokens` and `mask url-passwords` for all tenants.
    ///
    /// # Errors
    /// [`RedactionRuleError`] for the first invalid rule, or for a missing key.
    pub fn parse_with_secret_masks<T: AsRef<str>>(
        texts: &[T],
        key: &str,
    ) -> Result<RedactionRuleSet, RedactionRuleError> {
        RedactionRuleSet::parse_with(texts, &SECRET_MASKS, key)
    }

    /// Appends those of `masks` that `texts` lack.
    fn parse_with<T: AsRef<str>>(
        texts: &[T],
        masks: &[&str],
        key: &str,
    ) -> Result<RedactionRuleSet, RedactionRuleError> {
        if texts.len() > RULES_MAX {
            return Err(RedactionRuleError::TooMany(texts.len()));
        }
        let mut texts: Vec<&str> = texts.iter().map(|text| text.as_ref()).collect();
        for mask in masks {
            if !texts.iter().any(|text| text.split_whitespace().eq(mask.split_whitespace())) {
                texts.push(mask);
            }
        }
        let rules = texts.iter().map(|text| RedactionRule::parse(text));
        let rules: Vec<RedactionRule> = rules.collect::<Result<_, _>>()?;
        let hashes = |rule: &RedactionRule| {
            matches!(rule.effect, RuleEffect::Attribute(_, RedactionAction::Hash))
        };
        if key.len() < KEY_BYTES_MIN && rules.iter().any(hashes) {
            return Err(RedactionRuleError::Key);
        }
        let key = hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes());
        let of = |tenant: Option<&TenantId>| {
            let numbered = || rules.iter().enumerate();
            let own =
                numbered().filter(|(_, it)| it.tenant.is_some() && it.tenant.as_ref() == tenant);
            let default_rules = numbered().filter(|(_, rule)| rule.tenant.is_none());
            TenantRedactionRules::new(own.chain(default_rules), &key)
        };
        let own = rules.iter().filter_map(|rule| rule.tenant.clone());
        let own = own.map(|tenant| Ok((tenant.clone(), of(Some(&tenant))?)));
        let own = own.collect::<Result<_, RedactionRuleError>>()?;
        let has_general = rules.iter().any(|rule| rule.tenant.is_none());
        let default_rules = has_general.then(|| of(None)).transpose()?;
        let mut labels: Vec<String> = Vec::new();
        for (text, number) in texts.iter().zip(1..) {
            let label = rule_label(text);
            labels.push(if labels.contains(&label) {
                format!("{label} (rule {number})")
            } else {
                label
            });
        }
        Ok(RedactionRuleSet { default_rules, own, labels })
    }

    /// A distinct [label](rule_label) for each rule, in their order.
    pub fn labels(&self) -> &[String] {
        &self.labels
    }

    /// The tenants that have rules of their own.
    pub fn tenants(&self) -> impl Iterator<Item = &TenantId> {
        self.own.keys()
    }

    /// The rules that apply to a tenant, if there are any.
    pub fn for_tenant(&self, tenant: &TenantId) -> Option<&TenantRedactionRules> {
        self.own.get(tenant).or(self.default_rules.as_ref())
    }
}

impl TenantRedactionRules {
    fn new<'a>(
        rules: impl Iterator<Item = (usize, &'a RedactionRule)>,
        key: &hmac::Key,
    ) -> Result<TenantRedactionRules, RedactionRuleError> {
        let mut patterns = Vec::new();
        let mut masks: Vec<(usize, Arc<Mask>)> = Vec::new();
        for (rule, RedactionRule { effect, .. }) in rules {
            match effect {
                RuleEffect::Attribute(names, action) => {
                    let found = RuleMatch { action: *action, rule };
                    patterns.extend(names.iter().map(|name| (name.clone(), found)));
                }
                RuleEffect::Mask(mask) if masks.iter().any(|(_, it)| Arc::ptr_eq(it, mask)) => {}
                RuleEffect::Mask(mask) => masks.push((rule, Arc::clone(mask))),
            }
        }
        let names = patterns.iter().map(|(pattern, _)| &pattern.expression);
        let names = RegexSet::new(names).map_err(|error| RedactionRuleError::Invalid {
            rule: "all names together".to_owned(),
            reason: error.to_string(),
        })?;
        let (fields, key) = (FieldRules::default(), key.clone());
        let is_prefiltered = patterns.is_empty() && masks.iter().all(|(_, it)| it.is_prefiltered);
        let rules = TenantRedactionRules { names, patterns, fields, masks, is_prefiltered, key };
        let fields = FieldRules::new(|name, scope| rules.find(name, scope));
        Ok(TenantRedactionRules { fields, ..rules })
    }

    /// The rule for attributes with this name. Attributes without a name are left alone.
    pub(crate) fn find(&self, name: &str, scope: Option<AttributeScope>) -> Option<RuleMatch> {
        // `matches` allocates, and most names match no rule.
        if name.is_empty() || self.patterns.is_empty() || !self.names.is_match(name) {
            return None;
        }
        let matches = self.names.matches(name);
        let mut patterns = matches.iter().filter_map(|at| self.patterns.get(at));
        patterns.find(|(pattern, _)| pattern.applies_in(scope)).map(|(_, found)| *found)
    }
}

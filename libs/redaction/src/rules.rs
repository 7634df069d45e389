//! The rules of all tenants, and those that apply to one.

use std::collections::HashMap;
use std::sync::Arc;

use aws_lc_rs::hmac;
use clew_model::TenantId;
use regex::RegexSet;

use crate::mask::Mask;
use crate::rule::{
    KEY_BYTES_MIN, RULES_MAX, RedactionAction, RedactionRule, RedactionRuleError, RuleEffect,
};
use crate::translated::FieldRules;

/// The redaction rules of all tenants.
#[derive(Debug, Default)]
pub struct RedactionRuleSet {
    /// For tenants without rules of their own.
    default_rules: Option<TenantRedactionRules>,
    own: HashMap<TenantId, TenantRedactionRules>,
}

/// The rules that apply to a tenant: its own first, then the default rules.
#[derive(Debug)]
pub struct TenantRedactionRules {
    names: RegexSet,
    /// The action for each pattern in `names`.
    actions: Vec<RedactionAction>,
    pub(crate) fields: FieldRules,
    pub(crate) masks: Vec<Arc<Mask>>,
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
        if texts.len() > RULES_MAX {
            return Err(RedactionRuleError::TooMany(texts.len()));
        }
        let rules = texts.iter().map(|text| RedactionRule::parse(text.as_ref()));
        let rules: Vec<RedactionRule> = rules.collect::<Result<_, _>>()?;
        let hashes = |rule: &RedactionRule| {
            matches!(rule.effect, RuleEffect::Attribute(_, RedactionAction::Hash))
        };
        if key.len() < KEY_BYTES_MIN && rules.iter().any(hashes) {
            return Err(RedactionRuleError::Key);
        }
        let key = hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes());
        let of = |tenant: Option<&TenantId>| {
            let own =
                rules.iter().filter(|rule| rule.tenant.is_some() && rule.tenant.as_ref() == tenant);
            let default_rules = rules.iter().filter(|rule| rule.tenant.is_none());
            TenantRedactionRules::new(own.chain(default_rules), &key)
        };
        let own = rules.iter().filter_map(|rule| rule.tenant.clone());
        let own = own.map(|tenant| Ok((tenant.clone(), of(Some(&tenant))?)));
        let own = own.collect::<Result<_, RedactionRuleError>>()?;
        let has_general = rules.iter().any(|rule| rule.tenant.is_none());
        let default_rules = has_general.then(|| of(None)).transpose()?;
        Ok(RedactionRuleSet { default_rules, own })
    }

    /// The rules that apply to a tenant, if there are any.
    pub fn for_tenant(&self, tenant: &TenantId) -> Option<&TenantRedactionRules> {
        self.own.get(tenant).or(self.default_rules.as_ref())
    }
}

impl TenantRedactionRules {
    fn new<'a>(
        rules: impl Iterator<Item = &'a RedactionRule>,
        key: &hmac::Key,
    ) -> Result<TenantRedactionRules, RedactionRuleError> {
        let (mut names, mut actions, mut masks) = (Vec::new(), Vec::new(), Vec::new());
        for rule in rules {
            match &rule.effect {
                RuleEffect::Attribute(name, action) => {
                    names.push(name);
                    actions.push(*action);
                }
                RuleEffect::Mask(mask) => masks.push(Arc::clone(mask)),
            }
        }
        let names = RegexSet::new(names).map_err(|error| RedactionRuleError::Invalid {
            rule: "all names together".to_owned(),
            reason: error.to_string(),
        })?;
        let (fields, key) = (FieldRules::default(), key.clone());
        let rules = TenantRedactionRules { names, actions, fields, masks, key };
        Ok(TenantRedactionRules { fields: FieldRules::new(|name| rules.action(name)), ..rules })
    }

    /// The action for attributes with this name. Attributes without a name are left alone.
    pub(crate) fn action(&self, name: &str) -> Option<RedactionAction> {
        if name.is_empty() {
            return None;
        }
        let first = self.names.matches(name).iter().next()?;
        self.actions.get(first).copied()
    }
}

//! The rules of all tenants, and those that apply to one.

use std::collections::HashMap;
use std::sync::Arc;

use aws_lc_rs::hmac;
use clew_model::TenantId;
use regex::RegexSet;

use crate::mask::Mask;
use crate::rule::{RedactionAction, RedactionRule, RedactionRuleError, RuleEffect};

/// The most rules that there may be.
pub const RULES_MAX: usize = 1_000;

/// The shortest key for hashes, in bytes.
pub const KEY_BYTES_MIN: usize = 16;

/// See the [module](self).
#[derive(Debug, Default)]
pub struct RedactionRuleSet {
    /// For tenants without rules of their own.
    general: Option<TenantRedactionRules>,
    own: HashMap<TenantId, TenantRedactionRules>,
}

/// The rules that apply to a tenant: its own, and then those for all.
#[derive(Debug)]
pub struct TenantRedactionRules {
    names: RegexSet,
    /// What to do with the attributes that each of the names matches.
    actions: Vec<RedactionAction>,
    pub(crate) masks: Vec<Arc<Mask>>,
    pub(crate) key: hmac::Key,
}

impl RedactionRuleSet {
    /// Reads rules, one from each text. `key` is for those with `hash`.
    ///
    /// # Errors
    /// [`RedactionRuleError`] for the first text that is not a rule, and for a missing key.
    pub fn parse<T: AsRef<str>>(
        texts: &[T],
        key: &str,
    ) -> Result<RedactionRuleSet, RedactionRuleError> {
        if texts.len() > RULES_MAX {
            return Err(RedactionRuleError::TooMany(texts.len()));
        }
        let rules = texts.iter().map(|text| RedactionRule::parse(text.as_ref()));
        let rules: Vec<RedactionRule> = rules.collect::<Result<_, _>>()?;
        let hashes =
            |rule: &RedactionRule| matches!(rule.what, RuleEffect::Named(_, RedactionAction::Hash));
        if key.len() < KEY_BYTES_MIN && rules.iter().any(hashes) {
            return Err(RedactionRuleError::Key);
        }
        let key = hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes());
        let of = |tenant: Option<&TenantId>| {
            let own =
                rules.iter().filter(|rule| rule.tenant.is_some() && rule.tenant.as_ref() == tenant);
            let general = rules.iter().filter(|rule| rule.tenant.is_none());
            TenantRedactionRules::new(own.chain(general), &key)
        };
        let own = rules.iter().filter_map(|rule| rule.tenant.clone());
        let own = own.map(|tenant| Ok((tenant.clone(), of(Some(&tenant))?)));
        let own = own.collect::<Result<_, RedactionRuleError>>()?;
        let has_general = rules.iter().any(|rule| rule.tenant.is_none());
        let general = has_general.then(|| of(None)).transpose()?;
        Ok(RedactionRuleSet { general, own })
    }

    /// The rules that apply to a tenant, if there are any.
    pub fn for_tenant(&self, tenant: &TenantId) -> Option<&TenantRedactionRules> {
        self.own.get(tenant).or(self.general.as_ref())
    }
}

impl TenantRedactionRules {
    fn new<'a>(
        rules: impl Iterator<Item = &'a RedactionRule>,
        key: &hmac::Key,
    ) -> Result<TenantRedactionRules, RedactionRuleError> {
        let (mut names, mut actions, mut masks) = (Vec::new(), Vec::new(), Vec::new());
        for rule in rules {
            match &rule.what {
                RuleEffect::Named(name, action) => {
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
        Ok(TenantRedactionRules { names, actions, masks, key: key.clone() })
    }

    /// What happens to attributes of that name. Those without a name are left alone.
    pub(crate) fn action(&self, name: &str) -> Option<RedactionAction> {
        if name.is_empty() {
            return None;
        }
        let first = self.names.matches(name).iter().next()?;
        self.actions.get(first).copied()
    }
}

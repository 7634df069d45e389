//! The alert rules that a querier knows, each with its state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_model::TenantId;
use parking_lot::Mutex;

use super::definition::AlertRule;
use super::state::RuleState;
use crate::documents::{DocumentCache, ParsedDocuments};

/// The tenant and the name of a rule.
pub(super) type RuleKey = (TenantId, String);

/// The alert rules of all tenants, and what this querier last found for each.
#[derive(Default)]
pub(crate) struct AlertRuleStates {
    pub(super) documents: DocumentCache<AlertRule>,
    pub(super) states: Mutex<BTreeMap<RuleKey, RuleState>>,
}

impl AlertRuleStates {
    /// The rules that can be parsed. The quickest come first, so that slow ones only delay each other.
    pub(super) fn quickest_first(
        &self,
        rules: &ParsedDocuments<AlertRule>,
    ) -> Vec<(RuleKey, Arc<AlertRule>)> {
        let parsed = rules.iter().filter_map(|(key, rule)| Some((key.clone(), rule.clone()?)));
        let (mut rules, states) = (Vec::from_iter(parsed), self.states.lock());
        rules.sort_by_cached_key(|(key, _)| states.get(key).map_or(Duration::ZERO, |of| of.took));
        rules
    }
}

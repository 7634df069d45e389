//! Alert rules: each series that a TraceQL metrics query returns is an alert.
//!
//! The state of a rule follows from the spans alone. So any querier can tell it, and the one that takes
//! over the notifications needs nothing from the one before but the alerts that it has sent.

mod definition;
mod evaluation;
pub(crate) mod notifier;
mod preview;
mod state;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_api::alert_rules::AlertRuleReport;
use clew_catalog::DocumentKind;
use clew_model::TenantId;
use clew_proto::metastore::v1::StoredDocument;
use clew_runtime::ServiceError;
use parking_lot::Mutex;

pub use self::definition::AlertRule;
pub use self::notifier::prometheus_labels;
use self::state::RuleState;
use crate::documents::{DocumentCache, ParsedDocuments};
use crate::ruler::Ruler;

/// The tenant and the name of a rule.
type RuleKey = (TenantId, String);

/// The alert rules of all tenants, and what this querier last found for each.
#[derive(Default)]
pub(crate) struct AlertRuleStates {
    documents: DocumentCache<AlertRule>,
    states: Mutex<BTreeMap<RuleKey, RuleState>>,
}

impl AlertRuleStates {
    /// The rules that can be parsed. The quickest come first, so that slow ones only delay each other.
    fn quickest_first(&self, rules: &ParsedDocuments<AlertRule>) -> Vec<(RuleKey, Arc<AlertRule>)> {
        let parsed = rules.iter().filter_map(|(key, rule)| Some((key.clone(), rule.clone()?)));
        let (mut rules, states) = (Vec::from_iter(parsed), self.states.lock());
        rules.sort_by_cached_key(|(key, _)| states.get(key).map_or(Duration::ZERO, |of| of.took));
        rules
    }
}

impl Ruler {
    async fn load_alert_rules(&self) -> Result<ParsedDocuments<AlertRule>, ServiceError> {
        let parse = |stored: &StoredDocument| {
            AlertRule::new(serde_json::from_str(&stored.content).ok()?).ok()
        };
        let AlertRuleStates { documents, states } = &self.alert_rules;
        let rules = documents.refresh(self, DocumentKind::AlertRule, parse).await?;
        states.lock().retain(|key, _| rules.contains_key(key));
        Ok(rules)
    }

    /// The state of a tenant's alert rules, or of the one with this name. Those that need attention
    /// come first.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn alert_rule_reports(
        &self,
        tenant: &TenantId,
        name: Option<&str>,
    ) -> Result<Vec<AlertRuleReport>, ServiceError> {
        let deadline = self.deps.clock.monotonic() + self.coordinator.query_timeout() / 2;
        let mut reports = Vec::new();
        for (key, rule) in self.alert_rules.quickest_first(&self.load_alert_rules().await?) {
            if key.0 == *tenant && name.is_none_or(|name| name == key.1) {
                let state = Box::pin(self.update_rule(&key, &rule, deadline)).await;
                reports.push(state.to_report(&key.1, &rule));
            }
        }
        reports.sort_by(|a, b| (a.state, &a.name).cmp(&(b.state, &b.name)));
        Ok(reports)
    }
}

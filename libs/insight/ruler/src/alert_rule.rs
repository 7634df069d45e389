//! Alert rules: each series that a TraceQL metrics query returns is an alert.
//!
//! The state of a rule follows from the spans alone. So any querier can tell it, and the one that takes
//! over the notifications needs nothing from the one before but the alerts that it has sent.

mod definition;
mod evaluation;
pub(crate) mod notifier;
mod preview;
mod rule_states;
mod state;

use std::sync::Arc;

use clew_api::alert_rules::AlertRuleReport;
use clew_catalog::DocumentKind;
use clew_coordinator::QueryBatch;
use clew_model::TenantId;
use clew_proto::metastore::v1::StoredDocument;
use clew_runtime::ServiceError;
use clew_traceql::conditions::SERVICE_FIELD;

pub use self::definition::AlertRule;
pub use self::notifier::prometheus_labels;
pub(crate) use self::rule_states::AlertRuleStates;
use self::rule_states::RuleKey;
use crate::documents::ParsedDocuments;
use crate::ruler::Ruler;

/// Most rules ask the same about another service.
fn query_batch(rules: &ParsedDocuments<AlertRule>) -> Arc<QueryBatch> {
    let fields = [SERVICE_FIELD.to_owned()];
    QueryBatch::new(rules.iter().filter_map(|((tenant, _), rule)| {
        let rule = rule.as_ref()?;
        Some((tenant.clone(), Arc::clone(rule.required_text(&fields)?), rule.window))
    }))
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
        let (rules, mut reports) = (self.load_alert_rules().await?, Vec::new());
        let batch = name.map_or_else(|| query_batch(&rules), |_| QueryBatch::new([]));
        for (key, rule) in self.alert_rules.quickest_first(&rules) {
            if key.0 == *tenant && name.is_none_or(|name| name == key.1) {
                let state = batch.scope(Box::pin(self.update_rule(&key, &rule, deadline))).await;
                reports.push(state.to_report(&key.1, &rule));
            }
        }
        reports.sort_by(|a, b| (a.state, &a.name).cmp(&(b.state, &b.name)));
        Ok(reports)
    }
}

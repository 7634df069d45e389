//! Evaluates the alert rules of all tenants periodically, and passes their alerts on to the receivers.
//! It is apart from the alerts of SLOs, so that a slow rule does not delay these.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_api::alert_rules::RuleAlert;
use clew_api::incidents::AlertSeverity;
use clew_api::link::escape;
use clew_api::text::join_parts;
use clew_api::variant_name;
use clew_model::TenantId;
use clew_rollup::{Minute, ServiceScope};
use clew_runtime::StopToken;
use clew_runtime::units::HumanDuration;
use clew_traceql::conditions::{NAMESPACE_FIELD, SERVICE_FIELD, environment_fields};
use futures::StreamExt as _;
use serde_json::{Value, json};

use super::definition::{AlertRule, NIL_LABEL};
use super::state::{RuleState, SeriesId};
use super::{RuleKey, query_batch};
use crate::config::RulerConfig;
use crate::notify::alert::{AlertLabels, complete_labels};
use crate::notify::alert_senders::{AlertSource, EvaluationGaps, FiringAlert};
use crate::notify::dispatcher::AlertDispatcher;
use crate::notify::rounds::LeasedRounds;
use crate::notify::text::{neutralize_markup, ui_link};
use crate::ruler::Ruler;

const LEASE: &str = "alert-rules";

/// How often to look for rules that are due, and to repeat the alerts.
const INTERVAL: Duration = Duration::from_secs(10);

/// A round evaluates rules for at most this long, so that the alerts of the others are sent.
const EVALUATION_TIME: Duration = Duration::from_secs(45);

const CONCURRENT_RULES: usize = 4;

/// The name of the alert that fires while a rule cannot be evaluated.
const FAILING_ALERT: &str = "AlertRuleFailing";

/// It waits for so many minutes, because every failover of a shard may fail one evaluation.
const FAILING_MINUTES_MIN: u32 = 2;

/// Evaluates the rules until `stop`, if there is a receiver.
pub(crate) async fn run(ruler: &Ruler, stop: &StopToken) {
    let receivers = ruler.config.all_receivers();
    if !ruler.can_post() || receivers.is_empty() {
        return;
    }
    let mut dispatcher = AlertDispatcher::new(ruler, &receivers, AlertSource::Rule);
    let (mut rounds, mut was_holder) = (LeasedRounds::new(ruler, LEASE, INTERVAL, stop), false);
    while let Some(is_holder) = rounds.next().await {
        if !is_holder {
            dispatcher.forget();
        } else {
            if !was_holder {
                // What some request found long ago must not be sent if the next evaluation fails.
                ruler.alert_rules.states.lock().clear();
            }
            rounds.renew_during(Box::pin(send_round(ruler, &mut dispatcher))).await;
        }
        was_holder = is_holder;
    }
}

async fn send_round(ruler: &Ruler, dispatcher: &mut AlertDispatcher<'_>) {
    Box::pin(dispatcher.take_over()).await;
    let mut gaps = EvaluationGaps::default();
    let rules = ruler.load_alert_rules().await.unwrap_or_else(|error| {
        tracing::info!(reason = %error.message, "cannot read the alert rules, using the last known");
        gaps.lacks_definitions = true;
        ruler.alert_rules.documents.last()
    });
    let deadline = ruler.deps.clock.monotonic() + EVALUATION_TIME;
    let (batch, mut updates) = (query_batch(&rules), Vec::new());
    for (key, rule) in ruler.alert_rules.quickest_first(&rules) {
        updates.push(batch.scope(update_rule(ruler, key, rule, deadline)));
    }
    let mut updated = futures::stream::iter(updates).buffer_unordered(CONCURRENT_RULES);
    let mut firing = BTreeMap::<TenantId, Vec<FiringAlert>>::new();
    while let Some(((tenant, name), rule, state)) = updated.next().await {
        let messages =
            RuleMessages { config: &ruler.config, tenant: &tenant, name: &name, rule: &rule };
        let alerts = messages.firing_alerts(&state, ruler.evaluated_minute());
        firing.entry(tenant.clone()).or_default().extend(alerts);
        if state.problem.is_some() {
            gaps.rules.insert((tenant, name));
        }
    }
    // Their memory is not held while receivers are called.
    drop(updated);
    drop(batch);
    dispatcher.retain_tenants(|tenant| firing.contains_key(tenant));
    for (tenant, alerts) in firing {
        Box::pin(dispatcher.set_firing(tenant, alerts)).await;
    }
    Box::pin(dispatcher.send(&gaps)).await;
}

async fn update_rule(
    ruler: &Ruler,
    key: RuleKey,
    rule: Arc<AlertRule>,
    deadline: Duration,
) -> (RuleKey, Arc<AlertRule>, RuleState) {
    let deadline = deadline.min(ruler.deps.clock.monotonic() + ruler.coordinator.query_timeout());
    let state =
        Box::pin(ruler.read(&key.0, Box::pin(ruler.update_rule(&key, &rule, deadline)))).await;
    (key, rule, state)
}

/// The labels of an alert's series under names that Prometheus takes, such as `span_http_route`.
pub fn prometheus_labels(alert: &RuleAlert) -> BTreeMap<String, String> {
    let valid = |name: &str| name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    let labels = alert.labels.iter().map(|(name, value)| (valid(name), value.clone()));
    labels.chain(alert.value.is_none().then(|| ("no_data".to_owned(), "true".to_owned()))).collect()
}

/// What receivers are told about one rule.
struct RuleMessages<'a> {
    config: &'a RulerConfig,
    tenant: &'a TenantId,
    name: &'a str,
    rule: &'a AlertRule,
}

impl RuleMessages<'_> {
    fn firing_alerts(&self, state: &RuleState, minute: Minute) -> Vec<FiringAlert> {
        let firing = state.alerts.iter().filter(|(_, alert)| alert.firing);
        let lasting =
            state.problem.iter().filter(|(_, since)| since + FAILING_MINUTES_MIN <= minute);
        let failing = lasting.map(|(problem, _)| self.failing_alert(problem));
        firing.map(|(id, alert)| self.series_alert(*id, alert)).chain(failing).collect()
    }

    fn series_alert(&self, id: SeriesId, alert: &RuleAlert) -> FiringAlert {
        let definition = &self.rule.definition;
        let window = HumanDuration::seconds(u64::from(self.rule.window) * 60);
        let description = [
            ("", definition.description.as_deref().unwrap_or_default()),
            ("Query: ", &format!("{}, over {window}", definition.query)),
            ("Example traces: ", &alert.traces.join(", ")),
        ];
        let summary = format!("{}: {}", self.name, alert.describe());
        let mut annotations = self.annotations(&summary, &join_parts(&description, ". "));
        let trace = |id: &String| {
            ui_link(self.config, self.tenant, &format!("trace/{id}"), &[])
                .unwrap_or_else(|| id.clone())
        };
        annotations["traces"] = Vec::from_iter(alert.traces.iter().map(trace)).join(" ").into();
        let series = Some((format!("{id:016x}"), &alert.labels));
        let firing = self.alert(self.name, self.rule.severity(), series);
        FiringAlert { series_labels: prometheus_labels(alert), annotations, ..firing }
    }

    fn failing_alert(&self, problem: &str) -> FiringAlert {
        let annotations = self.annotations(&format!("{} cannot be evaluated", self.name), problem);
        FiringAlert { annotations, ..self.alert(FAILING_ALERT, AlertSeverity::Ticket, None) }
    }

    /// An alert without annotations. `series` has the ID and the labels of the one that it is about.
    fn alert(
        &self,
        name: &str,
        severity: AlertSeverity,
        series: Option<(String, &AlertLabels)>,
    ) -> FiringAlert {
        let text_of = |fields: &[String]| {
            let own = fields.iter().find_map(|field| series.as_ref()?.1.get(field));
            let own = own.filter(|text| *text != NIL_LABEL).map(|text| Arc::from(text.as_str()));
            own.or_else(|| self.rule.required_text(fields).cloned())
        };
        let service = text_of(&[SERVICE_FIELD.to_owned()]).map(|name| name.to_string());
        let own = [
            ("alertname", name),
            (AlertSource::Rule.label(), self.name),
            ("severity", &variant_name(severity)),
            ("service", service.as_deref().unwrap_or_default()),
            ("series", series.as_ref().map_or("", |(id, _)| id)),
        ];
        FiringAlert {
            labels: complete_labels(self.config, self.tenant, &own),
            severity,
            scope: ServiceScope {
                environment: text_of(&environment_fields()),
                namespace: text_of(&[NAMESPACE_FIELD.to_owned()]),
            },
            service,
            named_owner: self.rule.definition.owner.clone(),
            ..FiringAlert::default()
        }
    }

    fn annotations(&self, summary: &str, description: &str) -> Value {
        let [summary, description] = [summary, description].map(neutralize_markup);
        let mut annotations = json!({"summary": summary, "description": description});
        let page = format!("alerts/{}", escape(self.name));
        if let Some(link) = ui_link(self.config, self.tenant, &page, &[]) {
            annotations["link"] = link.into();
        }
        annotations
    }
}

#[cfg(test)]
mod tests {
    use super::super::state::RuleResult;
    use super::*;

    #[test]
    fn a_lasting_failure_is_a_ticket_and_texts_of_spans_stay_out_of_the_stored_labels() {
        let definition = json!({"query": "{} | rate() by (span.user) > 1", "severity": "page"});
        let rule = AlertRule::new(serde_json::from_value(definition).unwrap()).unwrap();
        let (config, tenant) = (&RulerConfig::default(), &TenantId::single());
        let messages = RuleMessages { config, tenant, name: "busy", rule: &rule };
        let labels = [("span.user".to_owned(), "<!channel> jo".to_owned())].into();
        let (since, traces) = (String::new(), Vec::new());
        let alert = RuleAlert { labels, value: Some(2.0), firing: true, since, traces };
        let mut state = RuleState { alerts: [(7, alert)].into(), ..RuleState::default() };
        state.apply(RuleResult::failed("shard 1: no leader".to_owned()), 10);

        assert_eq!(messages.firing_alerts(&state, 11).len(), 1);
        let [page, ticket] = &messages.firing_alerts(&state, 12)[..] else { panic!() };
        assert_eq!(page.annotations["summary"], "busy: span.user=‹!channel› jo: 2");
        assert_eq!(page.series_labels["span_user"], "<!channel> jo");
        assert!(page.labels.values().all(|value| !value.contains("jo")));
        assert_eq!((page.severity, ticket.severity), (AlertSeverity::Page, AlertSeverity::Ticket));
        assert_eq!(ticket.labels["alertname"], FAILING_ALERT);
        assert_eq!(ticket.annotations["description"], "shard 1: no leader");
    }
}

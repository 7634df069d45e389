//! Evaluates the SLOs periodically, and sends the firing alerts to Alertmanager, which groups,
//! silences and routes them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_api::slos::describe_budget;
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_runtime::{ServiceError, StopToken};
use clew_slo::{Slo, WINDOWS};
use serde_json::{Value, json};

use super::alert_rules::{ABSENT_ALERT, absent_alert};
use super::alert_states::AlertStates;
use super::causes::{BurnCause, BurnCauseCache};
use super::{SloStatus, SloStatuses};
use crate::config::{RulerConfig, SloConfig};
use crate::http_client::HttpClient;
use crate::notify::alert::{AlertLabels, complete_labels};
use crate::notify::alertmanager::{AlertNotification, AlertmanagerClient};
use crate::notify::rounds::LeasedRounds;
use crate::notify::text::{neutralize_markup, ui_link};
use crate::ruler::Ruler;

/// The name of the lease. One querier at a time holds it.
const LEASE: &str = "slo";

/// How often SLOs are evaluated.
const EVALUATION_INTERVAL: Duration = Duration::from_secs(20);

/// Number of traces in an alert.
const TRACES: usize = 5;

/// Evaluates the SLOs until `stop`, if there is an Alertmanager.
pub(crate) async fn run(ruler: &Ruler, http_client: Option<Arc<dyn HttpClient>>, stop: &StopToken) {
    let SloConfig { alertmanagers, alertmanager_headers, .. } = &ruler.config.slo;
    let Some(http_client) = http_client.filter(|_| !alertmanagers.is_empty()) else { return };
    let mut alerts = AlertEvaluator {
        ruler,
        notifier: AlertmanagerClient::new(
            ruler,
            &*http_client,
            alertmanagers,
            alertmanager_headers,
        ),
        states: BTreeMap::new(),
        causes: BurnCauseCache::default(),
    };
    let mut rounds = LeasedRounds::new(ruler, LEASE, EVALUATION_INTERVAL, stop);
    while let Some(is_holder) = rounds.next().await {
        alerts.causes.start_round();
        if is_holder {
            let result = if Box::pin(alerts.evaluate()).await { "done" } else { "failed" };
            ruler.metrics.slo_evaluations.with_label_values(&[result]).inc();
        } else {
            // The holder repeats the alerts that still fire, and the others expire.
            alerts.states.clear();
        }
    }
}

struct AlertEvaluator<'a> {
    ruler: &'a Ruler,
    notifier: AlertmanagerClient<'a>,
    states: BTreeMap<TenantId, AlertStates>,
    causes: BurnCauseCache,
}

impl AlertEvaluator<'_> {
    /// Tells Alertmanager which alerts fire and which ones have ended, and returns whether all of
    /// that worked. A tenant that cannot be evaluated keeps its alerts, and does not hold back
    /// those of others.
    async fn evaluate(&mut self) -> bool {
        let mut is_complete = true;
        let mut tenants = self.ruler.tenants_with_slos().await;
        // The alerts of a tenant whose last SLO was removed have to be resolved.
        tenants.extend(self.states.keys().cloned());
        tenants.sort();
        tenants.dedup();
        for tenant in tenants {
            match self.firing_alerts(&tenant).await {
                Ok(firing) => {
                    let now = self.ruler.deps.clock.now_unix();
                    self.states.entry(tenant).or_default().update(firing, now);
                }
                Err(error) => {
                    tracing::warn!(%tenant, reason = %error.message, "cannot evaluate the SLOs");
                    is_complete = false;
                }
            }
        }
        self.states.retain(|_, states| !states.is_empty());
        let now = self.ruler.deps.clock.now_unix();
        let notification = |(tenant, states): (&TenantId, &AlertStates)| {
            (tenant.clone(), Bytes::from(states.to_json(now).to_string()))
        };
        let notifications: Vec<AlertNotification> = self.states.iter().map(notification).collect();
        self.notifier.send(&notifications).await && is_complete
    }

    /// The alerts of a tenant that fire, with their annotations.
    async fn firing_alerts(
        &mut self,
        tenant: &TenantId,
    ) -> Result<BTreeMap<AlertLabels, Value>, ServiceError> {
        let statuses = self.ruler.slo_statuses(std::slice::from_ref(tenant));
        let SloStatuses { mut slos, missing, .. } =
            Box::pin(self.ruler.deps.reads.run_root(tenant.as_str(), statuses)).await?;
        if let Some(missing) = missing.message() {
            tracing::info!(%tenant, missing, "evaluated the SLOs without some of the spans");
        }
        // Pages get the time for diagnoses first.
        slos.sort_by_key(|status| !status.state.burning.page);
        let mut firing = BTreeMap::new();
        for status in &slos {
            firing.extend(self.absent_alert(tenant, status, missing.is_empty()));
            let burning = status.state.burning;
            if !burning.page && !burning.ticket {
                continue;
            }
            let cause = self.causes.get(self.ruler, tenant, status).await;
            let annotations = annotations(&self.ruler.config, tenant, status, cause);
            for (severity, fires) in [("page", burning.page), ("ticket", burning.ticket)] {
                if fires {
                    firing.insert(
                        self.labels(tenant, &status.slo, "SLOErrorBudgetBurn", severity),
                        annotations.clone(),
                    );
                }
            }
        }
        Ok(firing)
    }

    /// The alert for requests that have stopped. Unless all spans could be read, it stays as it is.
    fn absent_alert(
        &self,
        tenant: &TenantId,
        status: &SloStatus,
        is_complete: bool,
    ) -> Option<(AlertLabels, Value)> {
        let (own, summary) = absent_alert(&status.slo);
        let labels = self.labels(tenant, &status.slo, ABSENT_ALERT, own.get("severity"));
        let annotations = if is_complete {
            let since =
                format_rfc3339(UnixNanos::from_seconds(u64::from(status.absent_since?) * 60));
            json!({"summary": summary, "description": format!("There was no request since {since}.")})
        } else {
            self.states.get(tenant)?.firing(&labels)?.clone()
        };
        Some((labels, annotations))
    }

    fn labels(&self, tenant: &TenantId, slo: &Slo, name: &str, severity: &str) -> AlertLabels {
        let own = [
            ("alertname", name),
            ("severity", severity),
            ("service", slo.service.as_str()),
            ("slo", slo.name.as_str()),
        ];
        complete_labels(&self.ruler.config, tenant, &own)
    }
}

/// The annotations of an alert: a summary with the cause, the burn rates, and links to traces and a
/// diagnosis.
fn annotations(
    config: &RulerConfig,
    tenant: &TenantId,
    SloStatus { slo, state, .. }: &SloStatus,
    BurnCause { minutes, sample, verdict, .. }: &BurnCause,
) -> Value {
    let rates = state.rates.iter().zip(WINDOWS).filter(|((counts, _), _)| counts.total > 0);
    let rates =
        Vec::from_iter(rates.map(|((_, rate), window)| format!("{rate:.1} in {}", window.name)));
    let mut description =
        format!("Burn rates: {}; {}.", rates.join(", "), describe_budget(state.budget_left, 0));
    if sample.symptom.is_some() {
        let (all, failed) = (sample.trace_ids.len(), sample.failed);
        description += &format!(" Of {all} recent bad requests, {failed} are errors.");
    }
    let cause = verdict.as_deref().map(neutralize_markup);
    let mut summary =
        format!("{}: the error budget of {} is burning too fast", slo.service, slo.name);
    summary.extend(cause.iter().map(|cause| format!(": {cause}")));
    let [from, to] =
        [minutes.start, minutes.end].map(|minute| (u64::from(minute) * 60).to_string());
    let times = [("from", from.as_str()), ("to", to.as_str())];
    let trace = |id: &String| {
        ui_link(config, tenant, &format!("trace/{id}"), &times).unwrap_or_else(|| id.clone())
    };
    let traces = Vec::from_iter(sample.trace_ids.iter().take(TRACES).map(trace));
    let subject =
        [("service", slo.service.as_str()), times[0], times[1], ("slo", slo.name.as_str())];
    let annotations = [
        ("summary", Some(summary)),
        ("description", Some(description)),
        ("cause", cause),
        ("traces", Some(traces.join(" "))),
        ("diagnosis", ui_link(config, tenant, "diagnose", &subject)),
    ];
    annotations.into_iter().filter_map(|(name, text)| Some((name, text?))).collect()
}

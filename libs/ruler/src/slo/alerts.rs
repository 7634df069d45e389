//! Evaluates the SLOs periodically, and sends the firing alerts to Alertmanager, which groups,
//! silences and routes them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_coordinator::SearchProgress;
use clew_coordinator::request::{RequestRange, SearchRequest};
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_runtime::{ServiceError, StopToken};
use clew_slo::{Slo, WINDOWS};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::alert_rules::{ABSENT_ALERT, absent_alert};
use super::alert_states::{AlertLabels, AlertStates};
use super::notifier::{AlertNotification, AlertmanagerClient};
use super::{SloStatus, SloStatuses};
use crate::http_client::HttpClient;
use crate::ruler::Ruler;

/// The name of the lease. One querier at a time holds it.
const LEASE: &str = "slo";

/// A querier that does not renew its lease for this long loses it.
const LEASE_DURATION: Duration = Duration::from_secs(45);

/// How often SLOs are evaluated.
const EVALUATION_INTERVAL: Duration = Duration::from_secs(20);

/// Number of traces in an alert.
const TRACES: usize = 5;

/// Those traces are the slowest among this many of the newest bad ones.
const CANDIDATES: u32 = 200;

/// How far back to search for traces, and the window of the diagnosis.
const INCIDENT_WINDOW: Duration = Duration::from_secs(1_800);

/// Evaluates the SLOs until `stop`, if there is an Alertmanager.
pub(crate) async fn run(
    ruler: &Arc<Ruler>,
    http_client: Option<Arc<dyn HttpClient>>,
    stop: &StopToken,
) {
    let is_on = !ruler.config.slo.alertmanagers.is_empty();
    let Some(http_client) = http_client.filter(|_| is_on) else { return };
    let notifier = AlertmanagerClient::new(ruler, http_client);
    let mut alerts = AlertEvaluator { ruler: Arc::clone(ruler), notifier, states: BTreeMap::new() };
    while !stop.is_stopped() {
        match ruler.coordinator.acquire_lease(LEASE, LEASE_DURATION, 0).await {
            Ok(Some(_)) => {
                let result = if alerts.evaluate().await { "done" } else { "failed" };
                ruler.metrics.slo_evaluations.with_label_values(&[result]).inc();
            }
            // Another querier holds the lease. It repeats the alerts that still fire, and the
            // others expire.
            Ok(None) => alerts.states.clear(),
            Err(error) => {
                tracing::info!(reason = %error.message, "cannot determine which querier evaluates the SLOs");
            }
        }
        if stop.run_until_stopped(ruler.deps.clock.sleep(EVALUATION_INTERVAL)).await.is_none() {
            break;
        }
    }
    // Release the lease, so that another querier can continue immediately.
    let _ = ruler.coordinator.acquire_lease(LEASE, Duration::ZERO, 0).await;
}

struct AlertEvaluator {
    ruler: Arc<Ruler>,
    notifier: AlertmanagerClient,
    states: BTreeMap<TenantId, AlertStates>,
}

impl AlertEvaluator {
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
        &self,
        tenant: &TenantId,
    ) -> Result<BTreeMap<AlertLabels, Value>, ServiceError> {
        let statuses = self.ruler.slo_statuses(std::slice::from_ref(tenant));
        let SloStatuses { slos, missing, .. } =
            Box::pin(self.ruler.deps.reads.run_root(tenant.as_str(), statuses)).await?;
        if let Some(missing) = missing.message() {
            tracing::info!(%tenant, missing, "evaluated the SLOs without some of the spans");
        }
        let mut firing = BTreeMap::new();
        for status in &slos {
            firing.extend(self.absent_alert(tenant, status, missing.is_empty()));
            let burning = status.state.burning;
            if !burning.page && !burning.ticket {
                continue;
            }
            let annotations = self.annotations(tenant, status).await;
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

    /// As in Prometheus, an external label does not replace one that the alert has.
    fn labels(&self, tenant: &TenantId, slo: &Slo, name: &str, severity: &str) -> AlertLabels {
        let own = [
            ("alertname", name),
            ("severity", severity),
            ("service", slo.service.as_str()),
            ("slo", slo.name.as_str()),
        ];
        let tenant = self.ruler.config.multitenancy_enabled.then_some(("tenant", tenant.as_str()));
        let own = own.into_iter().chain(tenant);
        let mut labels = self.ruler.config.slo.external_labels.clone();
        labels.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        labels
    }

    /// The annotations of an alert: a summary, the burn rates, and links to traces and a diagnosis.
    async fn annotations(&self, tenant: &TenantId, status: &SloStatus) -> Value {
        let SloStatus { slo, state, .. } = status;
        let rates = state.rates.iter().zip(WINDOWS).filter(|((counts, _), _)| counts.total > 0);
        let rates: Vec<String> =
            rates.map(|((_, rate), window)| format!("{rate:.1} in {}", window.name)).collect();
        let traces = self.worst_traces(tenant, slo).await;
        let mut annotations = json!({
            "summary": format!("{}: the error budget of {} is burning too fast", slo.service, slo.name),
            "description": format!(
                "{:.0} % of the error budget is left. Burn rates: {}.",
                state.budget_left * 100.0,
                rates.join(", ")
            ),
        });
        let url = self.ruler.config.slo.ui_url.trim_end_matches('/');
        if url.is_empty() {
            annotations["traces"] = json!(traces.join(" "));
            return annotations;
        }
        let tenant = match self.ruler.config.multitenancy_enabled {
            true => format!("&tenant={}", percent_encode(tenant.as_str())),
            false => String::new(),
        };
        let to = self.ruler.deps.clock.now_unix().as_seconds();
        let times = format!("from={}&to={to}", to.saturating_sub(INCIDENT_WINDOW.as_secs()));
        let service = percent_encode(&slo.service);
        let links = traces.iter().map(|id| format!("{url}/#/trace/{id}?{times}{tenant}"));
        annotations["traces"] = json!(links.collect::<Vec<_>>().join(" "));
        annotations["diagnosis"] =
            json!(format!("{url}/#/diagnose?service={service}&{times}{tenant}"));
        annotations
    }

    /// The slowest recent traces with requests that did not meet the objective.
    async fn worst_traces(&self, tenant: &TenantId, slo: &Slo) -> Vec<String> {
        let now = self.ruler.deps.clock.now_unix();
        let start =
            UnixNanos::from_seconds(now.as_seconds().saturating_sub(INCIDENT_WINDOW.as_secs()));
        let request = SearchRequest {
            query: slo.bad_filter(),
            range: Some(RequestRange { start, end: now }),
            limit: CANDIDATES,
            spans_per_spanset: 1,
            ..SearchRequest::default()
        };
        let progress = SearchProgress::default();
        let search =
            self.ruler.coordinator.search(std::slice::from_ref(tenant), &request, &progress);
        let found = Box::pin(self.ruler.deps.reads.run_root(tenant.as_str(), search)).await;
        // An alert without traces is better than none.
        let Ok(found) = found else { return Vec::new() };
        let mut traces = found.value.response.traces;
        traces.sort_by_key(|trace| std::cmp::Reverse(trace.duration_ms));
        traces.into_iter().take(TRACES).map(|trace| trace.trace_id).collect()
    }
}

fn percent_encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

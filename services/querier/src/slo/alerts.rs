//! Monitors the SLOs, and tells Alertmanager which ones need attention. Alertmanager groups,
//! silences and forwards the alerts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_model::{ErrorKind, TenantId, UnixNanos};
use clew_node::{Problem, Stop};
use clew_slo::{Slo, WINDOWS};
use http::{HeaderMap, HeaderValue, header};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::{Standing, Standings};
use crate::ask::{SearchAsk, TimeRange};
use crate::http::Api;
use crate::outside::Outside;
use crate::root::SearchProgress;

/// The name of the duty. One querier at a time has it.
const DUTY: &str = "slo";

/// A querier that is silent for this long loses the duty.
const HELD_FOR: Duration = Duration::from_secs(45);

/// How often SLOs are evaluated.
const WATCHED_EVERY: Duration = Duration::from_secs(20);

/// Alertmanager resolves an alert that was not repeated for this long.
const ENDS_AFTER: Duration = Duration::from_secs(300);

/// How long Alertmanager may take to respond.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);

/// Number of traces in an alert.
const TRACES: usize = 5;

/// They are the slowest among this many of the newest ones.
const CANDIDATES: u32 = 200;

/// How far back to search for traces, and the window of the diagnosis.
const FAULT: Duration = Duration::from_secs(1_800);

/// Identifies an alert: tenant, service, name and severity.
type Key = (String, String, String, &'static str);

/// Evaluates the SLOs until `stop`, if there is an Alertmanager.
pub(crate) async fn watch(api: &Arc<Api>, outside: Option<Arc<dyn Outside>>, stop: &Stop) {
    let is_on = !api.config.slo.alertmanagers.is_empty();
    let Some(outside) = outside.filter(|_| is_on) else { return };
    let mut alerts = Alerts { api: Arc::clone(api), outside, told: BTreeSet::new() };
    while !stop.is_stopped() {
        match api.root.hold_duty(DUTY, HELD_FOR, 0).await {
            Ok(Some(_)) => {
                let evaluated = alerts.evaluate().await;
                let result = if evaluated.is_ok() { "done" } else { "failed" };
                api.metrics.slo_evaluations.with_label_values(&[result]).inc();
                if let Err(problem) = evaluated {
                    tracing::warn!(reason = %problem.message, "cannot evaluate the SLOs");
                }
            }
            // Another querier has the duty. It repeats the alerts that still apply, and the others
            // end by themselves.
            Ok(None) => alerts.told.clear(),
            Err(problem) => {
                tracing::info!(reason = %problem.message, "cannot determine which querier evaluates the SLOs");
            }
        }
        if stop.or(api.deps.clock.sleep(WATCHED_EVERY)).await.is_none() {
            break;
        }
    }
    // Release the duty, so that another querier can continue immediately.
    let _ = api.root.hold_duty(DUTY, Duration::ZERO, 0).await;
}

struct Alerts {
    api: Arc<Api>,
    outside: Arc<dyn Outside>,
    /// The alerts that Alertmanager has.
    told: BTreeSet<Key>,
}

impl Alerts {
    /// Tells Alertmanager which alerts apply and which ones have ended. A tenant that cannot be
    /// evaluated keeps its alerts, and does not hold back those of others.
    async fn evaluate(&mut self) -> Result<(), Problem> {
        let (mut burning, mut alerts, mut result) = (BTreeSet::new(), Vec::new(), Ok(()));
        for tenant in self.api.tenants_with_slos().await {
            match self.burning(&tenant).await {
                Ok(found) => {
                    for (key, annotations) in found {
                        alerts.push(self.alert(&key, Some(annotations)));
                        burning.insert(key);
                    }
                }
                Err(problem) => {
                    burning
                        .extend(self.told.iter().filter(|key| key.0 == tenant.as_str()).cloned());
                    result = Err(problem);
                }
            }
        }
        alerts.extend(self.told.difference(&burning).map(|key| self.alert(key, None)));
        if !alerts.is_empty() {
            self.tell(&Value::Array(alerts)).await?;
        }
        self.told = burning;
        result
    }

    /// The alerts of a tenant that apply, with their annotations.
    async fn burning(&self, tenant: &TenantId) -> Result<Vec<(Key, Value)>, Problem> {
        let standings = self.api.standings(std::slice::from_ref(tenant));
        let Standings { slos, missing, .. } =
            Box::pin(self.api.deps.reads.root(tenant.as_str(), standings)).await?;
        if let Some(missing) = missing.message() {
            tracing::info!(%tenant, missing, "evaluated the SLOs without some of the spans");
        }
        let mut found = Vec::new();
        for standing in &slos {
            let (burns, Slo { service, name, .. }) = (standing.state.burning, &standing.slo);
            for (severity, applies) in [("page", burns.page), ("ticket", burns.ticket)] {
                if applies {
                    let key = (tenant.to_string(), service.clone(), name.clone(), severity);
                    found.push((key, self.annotations(tenant, standing).await));
                }
            }
        }
        Ok(found)
    }

    /// An alert with its annotations or, if there are none, the end of the alert.
    fn alert(&self, key: &Key, annotations: Option<Value>) -> Value {
        let (tenant, service, name, severity) = key;
        let now = self.api.deps.clock.now_unix();
        let ends_after = if annotations.is_some() { ENDS_AFTER } else { Duration::ZERO };
        let mut alert = json!({
            "labels": {
                "alertname": "SLOErrorBudgetBurn",
                "severity": severity,
                "service": service,
                "slo": name,
            },
            "endsAt": rfc3339(now, ends_after),
        });
        if self.api.config.multitenancy_enabled {
            alert["labels"]["tenant"] = json!(tenant);
        }
        if let Some(annotations) = annotations {
            if let Some(link) = annotations.get("diagnosis") {
                alert["generatorURL"] = link.clone();
            }
            alert["annotations"] = annotations;
        }
        alert
    }

    /// Information for humans.
    async fn annotations(&self, tenant: &TenantId, standing: &Standing) -> Value {
        let Standing { slo, state, .. } = standing;
        let rates = state.rates.iter().zip(WINDOWS).filter(|((outcome, _), _)| outcome.total > 0);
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
        let url = self.api.config.slo.ui_url.trim_end_matches('/');
        if url.is_empty() {
            annotations["traces"] = json!(traces.join(" "));
            return annotations;
        }
        let tenant = match self.api.config.multitenancy_enabled {
            true => format!("&tenant={}", encoded(tenant.as_str())),
            false => String::new(),
        };
        let to = self.api.deps.clock.now_unix().as_seconds();
        let times = format!("from={}&to={to}", to.saturating_sub(FAULT.as_secs()));
        let service = encoded(&slo.service);
        let links = traces.iter().map(|id| format!("{url}/#/trace/{id}?{times}{tenant}"));
        annotations["traces"] = json!(links.collect::<Vec<_>>().join(" "));
        annotations["diagnosis"] =
            json!(format!("{url}/#/diagnose?service={service}&{times}{tenant}"));
        annotations
    }

    /// The slowest recent traces with requests that did not meet the objective.
    async fn worst_traces(&self, tenant: &TenantId, slo: &Slo) -> Vec<String> {
        let now = self.api.deps.clock.now_unix();
        let start = UnixNanos::from_seconds(now.as_seconds().saturating_sub(FAULT.as_secs()));
        let ask = SearchAsk {
            query: slo.bad(),
            range: Some(TimeRange { start, end: now }),
            limit: CANDIDATES,
            spans_per_spanset: 1,
            ..SearchAsk::default()
        };
        let progress = SearchProgress::default();
        let search = self.api.root.search(std::slice::from_ref(tenant), &ask, &progress);
        let found = Box::pin(self.api.deps.reads.root(tenant.as_str(), search)).await;
        // An alert without examples is better than none.
        let Ok(found) = found else { return Vec::new() };
        let mut traces = found.value.response.traces;
        traces.sort_by_key(|trace| std::cmp::Reverse(trace.duration_ms));
        traces.into_iter().take(TRACES).map(|trace| trace.trace_id).collect()
    }

    /// Sends alerts to every member of an Alertmanager cluster, as it requires.
    async fn tell(&self, alerts: &Value) -> Result<(), Problem> {
        let body = Bytes::from(alerts.to_string());
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let mut failed = Vec::new();
        let receivers = &self.api.config.slo.alertmanagers;
        for address in receivers {
            let url = format!("{}/api/v2/alerts", address.trim_end_matches('/'));
            let post = self.outside.post(&url, headers.clone(), body.clone());
            match self.api.deps.clock.timeout(ANSWERED_WITHIN, post).await {
                Some(Ok(posted)) if posted.status.is_success() => {}
                Some(Ok(posted)) => failed.push(format!("{}: {}", posted.status, posted.text)),
                Some(Err(error)) => failed.push(error),
                None => failed.push("no response".to_owned()),
            }
        }
        if failed.len() < receivers.len() {
            return Ok(());
        }
        let message = format!("no Alertmanager accepted the alerts: {}", failed.join("; "));
        Err(Problem::new(ErrorKind::Unavailable, "alertmanager", message))
    }
}

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// A time `later` than now.
fn rfc3339(now: UnixNanos, later: Duration) -> String {
    let seconds = now.as_seconds().saturating_add(later.as_secs());
    let seconds = i64::try_from(seconds).unwrap_or(i64::MAX);
    prost_types::Timestamp { seconds, nanos: 0 }.to_string()
}

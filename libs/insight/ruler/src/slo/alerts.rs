//! Evaluates the SLOs periodically, and passes the firing alerts on to their receivers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clew_api::incidents::AlertSeverity;
use clew_api::slos::describe_budget;
use clew_api::variant_name;
use clew_diagnose::encode::time;
use clew_model::TenantId;
use clew_runtime::{ServiceError, StopToken};
use clew_slo::{Slo, WINDOWS};
use serde_json::{Value, json};

use super::alert_rules::{ABSENT_ALERT, BURN_ALERT, absent_alert, alert_summary};
use super::causes::{BurnCause, BurnCauseCache};
use super::{SloStatus, SloStatuses, TailWeighting};
use crate::config::RulerConfig;
use crate::notify::alert::{AlertLabels, complete_labels};
use crate::notify::alert_senders::{AlertSource, EvaluationGaps, FiringAlert};
use crate::notify::dispatcher::AlertDispatcher;
use crate::notify::rounds::LeasedRounds;
use crate::notify::text::{neutralize_markup, ui_link};
use crate::ruler::Ruler;
use crate::sampler_wait::SamplerWait;

/// The name of the lease. One querier at a time holds it.
const LEASE: &str = "slo";

/// How often SLOs are evaluated.
const EVALUATION_INTERVAL: Duration = Duration::from_secs(20);

/// For so long after a takeover, inherited alerts do not end while spans are missing. Without a limit,
/// one source that never comes back would keep them open.
const MISSING_SPANS_WAIT: Duration = Duration::from_secs(900);

/// Number of traces in an alert.
const TRACES: usize = 5;

/// Evaluates the SLOs until `stop`, if there is a receiver for their alerts.
pub(crate) async fn run(ruler: &Ruler, stop: &StopToken) {
    let receivers = ruler.config.incidents.slo_receivers(&ruler.config.slo);
    if !ruler.can_post() || receivers.is_empty() {
        return;
    }
    let mut alerts = AlertEvaluator {
        ruler,
        dispatcher: AlertDispatcher::new(ruler, &receivers, AlertSource::Slo),
        tail_sampled: BTreeSet::new(),
        sampler_waits: BTreeMap::new(),
        causes: BurnCauseCache::default(),
    };
    let mut rounds = LeasedRounds::new(ruler, LEASE, EVALUATION_INTERVAL, stop);
    while let Some(is_holder) = rounds.next().await {
        alerts.causes.start_round();
        if is_holder {
            let is_done = rounds.renew_during(Box::pin(alerts.evaluate())).await;
            let result = if is_done { "done" } else { "failed" };
            ruler.metrics.slo_evaluations.with_label_values(&[result]).inc();
        } else {
            alerts.dispatcher.forget();
        }
    }
}

struct AlertEvaluator<'a> {
    ruler: &'a Ruler,
    dispatcher: AlertDispatcher<'a>,
    /// The tenants whose SLOs have needed estimated weights.
    tail_sampled: BTreeSet<TenantId>,
    sampler_waits: BTreeMap<TenantId, SamplerWait>,
    causes: BurnCauseCache,
}

impl AlertEvaluator<'_> {
    /// Tells the receivers which alerts fire and which ones have ended, and returns whether all of
    /// that worked. A tenant that cannot be evaluated keeps its alerts, and does not hold back
    /// those of others.
    async fn evaluate(&mut self) -> bool {
        Box::pin(self.dispatcher.take_over()).await;
        let mut is_complete = true;
        let lacks_definitions = !self.ruler.load_slos().await.is_current;
        let mut gaps = EvaluationGaps { lacks_definitions, ..EvaluationGaps::default() };
        let tenants = self.ruler.tenants_with_slos().await;
        self.dispatcher.retain_tenants(|tenant| tenants.contains(tenant));
        self.tail_sampled.retain(|tenant| tenants.contains(tenant));
        self.sampler_waits.retain(|tenant, _| tenants.contains(tenant));
        for tenant in tenants {
            match self.firing_alerts(&tenant, &mut gaps).await {
                Ok(firing) => Box::pin(self.dispatcher.set_firing(tenant, firing)).await,
                Err(error) => {
                    tracing::warn!(%tenant, reason = %error.message, "cannot evaluate the SLOs");
                    is_complete = false;
                    gaps.tenants.insert(tenant);
                }
            }
        }
        Box::pin(self.dispatcher.send(&gaps)).await && is_complete
    }

    async fn firing_alerts(
        &mut self,
        tenant: &TenantId,
        gaps: &mut EvaluationGaps,
    ) -> Result<Vec<FiringAlert>, ServiceError> {
        let statuses = self.ruler.slo_statuses(std::slice::from_ref(tenant));
        let SloStatuses { mut slos, missing, .. } =
            Box::pin(self.ruler.read(tenant, statuses)).await?;
        if let Some(missing) = missing.message() {
            tracing::info!(%tenant, missing, "evaluated the SLOs without some of the spans");
        }
        let now = self.ruler.deps.clock.monotonic();
        if missing.is_temporary() && now < self.dispatcher.taken_over_at() + MISSING_SPANS_WAIT {
            gaps.tenants.insert(tenant.clone());
        }
        let waits = self.waits_for_weights(tenant, &slos).await;
        // Pages get the time for diagnoses first.
        slos.sort_by_key(|status| !status.state.burning.page);
        let mut firing = Vec::new();
        for status in &slos {
            firing.extend(self.absent_alert(tenant, status, missing.is_empty()));
            let burning = status.state.burning;
            if !burning.page && !burning.ticket {
                continue;
            }
            let severities =
                [(AlertSeverity::Page, burning.page), (AlertSeverity::Ticket, burning.ticket)];
            let labels = |severity| self.labels(tenant, &status.slo, BURN_ALERT, severity);
            let firing_now = severities.into_iter().filter(|(_, fires)| *fires);
            let alerts =
                Vec::from_iter(firing_now.map(|(severity, _)| (severity, labels(severity))));
            if waits && status.weighting == TailWeighting::Unknown {
                // Weights only make an SLO look better, so its other alerts do end.
                gaps.tenants.insert(tenant.clone());
                firing.extend(
                    alerts.iter().filter_map(|(_, of)| self.dispatcher.previous_alert(tenant, of)),
                );
                continue;
            }
            let cause = self.causes.get(self.ruler, tenant, status).await;
            let annotations = annotations(&self.ruler.config, tenant, status, cause);
            for (severity, labels) in alerts {
                firing.push(firing_alert(&status.slo, severity, labels, annotations.clone()));
            }
        }
        Ok(firing)
    }

    /// Whether the SLOs whose weights are unknown keep their alerts as they are. Unless the tenant has shown a
    /// sampler, they only do for a while, and not while the bucket is down.
    async fn waits_for_weights(&mut self, tenant: &TenantId, slos: &[SloStatus]) -> bool {
        if slos.iter().any(|status| status.weighting == TailWeighting::Estimated) {
            self.tail_sampled.insert(tenant.clone());
        }
        if slos.iter().all(|status| status.weighting != TailWeighting::Unknown) {
            self.sampler_waits.remove(tenant);
            return false;
        }
        let now = self.ruler.deps.clock.monotonic();
        let waits =
            self.sampler_waits.entry(tenant.clone()).or_default().continues_after_failure(now);
        self.tail_sampled.contains(tenant)
            || (waits && !self.ruler.coordinator.is_bucket_down().await)
    }

    /// The alert for requests that have stopped. Unless all spans could be read, it stays as it is.
    fn absent_alert(
        &self,
        tenant: &TenantId,
        status: &SloStatus,
        is_complete: bool,
    ) -> Option<FiringAlert> {
        let (_, summary) = absent_alert(&status.slo);
        let labels = self.labels(tenant, &status.slo, ABSENT_ALERT, AlertSeverity::Ticket);
        if !is_complete {
            return self.dispatcher.previous_alert(tenant, &labels);
        }
        let since = time(status.absent_since?);
        let annotations = json!({"summary": summary, "description": format!("There was no request since {since}.")});
        Some(firing_alert(&status.slo, AlertSeverity::Ticket, labels, annotations))
    }

    fn labels(
        &self,
        tenant: &TenantId,
        slo: &Slo,
        name: &str,
        severity: AlertSeverity,
    ) -> AlertLabels {
        let own = [
            ("alertname", name),
            ("severity", &variant_name(severity)),
            ("service", slo.service.as_str()),
            ("slo", slo.name.as_str()),
        ];
        complete_labels(&self.ruler.config, tenant, &own)
    }
}

fn firing_alert(
    slo: &Slo,
    severity: AlertSeverity,
    labels: AlertLabels,
    annotations: Value,
) -> FiringAlert {
    let (service, scope) = (Some(slo.service.clone()), slo.total.scope());
    FiringAlert { labels, annotations, severity, service, scope, ..FiringAlert::default() }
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
    let mut summary = alert_summary(BURN_ALERT, &slo.service, &slo.name);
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

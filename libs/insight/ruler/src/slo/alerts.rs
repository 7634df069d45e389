//! Evaluates the SLOs periodically, and passes the firing alerts on to their receivers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clew_analysis::services::list_services;
use clew_api::incidents::AlertSeverity;
use clew_api::slos::describe_budget;
use clew_api::variant_name;
use clew_diagnose::encode::time;
use clew_incident::MuteSubject;
use clew_model::TenantId;
use clew_rollup::ServiceIdentity;
use clew_runtime::{ServiceError, StopToken};
use clew_slo::{Slo, WINDOWS};
use futures::future::join_all;
use serde_json::{Value, json};

use super::alert_rules::{ABSENT_ALERT, BURN_ALERT, absent_alert, alert_summary};
use super::alert_senders::{EvaluationGaps, FiringAlert, FiringAlerts, SloAlertSender};
use super::causes::{BurnCause, BurnCauseCache};
use super::open_alerts::OpenAlertStore;
use super::{SloStatus, SloStatuses, TailWeighting};
use crate::config::{ReceiverConfig, RulerConfig};
use crate::notify::alert::{AlertLabels, complete_labels};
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
        receivers: &receivers,
        senders: receivers.iter().map(|of| SloAlertSender::new(ruler, of)).collect(),
        open_alerts: OpenAlertStore::new(ruler),
        taken_over_at: Duration::ZERO,
        firing: BTreeMap::new(),
        unrouted: BTreeSet::new(),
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
            // The holder takes over the alerts of webhooks. Those of an Alertmanager expire, unless
            // it repeats them.
            alerts.open_alerts = OpenAlertStore::new(ruler);
            alerts.firing.clear();
            alerts.senders.iter_mut().for_each(SloAlertSender::forget);
        }
    }
}

struct AlertEvaluator<'a> {
    ruler: &'a Ruler,
    receivers: &'a [ReceiverConfig],
    senders: Vec<SloAlertSender<'a>>,
    open_alerts: OpenAlertStore<'a>,
    /// On the monotonic clock.
    taken_over_at: Duration,
    firing: FiringAlerts,
    /// The firing pages that no receiver takes. Each is logged once.
    unrouted: BTreeSet<AlertLabels>,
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
        Box::pin(self.take_over_alerts()).await;
        let mut is_complete = true;
        let lacks_slos = !self.ruler.load_slos().await.is_current;
        let mut gaps = EvaluationGaps { lacks_slos, tenants: BTreeSet::new() };
        let tenants = self.ruler.tenants_with_slos().await;
        self.firing.retain(|tenant, _| tenants.contains(tenant));
        self.tail_sampled.retain(|tenant| tenants.contains(tenant));
        self.sampler_waits.retain(|tenant, _| tenants.contains(tenant));
        for tenant in tenants {
            match self.firing_alerts(&tenant, &mut gaps).await {
                Ok(firing) => drop(self.firing.insert(tenant, firing)),
                Err(error) => {
                    tracing::warn!(%tenant, reason = %error.message, "cannot evaluate the SLOs");
                    is_complete = false;
                    gaps.tenants.insert(tenant);
                }
            }
        }
        self.warn_of_unrouted_pages();
        let sends =
            Vec::from_iter(self.senders.iter_mut().map(|sender| sender.send(&self.firing, &gaps)));
        let is_sent = join_all(sends).await.into_iter().all(|is_sent| is_sent);
        Box::pin(self.store_alerts()).await;
        is_sent && is_complete
    }

    /// A failure holds back no alert. The next round tries again.
    async fn take_over_alerts(&mut self) {
        match self.open_alerts.take_over().await {
            Ok(Some(open)) => {
                self.taken_over_at = self.ruler.deps.clock.monotonic();
                for sender in &mut self.senders {
                    sender.inherit(&open);
                }
            }
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(reason = %error.message, "cannot read the open alerts of SLOs");
            }
        }
    }

    async fn store_alerts(&mut self) {
        let mut open = Vec::new();
        for sender in &self.senders {
            open.extend(sender.open_alerts());
        }
        if let Err(error) = self.open_alerts.store(open).await {
            tracing::warn!(reason = %error.message, "cannot store the open alerts of SLOs");
        }
    }

    fn warn_of_unrouted_pages(&mut self) {
        let (config, logged) = (&self.ruler.config.incidents, std::mem::take(&mut self.unrouted));
        for (tenant, alerts) in &self.firing {
            let is_unrouted = |alert: &&FiringAlert| {
                !alert.is_muted
                    && alert.routed_severity(config) == AlertSeverity::Page
                    && !self.receivers.iter().any(|of| alert.is_taken_by(of, config, tenant))
            };
            for alert in alerts.iter().filter(is_unrouted) {
                if !logged.contains(&alert.labels) {
                    let (slo, owner) = (alert.labels.get("slo"), alert.owner.as_deref());
                    tracing::warn!(%tenant, slo, owner, "no receiver takes the page of an SLO");
                }
                self.unrouted.insert(alert.labels.clone());
            }
        }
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
        if missing.is_temporary() && now < self.taken_over_at + MISSING_SPANS_WAIT {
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
                firing.extend(alerts.iter().filter_map(|(_, of)| self.previous_alert(tenant, of)));
                continue;
            }
            let cause = self.causes.get(self.ruler, tenant, status).await;
            let annotations = annotations(&self.ruler.config, tenant, status, cause);
            for (severity, labels) in alerts {
                firing.push(FiringAlert::new(&status.slo, severity, labels, annotations.clone()));
            }
        }
        if !firing.is_empty() {
            Box::pin(self.triage(tenant, &mut firing)).await;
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

    /// An alert as it fired in the last round.
    fn previous_alert(&self, tenant: &TenantId, labels: &AlertLabels) -> Option<FiringAlert> {
        self.firing.get(tenant)?.iter().find(|alert| alert.labels == *labels).cloned()
    }

    /// Finds the environments and owners of alerts, and mutes them. What cannot be read stays as in
    /// the last round.
    async fn triage(&self, tenant: &TenantId, firing: &mut [FiringAlert]) {
        let (ruler, now) = (self.ruler, self.ruler.deps.clock.now_unix());
        let services = Box::pin(ruler.read(tenant, self.read_services(tenant, firing))).await.ok();
        let owners = match services.clone() {
            Some(services) => {
                Box::pin(ruler.read(tenant, ruler.owners(tenant, services, ruler.last_day())))
                    .await
                    .ok()
            }
            None => None,
        };
        let mutes = ruler.mutes(tenant).await;
        for alert in firing {
            let mut known = self.firing.get(tenant).into_iter().flatten();
            let known = known.find(|known| known.labels == alert.labels);
            alert.environments = match &services {
                Some(services) => {
                    let own = services.iter().filter(|service| alert.is_about(service));
                    own.map(|service| service.environment.to_string()).collect()
                }
                None => known.map(|known| known.environments.clone()).unwrap_or_default(),
            };
            alert.owner = match &owners {
                Some(owners) => {
                    // The owner in production counts for more than the one in staging.
                    let own = owners.iter().filter(|(service, _)| alert.is_about(service));
                    let first =
                        own.min_by_key(|(of, _)| !ruler.config.incidents.may_page(&of.environment));
                    Some(first.map(|(_, owner)| owner.clone()).unwrap_or_default())
                }
                None => known.and_then(|known| known.owner.clone()),
            };
            let subject = MuteSubject {
                service: Some(&alert.service),
                namespace: Some(alert.scope.namespace.as_deref().unwrap_or_default()),
                environment: Some(alert.environment()),
                owner: alert.owner.as_deref(),
                ..MuteSubject::default()
            };
            // Only incidents have a harm that could get worse.
            alert.is_muted = match &mutes {
                Ok(mutes) => mutes.iter().any(|rule| {
                    rule.is_active(now) && rule.tolerated_harm.is_none() && rule.matches(&subject)
                }),
                Err(_) => known.is_some_and(|known| known.is_muted),
            };
        }
    }

    /// The services of the alerts. It reads a day, because the requests of an SLO may have stopped.
    async fn read_services(
        &self,
        tenant: &TenantId,
        firing: &[FiringAlert],
    ) -> Result<BTreeSet<ServiceIdentity>, ServiceError> {
        let reader = self.ruler.reader(tenant);
        let mut services = Box::pin(list_services(reader, self.ruler.last_day())).await?.value;
        services.retain(|service| firing.iter().any(|alert| alert.is_about(service)));
        Ok(services)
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
            return self.previous_alert(tenant, &labels);
        }
        let since = time(status.absent_since?);
        let annotations = json!({"summary": summary, "description": format!("There was no request since {since}.")});
        Some(FiringAlert::new(&status.slo, AlertSeverity::Ticket, labels, annotations))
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

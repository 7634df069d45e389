//! Takes the firing alerts of SLOs or of alert rules: finds their owners, mutes them, and passes them on
//! to all receivers. It is used by the querier that holds the lease for these alerts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clew_analysis::services::list_services;
use clew_api::incidents::AlertSeverity;
use clew_incident::MuteSubject;
use clew_model::TenantId;
use clew_rollup::ServiceIdentity;
use clew_runtime::ServiceError;
use futures::future::join_all;

use super::alert::AlertLabels;
use super::alert_senders::{AlertSender, AlertSource, EvaluationGaps, FiringAlert, FiringAlerts};
use super::open_alerts::OpenAlertStore;
use crate::config::ReceiverConfig;
use crate::ruler::Ruler;

/// How long the services of a tenant's alerts are reused, unless another alert begins.
const SERVICES_TTL: Duration = Duration::from_secs(60);

pub(crate) struct AlertDispatcher<'a> {
    ruler: &'a Ruler,
    receivers: &'a [ReceiverConfig],
    source: AlertSource,
    senders: Vec<AlertSender<'a>>,
    open_alerts: OpenAlertStore<'a>,
    /// On the monotonic clock.
    taken_over_at: Duration,
    firing: FiringAlerts,
    /// The services of each tenant's alerts, and when they were read on the monotonic clock.
    services: BTreeMap<TenantId, (Duration, BTreeSet<ServiceIdentity>)>,
    /// The firing pages that no receiver takes. Each is logged once.
    unrouted: BTreeSet<AlertLabels>,
}

impl<'a> AlertDispatcher<'a> {
    pub(crate) fn new(
        ruler: &'a Ruler,
        receivers: &'a [ReceiverConfig],
        source: AlertSource,
    ) -> Self {
        AlertDispatcher {
            ruler,
            receivers,
            source,
            senders: receivers.iter().map(|of| AlertSender::new(ruler, of, source)).collect(),
            open_alerts: OpenAlertStore::new(ruler, source),
            taken_over_at: Duration::ZERO,
            firing: FiringAlerts::new(),
            services: BTreeMap::new(),
            unrouted: BTreeSet::new(),
        }
    }

    /// Continues with the alerts that the last holder of the lease has left open, unless it already
    /// does. A failure holds back no alert, and the next round tries again.
    pub(crate) async fn take_over(&mut self) {
        match self.open_alerts.take_over().await {
            Ok(Some(open)) => {
                self.taken_over_at = self.ruler.deps.clock.monotonic();
                for sender in &mut self.senders {
                    sender.inherit(&open);
                }
            }
            Ok(None) => {}
            Err(error) => {
                let source = self.source.label();
                tracing::warn!(source, reason = %error.message, "cannot read the open alerts");
            }
        }
    }

    pub(crate) const fn taken_over_at(&self) -> Duration {
        self.taken_over_at
    }

    /// For when another querier holds the lease. That one takes over the alerts of webhooks. Those of
    /// an Alertmanager expire, unless it repeats them.
    pub(crate) fn forget(&mut self) {
        self.open_alerts = OpenAlertStore::new(self.ruler, self.source);
        self.firing.clear();
        self.senders.iter_mut().for_each(AlertSender::forget);
    }

    /// Ends the alerts of all other tenants.
    pub(crate) fn retain_tenants(&mut self, is_kept: impl Fn(&TenantId) -> bool) {
        self.firing.retain(|tenant, _| is_kept(tenant));
    }

    /// An alert as it fired in the last round.
    pub(crate) fn previous_alert(
        &self,
        tenant: &TenantId,
        labels: &AlertLabels,
    ) -> Option<FiringAlert> {
        self.firing.get(tenant)?.iter().find(|alert| alert.labels == *labels).cloned()
    }

    /// Replaces the alerts of a tenant.
    pub(crate) async fn set_firing(&mut self, tenant: TenantId, mut firing: Vec<FiringAlert>) {
        if !firing.is_empty() {
            Box::pin(self.triage(&tenant, &mut firing)).await;
        }
        self.firing.insert(tenant, firing);
    }

    /// Tells the receivers which alerts fire and which ones have ended. Returns whether all of them
    /// are up to date.
    pub(crate) async fn send(&mut self, gaps: &EvaluationGaps) -> bool {
        self.warn_of_unrouted_pages();
        let sends = Vec::from_iter(self.senders.iter_mut().map(|of| of.send(&self.firing, gaps)));
        let is_sent = join_all(sends).await.into_iter().all(|is_sent| is_sent);
        let mut open = Vec::new();
        for sender in &self.senders {
            open.extend(sender.open_alerts());
        }
        if let Err(error) = Box::pin(self.open_alerts.store(open)).await {
            let source = self.source.label();
            tracing::warn!(source, reason = %error.message, "cannot store the open alerts");
        }
        is_sent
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
                let (name, owner) = (alert.labels.get(self.source.label()), alert.owner.as_deref());
                if !logged.contains(&alert.labels) {
                    let of = if self.source == AlertSource::Slo { "an SLO" } else { "a rule" };
                    tracing::warn!(%tenant, name, owner, "no receiver takes the page of {of}");
                }
                self.unrouted.insert(alert.labels.clone());
            }
        }
    }

    /// Finds the environments and owners of alerts, and mutes them. What cannot be read stays as in
    /// the last round.
    async fn triage(&mut self, tenant: &TenantId, firing: &mut [FiringAlert]) {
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
                _ if alert.named_owner.is_some() => alert.named_owner.clone(),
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
                service: alert.service.as_deref(),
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

    /// The services of the alerts. It reads a day, because their requests may have stopped.
    async fn read_services(
        &mut self,
        tenant: &TenantId,
        firing: &[FiringAlert],
    ) -> Result<BTreeSet<ServiceIdentity>, ServiceError> {
        if firing.iter().all(|alert| alert.service.is_none()) {
            return Ok(BTreeSet::new());
        }
        let now = self.ruler.deps.clock.monotonic();
        self.services.retain(|_, (read_at, _)| now < *read_at + SERVICES_TTL);
        let before = self.firing.get(tenant).map_or(&[][..], Vec::as_slice);
        let before = BTreeSet::from_iter(before.iter().map(|alert| &alert.labels));
        if let Some((_, services)) = self.services.get(tenant)
            && firing.iter().all(|alert| before.contains(&alert.labels))
        {
            return Ok(services.clone());
        }
        self.services.remove(tenant);
        let reader = self.ruler.reader(tenant);
        let mut services = Box::pin(list_services(reader, self.ruler.last_day())).await?.value;
        services.retain(|service| firing.iter().any(|alert| alert.is_about(service)));
        self.services.insert(tenant.clone(), (now, services.clone()));
        Ok(services)
    }
}

//! Sends the alerts of SLOs or of alert rules to one receiver: all of them to an Alertmanager, and
//! their changes to a webhook.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clew_api::incidents::AlertSeverity;
use clew_api::receivers::ReceiverKind;
use clew_api::variant_name;
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_rollup::{ServiceIdentity, ServiceScope};
use serde_json::{Value, json};

use super::alert::{AlertLabels, AlertState};
use super::alert_states::AlertStates;
use super::alertmanager::AlertmanagerClient;
use super::open_alerts::OpenAlert;
use super::receiver::NotificationRoute;
use super::text::neutralize_markup;
use super::webhook::{WebhookClient, WebhookMessage};
use crate::config::{IncidentsConfig, ReceiverConfig};
use crate::ruler::Ruler;
use crate::slo::alert_rules::alert_summary;

/// An Alertmanager gets an alert for at most so many successive owners of a service.
const OWNERS_MAX: usize = 8;

pub(crate) type FiringAlerts = BTreeMap<TenantId, Vec<FiringAlert>>;

/// What alerts come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AlertSource {
    Slo,
    Rule,
}

impl AlertSource {
    /// The label with the name of the SLO or the rule.
    pub(crate) const fn label(self) -> &'static str {
        match self {
            AlertSource::Slo => "slo",
            AlertSource::Rule => "rule",
        }
    }

    /// The annotation with the page that an alert leads to, and the text of that link.
    const fn link(self) -> (&'static str, &'static str) {
        match self {
            AlertSource::Slo => ("diagnosis", "Diagnose it"),
            AlertSource::Rule => ("link", "Open the alert"),
        }
    }

    /// The summary of an alert of which only the labels are known.
    fn summary(self, labels: &AlertLabels) -> String {
        let [name, service, source] = ["alertname", "service", self.label()]
            .map(|label| labels.get(label).map_or("", String::as_str));
        match self {
            AlertSource::Slo => alert_summary(name, service, source),
            AlertSource::Rule => neutralize_markup(source),
        }
    }
}

/// Where an evaluation may have missed alerts that fire.
#[derive(Debug, Default)]
pub(crate) struct EvaluationGaps {
    /// Whether SLOs or rules of any tenant may be missing.
    pub(crate) lacks_definitions: bool,
    /// Those with spans that cannot be read for now.
    pub(crate) tenants: BTreeSet<TenantId>,
    /// The alert rules whose evaluation has failed, or is partial.
    pub(crate) rules: BTreeSet<(TenantId, String)>,
}

impl EvaluationGaps {
    fn is_empty(&self) -> bool {
        !self.lacks_definitions && self.tenants.is_empty() && self.rules.is_empty()
    }

    fn affect(&self, (tenant, labels): &AlertKey) -> bool {
        let rule = labels.get(AlertSource::Rule.label());
        self.lacks_definitions
            || self.tenants.contains(tenant)
            || rule.is_some_and(|rule| self.rules.contains(&(tenant.clone(), rule.clone())))
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct FiringAlert {
    /// Those that identify it. The catalog stores them.
    pub(crate) labels: AlertLabels,
    /// Those of its series. Receivers get them too, but not the catalog, because they quote spans.
    pub(crate) series_labels: AlertLabels,
    pub(crate) annotations: Value,
    pub(crate) severity: AlertSeverity,
    /// `None` if it is about several.
    pub(crate) service: Option<String>,
    pub(crate) scope: ServiceScope,
    /// The environments in which its service runs. Empty if they are not known.
    pub(crate) environments: BTreeSet<String>,
    /// The owner that its rule names.
    pub(crate) named_owner: Option<String>,
    /// Empty if it has none, and `None` if it is not known.
    pub(crate) owner: Option<String>,
    pub(crate) is_muted: bool,
}

impl FiringAlert {
    /// Empty if it is not limited to one.
    pub(super) fn environment(&self) -> &str {
        self.scope.environment.as_deref().unwrap_or_default()
    }

    pub(super) fn is_about(&self, service: &ServiceIdentity) -> bool {
        self.service.as_deref() == Some(&service.name) && self.scope.contains(service)
    }

    /// Its severity for receivers, which get no pages from some environments.
    pub(super) fn routed_severity(&self, config: &IncidentsConfig) -> AlertSeverity {
        if config.may_page(self.environment()) { self.severity } else { AlertSeverity::Ticket }
    }

    pub(super) fn is_taken_by(
        &self,
        receiver: &ReceiverConfig,
        config: &IncidentsConfig,
        tenant: &TenantId,
    ) -> bool {
        let environments = match self.scope.environment.as_deref() {
            Some(environment) => vec![environment],
            None => self.environments.iter().map(String::as_str).collect(),
        };
        receiver.takes(NotificationRoute {
            tenant,
            environments: &environments,
            owner: self.owner.as_deref(),
            severity: self.routed_severity(config),
        })
    }
}

/// Identifies an alert for a receiver. The labels leave out the owner, who may change while it fires.
type AlertKey = (TenantId, AlertLabels);

/// A firing alert as it concerns one receiver.
struct RoutedAlert<'a> {
    alert: &'a FiringAlert,
    /// With the present owner.
    labels: AlertLabels,
    severity: AlertSeverity,
    /// Whether the filters of the receiver match it now.
    is_taken: bool,
}

type RoutedAlerts<'a> = BTreeMap<AlertKey, RoutedAlert<'a>>;

pub(super) struct AlertSender<'a> {
    ruler: &'a Ruler,
    receiver: &'a ReceiverConfig,
    source: AlertSource,
    destination: AlertDestination<'a>,
    /// From a takeover until the first evaluation without gaps: see [`adopt_tickets`].
    adopts_tickets: bool,
}

enum AlertDestination<'a> {
    Alertmanager(AlertmanagerClient<'a>, AlertmanagerAlerts),
    Webhook(WebhookClient<'a>, BTreeMap<AlertKey, PostedAlert>),
}

/// The alerts of which an Alertmanager is told.
#[derive(Default)]
struct AlertmanagerAlerts {
    /// Alertmanager routes by labels, so an alert keeps firing with those of each former owner.
    label_sets: BTreeMap<AlertKey, Vec<AlertLabels>>,
    states: BTreeMap<TenantId, AlertStates>,
}

impl AlertmanagerAlerts {
    fn update(&mut self, firing: &RoutedAlerts<'_>, now: UnixNanos) {
        self.label_sets.retain(|key, _| firing.get(key).is_some_and(|of| !of.alert.is_muted));
        for (key, routed) in firing.iter().filter(|(_, of)| of.is_taken && !of.alert.is_muted) {
            self.states.entry(key.0.clone()).or_default();
            let label_sets = self.label_sets.entry(key.clone()).or_default();
            let labels = with_series(&routed.labels, &routed.alert.series_labels);
            if !label_sets.contains(&labels) {
                label_sets.truncate(OWNERS_MAX - 1);
                label_sets.push(labels);
            }
        }
        for (tenant, states) in &mut self.states {
            let mut alerts = BTreeMap::new();
            for (key, routed) in firing.iter().filter(|((of, _), _)| of == tenant) {
                let label_sets = self.label_sets.get(key).into_iter().flatten();
                alerts.extend(label_sets.map(|of| (of.clone(), routed.alert.annotations.clone())));
            }
            states.update(alerts, now);
        }
        self.states.retain(|_, states| !states.is_empty());
    }
}

/// A label of the series does not replace one that the alert has.
fn with_series(labels: &AlertLabels, series: &AlertLabels) -> AlertLabels {
    series.clone().into_iter().chain(labels.clone()).collect()
}

/// An alert of which a webhook knows, or is about to be told.
struct PostedAlert {
    labels: AlertLabels,
    series_labels: AlertLabels,
    severity: AlertSeverity,
    state: AlertState,
    is_delivered: bool,
    /// Whether an earlier holder of the lease has posted it, and this one has not seen it fire.
    is_inherited: bool,
}

impl PostedAlert {
    fn new(routed: &RoutedAlert<'_>, now: UnixNanos) -> PostedAlert {
        let annotations = routed.alert.annotations.clone();
        PostedAlert {
            labels: routed.labels.clone(),
            series_labels: routed.alert.series_labels.clone(),
            severity: routed.severity,
            state: AlertState { starts_at: now, resolved_at: None, annotations },
            is_delivered: false,
            is_inherited: false,
        }
    }

    fn inherited(source: AlertSource, open: &OpenAlert) -> PostedAlert {
        let mut labels = open.labels.clone();
        if let Some(owner) = &open.owner {
            labels.insert("owner".to_owned(), owner.clone());
        }
        let annotations = json!({"summary": source.summary(&open.labels)});
        let starts_at = UnixNanos(open.start_unix_nanos);
        PostedAlert {
            labels,
            series_labels: AlertLabels::new(),
            severity: open.severity,
            state: AlertState { starts_at, resolved_at: None, annotations },
            is_delivered: true,
            is_inherited: true,
        }
    }

    fn to_open_alert(&self, receiver: &str, (tenant, labels): &AlertKey) -> OpenAlert {
        OpenAlert {
            receiver: receiver.to_owned(),
            tenant: tenant.to_string(),
            labels: labels.clone(),
            owner: self.labels.get("owner").cloned(),
            severity: self.severity,
            start_unix_nanos: self.state.starts_at.0,
        }
    }
}

impl<'a> AlertSender<'a> {
    pub(super) fn new(ruler: &'a Ruler, receiver: &'a ReceiverConfig, source: AlertSource) -> Self {
        let destination = match receiver.kind() {
            ReceiverKind::Alertmanager => {
                let client = AlertmanagerClient::new(ruler, receiver);
                AlertDestination::Alertmanager(client, AlertmanagerAlerts::default())
            }
            _ => AlertDestination::Webhook(WebhookClient::new(ruler, receiver), BTreeMap::new()),
        };
        AlertSender { ruler, receiver, source, destination, adopts_tickets: false }
    }

    /// Continues with those of the alerts that were posted to this receiver.
    pub(super) fn inherit(&mut self, open: &[OpenAlert]) {
        let (receiver, source) = (self.receiver, self.source);
        let AlertDestination::Webhook(_, posted) = &mut self.destination else { return };
        for alert in open.iter().filter(|alert| alert.receiver == receiver.name) {
            let Ok(tenant) = TenantId::parse(&alert.tenant) else { continue };
            posted.insert((tenant, alert.labels.clone()), PostedAlert::inherited(source, alert));
        }
        self.adopts_tickets = source == AlertSource::Slo
            && receiver.kind() == ReceiverKind::PagerDuty
            && receiver.severities.is_empty();
    }

    /// What the next holder of the lease has to inherit. An Alertmanager ends alerts by itself.
    pub(super) fn open_alerts(&self) -> Vec<OpenAlert> {
        let AlertDestination::Webhook(_, posted) = &self.destination else { return Vec::new() };
        let delivered = posted.iter().filter(|(_, alert)| alert.is_delivered);
        delivered.map(|(key, alert)| alert.to_open_alert(&self.receiver.name, key)).collect()
    }

    /// For when another querier has taken over.
    pub(super) fn forget(&mut self) {
        match &mut self.destination {
            AlertDestination::Alertmanager(_, alerts) => *alerts = AlertmanagerAlerts::default(),
            AlertDestination::Webhook(_, posted) => posted.clear(),
        }
    }

    fn route<'b>(&self, tenant: &TenantId, alert: &'b FiringAlert) -> (AlertKey, RoutedAlert<'b>) {
        let (config, mut labels) = (&self.ruler.config.incidents, alert.labels.clone());
        let severity = alert.routed_severity(config);
        let add = |labels: &mut AlertLabels, name: &str, value: &str| {
            if !value.is_empty() {
                labels.insert(name.to_owned(), value.to_owned());
            }
        };
        add(&mut labels, "severity", &variant_name(severity));
        add(&mut labels, "environment", alert.environment());
        let key = (tenant.clone(), labels.clone());
        add(&mut labels, "owner", alert.owner.as_deref().unwrap_or_default());
        let is_taken = alert.is_taken_by(self.receiver, config, tenant);
        (key, RoutedAlert { alert, labels, severity, is_taken })
    }

    /// Returns whether the receiver is up to date.
    pub(super) async fn send(&mut self, firing: &FiringAlerts, gaps: &EvaluationGaps) -> bool {
        let (now, mut routed) = (self.ruler.deps.clock.now_unix(), RoutedAlerts::new());
        for (tenant, alerts) in firing {
            routed.extend(alerts.iter().map(|alert| self.route(tenant, alert)));
        }
        let (source, (link, _)) = (self.source, self.source.link());
        match &mut self.destination {
            AlertDestination::Alertmanager(client, alerts) => {
                alerts.update(&routed, now);
                let encode = |(tenant, states): (&TenantId, &AlertStates)| {
                    (tenant.clone(), Bytes::from(states.to_json(link, now).to_string()))
                };
                let notifications = Vec::from_iter(alerts.states.iter().map(encode));
                client.send(&notifications).await
            }
            AlertDestination::Webhook(client, posted) => {
                if self.adopts_tickets {
                    adopt_tickets(posted, &routed, now);
                    self.adopts_tickets = !gaps.is_empty();
                }
                update_posted(posted, &routed, gaps, now);
                post_changes(source, client, posted).await
            }
        }
    }
}

/// Release 0.5 also sent tickets to PagerDuty, and stored no deliveries. So the tickets that fire at
/// a takeover count as delivered. If one was not, PagerDuty ignores its end.
fn adopt_tickets(
    posted: &mut BTreeMap<AlertKey, PostedAlert>,
    firing: &RoutedAlerts<'_>,
    now: UnixNanos,
) {
    for (key, routed) in firing.iter().filter(|(_, of)| of.severity == AlertSeverity::Ticket) {
        let alert = posted.entry(key.clone()).or_insert_with(|| PostedAlert::new(routed, now));
        alert.is_delivered = true;
    }
}

/// Adds the alerts that a webhook has to be told of, and ends those that no longer fire. An alert
/// that it knows stays until then, also if it is muted or has a new owner.
fn update_posted(
    posted: &mut BTreeMap<AlertKey, PostedAlert>,
    firing: &RoutedAlerts<'_>,
    gaps: &EvaluationGaps,
    now: UnixNanos,
) {
    let mut wanted =
        BTreeMap::from_iter(firing.iter().filter(|(_, of)| of.is_taken && !of.alert.is_muted));
    // Whoever has the page of an SLO learns nothing from its ticket.
    wanted.retain(|key, routed| {
        let mut page = (*key).clone();
        page.1.insert("severity".to_owned(), variant_name(AlertSeverity::Page));
        let is_delivered = posted.get(&page).is_some_and(|of| of.is_delivered);
        let has_page = firing.get(&page).is_some_and(|of| of.is_taken || is_delivered);
        routed.severity == AlertSeverity::Page || !has_page
    });
    posted.retain(|key, alert| alert.is_delivered || wanted.contains_key(key));
    for (key, routed) in wanted {
        posted.entry(key.clone()).or_insert_with(|| PostedAlert::new(routed, now));
    }
    for (key, PostedAlert { state, is_inherited, series_labels, .. }) in posted {
        match firing.get(key) {
            Some(routed) => {
                state.resolved_at = None;
                if std::mem::take(is_inherited) {
                    state.annotations = routed.alert.annotations.clone();
                    series_labels.clone_from(&routed.alert.series_labels);
                }
            }
            // After a restart or a failover, shards are often still missing.
            None if *is_inherited && gaps.affect(key) => {}
            None => state.resolved_at = Some(state.resolved_at.unwrap_or(now)),
        }
    }
}

async fn post_changes(
    source: AlertSource,
    client: &mut WebhookClient<'_>,
    posted: &mut BTreeMap<AlertKey, PostedAlert>,
) -> bool {
    if !client.start_round() {
        return false;
    }
    for (key, alert) in posted.iter_mut() {
        let is_firing = alert.state.resolved_at.is_none();
        if is_firing != alert.is_delivered
            && client.is_ready()
            && client.post(describe(source, key, alert)).await
        {
            alert.is_delivered = is_firing;
        }
    }
    posted.retain(|_, alert| alert.is_delivered || alert.state.resolved_at.is_none());
    client.end_round()
}

fn describe(source: AlertSource, (_, identity): &AlertKey, alert: &PostedAlert) -> WebhookMessage {
    let PostedAlert { labels, series_labels, severity, state, .. } = alert;
    // The ID depends on no time, so it is the same after a restart.
    let alert_id = clew_model::hash::hash(0, json!(identity).to_string().as_bytes());
    let (status, title) = match state.resolved_at {
        Some(_) => ("resolved", "The alert has ended"),
        None => ("firing", "New alert"),
    };
    let id = clew_model::hash::hash(state.starts_at.0, json!(labels).to_string().as_bytes());
    let key = format!("{id:016x}-{status}");
    let annotation = |name: &str| state.annotations[name].as_str();
    let [summary, description] =
        ["summary", "description"].map(|name| annotation(name).unwrap_or_default());
    let (label, (link, link_text)) = (source.label(), source.link());
    let labels = with_series(labels, series_labels);
    let mut json = json!({
        "version": 1,
        "key": key,
        label: labels.get(label),
        "event": format!("{label}_{status}"),
        "status": status,
        "time": format_rfc3339(state.resolved_at.unwrap_or(state.starts_at)),
        "headline": summary,
        "impact": description,
        "link": annotation(link),
        "labels": labels,
    });
    if source == AlertSource::Rule {
        json["traces"] = annotation("traces").unwrap_or_default().split_whitespace().collect();
    }
    WebhookMessage {
        json,
        key,
        headline: format!("{title}: {summary}"),
        details: description.to_owned(),
        labels,
        link: (link_text, annotation(link).map(str::to_owned)),
        severity: *severity,
        is_resolved: state.resolved_at.is_some(),
        alert_key: format!("{label}-{alert_id:016x}"),
        replaces: None,
    }
}

#[cfg(test)]
mod tests {
    use AlertSeverity::{Page, Ticket};
    use AlertSource::Slo;

    use super::*;

    const NOW: UnixNanos = UnixNanos::from_seconds(60);

    fn firing_alert() -> FiringAlert {
        let (annotations, service) = (json!({}), Some("cart".to_owned()));
        FiringAlert { annotations, severity: Page, service, ..FiringAlert::default() }
    }

    /// Each alert has a severity, an owner, and whether the receiver takes it.
    fn routed<'a>(
        alert: &'a FiringAlert,
        alerts: &[(AlertSeverity, &str, bool)],
    ) -> RoutedAlerts<'a> {
        let route = |&(severity, owner, is_taken): &(AlertSeverity, &str, bool)| {
            let mut labels = AlertLabels::from([("severity".to_owned(), variant_name(severity))]);
            let key = (TenantId::parse("a").unwrap(), labels.clone());
            labels.insert("owner".to_owned(), owner.to_owned());
            (key, RoutedAlert { alert, labels, severity, is_taken })
        };
        alerts.iter().map(route).collect()
    }

    /// Delivers the changes of a round, and returns them.
    fn round(
        posted: &mut BTreeMap<AlertKey, PostedAlert>,
        alerts: &[(AlertSeverity, &str, bool)],
    ) -> Vec<(AlertSeverity, bool)> {
        update_posted(posted, &routed(&firing_alert(), alerts), &EvaluationGaps::default(), NOW);
        let changed =
            posted.values_mut().filter(|of| of.is_delivered == of.state.resolved_at.is_some());
        let deliver = |alert: &mut PostedAlert| {
            alert.is_delivered = !alert.is_delivered;
            (alert.severity, alert.is_delivered)
        };
        changed.map(deliver).collect()
    }

    #[test]
    fn a_webhook_gets_the_ticket_of_a_burn_only_without_its_page() {
        let posted = &mut BTreeMap::new();
        assert_eq!(round(posted, &[(Page, "a", true), (Ticket, "a", true)]), [(Page, true)]);
        assert_eq!(round(posted, &[(Ticket, "a", true)]), [(Page, false), (Ticket, true)]);
        let posted = &mut BTreeMap::new();
        assert_eq!(round(posted, &[(Page, "a", false), (Ticket, "a", true)]), [(Ticket, true)]);
    }

    #[test]
    fn a_new_owner_neither_ends_nor_repeats_an_alert_in_a_webhook() {
        for takes_new_owner in [false, true] {
            let posted = &mut BTreeMap::new();
            assert_eq!(round(posted, &[(Page, "a", true)]), [(Page, true)]);
            assert!(round(posted, &[(Page, "b", takes_new_owner)]).is_empty());
            assert_eq!(round(posted, &[]), [(Page, false)]);
        }
    }

    /// What the next holder of the lease has after a page was delivered.
    fn inherited_page() -> BTreeMap<AlertKey, PostedAlert> {
        let mut posted = BTreeMap::new();
        round(&mut posted, &[(Page, "a", true)]);
        let (key, alert) = posted.pop_first().unwrap();
        let inherited = PostedAlert::inherited(Slo, &alert.to_open_alert("pager", &key));
        assert_eq!(describe(Slo, &key, &inherited).key, describe(Slo, &key, &alert).key);
        BTreeMap::from([(key, inherited)])
    }

    #[test]
    fn an_inherited_alert_is_not_repeated_but_ended() {
        let posted = &mut inherited_page();
        assert!(round(posted, &[(Page, "a", true)]).is_empty());
        assert_eq!(round(posted, &[]), [(Page, false)]);
        assert_eq!(round(&mut inherited_page(), &[]), [(Page, false)]);
    }

    #[test]
    fn an_inherited_alert_does_not_end_while_its_tenant_cannot_be_evaluated() {
        for (lacks_definitions, tenant, is_ended) in
            [(true, "b", false), (false, "a", false), (false, "b", true)]
        {
            let tenants = BTreeSet::from([TenantId::parse(tenant).unwrap()]);
            let (mut posted, gaps) = (
                inherited_page(),
                EvaluationGaps { lacks_definitions, tenants, rules: BTreeSet::new() },
            );
            update_posted(&mut posted, &RoutedAlerts::new(), &gaps, NOW);
            let (_, alert) = posted.pop_first().unwrap();
            assert_eq!(alert.state.resolved_at.is_some(), is_ended, "{gaps:?}");
        }
    }

    #[test]
    fn a_gap_in_one_rule_holds_only_its_alerts() {
        let tenant = TenantId::single();
        let rules = BTreeSet::from([(tenant.clone(), "a".to_owned())]);
        let gaps = EvaluationGaps { rules, ..EvaluationGaps::default() };
        let key = |rule: &str| (tenant.clone(), [("rule".to_owned(), rule.to_owned())].into());
        assert!(gaps.affect(&key("a")) && !gaps.affect(&key("b")));
    }

    #[test]
    fn an_adopted_ticket_is_ended_although_the_receiver_does_not_take_it() {
        let (posted, firing) = (&mut BTreeMap::new(), [(Page, "a", true), (Ticket, "a", false)]);
        adopt_tickets(posted, &routed(&firing_alert(), &firing), NOW);
        assert_eq!(round(posted, &firing), [(Page, true)]);
        assert_eq!(round(posted, &[]), [(Page, false), (Ticket, false)]);
    }

    #[test]
    fn alertmanager_keeps_the_alert_of_a_former_owner_until_it_ends() {
        let (alert, mut alerts) = (firing_alert(), AlertmanagerAlerts::default());
        let mut firing_owners = |firing: &[(AlertSeverity, &str, bool)]| {
            alerts.update(&routed(&alert, firing), NOW);
            let sent = alerts.states.values().next().unwrap().to_json("link", NOW);
            let firing =
                sent.as_array().unwrap().iter().filter(|of| of["endsAt"] != of["startsAt"]);
            firing.map(|of| of["labels"]["owner"].as_str().unwrap()).collect::<String>()
        };
        assert_eq!(firing_owners(&[(Page, "a", true)]), "a");
        assert_eq!(firing_owners(&[(Page, "b", true)]), "ab");
        assert_eq!(firing_owners(&[(Page, "c", false)]), "ab");
        assert_eq!(firing_owners(&[]), "");
    }

    #[test]
    fn an_slo_without_an_environment_is_routed_by_those_of_its_service() {
        let environments = vec!["production".to_owned()];
        let receiver = ReceiverConfig { environments, ..ReceiverConfig::default() };
        let (config, tenant) = (IncidentsConfig::default(), TenantId::parse("a").unwrap());
        for (names, expected) in
            [([].as_slice(), true), (&["production", "staging"], true), (&["staging"], false)]
        {
            let environments = names.iter().map(|name: &&str| (*name).to_owned()).collect();
            let alert = FiringAlert { environments, ..firing_alert() };
            assert_eq!(alert.is_taken_by(&receiver, &config, &tenant), expected, "{names:?}");
        }
    }
}

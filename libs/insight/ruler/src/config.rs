//! The settings of the ruler. Users set them in `querier.slo`, `querier.incidents` and
//! `querier.remote_write`.

use std::collections::BTreeMap;

use clew_api::incidents::AlertSeverity;
use clew_api::mutes::{MuteFilter, MuteRecurrence, null_as_empty};
use clew_config::{Secret, deserialize_optional_bool};
use clew_runtime::units::{AutoBytes, ByteSize};
use serde::{Deserialize, Serialize};

/// The settings of a querier that concern the ruler.
#[derive(Debug, Clone, Default)]
pub struct RulerConfig {
    pub multitenancy_enabled: bool,
    pub slo: SloConfig,
    pub incidents: IncidentsConfig,
    pub remote_write: RemoteWriteConfig,
    /// Clew's version, for the header `User-Agent`.
    pub version: String,
}

/// Service level objectives (SLOs) of the services that send spans.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SloConfig {
    /// A YAML file with SLOs, or a directory with such files. Changes apply within seconds. Empty:
    /// none.
    pub path: String,
    /// URLs of Alertmanager, such as `http://alertmanager:9093`. List every member of a cluster.
    /// Empty: no alerts.
    pub alertmanagers: Vec<String>,
    /// HTTP headers of requests to Alertmanager, such as `Authorization` and `X-Scope-OrgID`.
    pub alertmanager_headers: BTreeMap<String, Secret>,
    /// Labels that are added to every alert, also those of incidents, such as `cluster: eu-1`.
    pub external_labels: BTreeMap<String, String>,
    /// The URL of Clew's web UI, for links in alerts, notifications and the results of MCP tools.
    pub ui_url: String,
}

/// Incidents in the services that send spans, and who is notified of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IncidentsConfig {
    /// Watch all tenants for incidents.
    pub enabled: bool,
    /// URLs of the Alertmanager that gets an alert for each incident. List every member of a
    /// cluster. Empty: none, even if `slo.alertmanagers` is set.
    pub alertmanagers: Vec<String>,
    /// HTTP headers of these requests, such as `Authorization` and `X-Scope-OrgID`.
    pub alertmanager_headers: BTreeMap<String, Secret>,
    /// A URL to which [notifications](../guides/notifications.md) are posted as JSON. Empty: none.
    pub webhook_url: Secret,
    /// HTTP headers of these requests, such as `Authorization`.
    pub webhook_headers: BTreeMap<String, Secret>,
    /// The URL of an incoming webhook of Slack. Empty: none.
    pub slack_url: Secret,
    /// Further [receivers](../guides/notifications.md), each limited by tenant, environment, owner and
    /// severity.
    pub receivers: Vec<ReceiverConfig>,
    /// [Maintenance windows and expected errors](../guides/incidents.md#muting), besides those that
    /// are set by API.
    pub mutes: Vec<MuteConfig>,
    /// The resource attribute that names the owner of a service. Empty: none.
    pub owner_attribute: String,
    /// The environments in which the severity is never more than `ticket`, in any letter case.
    pub ticket_environments: Vec<String>,
    /// Each tenant's quota for traces and incidents that are pinned beyond retention. 0: nothing
    /// can be pinned, so no span outlives the retention.
    pub pinned_bytes_max: ByteSize,
}

impl Default for IncidentsConfig {
    fn default() -> Self {
        IncidentsConfig {
            enabled: true,
            alertmanagers: Vec::new(),
            alertmanager_headers: BTreeMap::new(),
            webhook_url: Secret::default(),
            webhook_headers: BTreeMap::new(),
            slack_url: Secret::default(),
            receivers: Vec::new(),
            mutes: Vec::new(),
            owner_attribute: "service.owner".to_owned(),
            ticket_environments: ["dev", "development", "test", "qa", "stage", "staging"]
                .map(str::to_owned)
                .into(),
            pinned_bytes_max: ByteSize::mebi(256),
        }
    }
}

impl IncidentsConfig {
    pub(crate) fn may_page(&self, environment: &str) -> bool {
        !self.ticket_environments.iter().any(|name| name.trim().eq_ignore_ascii_case(environment))
    }
}

/// A destination of notifications, and which of them it gets. An empty list does not limit these.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReceiverConfig {
    /// Its name in metrics and logs, and in the stored deliveries of an incident.
    pub name: String,
    pub alertmanagers: Vec<String>,
    pub webhook_url: Secret,
    /// A file that is read for each request, like the other files.
    pub webhook_url_file: String,
    pub slack_url: Secret,
    pub slack_url_file: String,
    /// A Workflows webhook of Microsoft Teams.
    pub teams_url: Secret,
    pub teams_url_file: String,
    /// The integration key of PagerDuty's Events API v2.
    pub pagerduty_routing_key: Secret,
    pub pagerduty_routing_key_file: String,
    /// Empty: the Events API of PagerDuty's US region.
    pub pagerduty_url: String,
    pub headers: BTreeMap<String, Secret>,
    pub authorization_file: String,
    pub tenants: Vec<String>,
    pub environments: Vec<String>,
    pub owners: Vec<String>,
    pub severities: Vec<AlertSeverity>,
    /// Whether it also gets the alerts of SLOs.
    #[serde(deserialize_with = "deserialize_optional_bool")]
    pub slo_alerts: Option<bool>,
}

/// A mute rule in the settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MuteConfig {
    /// Without it, the rule applies to all tenants.
    pub tenant: Option<String>,
    pub filter: MuteFilter,
    pub start: Option<String>,
    pub end: String,
    #[serde(default, deserialize_with = "null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recurrence: Option<MuteRecurrence>,
    pub author: String,
    pub comment: Option<String>,
}

/// Metrics from spans for a Prometheus, Mimir or VictoriaMetrics.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoteWriteConfig {
    /// Where to send metrics from spans by Prometheus remote write, such as
    /// `http://prometheus:9090/api/v1/write`. Empty: nowhere.
    pub url: String,
    /// The header `Authorization` of these requests, such as `Bearer ...`.
    pub authorization: Secret,
    /// Further HTTP headers of these requests, such as `X-Scope-OrgID` for Mimir.
    pub headers: BTreeMap<String, Secret>,
    /// Labels that are added to every series, such as `cluster: eu-1`. Clusters that write to the
    /// same receiver need different ones.
    pub external_labels: BTreeMap<String, String>,
    /// The name of a label for the tenant, for receivers that ignore `X-Scope-OrgID`, such as
    /// Prometheus. Empty: none.
    pub tenant_label: String,
    /// Memory for the series that are sent, in equal shares for the tenants. Further series are
    /// added up with the label `metric_overflow`. `auto` is a quarter of `read_memory_max`, in
    /// addition to it.
    pub memory_max: AutoBytes,
    /// With `multitenancy_enabled`: the tenants whose metrics are sent. The header `X-Scope-OrgID`
    /// names the tenant.
    pub tenants: Vec<String>,
    /// Also send span metrics under the names of the span metrics connector of the OpenTelemetry
    /// Collector, such as `traces_span_metrics_calls_total`.
    pub connector_names: bool,
}

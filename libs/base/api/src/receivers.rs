//! `/api/receivers`: where the notifications of a tenant go, and whether they arrive.

use serde::{Deserialize, Serialize};

use crate::incidents::AlertSeverity;

pub const RECEIVERS_PATH: &str = "/api/receivers";
pub const RECEIVERS_TEST_PATH: &str = "/api/receivers/test";

/// The protocol of a receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "lowercase")]
pub enum ReceiverKind {
    Alertmanager,
    Webhook,
    Slack,
    Teams,
    PagerDuty,
}

/// A destination of notifications, and which of them it gets. An empty list does not limit these.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ReceiverReport {
    pub name: String,
    pub kind: ReceiverKind,
    pub environments: Vec<String>,
    pub owners: Vec<String>,
    pub severities: Vec<AlertSeverity>,
    /// Whether it is notified of incidents.
    pub incidents: bool,
    /// Whether it gets the alerts of SLOs.
    pub slo_alerts: bool,
}

/// The receivers that may get the notifications of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ReceiverList {
    pub receivers: Vec<ReceiverReport>,
    /// Filters of receivers and of configured mute rules that match no service of the last day, and
    /// pages that no receiver would take.
    pub warnings: Vec<String>,
}

/// Who gets a test notification.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct ReceiverTestRequest {
    /// The name of a receiver. Without it, all receivers of the tenant get one.
    #[serde(default, deserialize_with = "crate::mutes::null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// What became of the test notification for one receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ReceiverTestResult {
    pub name: String,
    pub accepted: bool,
    /// Why it was not accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// One result for each receiver that was tested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ReceiverTestResponse {
    pub results: Vec<ReceiverTestResult>,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<ReceiverList>();
    api.body::<ReceiverTestRequest>();
    api.body::<ReceiverTestResponse>();
}

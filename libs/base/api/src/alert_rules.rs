//! `/api/alert-rules`: alerts on any metrics query.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::incidents::AlertSeverity;
use crate::{ApiQuery, PartialNotice, ScopeQuery};

/// The body of `/api/alert-rules/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct AlertRuleDefinition {
    /// A TraceQL metrics query, such as `{ status = error } | count_over_time() > 5`. Each series
    /// that it returns is an alert.
    pub query: String,
    /// The whole minutes that an evaluation covers, up to `1d`. By default, `5m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    /// How long the query must keep returning a series before it fires, up to `1h`. By default, `0m`.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub pending: Option<String>,
    /// By default, `ticket`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub severity: Option<AlertSeverity>,
    /// By default, the owner of the service that the query or the series names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Counts only spans of this deployment environment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    /// Counts only spans of this `service.namespace`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Also fires if no span in the window matches the filters of the query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_data: Option<bool>,
}

/// Get the state of all alert rules
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct AlertRulesQuery {
    /// Only the rule with this name.
    pub name: Option<String>,
}

impl ApiQuery for AlertRulesQuery {
    const PATH: &str = "/api/alert-rules";
    type Response = AlertRulesResponse;
}

/// The rules, those that need attention first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct AlertRulesResponse {
    pub rules: Vec<AlertRuleReport>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct AlertRuleReport {
    pub name: String,
    pub definition: AlertRuleDefinition,
    pub state: AlertRuleState,
    /// Why the last evaluation has failed, or is partial. No alert ends until that is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    pub alerts: Vec<RuleAlert>,
}

/// How a rule is doing: the first of these that applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum AlertRuleState {
    Firing,
    /// Its last evaluation has failed, or is partial.
    Unknown,
    /// The query returns a series, but not yet for as long as `for` says.
    Pending,
    Inactive,
}

/// A series that the query of a rule returns.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct RuleAlert {
    /// Those of the series, by the fields that it is grouped by.
    #[cfg_attr(test, ts(type = "Record<string, string>"))]
    pub labels: BTreeMap<String, String>,
    /// Absent in the alert for no data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<f64>,
    /// Otherwise it is pending.
    pub firing: bool,
    /// The first evaluation that is known to have returned it.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub since: String,
    /// The IDs of some traces that count for it.
    pub traces: Vec<String>,
}

impl RuleAlert {
    /// Such as `span.region=eu: 7`.
    pub fn describe(&self) -> String {
        let Some(value) = self.value else { return "no data".to_owned() };
        let labels =
            Vec::from_iter(self.labels.iter().map(|(name, text)| format!("{name}={text}")));
        let separator = if labels.is_empty() { "" } else { ": " };
        let rounded = format!("{value:.5e}").parse().unwrap_or(value);
        format!("{}{separator}{rounded}", labels.join(", "))
    }
}

/// Show when an alert rule would have fired in the last day, without saving it
///
/// The preview evaluates the query once per window, and a rule does so once a minute. So a rule may
/// also fire for a peak that the preview divides between two windows.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct AlertRulePreviewQuery {
    /// A TraceQL metrics query.
    pub query: String,
    /// By default, `5m`.
    pub window: Option<String>,
    /// By default, `0m`.
    #[serde(rename = "for")]
    pub pending: Option<String>,
    #[serde(flatten)]
    pub scope: ScopeQuery,
}

impl ApiQuery for AlertRulePreviewQuery {
    const PATH: &str = "/api/alert-rule-preview";
    type Response = AlertRulePreview;
}

/// The times at which the rule would have fired.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct AlertRulePreview {
    /// The latest first.
    #[cfg_attr(test, schemars(length(max = 100)))]
    pub periods: Vec<FiringPeriod>,
    pub periods_total: usize,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct FiringPeriod {
    #[cfg_attr(test, ts(type = "Record<string, string>"))]
    pub labels: BTreeMap<String, String>,
    /// The first evaluation at which it fires.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    /// The first at which it no longer does. Absent if it still fires.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: Option<String>,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<AlertRulesQuery>("listAlertRules", "Documents");
    api.query::<AlertRulePreviewQuery>("previewAlertRule", "Documents");
}

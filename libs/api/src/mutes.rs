//! `/api/mutes`: the rules by which nobody is notified of some incidents, errors and SLO alerts.

use serde::{Deserialize, Serialize};

pub const MUTES_PATH: &str = "/api/mutes";

/// What a rule mutes. All given fields must match, so `{}` mutes the whole tenant.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct MuteFilter {
    /// The ID of an incident.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incident: Option<String>,
    /// The ID of an error group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_group: Option<String>,
    /// The service of an incident's first cause, of an error group, or of an SLO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The operation of that cause or error group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operation: Option<String>,
    /// `<none>` selects the services without one, as for `environment` and `owner`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
}

impl MuteFilter {
    /// The fields that are set, with their names.
    pub fn fields(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [
            ("incident", &self.incident),
            ("error_group", &self.error_group),
            ("service", &self.service),
            ("operation", &self.operation),
            ("namespace", &self.namespace),
            ("environment", &self.environment),
            ("owner", &self.owner),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?)))
    }
}

/// A new rule. It needs `end`, `duration` or `until_worse`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct MuteRequest {
    pub filter: MuteFilter,
    /// In RFC 3339, like `end`. By default, now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,
    /// At most a year from now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<String>,
    /// The time from `start`, such as `2h`, instead of `end`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration: Option<String>,
    /// Leaves out incidents that do twice the harm of the worst matching one of the last day. Without
    /// `end` and `duration`, the rule lasts a week.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until_worse: Option<bool>,
    /// Only used without access control. Otherwise the author is the caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

/// A rule by which nobody is notified of something.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct MuteReport {
    pub id: String,
    pub filter: MuteFilter,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: String,
    pub until_worse: bool,
    /// Empty if it is not known.
    pub author: String,
    pub comment: String,
    /// Whether it comes from the settings, so that only an operator can remove it.
    pub configured: bool,
}

impl MuteReport {
    /// Such as `until 2026-01-31T12:00:00Z, by ops: moving the database`.
    pub fn describe(&self) -> String {
        let worse = if self.until_worse { " or until it gets worse" } else { "" };
        let end = format!("{}{worse}", self.end);
        crate::text::join_parts(
            &[("until ", &end), (", by ", &self.author), (": ", &self.comment)],
            "",
        )
    }
}

/// The rules that are in effect or will be, those that end first at the top.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct MuteList {
    pub mutes: Vec<MuteReport>,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<MuteRequest>();
    api.body::<MuteList>();
}

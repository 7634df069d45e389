//! `/api/markers`: deploys, flags, and notes on incidents.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::params::TimeRangeParams;
use crate::text::join_parts;
use crate::{ApiQuery, ScopeQuery};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum MarkerType {
    Deploy,
    Flag,
    Note,
}

/// The body of `/api/markers/{name}`: something that happened at a moment.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct Marker {
    pub text: String,
    /// Such as `2026-01-31T12:00:00Z` or `now-5m`. By default, the time that the marker already has, or now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// By default, `note` with an incident, and otherwise `deploy`.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub marker_type: Option<MarkerType>,
    /// Without it, the marker concerns all services. The same goes for `environment` and `namespace`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The ID of the incident on which it is a note.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incident: Option<String>,
}

/// List the markers of a time range
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct MarkersQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// Leaves out the markers of other services.
    pub service: Option<String>,
}

impl ApiQuery for MarkersQuery {
    const PATH: &str = "/api/markers";
    type Response = MarkersResponse;
}

/// The markers, the oldest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct MarkersResponse {
    pub markers: Vec<MarkerReport>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct MarkerReport {
    pub name: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub time: String,
    #[serde(rename = "type")]
    pub marker_type: MarkerType,
    pub text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incident: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
}

/// Such as `Deploy of cart by ci: new checkout`.
impl fmt::Display for MarkerReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.marker_type {
            MarkerType::Deploy => "Deploy",
            MarkerType::Flag => "Flag",
            MarkerType::Note => "Note",
        };
        let [service, author] =
            [&self.service, &self.author].map(|text| text.as_deref().unwrap_or_default());
        let parts = [("", what), (" of ", service), (" by ", author), (": ", &self.text)];
        f.write_str(&join_parts(&parts, ""))
    }
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<MarkersQuery>("listMarkers", "Documents");
    api.body::<Marker>();
}

//! `/api/mutes`: the rules by which nobody is notified of some incidents, errors and SLO alerts.

use serde::{Deserialize, Deserializer, Serialize};

use crate::ScopeQuery;
use crate::text::join_parts;

pub const MUTES_PATH: &str = "/api/mutes";

/// Whether a name matches a value in the filter of a mute rule or a receiver. `*` stands for any
/// text, and `<none>` for the empty name. Letter case and surrounding spaces do not count.
pub fn matches_pattern(pattern: &str, name: &str) -> bool {
    let [pattern, name] = [pattern, name].map(|text| text.trim().to_lowercase());
    if pattern == ScopeQuery::NONE && name.is_empty() {
        return true;
    }
    let Some((prefix, rest)) = pattern.split_once('*') else {
        return !pattern.is_empty() && pattern == name;
    };
    let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix));
    let unmatched = inner.and_then(|inner| {
        middle.split('*').try_fold(inner, |rest, part| Some(rest.split_once(part)?.1))
    });
    unmatched.is_some()
}

/// Reads `null` as an empty value, for a field whose absence means "all". Whoever wrote the field
/// meant to limit something, so it has to be refused and not ignored.
///
/// # Errors
/// If the value has another type.
pub fn null_as_empty<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Some(Option::deserialize(deserializer)?.unwrap_or_default()))
}

/// What a rule mutes. All given fields must match, so `{}` mutes the whole tenant. No field may be
/// null or empty. `service`, `namespace`, `environment` and `owner` ignore letter case, and `*` in
/// them stands for any text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct MuteFilter {
    /// The ID of an incident.
    #[serde(default, deserialize_with = "null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incident: Option<String>,
    /// The ID of an error group.
    #[serde(default, deserialize_with = "null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_group: Option<String>,
    /// The service of an incident's first cause, of an error group, or of an SLO.
    #[serde(default, deserialize_with = "null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The operation of that cause or error group.
    #[serde(default, deserialize_with = "null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operation: Option<String>,
    /// `<none>` selects the services without one, as for `environment` and `owner`.
    #[serde(default, deserialize_with = "null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    #[serde(default, deserialize_with = "null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    #[serde(default, deserialize_with = "null_as_empty")]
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

    /// The name of a field that is given, but has no value.
    pub fn empty_field(&self) -> Option<&'static str> {
        self.fields().find(|(_, value)| value.trim().is_empty()).map(|(name, _)| name)
    }

    /// Whether it has a service, a namespace, an environment or an owner.
    pub fn selects_services(&self) -> bool {
        [&self.service, &self.namespace, &self.environment, &self.owner]
            .into_iter()
            .any(Option::is_some)
    }

    /// Such as `service=cart environment=prod`.
    pub fn describe(&self) -> String {
        let fields = Vec::from_iter(self.fields().map(|(name, value)| format!("{name}={value}")));
        if fields.is_empty() { "everything".to_owned() } else { fields.join(" ") }
    }
}

/// The times between its start and its end at which a rule applies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct MuteRecurrence {
    /// A time of day, such as `22:00`.
    pub start_time: String,
    /// At most `24:00`. If it is before `start_time`, it is on the next day.
    pub end_time: String,
    /// The days on which the range begins, such as `saturday` or `monday:friday`. By default, all.
    #[serde(default, deserialize_with = "null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weekdays: Option<Vec<String>>,
    /// An IANA name, such as `Europe/Berlin`. By default, UTC.
    #[serde(default, deserialize_with = "null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl MuteRecurrence {
    /// Such as `22:00-02:00 Europe/Berlin on saturday, sunday`.
    pub fn describe(&self) -> String {
        let zone = self.time_zone.as_deref().unwrap_or("UTC");
        let days = self.weekdays.as_ref().map(|days| format!("on {}", days.join(", ")));
        let days = days.as_deref().unwrap_or("every day");
        format!("{}-{} {zone} {days}", self.start_time, self.end_time)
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
    /// The zone of a `start` or `end` without an offset. By default, that of `recurrence`, or UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    #[serde(default, deserialize_with = "null_as_empty")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recurrence: Option<MuteRecurrence>,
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

/// A time during which a recurring rule applies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct MutePeriod {
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: String,
}

/// A rule by which nobody is notified of something.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct MuteReport {
    pub id: String,
    pub filter: MuteFilter,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recurrence: Option<MuteRecurrence>,
    /// Only in `/api/mutes`: the present or next period of a recurring rule, if one is left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_period: Option<MutePeriod>,
    pub until_worse: bool,
    /// Empty if it is not known.
    pub author: String,
    pub comment: String,
    /// Whether it comes from the settings, so that only an operator can remove it.
    pub configured: bool,
    /// Only when a rule is added: why it may not do what was meant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<String>>,
}

impl MuteReport {
    /// Such as `until 2026-01-31T12:00:00Z, by ops: moving the database`.
    pub fn describe(&self) -> String {
        let worse = if self.until_worse { " or until it gets worse" } else { "" };
        let end = format!("{}{worse}", self.end);
        let times = self.recurrence.as_ref().map(|of| of.describe() + " ").unwrap_or_default();
        let parts = [("until ", &*end), (", by ", &self.author), (": ", &self.comment)];
        times + &join_parts(&parts, "")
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_have_wildcards_and_ignore_case_and_spaces() {
        for (pattern, name, expected) in [
            (" production", "Production ", true),
            ("prod", "production", false),
            ("batch-*", "Batch-7", true),
            ("batch-*", "my-batch-7", false),
            ("*-eu-*-db", "a-eu-1-db", true),
            ("a*b*c*d", "acbd", false),
            ("ab*ba", "aba", false),
            ("*", "", true),
            ("*n*", "", false),
            ("<none>", "", true),
            ("<none>", "a", false),
            (" ", "", false),
        ] {
            assert_eq!(matches_pattern(pattern, name), expected, "{pattern:?} {name:?}");
        }
    }
}

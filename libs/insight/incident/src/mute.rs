//! The rules by which nobody is notified of some incidents, error groups and SLO alerts.

mod recurrence;

use std::ops::Range;
use std::time::Duration;

use clew_api::ScopeQuery;
use clew_api::mutes::{
    MuteFilter, MutePeriod, MuteRecurrence, MuteReport, MuteRequest, matches_pattern,
};
use clew_api::text::is_control;
use clew_diagnose::HarmLevel;
use clew_model::UnixNanos;
use clew_model::time::{format_rfc3339, parse_duration};
use clew_rollup::{ServiceIdentity, TEXT_BYTES_MAX};
use serde::{Deserialize, Serialize};

use self::recurrence::{WeeklySchedule, find_time_zone, parse_in_zone};
use crate::IncidentId;

const DAY_SECONDS: u64 = 86_400;

/// A rule that nobody looks at again would hide an outage some day.
const END_DAYS_MAX: u64 = 366;

/// How long a rule lasts that is only given as "until it gets worse".
const UNTIL_WORSE_DURATION: Duration = Duration::from_secs(7 * DAY_SECONDS);

/// A rule is kept for this long after its end, for incidents that are just recovering.
const GRACE: Duration = Duration::from_secs(3_600);

const COMMENT_BYTES_MAX: usize = 500;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MuteRule {
    pub id: String,
    pub filter: MuteFilter,
    /// In seconds since 1970, like `end`.
    pub start: u64,
    pub end: u64,
    /// If set, it only applies at these times between `start` and `end`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recurrence: Option<WeeklySchedule>,
    /// If set, it does not mute an incident that is worse than this.
    pub tolerated_harm: Option<HarmLevel>,
    pub author: String,
    pub comment: String,
    /// Whether it comes from the settings.
    pub is_configured: bool,
}

/// Why a rule is invalid, and what to write instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MuteError(String);

/// What a filter is compared with. A filter with a field that is `None` here does not match.
#[derive(Debug, Clone, Copy, Default)]
pub struct MuteSubject<'a> {
    pub incident: Option<IncidentId>,
    pub error_group: Option<&'a str>,
    pub service: Option<&'a str>,
    pub operation: Option<&'a str>,
    pub namespace: Option<&'a str>,
    pub environment: Option<&'a str>,
    pub owner: Option<&'a str>,
}

fn format_seconds(seconds: u64) -> String {
    format_rfc3339(UnixNanos::from_seconds(seconds))
}

fn check_text(name: &str, text: &str, bytes_max: usize) -> Result<(), MuteError> {
    if text.len() > bytes_max || text.contains(is_control) {
        return Err(MuteError(format!(
            "invalid {name}: use one line of at most {bytes_max} bytes"
        )));
    }
    Ok(())
}

fn check_filter(mut filter: MuteFilter) -> Result<MuteFilter, MuteError> {
    for (name, value) in filter.fields() {
        check_text(name, value, TEXT_BYTES_MAX)?;
    }
    if let Some(name) = filter.empty_field() {
        let advice = "give it a value, or leave it out to match all";
        return Err(MuteError(format!("invalid {name}: it is empty or null; {advice}")));
    }
    for (name, id) in [("incident", &mut filter.incident), ("error_group", &mut filter.error_group)]
    {
        if let Some(id) = id {
            let invalid =
                |_| MuteError(format!("invalid {name}: use its ID of 16 hexadecimal digits"));
            *id = id.parse::<IncidentId>().map_err(invalid)?.to_string();
        }
    }
    Ok(filter)
}

impl MuteRule {
    /// A rule that tolerates no incident if it is `until_worse`. It may be over already.
    ///
    /// # Errors
    /// If a text is too long, or the request has no valid end.
    pub fn new(id: String, request: MuteRequest, now: UnixNanos) -> Result<MuteRule, MuteError> {
        let author = request.author.unwrap_or_default();
        let comment = request.comment.unwrap_or_default();
        check_text("author", &author, TEXT_BYTES_MAX)?;
        check_text("comment", &comment, COMMENT_BYTES_MAX)?;
        let recurrence = request.recurrence.map(WeeklySchedule::try_from).transpose()?;
        let zone = match (request.time_zone, &recurrence) {
            (None, Some(schedule)) => schedule.time_zone().clone(),
            (name, _) => find_time_zone(name.as_deref()).ok_or_else(|| {
                MuteError("invalid time_zone: use an IANA name such as Europe/Berlin".to_owned())
            })?,
        };
        let time = |name: &str, text: &str| {
            let advice = "use a time such as 2026-01-31T12:00:00Z";
            parse_in_zone(text, &zone).ok_or_else(|| MuteError(format!("invalid {name}: {advice}")))
        };
        let start = request.start.map_or(Ok(now), |start| time("start", &start))?;
        let until_worse = request.until_worse == Some(true);
        let end = match (request.end, request.duration) {
            (Some(end), None) => time("end", &end)?,
            (None, Some(duration)) => {
                start.saturating_add(parse_duration(&duration).map_err(|_| {
                    MuteError("invalid duration: use one such as 30m, 2h or 7d".to_owned())
                })?)
            }
            (None, None) if until_worse => start.saturating_add(UNTIL_WORSE_DURATION),
            _ => return Err(MuteError("a rule needs either an end or a duration".to_owned())),
        };
        let (start, end) = (start.as_seconds(), end.as_seconds());
        if end <= start {
            return Err(MuteError("invalid end: it must be after the start".to_owned()));
        }
        Ok(MuteRule {
            id,
            filter: check_filter(request.filter)?,
            start,
            end,
            recurrence,
            tolerated_harm: until_worse.then(HarmLevel::default),
            author,
            comment,
            is_configured: false,
        })
    }

    /// # Errors
    /// If it is over, ends too late, or ends before its recurrence applies.
    pub fn check_end(&self, now: UnixNanos) -> Result<(), MuteError> {
        let allowed = now.as_seconds() + 1..=now.as_seconds() + END_DAYS_MAX * DAY_SECONDS;
        let message = || format!("invalid end: it must be within the next {END_DAYS_MAX} days");
        allowed.contains(&self.end).then_some(()).ok_or_else(|| MuteError(message()))?;
        match self.scheduled_period(now).filter(|period| period.start >= self.end) {
            None => Ok(()),
            Some(period) => {
                let [end, first] = [self.end, period.start].map(format_seconds);
                Err(MuteError(format!(
                    "the rule would never apply: it ends at {end}, and its first period begins at \
                     {first}. Give it a later end or a longer duration"
                )))
            }
        }
    }

    /// The present or next period of the recurrence, even if the rule ends before it.
    fn scheduled_period(&self, now: UnixNanos) -> Option<Range<u64>> {
        self.recurrence.as_ref()?.next_period(now.as_seconds().max(self.start))
    }

    /// When it can no longer apply to anything.
    pub fn expires_at(&self) -> UnixNanos {
        UnixNanos::from_seconds(self.end).saturating_add(GRACE)
    }

    pub fn is_active(&self, time: UnixNanos) -> bool {
        (self.start..self.end).contains(&time.as_seconds())
            && self.recurrence.as_ref().is_none_or(|schedule| schedule.contains(time))
    }

    pub fn matches(&self, subject: &MuteSubject<'_>) -> bool {
        let MuteFilter { incident, error_group, operation, .. } = &self.filter;
        let id = subject.incident.map(|id| id.to_string());
        // Operations take no wildcards, because their names may have a `*`.
        let exact = [
            (incident, id.as_deref()),
            (error_group, subject.error_group),
            (operation, subject.operation),
        ];
        let is_equal = exact.into_iter().all(|(wanted, actual)| {
            wanted.as_deref().is_none_or(|wanted| {
                actual == Some(if wanted == ScopeQuery::NONE { "" } else { wanted })
            })
        });
        is_equal && self.matches_patterns(subject)
    }

    /// Whether some incident, error group or operation of a service could match.
    pub fn may_match(&self, service: &ServiceIdentity, owner: &str) -> bool {
        self.matches_patterns(&MuteSubject {
            service: Some(&service.name),
            namespace: Some(&service.namespace),
            environment: Some(&service.environment),
            owner: Some(owner),
            ..MuteSubject::default()
        })
    }

    fn matches_patterns(&self, subject: &MuteSubject<'_>) -> bool {
        let MuteFilter { service, namespace, environment, owner, .. } = &self.filter;
        let pairs = [
            (service, subject.service),
            (namespace, subject.namespace),
            (environment, subject.environment),
            (owner, subject.owner),
        ];
        pairs.into_iter().all(|(pattern, name)| {
            pattern
                .as_deref()
                .is_none_or(|pattern| name.is_some_and(|name| matches_pattern(pattern, name)))
        })
    }

    /// With the present or next period of a recurring rule.
    pub fn to_report_at(&self, now: UnixNanos) -> MuteReport {
        let next_period = (self.scheduled_period(now))
            .map(|period| [period.start.max(self.start), period.end.min(self.end)])
            .filter(|[start, end]| start < end)
            .map(|times| times.map(format_seconds))
            .map(|[start, end]| MutePeriod { start, end });
        MuteReport { next_period, ..self.to_report() }
    }

    pub fn to_report(&self) -> MuteReport {
        let [start, end] = [self.start, self.end].map(format_seconds);
        MuteReport {
            id: self.id.clone(),
            filter: self.filter.clone(),
            start,
            end,
            recurrence: self.recurrence.clone().map(MuteRecurrence::from),
            next_period: None,
            until_worse: self.tolerated_harm.is_some(),
            author: self.author.clone(),
            comment: self.comment.clone(),
            configured: self.is_configured,
            warnings: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const NOW: UnixNanos = UnixNanos::from_seconds(1_800_000_000);

    fn parse(request: Value) -> Result<MuteRule, String> {
        let request = serde_json::from_value(request).map_err(|error| error.to_string())?;
        let rule = MuteRule::new("1".to_owned(), request, NOW);
        rule.and_then(|rule| rule.check_end(NOW).map(|()| rule)).map_err(|error| error.to_string())
    }

    #[test]
    fn a_rule_has_an_end_and_a_filter_without_mistakes() {
        for (request, part) in [
            (json!({"duration": "1h"}), "missing field `filter`"),
            (json!({"filter": {"servce": "a"}, "duration": "1h"}), "unknown field `servce`"),
            (json!({"filter": {"service": ""}, "duration": "1h"}), "it is empty"),
            (
                json!({"filter": {"service": null}, "duration": "1h"}),
                "service: it is empty or null",
            ),
            (json!({"filter": {"owner": " "}, "duration": "1h"}), "owner: it is empty"),
            (json!({"filter": {}, "duration": "1h", "recurrence": null}), "invalid start_time"),
            (json!({"filter": {"incident": "7"}, "duration": "1h"}), "16 hexadecimal digits"),
            (json!({"filter": {}}), "either an end or a duration"),
            (json!({"filter": {}, "duration": "0s"}), "after the start"),
            (json!({"filter": {}, "duration": "400d"}), "next 366 days"),
            (json!({"filter": {}, "start": "2020-01-01", "duration": "1h"}), "next 366 days"),
            (json!({"filter": {}, "end": "soon"}), "invalid end"),
            (json!({"filter": {}, "duration": "1h", "comment": "a\nb"}), "one line"),
        ] {
            let error = parse(request).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
        let rule = parse(json!({"filter": {}, "until_worse": true})).unwrap();
        assert_eq!(rule.end - rule.start, 7 * DAY_SECONDS);
    }

    #[test]
    fn services_take_wildcards_and_operations_do_not() {
        let filter = json!({"service": "batch-*", "operation": "GET /*"});
        let rule = parse(json!({"filter": filter, "duration": "1h"})).unwrap();
        let matches = |service, operation| {
            let (service, operation) = (Some(service), Some(operation));
            rule.matches(&MuteSubject { service, operation, ..MuteSubject::default() })
        };
        assert!(matches("Batch-7", "GET /*"));
        assert!(!matches("Batch-7", "GET /a") && !matches("cart", "GET /*"));
    }

    #[test]
    fn a_recurring_rule_is_bounded_by_its_start_and_end() {
        // `NOW` is at 08:00.
        let recurrence = json!({"start_time": "09:00", "end_time": "10:00"});
        let rule =
            parse(json!({"filter": {}, "duration": "2d", "recurrence": recurrence})).unwrap();
        let time =
            |hour: &u64| UnixNanos::from_seconds(NOW.as_seconds() - DAY_SECONDS + hour * 3_600);
        assert_eq!(Vec::from_iter((0..96).filter(|hour| rule.is_active(time(hour)))), [25, 49]);
        assert_eq!(serde_json::from_value::<MuteRule>(json!(rule)).unwrap(), rule);
        assert!(rule.to_report().describe().starts_with("09:00-10:00 UTC every day until "));
    }

    #[test]
    fn a_recurring_rule_needs_a_period_and_names_the_next() {
        let recurrence = json!({"start_time": "14:00", "end_time": "15:00"});
        let lasting =
            |time| parse(json!({"filter": {}, "duration": time, "recurrence": recurrence}));
        let error = lasting("6h").unwrap_err();
        assert!(error.contains("first period begins at 2027-01-15T14:00:00Z"), "{error}");
        let rule = lasting("1830m").unwrap();
        let next = |hours: u64| {
            let now = NOW.saturating_add(Duration::from_secs(hours * 3_600));
            rule.to_report_at(now).next_period.map(|period| period.start + " " + &period.end)
        };
        assert_eq!(next(0).unwrap(), "2027-01-15T14:00:00Z 2027-01-15T15:00:00Z");
        assert_eq!(next(6), next(0));
        assert_eq!(next(7).unwrap(), "2027-01-16T14:00:00Z 2027-01-16T14:30:00Z");
        assert_eq!(next(31), None);
    }

    #[test]
    fn a_time_without_an_offset_is_in_the_zone_of_the_rule() {
        let zone = "Australia/Sydney";
        let recurrence = json!({"start_time": "22:00", "end_time": "23:00", "time_zone": zone});
        for (start, expected) in [
            ("2027-01-20T22:00:00", "2027-01-20T11:00:00Z"),
            ("2027-01-20T22:00", "2027-01-20T11:00:00Z"),
            ("2027-01-20", "2027-01-19T13:00:00Z"),
            ("2027-01-20T22:00:00Z", "2027-01-20T22:00:00Z"),
            ("2027-01-20T22:00:00+01:00", "2027-01-20T21:00:00Z"),
            ("1800000000", "2027-01-15T08:00:00Z"),
        ] {
            for (key, value) in [("time_zone", json!(zone)), ("recurrence", recurrence.clone())] {
                let rule =
                    parse(json!({"filter": {}, "start": start, "duration": "1d", key: value}));
                assert_eq!(rule.unwrap().to_report().start, expected);
            }
        }
    }

    #[test]
    fn all_fields_of_a_filter_must_match() {
        let filter = json!({"service": "cart", "environment": "<none>"});
        let rule = parse(json!({"filter": filter, "duration": "1h"})).unwrap();
        let matches = |service, environment| {
            rule.matches(&MuteSubject { service, environment, ..MuteSubject::default() })
        };
        assert!(matches(Some("cart"), Some("")));
        assert!(!matches(Some("cart"), Some("prod")) && !matches(None, Some("")));
    }
}

//! The rules by which nobody is notified of some incidents, error groups and SLO alerts.

use std::time::Duration;

use clew_api::ScopeQuery;
use clew_api::mutes::{MuteFilter, MuteReport, MuteRequest};
use clew_api::text::is_control;
use clew_diagnose::HarmLevel;
use clew_model::UnixNanos;
use clew_model::time::{format_rfc3339, parse_duration, parse_timestamp};
use clew_rollup::TEXT_BYTES_MAX;
use serde::{Deserialize, Serialize};

use crate::incident::{Incident, IncidentId};

const DAY_SECONDS: u64 = 86_400;

/// A rule that nobody looks at again would hide an outage some day.
const END_DAYS_MAX: u64 = 366;

/// How long a rule lasts that is only given as "until it gets worse".
const UNTIL_WORSE_DURATION: Duration = Duration::from_secs(7 * DAY_SECONDS);

/// A rule is kept for this long after its end, for incidents that are just recovering.
const GRACE: Duration = Duration::from_secs(3_600);

const COMMENT_BYTES_MAX: usize = 500;

/// An incident has got worse if its harm has grown by this factor.
const WORSE_FACTOR: f64 = 2.0;

/// Harm is measured in so many minutes, and must also have grown by so many standard deviations.
const MEASURED_MINUTES: f64 = 3.0;
const DEVIATIONS_MIN: f64 = 6.0;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MuteRule {
    pub id: String,
    pub filter: MuteFilter,
    /// In seconds since 1970, like `end`.
    pub start: u64,
    pub end: u64,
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

/// Whether harm has grown by `factor`, and by more than chance.
pub(crate) fn has_grown(before: HarmLevel, now: HarmLevel, factor: f64) -> bool {
    let by_chance = 1.0 + DEVIATIONS_MIN / (MEASURED_MINUTES * before.per_minute).max(1.0).sqrt();
    now.per_request > factor.max(by_chance) * before.per_request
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
        if value.is_empty() {
            return Err(MuteError(format!(
                "invalid {name}: it is empty; leave it out to match all"
            )));
        }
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
        let MuteRequest { filter, start, end, duration, until_worse, author, comment } = request;
        let (author, comment) = (author.unwrap_or_default(), comment.unwrap_or_default());
        check_text("author", &author, TEXT_BYTES_MAX)?;
        check_text("comment", &comment, COMMENT_BYTES_MAX)?;
        let time = |name: &str, text: &str| {
            let advice = "use a time such as 2026-01-31T12:00:00Z";
            parse_timestamp(text).map_err(|_| MuteError(format!("invalid {name}: {advice}")))
        };
        let start = start.map_or(Ok(now), |start| time("start", &start))?;
        let until_worse = until_worse == Some(true);
        let end = match (end, duration) {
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
            filter: check_filter(filter)?,
            start,
            end,
            tolerated_harm: until_worse.then(HarmLevel::default),
            author,
            comment,
            is_configured: false,
        })
    }

    /// # Errors
    /// If it is over, or ends too late.
    pub fn check_end(&self, now: UnixNanos) -> Result<(), MuteError> {
        let allowed = now.as_seconds() + 1..=now.as_seconds() + END_DAYS_MAX * DAY_SECONDS;
        let message = || format!("invalid end: it must be within the next {END_DAYS_MAX} days");
        allowed.contains(&self.end).then_some(()).ok_or_else(|| MuteError(message()))
    }

    /// Makes an "until it gets worse" relative to the worst matching incident of the last day.
    pub fn tolerate(&mut self, incidents: &[Incident], now: UnixNanos) {
        let is_recent = |of: &&Incident| {
            of.end.is_none_or(|end| u64::from(end) * 60 + DAY_SECONDS > now.as_seconds())
        };
        let matches = |of: &&Incident| of.subjects().iter().any(|subject| self.matches(subject));
        let harms = incidents.iter().filter(is_recent).filter(matches).map(|of| of.harm);
        let worst = harms.fold(HarmLevel::default(), HarmLevel::max);
        self.tolerated_harm = self.tolerated_harm.and(Some(worst));
    }

    /// When it can no longer apply to anything.
    pub fn expires_at(&self) -> UnixNanos {
        UnixNanos::from_seconds(self.end).saturating_add(GRACE)
    }

    pub fn is_active(&self, now: UnixNanos) -> bool {
        (self.start..self.end).contains(&now.as_seconds())
    }

    pub fn matches(&self, subject: &MuteSubject<'_>) -> bool {
        let MuteFilter { incident, error_group, service, operation, namespace, environment, owner } =
            &self.filter;
        let id = subject.incident.map(|id| id.to_string());
        let pairs = [
            (incident, id.as_deref()),
            (error_group, subject.error_group),
            (service, subject.service),
            (operation, subject.operation),
            (namespace, subject.namespace),
            (environment, subject.environment),
            (owner, subject.owner),
        ];
        pairs.into_iter().all(|(wanted, actual)| {
            wanted.as_deref().is_none_or(|wanted| {
                actual == Some(if wanted == ScopeQuery::NONE { "" } else { wanted })
            })
        })
    }

    /// Whether an incident has got worse than it allows.
    pub fn is_exceeded_by(&self, incident: &Incident) -> bool {
        self.tolerated_harm.is_some_and(|harm| has_grown(harm, incident.harm, WORSE_FACTOR))
    }

    pub fn to_report(&self) -> MuteReport {
        let [start, end] = [self.start, self.end].map(UnixNanos::from_seconds).map(format_rfc3339);
        MuteReport {
            id: self.id.clone(),
            filter: self.filter.clone(),
            start,
            end,
            until_worse: self.tolerated_harm.is_some(),
            author: self.author.clone(),
            comment: self.comment.clone(),
            configured: self.is_configured,
        }
    }
}

impl Incident {
    /// One for each of its environments and error groups.
    pub fn subjects(&self) -> Vec<MuteSubject<'_>> {
        let lead = self.causes.first();
        let subject = |environment, error_group| MuteSubject {
            incident: Some(self.id),
            error_group,
            service: lead.map(|lead| lead.service.as_str()),
            operation: lead.map(|lead| lead.operation.as_str()),
            namespace: lead.map(|lead| lead.scope.namespace.as_str()),
            environment: Some(environment),
            owner: Some(&self.owner),
        };
        match self.error_groups.is_empty() {
            true => self.environments().map(|environment| subject(environment, None)).collect(),
            false => {
                self.error_groups.iter().map(|id| subject(&self.environment, Some(id))).collect()
            }
        }
    }

    /// A rule that mutes it, if there is one for each of its subjects. After the end of a rule, only
    /// another bad minute unmutes it: it takes five minutes to end after a maintenance.
    pub fn find_mute<'a>(&self, rules: &'a [MuteRule], now: UnixNanos) -> Option<&'a MuteRule> {
        let last_bad_second = u64::from(self.bad_until().saturating_sub(1)) * 60;
        let applies = |rule: &&MuteRule| {
            rule.start <= now.as_seconds()
                && now.as_seconds().min(last_bad_second) < rule.end
                && !rule.is_exceeded_by(self)
        };
        let find = |subject: MuteSubject<'_>| {
            let matching = rules.iter().filter(applies).filter(|rule| rule.matches(&subject));
            matching.max_by_key(|rule| rule.end)
        };
        let found: Option<Vec<_>> = self.subjects().into_iter().map(find).collect();
        found?.into_iter().min_by_key(|rule| rule.end)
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

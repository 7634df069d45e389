//! Puts one cause into words: briefly for the verdict, and with all details for its summary.

use clew_api::ScopeLabels;
use clew_api::diagnose::AttributeOwner;
pub(super) use clew_api::figure::format_share as format_percent;
use clew_model::UnixNanos;
use clew_model::time::{DAY_MINUTES, format_rfc3339};
use clew_rollup::Minute;

use super::headline::NAME_CHARS_MAX;
use crate::diagnosis::{Cause, CauseKind, CauseUnit, TrafficLoss, UserEffect, UserImpact};

/// The number of characters of a message or a statement: in a verdict, and in a summary.
const QUOTE_CHARS_MAX: (usize, usize) = (70, 200);

pub(super) fn format_ms(ms: f64) -> String {
    match ms {
        10_000.0.. => format!("{:.0} s", ms / 1000.0),
        1_000.0.. => format!("{:.1} s", ms / 1000.0),
        10.0.. => format!("{ms:.0} ms"),
        _ => format!("{ms:.1} ms"),
    }
}

/// Two counts per minute as rates per second, the unit of all pages.
fn format_rates(before: f64, now: f64) -> String {
    let [before, now] = [before, now].map(|per_minute| match per_minute / 60.0 {
        rate if rate >= 9.95 || rate == 0.0 => format!("{rate:.0}"),
        rate if rate >= 0.995 => format!("{rate:.1}"),
        rate if rate >= 0.0095 => format!("{rate:.2}"),
        _ => "<0.01".to_owned(),
    });
    format!("{before} -> {now} a second")
}

/// The time of day in UTC, after the date unless that is the one of `reference`.
pub(super) fn format_time(minute: Minute, reference: Minute) -> String {
    let (day, time) = (minute / DAY_MINUTES, minute % DAY_MINUTES);
    let time = format!("{:02}:{:02}", time / 60, time % 60);
    match format_rfc3339(UnixNanos::from_seconds(u64::from(minute) * 60)).split_once('T') {
        Some((date, _)) if day != reference / DAY_MINUTES => format!("{date} {time}"),
        _ => time,
    }
}

impl Cause {
    /// The value before and now, such as `12 ms -> 140 ms`.
    pub fn change(&self) -> String {
        let (before, now) = self.each;
        match self.unit {
            CauseUnit::Ms => format!("{} -> {}", format_ms(before), format_ms(now)),
            CauseUnit::Calls => format!("{before:.1} -> {now:.1} calls"),
            CauseUnit::Tokens => format!("{before:.0} -> {now:.0} tokens"),
            CauseUnit::PerMinute => format_rates(before, now),
            CauseUnit::Share | CauseUnit::Rate => {
                format!("{} -> {}", format_percent(before), format_percent(now))
            }
        }
    }

    /// What happened with all that is known about it, without a full stop.
    pub fn sentence(&self) -> String {
        let what = self.wording(&self.failure_clause(QUOTE_CHARS_MAX.1)).long;
        let (start, query) = (self.minutes.start, self.statement_clause(QUOTE_CHARS_MAX.1));
        let period = match self.is_over {
            true => self.period_clause(start),
            false => {
                format!(" since {} UTC", format_time(start, self.minutes.end.saturating_sub(1)))
            }
        };
        let advice = self.advice().map(|place| format!(": look at {place}")).unwrap_or_default();
        let (evidence, context) = (self.evidence_clause(), self.context_clause());
        let (release, effect) = (self.release_clause(), self.effect_clause());
        format!("{what}{query}{period}{evidence}{context}{advice}{release}{effect}")
    }

    /// What happened around it, and may be the reason.
    fn context_clause(&self) -> String {
        let load = self.load.map(|(before, now)| {
            let growth = match now / before {
                1.8..2.5 => "doubled".to_owned(),
                2.5..3.5 => "tripled".to_owned(),
                factor => format!("grew {factor:.1}-fold"),
            };
            format!(", while its traffic {growth} ({})", format_rates(before, now))
        });
        let host = self.found.shared_host.as_ref().map(|(host, services)| {
            format!(", as one of {services} services that got slower on host {host}")
        });
        load.into_iter().chain(host).collect()
    }

    /// What happened, with the details that tell most.
    pub(super) fn brief(&self) -> String {
        let what = self.wording(&self.failure_clause(QUOTE_CHARS_MAX.0)).long;
        // A shift on other spans may explain why calls are made, and rarely anything else.
        let is_circumstantial =
            self.kind != CauseKind::MoreCalls
                && self.found.only.first().is_some_and(|only| {
                    only.on == AttributeOwner::Trace && only.frequency.is_some()
                });
        let attribute = Some(self.attribute_clause())
            .filter(|clause| clause.len() <= QUOTE_CHARS_MAX.0 && !is_circumstantial)
            .unwrap_or_default();
        let object = self.subject_clause(NAME_CHARS_MAX);
        let detail = match &self.release {
            Some(release) if release.is_rollback => {
                format!("{object} after the rollback to {}", release.version)
            }
            Some(release) => format!("{object} after release {}", release.version),
            // A statement has its table.
            None if self.kind == CauseKind::Call && !self.found.statement.is_empty() => {
                self.statement_clause(QUOTE_CHARS_MAX.0) + &attribute
            }
            None => object + &attribute,
        };
        what + &detail + &self.context_clause()
    }

    /// When it happened, if it is over.
    pub(super) fn period_clause(&self, today: Minute) -> String {
        let (start, end) = (self.minutes.start, self.minutes.end);
        match self.is_over {
            true => {
                format!(" from {} to {} UTC", format_time(start, today), format_time(end, start))
            }
            false => String::new(),
        }
    }

    /// The service and the caller, with their namespaces if their names alone would mislead.
    pub(super) fn labels(&self) -> [String; 2] {
        [(&self.service, self.ambiguous.first()), (&self.caller, self.ambiguous.last())].map(
            |(name, identity)| match identity.filter(|of| self.shows_namespaces && of.name == *name)
            {
                Some(identity) => ScopeLabels::new(&identity.namespace, "").qualify(name),
                None => name.to_string(),
            },
        )
    }

    /// What users notice and the cause's own figure does not say, in ever fewer words. Each begins with
    /// a semicolon.
    pub(super) fn impact_clauses(&self, name: impl Fn(&str) -> String) -> Vec<String> {
        let Some(UserImpact { service, operation, share, effect, .. }) = &self.impact else {
            return Vec::new();
        };
        let share = format_percent(self.found.figures.harmed_share().unwrap_or(*share));
        let requests = match &**operation {
            "" => format!("the requests to {}", name(&service.name)),
            operation => format!("{} requests", name(operation)),
        };
        let (verb, comparison) = match *effect {
            UserEffect::Slow { usual_ms, ms, .. } => (
                format!("{} {}", self.tense("take", "took"), format_ms(ms)),
                format!(" instead of {}", format_ms(usual_ms)),
            ),
            effect => (self.failure_verb(effect == UserEffect::Rejected), String::new()),
        };
        // Without the name of an endpoint, its share would seem to be that of all requests.
        let unnamed = if operation.is_empty() { format!("{share} of") } else { "some".to_owned() };
        vec![
            format!("; {share} of {requests} {verb}{comparison}"),
            format!("; {share} of {requests} {verb}"),
            format!("; {unnamed} requests {verb}"),
        ]
    }

    /// A service that has stopped, unless the wording begins with it, and what users notice.
    pub(super) fn effect_clause(&self) -> String {
        let stopped = self.stopped.as_ref().filter(|_| !self.has_stopped_itself());
        let has_stopped = self.tense("has stopped", "stopped");
        let stopped = stopped.map(|service| format!("; {service} {has_stopped} serving requests"));
        stopped.into_iter().chain(self.impact_clauses(str::to_owned).into_iter().next()).collect()
    }

    /// How long a typical affected visit or call takes.
    pub(super) fn slow_ms(&self) -> f64 {
        let of_sums = self.slow_tail.map_or(self.each.1, |tail| tail.ms);
        self.found.timeout_ms.unwrap_or(of_sums)
    }

    /// Where to look for the reason, if the evidence points somewhere and has not named it already.
    /// Time before a call points nowhere: it may go to a pool, a lock or a computation.
    pub(crate) fn advice(&self) -> Option<&'static str> {
        match self.kind {
            _ if self.found.slow_span.is_some() => None,
            CauseKind::Call if self.found.waits_for_server => Some("its workers or its event loop"),
            CauseKind::Traffic if self.loss == TrafficLoss::SpansMissing => {
                Some("its exporter and the collector")
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_per_second() {
        assert_eq!(format_rates(1_200.0, 90.0), "20 -> 1.5 a second");
        assert_eq!(format_rates(6.0, 0.0), "0.10 -> 0 a second");
        assert_eq!(format_rates(30.0, 0.2), "0.50 -> <0.01 a second");
    }
}

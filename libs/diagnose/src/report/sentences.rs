//! Puts one cause into words: briefly for the verdict, and with all details for its summary.

use clew_api::ScopeLabels;
use clew_model::UnixNanos;
use clew_model::time::{DAY_MINUTES, format_rfc3339};
use clew_rollup::Minute;

use crate::diagnosis::{Cause, CauseKind, CauseUnit, SlowTail, TrafficLoss};
use crate::evidence::AttributeOwner;

/// A service is said not to answer if this share of the calls gets no answer.
const SILENT_SHARE_MIN: f64 = 0.6;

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

pub(super) fn format_percent(share: f64) -> String {
    let percent = share * 100.0;
    if percent >= 10.0 || percent == 0.0 {
        format!("{percent:.0} %")
    } else {
        format!("{percent:.1} %")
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
            CauseUnit::PerMinute => format_rates(before, now),
            CauseUnit::Share | CauseUnit::Rate => {
                format!("{} -> {}", format_percent(before), format_percent(now))
            }
        }
    }

    /// What happened with all that is known about it, without a full stop.
    pub fn sentence(&self) -> String {
        let what = self.statement(self.failure_clause(QUOTE_CHARS_MAX.1));
        let (start, query) = (self.minutes.start, self.statement_clause(QUOTE_CHARS_MAX.1));
        let period = match self.is_over {
            true => self.period_clause(start),
            false => {
                format!(" since {} UTC", format_time(start, self.minutes.end.saturating_sub(1)))
            }
        };
        let advice = self.advice().map(|place| format!(": look at {place}")).unwrap_or_default();
        let (evidence, context) = (self.evidence_clause(), self.context_clause());
        format!("{what}{query}{period}{evidence}{context}{advice}{}", self.release_clause())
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
        let what = self.statement(self.failure_clause(QUOTE_CHARS_MAX.0));
        // A shift on other spans may explain why calls are made, and rarely anything else.
        let is_circumstantial =
            self.kind != CauseKind::MoreCalls
                && self.found.only.first().is_some_and(|only| {
                    only.on == AttributeOwner::Trace && only.frequency.is_some()
                });
        let detail = match &self.release {
            Some(release) if release.is_rollback => {
                format!(" after the rollback to {}", release.version)
            }
            Some(release) => format!(" after release {}", release.version),
            None if self.kind == CauseKind::Call && !self.found.statement.is_empty() => {
                self.statement_clause(QUOTE_CHARS_MAX.0)
            }
            None => Some(self.attribute_clause())
                .filter(|clause| clause.len() <= QUOTE_CHARS_MAX.0 && !is_circumstantial)
                .unwrap_or_default(),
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

    /// Who does what. `failure` says how spans fail.
    pub(super) fn statement(&self, failure: String) -> String {
        let Cause { operation, callee, queue, found, .. } = self;
        let tense =
            |present: &'static str, past: &'static str| if self.is_over { past } else { present };
        let [service, caller] = self.labels();
        let change = match self.slow_tail {
            Some(SlowTail { share, ms }) => {
                let (share, take) = (format_percent(share), tense("take", "took"));
                format!("{share} of the calls {take} {}", format_ms(ms))
            }
            None => match (self.kind, self.unit) {
                (CauseKind::Queue, CauseUnit::Ms) => format!("lag {} at worst", self.change()),
                (_, CauseUnit::Ms) => {
                    format!("mean {}{}", self.change(), self.measured_part(str::to_owned))
                }
                _ => self.change(),
            },
        };
        let (wait, waits, take) =
            (tense("wait", "waited"), tense("waits", "waited"), tense("take", "took"));
        let (fail, fails, gets) =
            (tense("fail", "failed"), tense("fails", "failed"), tense("gets", "got"));
        // Such as a TLS handshake, which is not the server's answer.
        let is_in_set_up = found.slow_span.as_ref().is_some_and(|span| span != operation);
        match self.kind {
            CauseKind::OwnTime if !callee.is_empty() => {
                format!(
                    "{service} {waits} or {} longer before its call to {callee}",
                    tense("computes", "computed")
                )
            }
            CauseKind::OwnTime => format!("{service} itself {} slower", tense("got", "was")),
            CauseKind::Wait if found.slow_span.is_some() => {
                format!("{service} {waits} for its pool of connections to {callee}")
            }
            CauseKind::Wait => format!("{service} {waits} before its calls to {callee}"),
            CauseKind::Call if found.is_unanswered && !caller.is_empty() => {
                let (hang, time) = (tense("hang", "hung"), format_ms(self.slow_ms()));
                format!("calls from {caller} to {service} {hang} for {time} without an answer")
            }
            CauseKind::Call if self.is_server_unknown => {
                format!("the {operation} calls of {service} {take} longer")
            }
            CauseKind::Call if caller.is_empty() => {
                format!("calls to and from {service} {take} longer on the way")
            }
            CauseKind::Call if found.waits_for_server => {
                format!(
                    "requests {wait} before {service} {} on them ({change})",
                    tense("starts", "started")
                )
            }
            CauseKind::Call if !self.is_traced && !is_in_set_up => {
                format!(
                    "{service} {} {caller} more slowly ({change})",
                    tense("answers", "answered")
                )
            }
            CauseKind::Call => format!("calls from {caller} to {service} {take} longer on the way"),
            CauseKind::MoreCalls => {
                let request = self.endpoint.as_ref().map_or("request", |of| &of.operation);
                format!(
                    "{caller} {} {service} more often for each {request} ({change})",
                    tense("calls", "called")
                )
            }
            CauseKind::Mix => format!(
                "{operation} {} up a larger share of the requests ({change})",
                tense("makes", "made")
            ),
            CauseKind::Queue => {
                let queue = match &self.other_queues[..] {
                    _ if queue.is_empty() => "a queue".to_owned(),
                    [] => format!("queue {queue}"),
                    [other] => format!("queues {queue} and {other}"),
                    [second, others @ ..] => {
                        format!("queues {queue}, {second} and {} more", others.len())
                    }
                };
                let state = match self.unit {
                    CauseUnit::PerMinute if self.each.1 == 0.0 => {
                        tense(", which has stopped consuming", ", which had stopped consuming")
                    }
                    CauseUnit::PerMinute => {
                        tense(", which consumes fewer than are sent", ", which fell behind")
                    }
                    _ => "",
                };
                format!("messages {wait} in {queue} for consumer {service}{state} ({change})")
            }
            CauseKind::Traffic if self.loss == TrafficLoss::SpansMissing => {
                let (are, succeed) = (tense("are", "were"), tense("succeed", "succeeded"));
                format!(
                    "spans of {service} {are} missing ({change}), although calls to it {succeed}"
                )
            }
            CauseKind::Traffic if self.loss == TrafficLoss::IdleEndpoint => {
                format!(
                    "{operation} of {service} {} its users ({change})",
                    tense("has lost", "lost")
                )
            }
            CauseKind::Traffic if self.each.1 == 0.0 => {
                let state = match self.loss {
                    TrafficLoss::Refused => {
                        tense("has vanished: calls to it fail", "was gone: calls to it failed")
                    }
                    TrafficLoss::NotCalled => tense("is no longer called", "was not called"),
                    _ => tense("reports no requests", "reported no requests"),
                };
                format!("{service} {state} ({change})")
            }
            CauseKind::Traffic if caller.is_empty() => {
                format!("{service} {gets} fewer requests ({change})")
            }
            CauseKind::Traffic => {
                format!("{service} {gets} fewer requests from {caller} ({change})")
            }
            CauseKind::Error if !callee.is_empty() => {
                format!("{service} {fails} in its pool of connections to {callee}{failure}")
            }
            CauseKind::Error if self.is_server_unknown => {
                format!("the {operation} calls of {service} {fail}{failure}")
            }
            CauseKind::Error if found.is_unanswered && self.site_share < SILENT_SHARE_MIN => {
                let (get, share) = (tense("get", "got"), format_percent(self.site_share));
                format!(
                    "{share} of the calls from {caller} to {service} {get} no answer, and {fail}{failure}"
                )
            }
            CauseKind::Error if found.is_unanswered => {
                format!(
                    "{service} {} not answer {caller}, whose calls {fail}{failure}",
                    tense("does", "did")
                )
            }
            CauseKind::Error if !caller.is_empty() => {
                format!("calls to {service} from {caller} {fail}{failure}")
            }
            CauseKind::Error if self.is_rejection => {
                let requests = if operation.is_empty() { "requests" } else { operation };
                format!("{service} {} {requests}{failure} ({change})", tense("rejects", "rejected"))
            }
            CauseKind::Error if operation.is_empty() => format!("{service} {fails}{failure}"),
            CauseKind::Error => format!("{service} {fails} in {operation}{failure}"),
        }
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

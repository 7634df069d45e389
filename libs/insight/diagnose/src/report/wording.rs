//! The one table of what each kind of cause is called: briefly in a headline, and at length in a
//! verdict or a summary.

use super::abbreviation::abbreviate_name;
use super::headline::NAME_CHARS_MAX;
use super::sentences::{format_ms, format_percent};
use crate::diagnosis::{Cause, CauseKind, CauseUnit, SlowTail, TrafficLoss};
use crate::thresholds::JITTER_MS;

/// A service is said not to answer if this share of the calls gets no answer.
const SILENT_SHARE_MIN: f64 = 0.6;

/// Who does what.
pub(super) struct CauseWording {
    /// With abbreviated names. For failures, a headline prefers to say which requests fail, and why.
    pub(super) short: String,
    pub(super) long: String,
}

pub(super) fn short_name(name: &str) -> String {
    abbreviate_name(name, NAME_CHARS_MAX)
}

impl Cause {
    pub(super) const fn tense(&self, present: &'static str, past: &'static str) -> &'static str {
        if self.is_over { past } else { present }
    }

    /// The visits or calls that it is about, with abbreviated names.
    pub(super) fn calls_phrase(&self) -> String {
        let [service, caller] = self.labels().map(|label| short_name(&label));
        match &*caller {
            _ if self.is_server_unknown => {
                format!("{} calls of {service}", short_name(&self.operation))
            }
            "" if self.kind == CauseKind::Call => format!("calls to and from {service}"),
            "" => format!("requests to {service}"),
            caller => format!("calls from {caller} to {service}"),
        }
    }

    /// Says which visits or calls the figure of a delay is about, unless it holds for all of them.
    fn measured_part(&self, name: impl Fn(&str) -> String) -> String {
        let endpoint = self.endpoint.as_ref().map(|of| &of.operation);
        let operation = Some(&self.operation).filter(|own| {
            self.is_diluted && !own.is_empty() && !self.is_server_unknown && Some(*own) != endpoint
        });
        let operation = operation.map(|operation| format!(" in {}", name(operation)));
        operation.into_iter().chain(endpoint.map(|of| format!(" for {}", name(of)))).collect()
    }

    /// The figure as a long wording has it in brackets.
    fn measured_change(&self) -> String {
        match (self.slow_tail, self.kind, self.unit) {
            (Some(SlowTail { share, ms }), ..) => {
                let (share, take) = (format_percent(share), self.tense("take", "took"));
                format!("{share} of the calls {take} {}", format_ms(ms))
            }
            (_, CauseKind::Queue, CauseUnit::Ms) => format!("lag {} at worst", self.change()),
            (.., CauseUnit::Ms) => {
                format!("mean {}{}", self.change(), self.measured_part(str::to_owned))
            }
            _ => self.change(),
        }
    }

    /// The queues in which messages wait: briefly, and at length.
    fn queue_phrases(&self) -> (String, String) {
        let queue = &self.queue;
        match &self.other_queues[..] {
            _ if queue.is_empty() => ("its queue".to_owned(), "a queue".to_owned()),
            [] => (short_name(queue), format!("queue {queue}")),
            [other] => (
                format!("{} and {}", short_name(queue), short_name(other)),
                format!("queues {queue} and {other}"),
            ),
            [second, others @ ..] => (
                format!("{} queues", 2 + others.len()),
                format!("queues {queue}, {second} and {} more", others.len()),
            ),
        }
    }

    /// `failure` says how spans fail.
    pub(super) fn wording(&self, failure: &str) -> CauseWording {
        let Cause { operation, callee, found, .. } = self;
        let tense = |present, past| self.tense(present, past);
        let [service, caller] = self.labels();
        let [name, caller_name] = [&service, &caller].map(|label| short_name(label));
        let (calls, part) = (self.calls_phrase(), self.measured_part(short_name));
        let ((before, now), change) = (self.each, self.measured_change());
        let added = format_ms((now - before).max(0.0));
        let (is, take, gets) = (tense("is", "was"), tense("take", "took"), tense("gets", "got"));
        let (wait, waits) = (tense("wait", "waited"), tense("waits", "waited"));
        let (fail, fails) = (tense("fail", "failed"), tense("fails", "failed"));
        // A mean says little if a few have all of the delay, or if outliers in the baseline cancel it out.
        let delay = |by_mean: String| match self.slow_tail {
            Some(tail) => {
                let share = format_percent(tail.share);
                format!("{share} of the {calls} {take} {}", format_ms(self.slow_ms()))
            }
            None if now - before < JITTER_MS => format!("some {calls} {take} longer"),
            None => by_mean,
        };
        let slow_calls = || delay(format!("{calls} {take} {added} longer{part}"));
        let failing =
            |long: String| (format!("{calls} {}", self.failure_verb(self.is_rejection)), long);
        // Such as a TLS handshake, which is not the server's answer.
        let is_in_set_up = found.slow_span.as_ref().is_some_and(|span| span != operation);
        let (short, long) = match self.kind {
            CauseKind::OwnTime => (
                delay(format!("{name} {is} {added} slower{part}")),
                match &**callee {
                    "" => format!("{service} itself {} slower", tense("got", "was")),
                    _ => format!(
                        "{service} {waits} or {} longer before its call to {callee}",
                        tense("computes", "computed")
                    ),
                },
            ),
            CauseKind::Wait => (
                format!(
                    "{name} {waits} {added} longer before its calls to {}{part}",
                    short_name(callee)
                ),
                match found.slow_span {
                    Some(_) => format!("{service} {waits} for its pool of connections to {callee}"),
                    None => format!("{service} {waits} before its calls to {callee}"),
                },
            ),
            CauseKind::Call if found.is_unanswered && !caller.is_empty() => {
                let hang = format!("{} for {}", tense("hang", "hung"), format_ms(self.slow_ms()));
                (
                    format!("{calls} {hang}"),
                    format!("calls from {caller} to {service} {hang} without an answer"),
                )
            }
            CauseKind::Call if self.is_server_unknown => {
                (slow_calls(), format!("the {operation} calls of {service} {take} longer"))
            }
            CauseKind::Call if caller.is_empty() => {
                (slow_calls(), format!("calls to and from {service} {take} longer on the way"))
            }
            CauseKind::Call if found.waits_for_server => (
                delay(format!("requests {wait} {added} longer for {name} to start{part}")),
                format!(
                    "requests {wait} before {service} {} on them ({change})",
                    tense("starts", "started")
                ),
            ),
            CauseKind::Call if !self.is_traced && !is_in_set_up => {
                let answers = tense("answers", "answered");
                (slow_calls(), format!("{service} {answers} {caller} more slowly ({change})"))
            }
            CauseKind::Call => {
                (slow_calls(), format!("calls from {caller} to {service} {take} longer on the way"))
            }
            CauseKind::MoreCalls => {
                let request = self.endpoint.as_ref().map_or("request", |of| &of.operation);
                let calls = tense("calls", "called");
                (
                    format!(
                        "{caller_name} {calls} {name} {now:.1} times per {}, up from {before:.1}",
                        short_name(request)
                    ),
                    format!("{caller} {calls} {service} more often for each {request} ({change})"),
                )
            }
            CauseKind::MoreTokens => {
                let uses = format!(
                    "{} {:.1} times the tokens per request",
                    tense("uses", "used"),
                    now / before
                );
                (format!("{name} {uses}"), format!("{service} {uses} ({change})"))
            }
            CauseKind::Mix => {
                let ([from, to], makes) =
                    ([before, now].map(format_percent), tense("makes", "made"));
                (
                    format!("{} {is} {to} of the requests, up from {from}", short_name(operation)),
                    format!("{operation} {makes} up a larger share of the requests ({change})"),
                )
            }
            CauseKind::Queue => {
                let (queue, queues) = self.queue_phrases();
                let (short, state) = match self.unit {
                    CauseUnit::Ms => (format!("{is} {} behind on", format_ms(now)), ""),
                    _ if now == 0.0 => (
                        format!("{} consuming", tense("has stopped", "stopped")),
                        tense(", which has stopped consuming", ", which had stopped consuming"),
                    ),
                    _ => (
                        format!("{} behind on", tense("falls", "fell")),
                        tense(", which consumes fewer than are sent", ", which fell behind"),
                    ),
                };
                (
                    format!("{name} {short} {queue}"),
                    format!("messages {wait} in {queues} for consumer {service}{state} ({change})"),
                )
            }
            CauseKind::Traffic if self.loss == TrafficLoss::SpansMissing => {
                let (are, succeed) = (tense("are", "were"), tense("succeed", "succeeded"));
                (
                    format!("{name} {}, but its spans {are} missing", tense("works", "worked")),
                    format!(
                        "spans of {service} {are} missing ({change}), although calls to it {succeed}"
                    ),
                )
            }
            CauseKind::Traffic if self.loss == TrafficLoss::IdleEndpoint => {
                let (few, lost) =
                    (if now > 0.0 { "almost no" } else { "no" }, tense("has lost", "lost"));
                (
                    format!("{name} {gets} {few} requests to {}", short_name(operation)),
                    format!("{operation} of {service} {lost} its users ({change})"),
                )
            }
            CauseKind::Traffic if now > 0.0 => {
                let from =
                    if caller.is_empty() { String::new() } else { format!(" from {caller}") };
                (
                    format!("{name} {gets} {} fewer requests", format_percent(1.0 - now / before)),
                    format!("{service} {gets} fewer requests{from} ({change})"),
                )
            }
            CauseKind::Traffic => {
                let (short, long) = match self.loss {
                    TrafficLoss::Refused => (
                        tense("is down", "was down"),
                        tense("has vanished: calls to it fail", "was gone: calls to it failed"),
                    ),
                    TrafficLoss::NotCalled => {
                        [tense("is no longer called", "was not called"); 2].into()
                    }
                    _ => [tense("reports no requests", "reported no requests"); 2].into(),
                };
                (format!("{name} {short}"), format!("{service} {long} ({change})"))
            }
            CauseKind::Error if self.rule.is_some() => {
                let requests = if operation.is_empty() { "its" } else { operation };
                let misses = self.failure_verb(false);
                failing(format!("in {service}, {requests} requests {misses}{failure} ({change})"))
            }
            CauseKind::Error if self.has_stopped_itself() => {
                let stopped = tense("has stopped", "stopped");
                let from =
                    if caller.is_empty() { String::new() } else { format!(" from {caller}") };
                (
                    format!("{name} {stopped}"),
                    format!("{service} {stopped}: calls to it{from} {fail}{failure}"),
                )
            }
            CauseKind::Error if !callee.is_empty() => failing(format!(
                "{service} {fails} in its pool of connections to {callee}{failure}"
            )),
            CauseKind::Error if self.is_server_unknown => {
                failing(format!("the {operation} calls of {service} {fail}{failure}"))
            }
            CauseKind::Error if found.is_unanswered && self.site_share < SILENT_SHARE_MIN => {
                let (get, share) = (tense("get", "got"), format_percent(self.site_share));
                failing(format!(
                    "{share} of the calls from {caller} to {service} {get} no answer, and {fail}{failure}"
                ))
            }
            CauseKind::Error if found.is_unanswered => failing(format!(
                "{service} {} not answer {caller}, whose calls {fail}{failure}",
                tense("does", "did")
            )),
            CauseKind::Error if !caller.is_empty() => {
                failing(format!("calls to {service} from {caller} {fail}{failure}"))
            }
            CauseKind::Error if self.is_rejection => {
                let requests = if operation.is_empty() { "requests" } else { operation };
                let rejects = tense("rejects", "rejected");
                failing(format!("{service} {rejects} {requests}{failure} ({change})"))
            }
            CauseKind::Error if operation.is_empty() => {
                failing(format!("{service} {fails}{failure}"))
            }
            CauseKind::Error => failing(format!("{service} {fails} in {operation}{failure}")),
        };
        CauseWording { short, long }
    }

    /// What happens to its requests or calls, such as `are rejected`.
    pub(super) fn failure_verb(&self, is_rejected: bool) -> String {
        match &self.rule {
            Some(rule) => {
                format!("{} the SLO {}", self.tense("miss", "missed"), short_name(&rule.slo))
            }
            None if is_rejected => self.tense("are rejected", "were rejected").to_owned(),
            None => self.tense("fail", "failed").to_owned(),
        }
    }

    pub(super) fn has_stopped_itself(&self) -> bool {
        self.kind == CauseKind::Error && self.stopped.as_ref() == Some(&self.service)
    }
}

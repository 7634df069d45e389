//! Says a cause as an engineer would, in a few words.

use clew_model::semconv::message_headline;

use super::abbreviation::{abbreviate_message, abbreviate_name};
use super::evidence::{class_name, shorten};
use super::sentences::{format_ms, format_percent};
use crate::diagnosis::{
    AffectedRequests, Cause, CauseKind, CauseUnit, EndpointName, RequestMetric, TrafficLoss,
};
use crate::evidence::AttributeOwner;
use crate::thresholds::JITTER_MS;

/// The failure rate of an endpoint is only quoted if it has grown by this factor.
const ENDPOINT_FAILURE_GROWTH_MIN: f64 = 4.0;

/// Maximum number of characters in a headline.
const HEADLINE_CHARS_MAX: usize = 100;

/// A longer name is cut, so that there is room for what happened to it.
const NAME_CHARS_MAX: usize = 36;

/// The first of some wordings that is short enough, or else the start of the last.
pub(super) fn fit(wordings: impl IntoIterator<Item = String>) -> String {
    let mut last = String::new();
    for wording in wordings {
        if wording.chars().count() <= HEADLINE_CHARS_MAX {
            return wording;
        }
        last = wording;
    }
    shorten(&last, HEADLINE_CHARS_MAX - "...".len())
}

/// A verdict that has no headline of its own, cut to the length of one.
pub fn headline_of(verdict: &str) -> String {
    fit([verdict, verdict.split(';').next().unwrap_or_default()].map(str::to_owned))
}

impl Cause {
    /// What happened in at most 100 characters, without a full stop.
    pub fn headline(&self) -> String {
        let (period, detail) = (self.period_clause(self.minutes.start), self.headline_detail());
        let subjects = self.headline_subjects();
        let dated = subjects.iter().flat_map(|subject| {
            [format!("{subject}{detail}{period}"), format!("{subject}{period}")]
        });
        fit(dated.chain(subjects.iter().cloned()))
    }

    /// The release, the load or the value that goes with it.
    fn headline_detail(&self) -> String {
        let since = if self.is_over { "after" } else { "since" };
        // The figure of a delay is a mean over all requests, also those without the value.
        let mostly =
            if self.unit == CauseUnit::Ms && self.slow_tail.is_none() { ", mostly" } else { "" };
        let own = self.found.only.first().filter(|only| {
            only.on != AttributeOwner::Trace
                && !self.found.combination
                && *only.value != *self.service
                && self.kind != CauseKind::Traffic
                && self.found.only.iter().filter(|of| of.attribute == only.attribute).count() == 1
        });
        match (&self.release, &self.found.shared_host, own, self.load) {
            (Some(release), ..) if release.is_rollback => {
                format!(" {since} the rollback to {}", release.version)
            }
            (Some(release), ..) => format!(" {since} release {}", release.version),
            (_, Some((host, _)), ..) => format!(", like others on host {host}"),
            (.., Some(only), _) if only.noun().is_some() => {
                format!("{mostly} on {}", only.phrase())
            }
            (.., Some((before, now))) => format!(" under {:.1} times the traffic", now / before),
            (.., Some(only), _) if self.found.statement.is_empty() => {
                format!("{mostly} for {}", only.phrase())
            }
            _ => String::new(),
        }
    }

    /// Says which visits or calls the figure of a delay is about, unless it holds for all of them.
    pub(super) fn measured_part(&self, name: impl Fn(&str) -> String) -> String {
        let endpoint = self.endpoint.as_ref().map(|of| &of.operation);
        let operation = Some(&self.operation).filter(|own| {
            self.is_diluted && !own.is_empty() && !self.is_server_unknown && Some(*own) != endpoint
        });
        let operation = operation.map(|operation| format!(" in {}", name(operation)));
        operation.into_iter().chain(endpoint.map(|of| format!(" for {}", name(of)))).collect()
    }

    /// Who does what, the most telling wording first.
    fn headline_subjects(&self) -> Vec<String> {
        let name = |name: &str| abbreviate_name(name, NAME_CHARS_MAX);
        let [service, caller] = self.labels().map(|label| name(&label));
        let tense =
            |present: &'static str, past: &'static str| if self.is_over { past } else { present };
        let (is, take, (before, now)) = (tense("is", "was"), tense("take", "took"), self.each);
        let (added, slow) = (format_ms((now - before).max(0.0)), format_ms(self.slow_ms()));
        let calls = match &*caller {
            _ if self.is_server_unknown => format!("{} calls of {service}", name(&self.operation)),
            "" if self.kind == CauseKind::Call => format!("calls to and from {service}"),
            "" => format!("requests to {service}"),
            caller => format!("calls from {caller} to {service}"),
        };
        let endpoint = self.endpoint.as_ref().map(|of| name(&of.operation));
        let part = self.measured_part(name);
        let wording = match (self.kind, self.slow_tail) {
            (CauseKind::Error, _) => return self.failure_subjects(&service, &calls),
            (CauseKind::Call, _) if self.found.is_unanswered => {
                format!("{calls} {} for {slow}", tense("hang", "hung"))
            }
            (CauseKind::Wait, _) => {
                format!(
                    "{service} {} {added} longer before its calls to {}{part}",
                    tense("waits", "waited"),
                    name(&self.callee)
                )
            }
            (CauseKind::OwnTime | CauseKind::Call, Some(tail)) => {
                format!("{} of the {calls} {take} {slow}", format_percent(tail.share))
            }
            // Outliers in the baseline may cancel out the growth of the mean.
            (CauseKind::OwnTime | CauseKind::Call, None) if now - before < JITTER_MS => {
                format!("some {calls} {take} longer")
            }
            (CauseKind::OwnTime, _) => format!("{service} {is} {added} slower{part}"),
            (CauseKind::Call, _) if self.found.waits_for_server => {
                format!(
                    "requests {} {added} longer for {service} to start{part}",
                    tense("wait", "waited")
                )
            }
            (CauseKind::Call, _) => format!("{calls} {take} {added} longer{part}"),
            (CauseKind::MoreCalls, _) => {
                let request = endpoint.unwrap_or_else(|| "request".to_owned());
                format!(
                    "{caller} {} {service} {now:.1} times per {request}, up from {before:.1}",
                    tense("calls", "called")
                )
            }
            (CauseKind::Mix, _) => {
                let [from, to] = [before, now].map(format_percent);
                format!("{} {is} {to} of the requests, up from {from}", name(&self.operation))
            }
            (CauseKind::Queue, _) => {
                let queue = match &self.other_queues[..] {
                    _ if self.queue.is_empty() => "its queue".to_owned(),
                    [] => name(&self.queue),
                    [other] => format!("{} and {}", name(&self.queue), name(other)),
                    others => format!("{} queues", 1 + others.len()),
                };
                match self.unit {
                    CauseUnit::Ms => format!("{service} {is} {} behind on {queue}", format_ms(now)),
                    _ if now == 0.0 => {
                        format!("{service} {} consuming {queue}", tense("has stopped", "stopped"))
                    }
                    _ => format!("{service} {} behind on {queue}", tense("falls", "fell")),
                }
            }
            (CauseKind::Traffic, _) => match self.loss {
                TrafficLoss::SpansMissing => {
                    format!(
                        "{service} {}, but its spans {} missing",
                        tense("works", "worked"),
                        tense("are", "were")
                    )
                }
                TrafficLoss::IdleEndpoint => {
                    let few = if now > 0.0 { "almost no" } else { "no" };
                    format!(
                        "{service} {} {few} requests to {}",
                        tense("gets", "got"),
                        name(&self.operation)
                    )
                }
                _ if now > 0.0 => {
                    let fewer = format_percent(1.0 - now / before);
                    format!("{service} {} {fewer} fewer requests", tense("gets", "got"))
                }
                TrafficLoss::Refused => format!("{service} {is} down"),
                TrafficLoss::NotCalled => {
                    format!("{service} {}", tense("is no longer called", "was not called"))
                }
                TrafficLoss::Unexplained => {
                    format!("{service} {} no requests", tense("reports", "reported"))
                }
            },
        };
        vec![wording]
    }

    fn failure_subjects(&self, service: &str, calls: &str) -> Vec<String> {
        let verb = |is_rejected: bool| match (is_rejected, self.is_over) {
            (true, true) => "were rejected",
            (true, false) => "are rejected",
            (false, true) => "failed",
            (false, false) => "fail",
        };
        let (found, fail) = (&self.found, verb(self.is_rejection));
        let (exception, message) = match &found.root_cause {
            Some((class, message)) => (class, message),
            None if found.message.is_empty() => (&found.exception, &found.status),
            None => (&found.exception, &found.message),
        };
        let name = match (found.timeout_ms, class_name(exception)) {
            (Some(ms), _) if found.root_cause.is_none() => {
                format!("timeout after {}", format_ms(ms))
            }
            (_, "") => found.code.clone(),
            _ if found.is_unanswered && !found.code.is_empty() => found.code.clone(),
            (_, class) => shorten(class, NAME_CHARS_MAX),
        };
        let message = Some(message_headline(message)).filter(|text| !name.contains(text.as_str()));
        let quoted =
            message.map(|text| format!("\"{}\"", abbreviate_message(&text, NAME_CHARS_MAX)));
        let reasons = match &quoted {
            Some(quoted) if name.is_empty() => vec![quoted.clone()],
            Some(quoted) => vec![format!("{name} {quoted}"), name],
            None => Vec::from_iter(Some(name).filter(|name| !name.is_empty())),
        };
        // An endpoint's usual failures are not those of this cause, and neither are those with
        // another reason.
        let has_reason = |of: &AffectedRequests| {
            let is_same =
                |seen: &EndpointName| seen.service == of.service && seen.operation == of.operation;
            found.failed_endpoints.is_empty() || found.failed_endpoints.iter().any(is_same)
        };
        let endpoint = self.extent.endpoints.iter().find(|of| has_reason(of)).filter(|of| {
            of.figure.unit() == CauseUnit::Rate && of.now >= ENDPOINT_FAILURE_GROWTH_MIN * of.before
        });
        let (subject, place) = match endpoint {
            Some(of) => {
                let requests = abbreviate_name(
                    if of.operation.is_empty() { &of.service } else { &of.operation },
                    NAME_CHARS_MAX,
                );
                let is_on_way = self.is_traced && !self.caller.is_empty();
                let place = if is_on_way {
                    format!(" in calls to {service}")
                } else {
                    format!(" in {service}")
                };
                let fail = verb(of.figure == RequestMetric::RejectedRate);
                (format!("{} of {requests} requests {fail}", format_percent(of.now)), place)
            }
            None => (
                format!("{} of the {calls} {fail}", format_percent(self.site_share)),
                String::new(),
            ),
        };
        let explained = reasons.iter().map(|reason| format!("{subject}: {reason}{place}"));
        // The reason says more than the share and the endpoint.
        let terse = reasons.iter().map(|reason| format!("{calls} {fail}: {reason}"));
        let unexplained = [format!("{subject}{place}"), format!("{calls} {fail}")];
        explained.chain(terse).chain(unexplained).collect()
    }
}

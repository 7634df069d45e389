//! Summarizes the result in one sentence, for the on-call engineer.

use crate::diagnosis::{Cause, CauseKind, CauseUnit, Diagnosis, RequestChange, Symptom};

/// A quantile that rose by less than this factor, or by fewer milliseconds, did not get worse.
const UNCHANGED: (f64, f64) = (1.25, 1.0);

/// The verdict names a further cause of a symptom if it has at least this share.
const MENTIONED_SHARE_MIN: f64 = 0.05;

pub(crate) fn format_ms(ms: f64) -> String {
    match ms {
        ms if ms >= 10_000.0 => format!("{:.0} s", ms / 1000.0),
        ms if ms >= 1_000.0 => format!("{:.1} s", ms / 1000.0),
        ms if ms >= 10.0 => format!("{ms:.0} ms"),
        ms => format!("{ms:.1} ms"),
    }
}

pub(crate) fn format_percent(share: f64) -> String {
    let percent = share * 100.0;
    if percent >= 10.0 || percent == 0.0 {
        format!("{percent:.0} %")
    } else {
        format!("{percent:.1} %")
    }
}

fn quantile_name(quantile: f64) -> String {
    let percent = (quantile * 1e6).round() / 1e4;
    format!("p{percent}")
}

impl Cause {
    /// The value before and now, such as `12 ms -> 140 ms`.
    pub fn change(&self) -> String {
        let (before, now) = self.each;
        match self.unit {
            CauseUnit::Ms => format!("{} -> {}", format_ms(before), format_ms(now)),
            CauseUnit::Calls => format!("{before:.1} -> {now:.1} calls"),
            CauseUnit::PerMinute => format!("{before:.0} -> {now:.0} a minute"),
            CauseUnit::Share | CauseUnit::Rate => {
                format!("{} -> {}", format_percent(before), format_percent(now))
            }
        }
    }

    /// What happened, without a full stop.
    pub fn sentence(&self) -> String {
        let Cause { service, operation, caller, callee, queue, .. } = self;
        // Such as a TLS handshake, which is not the server's answer.
        let is_in_set_up = self.found.slow_span.as_ref().is_some_and(|span| span != operation);
        let what = match (self.kind, &**caller) {
            (CauseKind::OwnTime, _) if !callee.is_empty() => {
                format!("{service} waits or computes longer before its call to {callee}")
            }
            (CauseKind::OwnTime, _) => format!("{service} itself got slower"),
            (CauseKind::Call, caller) if !self.is_traced && !caller.is_empty() && !is_in_set_up => {
                format!("{service}, which sends no spans itself, answers {caller} more slowly")
            }
            (CauseKind::Call, "") => format!("calls to and from {service} take longer on the way"),
            (CauseKind::Call, caller) => {
                format!("calls from {caller} to {service} take longer on the way")
            }
            (CauseKind::MoreCalls, caller) => {
                format!("{caller} calls {service} more often for each request ({})", self.change())
            }
            (CauseKind::Mix, _) => {
                format!("{operation} makes up a larger share of the requests ({})", self.change())
            }
            (CauseKind::Queue, _) => {
                let queue =
                    if queue.is_empty() { "a queue".to_owned() } else { format!("queue {queue}") };
                let state = match self.unit {
                    CauseUnit::PerMinute if self.each.1 == 0.0 => ", which has stopped consuming",
                    CauseUnit::PerMinute => ", which consumes fewer than are sent",
                    _ => "",
                };
                format!(
                    "messages wait in {queue} for consumer {service}{state} ({})",
                    self.change()
                )
            }
            (CauseKind::Wait, _) => {
                format!("{service} waits before its calls to {callee}")
            }
            (CauseKind::Traffic, _) if self.each.1 == 0.0 => {
                format!("{service} has vanished: it reports no requests ({})", self.change())
            }
            (CauseKind::Traffic, "") => {
                format!("{service} gets fewer requests ({})", self.change())
            }
            (CauseKind::Traffic, caller) => {
                format!("{service} gets fewer requests from {caller} ({})", self.change())
            }
            (CauseKind::Error, "") => format!("{service} fails in {operation}"),
            (CauseKind::Error, caller) => format!(
                "calls from {caller} to {service} fail, but {service} does not report failures"
            ),
        };
        format!("{}{}", self.with_evidence(&what, self.advice()), self.release_clause())
    }

    /// Where to look for the reason, or an empty string.
    fn advice(&self) -> &'static str {
        match (self.kind, &*self.caller) {
            (CauseKind::Call, "") => "its network and connections",
            (CauseKind::Call, _) if self.is_traced => {
                "the network, queues and connections between them"
            }
            (CauseKind::Wait, _) => "its connection pool",
            (CauseKind::OwnTime, _) if !self.callee.is_empty() => {
                "its connection pool, and at its own code"
            }
            (CauseKind::Error, caller) if !caller.is_empty() => "timeouts and connections",
            _ => "",
        }
    }
}

impl RequestChange {
    /// How requests changed, without a full stop.
    fn sentence(&self) -> String {
        let (Some(before), Some(now)) = (self.before, self.now) else { return String::new() };
        match self.about {
            Symptom::Latency | Symptom::Traffic => {
                format!(
                    "{} went from {} to {}",
                    quantile_name(self.quantile),
                    format_ms(before),
                    format_ms(now)
                )
            }
            Symptom::Errors => {
                format!(
                    "the share of failed requests went from {} to {}",
                    format_percent(before),
                    format_percent(now)
                )
            }
        }
    }

    fn is_worse(&self) -> bool {
        let (Some(before), Some(now)) = (self.before, self.now) else { return false };
        match self.about {
            Symptom::Latency | Symptom::Traffic => {
                now > before * UNCHANGED.0 && now > before + UNCHANGED.1
            }
            Symptom::Errors => now > before * UNCHANGED.0,
        }
    }
}

impl Diagnosis {
    /// The result as a sentence that names every independent cause, without a full stop.
    pub fn verdict(&self) -> String {
        let mut named = Vec::<&Cause>::new();
        for cause in &self.causes {
            let is_first = !named.iter().any(|other| other.about() == cause.about());
            let is_repeated = |other: &&Cause| {
                let is_same_place = other.service == cause.service && other.queue == cause.queue;
                // Calls to a service that has vanished fail, of course.
                let is_implied = other.kind == CauseKind::Traffic
                    && cause.kind == CauseKind::Error
                    && other.caller == cause.caller
                    && !cause.caller.is_empty()
                    && (is_same_place || !cause.is_traced);
                is_implied || (is_same_place && other.kind == cause.kind)
            };
            let matters = cause.kind == CauseKind::Queue || cause.share >= MENTIONED_SHARE_MIN;
            if (is_first || matters) && !named.iter().any(is_repeated) {
                named.push(cause);
            }
        }
        if named.is_empty() {
            return self.verdict_without_cause();
        }
        Vec::from_iter(named.into_iter().map(Cause::sentence)).join("; ")
    }

    fn verdict_without_cause(&self) -> String {
        if self.overview.is_empty {
            return "there were no requests in this time, nor in the baseline: check the tenant and \
                    the time range, and that spans arrive"
                .to_owned();
        }
        let Some(silence) = &self.overview.silence else { return self.change_without_cause() };
        let stopped =
            format!("all traffic stopped, and no spans have arrived for {} minutes", silence.len());
        match self.changed.before.and(self.changed.now) {
            Some(_) => format!("{stopped}; until then, {}", self.change_without_cause()),
            None => stopped,
        }
    }

    fn change_without_cause(&self) -> String {
        let changed = &self.changed;
        match (changed.before, changed.now) {
            (_, None) => "there were no requests in this time".to_owned(),
            (None, _) => "there were no earlier requests to compare with".to_owned(),
            _ if changed.is_worse() => {
                format!("no single cause: {}, but no service stands out", changed.sentence())
            }
            _ => format!("nothing got worse: {}", changed.sentence()),
        }
    }
}

//! Puts the evidence of a cause into words.

use clew_model::semconv::SERVICE_VERSION;

use super::{AttributeOwner, DistinguishingAttribute};
use crate::diagnosis::{Cause, CauseKind};
use crate::summary::{format_ms, format_percent};

/// What the summary calls well-known attributes, such as `pod` for `k8s.pod.name`.
const ATTRIBUTE_NOUNS: [(&str, &str); 7] = [
    (SERVICE_VERSION, "version"),
    ("k8s.pod.name", "pod"),
    ("service.instance.id", "instance"),
    ("host.name", "host"),
    ("k8s.node.name", "node"),
    ("cloud.region", "region"),
    ("cloud.availability_zone", "zone"),
];

/// Longer messages are cut, in characters.
const MESSAGE_CHARS_MAX: usize = 100;

/// A value with a smaller share of the baseline names a culprit, such as a customer, and is not an
/// ordinary case that became more frequent.
const ORDINARY_SHARE_MIN: f64 = 0.02;

/// A new version with a larger share of the requests has been rolled out.
const ROLLED_OUT_SHARE: f64 = 0.95;

impl DistinguishingAttribute {
    /// The attribute without its scope.
    fn name(&self) -> &str {
        self.attribute.split_once('.').map_or(&self.attribute, |(_, name)| name)
    }

    fn noun(&self) -> Option<&'static str> {
        let is_resource = self.attribute.starts_with("resource.");
        let known = ATTRIBUTE_NOUNS.iter().find(|(name, _)| is_resource && *name == self.name());
        known.map(|(_, noun)| *noun)
    }

    /// Such as `version 2.3` or `customer.id = 7`.
    fn phrase(&self) -> String {
        match self.noun() {
            Some(noun) => format!("{noun} {}", self.value),
            None => format!("{} = {}", self.name(), self.value),
        }
    }
}

fn shorten(message: &str) -> String {
    let line = message.lines().next().unwrap_or_default();
    match line.char_indices().nth(MESSAGE_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &line[..end]),
        None => line.to_owned(),
    }
}

impl Cause {
    /// Completes the sentence about a cause with what spans show. The `advice` on where to look is
    /// left out if they show that.
    pub(crate) fn with_evidence(&self, statement: &str, advice: &str) -> String {
        let is_located = self.found.slow_span.is_some() || self.found.timeout_ms.is_some();
        match advice.is_empty() || (is_located && self.kind != CauseKind::Wait) {
            true => format!("{statement}{}", self.evidence_clause()),
            false => format!("{statement}{}: look at {advice}", self.evidence_clause()),
        }
    }

    pub(super) fn evidence_clause(&self) -> String {
        format!("{}{}{}", self.failure_clause(), self.time_clause(), self.attribute_clause())
    }

    fn failure_clause(&self) -> String {
        let found = &self.found;
        let text = shorten(if found.message.is_empty() { &found.status } else { &found.message });
        let mut failure = match (&*found.exception, &*text) {
            ("", "") => String::new(),
            ("", text) => format!(" with \"{text}\""),
            (exception, "") => format!(" with {exception}"),
            (exception, text) => format!(" with {exception} (\"{text}\")"),
        };
        if let Some(timeout) = found.timeout_ms {
            failure.push_str(&format!(", timing out after {}", format_ms(timeout)));
        }
        // The sentence about calls ends with what their server does.
        if self.kind == CauseKind::Error && !self.caller.is_empty() && failure.starts_with(" with")
        {
            failure.insert_str(0, "; they end");
        }
        match (self.kind, found.retried) {
            (CauseKind::Error, false) => failure,
            (CauseKind::Error, true) => format!("{failure}, and the calls are retried"),
            (_, true) => format!(": it retries calls that fail{failure}"),
            (_, false) => String::new(),
        }
    }

    fn time_clause(&self) -> String {
        let span = self.found.slow_span.as_ref();
        span.map(|span| format!(", in the span \"{span}\"")).unwrap_or_default()
    }

    fn attribute_clause(&self) -> String {
        let only = &self.found.only;
        // The sentence already names a server without spans.
        let mut telling = only.iter().filter(|only| {
            self.found.combination || (*only.value != *self.service && *only.value != *self.callee)
        });
        let Some(first) = telling.next() else { return String::new() };
        let owner = match first.noun() {
            Some(_) if first.service != self.service => format!(" of {}", first.service),
            _ => String::new(),
        };
        if let (true, Some(second)) = (self.found.combination, only.get(1)) {
            let link = match second.noun() {
                Some("region" | "zone") => "in",
                Some(_) => "on",
                None => "with",
            };
            return format!(", only for {}{owner} {link} {}", first.phrase(), second.phrase());
        }
        let alike = only.iter().filter(|other| {
            (&other.attribute, &other.service) == (&first.attribute, &first.service)
        });
        let values: Vec<&str> = alike.map(|other| &*other.value).collect();
        let change = |(before, now): (f64, f64)| {
            format!("{} -> {}", format_percent(before), format_percent(now))
        };
        match (first.noun(), first.frequency) {
            (Some(noun), _) if values.len() > 1 => {
                format!(", on {} {noun}s{owner} ({})", values.len(), values.join(", "))
            }
            (None, _) if values.len() > 1 => {
                format!(", for {} = {}", first.name(), values.join(" or "))
            }
            (_, Some(shares)) if shares.1 < shares.0 => {
                format!("; {} became less frequent: {}", first.phrase(), change(shares))
            }
            (Some("version"), Some(shares)) => {
                let state = if shares.1 < ROLLED_OUT_SHARE { "is being" } else { "was" };
                let version = first.phrase();
                format!(", on {version}{owner}, which {state} rolled out ({})", change(shares))
            }
            (Some(noun), _) => format!(", on one {noun}{owner} ({})", first.value),
            (None, Some(shares))
                if first.on == AttributeOwner::Trace || shares.0 >= ORDINARY_SHARE_MIN =>
            {
                format!("; {} became more frequent: {}", first.phrase(), change(shares))
            }
            (None, _) => format!(", for {}", first.phrase()),
        }
    }
}

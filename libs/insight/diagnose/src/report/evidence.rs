//! Puts the evidence of a cause into words.

use clew_api::diagnose::AttributeOwner;
use clew_model::semconv::{SERVICE_VERSION, STATEMENT_ATTRIBUTES, message_headline};

pub(super) use super::abbreviation::shorten;
use super::abbreviation::{abbreviate_message, abbreviate_name};
use super::sentences::{format_ms, format_percent};
use crate::diagnosis::{Cause, CauseKind, CauseUnit};
use crate::evidence::findings::DistinguishingAttribute;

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

/// Longer messages of retried calls are cut, in characters.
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

    /// A header goes by its own name.
    fn short_name(&self) -> &str {
        self.name().trim_matches('"').trim_start_matches("http.request.header.")
    }

    pub(super) fn noun(&self) -> Option<&'static str> {
        let is_resource = self.attribute.starts_with("resource.");
        let known = ATTRIBUTE_NOUNS.iter().find(|(name, _)| is_resource && *name == self.name());
        known.map(|(_, noun)| *noun)
    }

    /// Such as `version 2.3` or `customer.id = 7`.
    pub(super) fn phrase(&self) -> String {
        match self.noun() {
            Some(noun) => format!("{noun} {}", self.value),
            None => format!("{} = {}", self.name(), self.value),
        }
    }
}

/// The name of a class without its package.
pub(super) fn class_name(exception: &str) -> &str {
    exception.rsplit(['.', '\\']).next().unwrap_or_default()
}

impl Cause {
    pub(crate) fn evidence_clause(&self) -> String {
        let root = self.found.root_cause.as_ref().filter(|_| self.kind == CauseKind::Error);
        let root = root.map(|(class, message)| {
            let (class, message) = (
                class_name(class),
                abbreviate_message(&message_headline(message), 2 * MESSAGE_CHARS_MAX),
            );
            if message.is_empty() {
                format!(", caused by {class}")
            } else {
                format!(", caused by {class} (\"{message}\")")
            }
        });
        let clauses = [
            root.unwrap_or_default(),
            self.retry_clause(),
            self.time_clause(),
            self.step_phrase(usize::MAX).map(|step| format!(", as {step}")).unwrap_or_default(),
            self.attribute_clause(),
            self.cohort_clause(),
        ];
        clauses.concat()
    }

    /// Such as `search runs 6 times instead of once`.
    fn step_phrase(&self, chars_max: usize) -> Option<String> {
        let step = self.found.repeated_step.as_ref()?;
        let runs = if self.is_over { "ran" } else { "runs" };
        let usual = match step.before {
            ..1.0 => String::new(),
            ..2.0 => " instead of once".to_owned(),
            before => format!(" instead of {before:.0}"),
        };
        Some(format!(
            "{} {runs} {:.0} times{usual}",
            abbreviate_name(&step.name, chars_max),
            step.now
        ))
    }

    /// The table or the repeated step, for a headline.
    pub(super) fn subject_clause(&self, chars_max: usize) -> String {
        match (&*self.found.table, self.step_phrase(chars_max)) {
            // The headline has the figures of the calls already, and little room.
            (_, Some(step)) => {
                format!(": {}", step.rsplit_once(" instead of ").map_or(&*step, |(runs, _)| runs))
            }
            ("", None) => String::new(),
            (table, None) => format!(" on table {}", shorten(table, chars_max)),
        }
    }

    fn cohort_clause(&self) -> String {
        let requests = self.found.cohort.and_then(|cohort| cohort.slower_request_ms());
        let slower = requests.filter(|_| !self.attribute_clause().is_empty());
        slower
            .map(|ms| format!("; these requests {}", self.duration_phrase(ms)))
            .unwrap_or_default()
    }

    /// Such as `take 1.5 s instead of 40 ms`.
    fn duration_phrase(&self, (before, now): (f64, f64)) -> String {
        let take = if self.is_over { "took" } else { "take" };
        format!("{take} {} instead of {}", format_ms(now), format_ms(before))
    }

    /// Headlines with the latency of a slow cohort, the most telling first. `calls` names the visits or
    /// calls of the cause.
    pub(super) fn cohort_subjects(
        &self,
        service: &str,
        calls: &str,
        chars_max: usize,
    ) -> Vec<String> {
        let cohort = self.found.cohort.filter(|_| self.unit == CauseUnit::Ms);
        let (Some(cohort), Some(first)) = (cohort, self.telling_values().next()) else {
            return Vec::new();
        };
        let is_alternative = |other: &&DistinguishingAttribute| other.attribute == first.attribute;
        let alternatives = self.found.only.iter().filter(is_alternative).count();
        if self.found.combination || self.found.is_unanswered || alternatives > 1 {
            return Vec::new();
        }
        let value = shorten(&first.value, chars_max);
        let who = match first.noun() {
            Some(noun) => format!("on {noun} {value}"),
            None => format!("for {} = {value}", first.short_name()),
        };
        let slow = cohort.slower_request_ms().map(|ms| self.duration_phrase(ms));
        let of_requests = slow.map(|slow| format!("requests {who} {slow}, because of {service}"));
        let each = self.duration_phrase(cohort.each);
        let of_site = match self.kind {
            // Only for a server without spans is the measured time that of the whole call.
            CauseKind::Call if !self.is_traced => Some(format!("{calls} {each} {who}")),
            CauseKind::OwnTime => Some(format!("requests {each} in {service} itself {who}")),
            _ => None,
        };
        of_site.into_iter().chain(of_requests).collect()
    }

    /// Why spans fail, for a headline. The most telling wording is first.
    pub(super) fn failure_reasons(&self, chars_max: usize) -> Vec<String> {
        let found = &self.found;
        if !found.reason.is_empty() {
            let without_code = found.reason.split_once(" (").map(|(name, _)| name.to_owned());
            return [found.reason.clone()].into_iter().chain(without_code).collect();
        }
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
            (_, class) => shorten(class, chars_max),
        };
        let message = Some(message_headline(message)).filter(|text| !name.contains(text.as_str()));
        match message.map(|text| format!("\"{}\"", abbreviate_message(&text, chars_max))) {
            Some(quoted) if name.is_empty() => vec![quoted],
            Some(quoted) => vec![format!("{name} {quoted}"), name],
            None => Vec::from_iter(Some(name).filter(|name| !name.is_empty())),
        }
    }

    /// Such as ` with HTTP 429`.
    pub(super) fn failure_clause(&self, chars_max: usize) -> String {
        let (clause, reason) = (self.exception_clause(chars_max), &self.found.reason);
        match clause.to_lowercase().contains(&reason.to_lowercase()) {
            true => clause,
            false => format!("{clause}: {reason}"),
        }
    }

    fn exception_clause(&self, chars_max: usize) -> String {
        let found = &self.found;
        // Whatever a client throws then only wraps the code.
        if found.is_unanswered && !found.code.is_empty() {
            return format!(" with {}", found.code);
        }
        let text =
            message_headline(if found.message.is_empty() { &found.status } else { &found.message });
        // Statuses often begin with the name of the exception, which is shown anyway.
        let class = class_name(&found.exception);
        let text = abbreviate_message(
            text.strip_prefix(&format!("{class}: ")).unwrap_or(&text),
            chars_max,
        );
        let shows_code = class.is_empty() || (!self.caller.is_empty() && class != found.code);
        let names = [class, if shows_code { &found.code } else { "" }];
        match Vec::from_iter(names.into_iter().filter(|name| !name.is_empty())).join(", ") {
            name if name.is_empty() && text.is_empty() => name,
            name if name.is_empty() => format!(" with \"{text}\""),
            name if name.contains(&text) => format!(" with {name}"),
            name => format!(" with {name} (\"{text}\")"),
        }
    }

    /// The columns of a long query say less than its tables and conditions.
    pub(super) fn statement_clause(&self, chars_max: usize) -> String {
        let mut statement = shorten(&self.found.statement, usize::MAX);
        let upper = statement.to_ascii_uppercase();
        if let Some(end) = upper.strip_prefix("SELECT ").and_then(|rest| rest.find(" FROM "))
            && statement.len() > chars_max
        {
            let start = "SELECT ".len();
            statement.replace_range(start..start + end, "...");
        }
        if statement.is_empty() {
            statement
        } else {
            format!(" in \"{}\"", shorten(&statement, chars_max))
        }
    }

    fn retry_clause(&self) -> String {
        let timeout = self
            .found
            .timeout_ms
            .map(|ms| format!(", timing out after {}", format_ms(ms)))
            .unwrap_or_default();
        match (self.kind, self.found.retried) {
            (CauseKind::Error, false) => timeout,
            (CauseKind::Error, true) => format!("{timeout}, and the calls are retried"),
            (_, true) => format!(
                ": it retries calls that fail{}{timeout}",
                self.failure_clause(MESSAGE_CHARS_MAX)
            ),
            (_, false) => String::new(),
        }
    }

    fn time_clause(&self) -> String {
        let span = self.found.slow_span.as_ref().filter(|_| self.found.statement.is_empty());
        span.map(|span| format!(", in the span \"{span}\"")).unwrap_or_default()
    }

    /// The sentence already names a server without spans, and a statement.
    fn telling_values(&self) -> impl Iterator<Item = &DistinguishingAttribute> {
        self.found.only.iter().filter(move |only| {
            self.found.combination
                || (*only.value != *self.service
                    && *only.value != *self.callee
                    && *only.value != *self.found.table
                    && (self.found.statement.is_empty()
                        || !STATEMENT_ATTRIBUTES.contains(&only.name())))
        })
    }

    pub(crate) fn attribute_clause(&self) -> String {
        let only = &self.found.only;
        let Some(first) = self.telling_values().next() else { return String::new() };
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
            (_, Some(shares)) if shares.1 < shares.0 && self.kind == CauseKind::Traffic => {
                format!("; {} became less frequent: {}", first.phrase(), change(shares))
            }
            (Some("version"), Some(shares)) if shares.1 > shares.0 => {
                let state = if shares.1 < ROLLED_OUT_SHARE { "is being" } else { "was" };
                let version = first.phrase();
                format!(", on {version}{owner}, which {state} rolled out ({})", change(shares))
            }
            (Some(noun), _) => format!(", on one {noun}{owner} ({})", first.value),
            (None, Some(shares))
                if shares.1 > shares.0
                    && (first.on == AttributeOwner::Trace || shares.0 >= ORDINARY_SHARE_MIN) =>
            {
                format!("; {} became more frequent: {}", first.phrase(), change(shares))
            }
            (None, _) => format!(", for {}", first.phrase()),
        }
    }
}

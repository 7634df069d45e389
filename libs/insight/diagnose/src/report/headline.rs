//! Says a cause as an engineer would, in a few words.

use clew_api::diagnose::AttributeOwner;

use super::evidence::shorten;
use super::sentences::format_percent;
use super::wording::short_name;
use crate::diagnosis::{
    AffectedRequests, Cause, CauseKind, CauseUnit, EndpointName, RequestMetric, UserEffect,
};
use crate::thresholds::VISIBLE_GROWTH;

/// The failure rate of an endpoint is only quoted if it has grown by this factor.
const ENDPOINT_FAILURE_GROWTH_MIN: f64 = 4.0;

/// Maximum number of characters in a headline.
const HEADLINE_CHARS_MAX: usize = 100;

/// A longer name is cut, so that there is room for what happened to it.
pub(super) const NAME_CHARS_MAX: usize = 36;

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
    /// The share of an endpoint's requests that fail by this cause, if they were not counted. Other causes
    /// may have a part of its failures.
    fn estimate_own_share(&self, endpoint: &AffectedRequests) -> f64 {
        let own = crate::stats::ratio(self.extent.requests, endpoint.requests as f64);
        let has_rivals = VISIBLE_GROWTH * self.exclusive_share < 1.0;
        let is_part = own > 0.0 && endpoint.now > VISIBLE_GROWTH * (endpoint.before + own);
        if has_rivals && is_part { own } else { endpoint.now }
    }

    /// What happened in at most 100 characters, without a full stop.
    pub fn headline(&self) -> String {
        let (period, detail) = (self.period_clause(self.minutes.start), self.headline_detail());
        let (subjects, object) = (self.headline_subjects(), self.subject_clause(NAME_CHARS_MAX));
        let details = [format!("{object}{detail}"), object, detail, String::new()];
        let dated = |subject: &String, felt: &str| {
            details.each_ref().map(|details| format!("{subject}{details}{felt}{period}"))
        };
        // What users notice comes before all details.
        let felt = self.impact_clauses(short_name);
        let felt = if self.is_at_entry() { &[][..] } else { &felt[..] };
        let (named, vague) = felt.split_at(felt.len().saturating_sub(1));
        let mut wordings = Vec::new();
        for clauses in [named, vague, &[String::new()][..]] {
            for subject in &subjects {
                wordings.extend(clauses.iter().flat_map(|clause| dated(subject, clause)));
            }
        }
        fit(wordings.into_iter().chain(subjects))
    }

    /// Whether the requests that users see fail are the very ones that it is about.
    fn is_at_entry(&self) -> bool {
        self.kind == CauseKind::Error
            && self.caller.is_empty()
            && self.impact.as_ref().is_some_and(|impact| {
                impact.service.name == self.service
                    && !matches!(impact.effect, UserEffect::Slow { .. })
            })
    }

    /// The release, the load or the value that goes with it.
    fn headline_detail(&self) -> String {
        let since = if self.is_over { "after" } else { "since" };
        // The figure of a delay is a mean over all requests, also those without the value.
        let mostly =
            if self.unit == CauseUnit::Ms && self.slow_tail.is_none() { ", mostly" } else { "" };
        let names_cohort =
            self.found.cohort.is_some() && self.unit == CauseUnit::Ms && !self.found.is_unanswered;
        let own = self.found.only.first().filter(|only| {
            (only.on != AttributeOwner::Trace || self.slow_tail.is_some())
                && !names_cohort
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
            (.., Some(only), _) if self.found.statement.is_empty() || self.slow_tail.is_some() => {
                format!("{mostly} for {}", only.phrase())
            }
            _ => String::new(),
        }
    }

    /// Who does what, the most telling wording first.
    fn headline_subjects(&self) -> Vec<String> {
        let ([service, _], calls) = (self.labels(), self.calls_phrase());
        let (service, plain) = (short_name(&service), self.wording("").short);
        let telling = match self.kind {
            CauseKind::Error => self.failure_subjects(&service, &calls, &plain),
            _ => self.cohort_subjects(&service, &calls, NAME_CHARS_MAX),
        };
        telling.into_iter().chain([plain]).collect()
    }

    /// The endpoint whose failures a headline quotes. Its usual failures are not those of this cause, and
    /// neither are those with another reason.
    pub fn failing_endpoint(&self) -> Option<&AffectedRequests> {
        let seen = &self.found.failed_endpoints;
        let has_reason = |of: &&AffectedRequests| {
            let is_same =
                |seen: &EndpointName| seen.service == of.service && seen.operation == of.operation;
            seen.is_empty() || seen.iter().any(is_same)
        };
        self.extent.endpoints.iter().find(has_reason).filter(|of| {
            self.impact.is_none()
                && self.rule.is_none()
                && of.figure.unit() == CauseUnit::Rate
                && of.now >= ENDPOINT_FAILURE_GROWTH_MIN * of.before
        })
    }

    fn failure_subjects(&self, service: &str, calls: &str, plain: &str) -> Vec<String> {
        let (figures, reasons) = (&self.found.figures, self.failure_reasons(NAME_CHARS_MAX));
        // The reason says more than the share and the endpoint.
        let terse = Vec::from_iter(reasons.iter().map(|reason| format!("{plain}: {reason}")));
        let stopped = self.stopped.as_ref().filter(|_| !self.has_stopped_itself()).map(|of| {
            format!("{} {} serving requests", short_name(of), self.tense("has stopped", "stopped"))
        });
        if self.is_at_entry() {
            let clauses = self.impact_clauses(short_name);
            let felt = clauses.first().map_or(plain, |clause| clause.trim_start_matches("; "));
            let explained = reasons.iter().map(|reason| format!("{felt}: {reason}"));
            let stopped = stopped.map(|stopped| format!("{stopped}; {felt}"));
            return stopped.into_iter().chain(explained).chain([felt.to_owned()]).collect();
        }
        if self.impact.is_some() {
            // The caller matters less than the reason.
            let fail = self.failure_verb(self.is_rejection);
            let has_caller = !self.caller.is_empty() && !self.has_stopped_itself();
            let shorter = reasons.iter().filter(|_| has_caller);
            let shorter = shorter.map(|reason| format!("calls to {service} {fail}: {reason}"));
            return stopped.into_iter().chain(terse).chain(shorter).collect();
        }
        let endpoint = self.failing_endpoint().filter(|_| figures.harmed_share() != Some(0.0));
        let (all, own, requests, place) = match (endpoint, &self.rule) {
            (Some(of), _) => {
                let name =
                    short_name(if of.operation.is_empty() { &of.service } else { &of.operation });
                let fail = self.failure_verb(of.figure == RequestMetric::RejectedRate);
                let place = match self.is_traced && !self.caller.is_empty() {
                    true => format!(" in calls to {service}"),
                    false => format!(" in {service}"),
                };
                let own = figures.harmed_share().unwrap_or_else(|| self.estimate_own_share(of));
                (of.now, own, format!("{name} requests {fail}"), place)
            }
            (None, Some(_)) => {
                let name = match &*self.operation {
                    "" => service.to_owned(),
                    operation => short_name(operation),
                };
                let all = figures.harmed_share().unwrap_or(self.each.1);
                let requests = format!("{name} requests {}", self.failure_verb(false));
                (all, all * figures.reason_share(), requests, String::new())
            }
            (None, None) => {
                let requests = format!("the {calls} {}", self.failure_verb(self.is_rejection));
                (self.site_share, self.site_share * figures.reason_share(), requests, String::new())
            }
        };
        // The others fail for another reason, or in another place.
        let is_part = all > VISIBLE_GROWTH * own;
        let counted = if endpoint.is_some() { own } else { all };
        let [all, own, counted] = [all, own, counted].map(format_percent);
        if self.has_stopped_itself() {
            let subject = format!("{plain}, and {all} of {requests}");
            let explained =
                reasons.iter().filter(|_| !is_part).map(|of| format!("{subject}: {of}"));
            return explained.chain([subject.clone()]).chain(terse).collect();
        }
        let explained = reasons.iter().map(|reason| match is_part {
            true => format!("{all} of {requests}, {own} with {reason}{place}"),
            false => format!("{counted} of {requests}: {reason}{place}"),
        });
        let unexplained = match endpoint {
            Some(_) => format!("{own} of {requests}{place}"),
            None => format!("{all} of {requests}"),
        };
        explained.chain(terse).chain([unexplained]).collect()
    }
}

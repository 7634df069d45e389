//! Describes an incident by a diagnosis, once with and once without the texts from spans.

use std::collections::BTreeSet;

use clew_api::diagnose::CauseReport;
use clew_diagnose::encode::{cause_report, impact};
use clew_diagnose::{Cause, CauseKind, Diagnosis, RequestOverview};
use clew_rollup::Minute;
use serde::{Deserialize, Serialize};

use crate::fault::{FaultDescription, TrackedFault, operations_of};
use crate::harm::CLEARLY_WORSE;
use crate::incident::{Incident, names_in};

const CAUSES_MAX: usize = 3;
const ENDPOINTS_MAX: usize = 10;

/// The verdict and the causes with messages, statements and attributes. These expire with spans.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct IncidentTexts {
    pub verdict: String,
    pub causes: Vec<CauseReport>,
    /// See [`Incident::diagnosed_until`].
    pub diagnosed_until: Minute,
    /// The IDs of the traces that the texts may be taken from. A deletion reads this field by its name.
    /// Releases up to 0.5.0 stored none, so any trace may be a source.
    pub sources: Option<BTreeSet<String>>,
}

/// Whether people would take them for the same cause.
fn is_same_cause(report: &CauseReport, cause: &Cause) -> bool {
    *report.service == *cause.service
        && *report.scope.namespace == *cause.namespace
        && report.kind.symptom() == cause.about()
}

/// Removes what the catalog must not have.
pub(crate) fn remove_texts(cause: &mut Cause) {
    cause.remove_texts();
    if cause.kind != CauseKind::Wait {
        // Its report has no field for this name, so a deletion would miss it in the verdict.
        cause.callee = Default::default();
    }
}

/// The names that the headline and the verdict of a cause may have.
pub(crate) fn names_of(cause: &Cause) -> BTreeSet<String> {
    let endpoint = cause.extent.endpoints.first().into_iter();
    let endpoint = endpoint.flat_map(|of| [of.service.to_string(), of.operation.to_string()]);
    let names = BTreeSet::from_iter(names_in(&cause_report(cause)).cloned());
    names.into_iter().chain(endpoint).filter(|name| !name.is_empty()).collect()
}

impl TrackedFault {
    pub(crate) fn is_described_by(&self, report: &CauseReport) -> bool {
        let FaultDescription { service, namespace, .. } = &self.description;
        (service, namespace) == (&report.service, &report.scope.namespace)
            && self.description.symptom == report.kind.symptom()
    }

    /// Takes over the cause that explains it best, if there is one.
    fn describe(&mut self, diagnosis: &Diagnosis, has_names: bool) {
        let is_new = self.description.verdict.is_empty();
        let explaining = diagnosis.causes.iter().filter(|cause| {
            let is_known = *self.description.service == *cause.service
                && self.description.symptom == cause.about();
            self.is_explained_by(cause) && (is_new || is_known || self.symptom == cause.about())
        });
        let best = explaining.min_by_key(|of| (!self.is_same(of), of.is_over == self.is_open()));
        let Some(mut cause) = best.cloned() else { return };
        if !cause.is_over {
            self.learn_endpoint_factor(&cause, has_names);
        }
        remove_texts(&mut cause);
        if *self.description.service != *cause.service {
            self.owner = None;
        }
        let overview = RequestOverview { environment: None, ..diagnosis.overview.clone() };
        let alone = Diagnosis {
            causes: vec![cause.clone()],
            changed: diagnosis.changed.clone(),
            explained: diagnosis.explained,
            overview,
        };
        self.description = FaultDescription {
            service: cause.service.to_string(),
            namespace: cause.namespace.to_string(),
            caller: cause.caller.to_string(),
            symptom: cause.about(),
            operations: operations_of(&cause),
            headline: cause.headline(),
            verdict: alone.verdict(),
            names: names_of(&cause),
            harm: self.harm,
        };
    }
}

impl Incident {
    /// A copy to show or to send, but never to store. The texts of another diagnosis are ignored.
    #[must_use]
    pub fn with_texts(&self, texts: &IncidentTexts) -> Incident {
        let mut shown = self.clone();
        if texts.diagnosed_until == self.diagnosed_until {
            (shown.verdict, shown.causes) = (texts.verdict.clone(), texts.causes.clone());
            shown.put_lead_first();
        }
        shown
    }

    /// Describes its faults, and returns the causes that are theirs, with the leading one first.
    /// `has_names` says whether the watcher's sums have operations and endpoints.
    pub(crate) fn describe_faults(&mut self, diagnosis: &Diagnosis, has_names: bool) -> Vec<Cause> {
        let explaining = Vec::from_iter(
            self.faults.iter().flat_map(|fault| fault.explaining(&diagnosis.causes)),
        );
        let is_own = |cause: &&Cause| explaining.iter().any(|of| std::ptr::eq(*of, *cause));
        let mut causes = Vec::from_iter(diagnosis.causes.iter().filter(is_own).cloned());
        causes.iter_mut().for_each(|cause| self.align(cause, diagnosis.overview.window.start));
        let mut own = Diagnosis { causes, ..diagnosis.clone() };
        self.faults.iter_mut().for_each(|fault| fault.describe(&own, has_names));
        let mut causes = std::mem::take(&mut own.causes);
        // What is over may have done far more harm, but an open incident is about the present.
        let is_past = |cause: &Cause| self.is_open() && cause.is_over;
        causes.sort_by_key(is_past);
        // Each time that a fault flaps is a cause of its own.
        let mut seen = BTreeSet::new();
        causes.retain(|of| seen.insert((of.service.clone(), of.namespace.clone(), of.kind as u8)));
        let keeps_lead = |cause: &Cause| {
            let is_current = !is_past(cause) && CLEARLY_WORSE * cause.harm >= causes[0].harm;
            self.causes.first().is_some_and(|lead| is_same_cause(lead, cause))
                && (is_current || causes[0].is_over)
        };
        if let Some(lead) = causes.iter().position(keeps_lead) {
            causes[..=lead].rotate_right(1);
        }
        let is_muted = |cause: &Cause| {
            self.is_open() && self.faults.iter().any(|of| of.is_same(cause) && of.mute.is_some())
        };
        causes.sort_by_key(is_muted);
        causes.truncate(CAUSES_MAX);
        causes
    }

    /// Gives a cause the onset and the end of its fault, which a diagnosis may not see.
    fn align(&self, cause: &mut Cause, window_start: Minute) {
        // A fault begins within a minute, which one diagnosis includes and the next does not.
        if cause.minutes.start.abs_diff(self.onset) == 1 {
            cause.minutes.start = self.onset;
            cause.series.iter_mut().for_each(|series| series.onset = Some(self.onset));
        }
        let mut faults = self.faults.iter().filter(|of| of.is_same(cause) && of.is_open());
        if let Some(fault) = faults.find(|fault| fault.minutes.start < window_start)
            && cause.minutes.start <= window_start + 1
        {
            cause.minutes.start = fault.minutes.start;
            cause.extent.requests = cause.extent.requests.max(fault.requests_hit as f64);
        }
        if let Some(end) = self.end {
            (cause.is_over, cause.minutes.end) = (true, cause.minutes.end.min(end));
        }
    }

    /// Takes over a diagnosis that has only [its own causes](Self::describe_faults).
    pub(crate) fn describe(&mut self, mut diagnosis: Diagnosis) -> IncidentTexts {
        let diagnosed_until = diagnosis.overview.window.end;
        let sources = diagnosis.causes.iter().flat_map(|cause| &cause.found.sources);
        let texts = IncidentTexts {
            verdict: diagnosis.verdict(),
            causes: self.reports(&diagnosis),
            diagnosed_until,
            sources: Some(sources.map(ToString::to_string).collect()),
        };
        self.count_requests(&diagnosis);
        diagnosis.causes.iter_mut().for_each(remove_texts);
        (self.verdict, self.causes) = (diagnosis.verdict(), self.reports(&diagnosis));
        let mut seen = BTreeSet::new();
        self.endpoints = diagnosis
            .causes
            .iter()
            .flat_map(|cause| cause.affected.iter().chain(&cause.extent.endpoints))
            .filter(|of| seen.insert((&of.service, &of.operation)))
            .take(ENDPOINTS_MAX)
            .map(impact)
            .collect();
        self.diagnosed_until = diagnosed_until;
        texts
    }

    /// A diagnosis counts better than the screening of each minute, and its figures are shown beside
    /// this count. Only a fault that came back has more requests than its latest cause.
    fn count_requests(&mut self, diagnosis: &Diagnosis) {
        for fault in &mut self.faults {
            let explaining = diagnosis.causes.iter().filter(|cause| fault.is_explained_by(cause));
            let whole = explaining.filter(|cause| cause.minutes.start <= fault.minutes.start + 1);
            let whole = whole.filter(|cause| fault.is_open() || cause.is_over);
            if let Some(cause) = whole.min_by_key(|cause| !fault.is_same(cause)) {
                fault.requests_hit = cause.requests_hit();
                let last = cause.extent.bad_minutes.last().map_or(0, |minute| minute + 1);
                fault.counted_until = last.max(fault.minutes.end);
                self.requests_hit = 0;
            }
        }
    }

    /// A known cause stays with its examples, of which copies are kept, and with its release.
    fn reports(&self, diagnosis: &Diagnosis) -> Vec<CauseReport> {
        let report = |cause: &Cause| {
            let mut report = cause_report(cause);
            if let Some(known) =
                self.causes.iter().find(|known| is_same_cause(known, cause)).cloned()
            {
                report.release = report.release.or(known.release);
                if known.examples.bad.is_some() {
                    report.examples = known.examples;
                    (report.slow_traces, report.normal_traces) =
                        (known.slow_traces, known.normal_traces);
                }
            }
            report
        };
        diagnosis.causes.iter().map(report).collect()
    }
}

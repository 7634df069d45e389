//! Describes an incident by a diagnosis, once with and once without the texts from spans.

use std::collections::BTreeSet;

use clew_api::diagnose::CauseReport;
use clew_diagnose::encode::{cause_report, impact};
use clew_diagnose::{Cause, CauseKind, Diagnosis, HarmLevel};
use clew_rollup::Minute;
use serde::{Deserialize, Serialize};

use crate::incident::Incident;

const CAUSES_MAX: usize = 3;
const ENDPOINTS_MAX: usize = 10;

/// Another cause only takes the lead with this many times the harm, because people are told.
const TAKEOVER_FACTOR: f64 = 2.0;

/// The verdict and the causes with messages, statements and attributes. These expire with spans.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct IncidentTexts {
    pub verdict: String,
    pub causes: Vec<CauseReport>,
    /// See [`Incident::diagnosed_until`].
    pub diagnosed_until: Minute,
}

/// Whether people would take them for the same cause.
pub(crate) fn is_same_cause(report: &CauseReport, cause: &Cause) -> bool {
    *report.service == *cause.service
        && *report.scope.namespace == *cause.namespace
        && report.kind.symptom() == cause.about()
}

impl Incident {
    /// A copy to show or to send, but never to store. The texts of another diagnosis are ignored.
    #[must_use]
    pub fn with_texts(&self, texts: &IncidentTexts) -> Incident {
        let mut shown = self.clone();
        if texts.diagnosed_until == self.diagnosed_until {
            (shown.verdict, shown.causes) = (texts.verdict.clone(), texts.causes.clone());
        }
        shown
    }

    /// The causes that are this incident's, with the leading one first.
    pub(crate) fn own_causes(&self, diagnosis: &Diagnosis) -> Vec<Cause> {
        let mut causes = diagnosis.causes.clone();
        causes.retain(|cause| self.faults.iter().any(|fault| fault.is_explained_by(cause)));
        // Each time that a fault flaps is a cause of its own.
        let mut seen = BTreeSet::new();
        causes.retain(|of| seen.insert((of.service.clone(), of.namespace.clone(), of.kind as u8)));
        let keeps_lead = |cause: &Cause| {
            let is_current = cause.is_over <= causes[0].is_over
                && TAKEOVER_FACTOR * cause.harm >= causes[0].harm;
            self.causes.first().is_some_and(|lead| is_same_cause(lead, cause))
                && (is_current || causes[0].is_over || !self.is_open())
        };
        if let Some(lead) = causes.iter().position(keeps_lead) {
            causes[..=lead].rotate_right(1);
        }
        causes.truncate(CAUSES_MAX);
        // A fault begins within a minute, which one diagnosis includes and the next does not.
        for cause in causes.iter_mut().filter(|of| of.minutes.start.abs_diff(self.onset) == 1) {
            cause.minutes.start = self.onset;
            cause.series.iter_mut().for_each(|series| series.onset = Some(self.onset));
        }
        if let Some(end) = self.end {
            for cause in &mut causes {
                (cause.is_over, cause.minutes.end) = (true, cause.minutes.end.min(end));
            }
        }
        causes
    }

    /// Takes over a diagnosis that has only [its own causes](Self::own_causes).
    pub(crate) fn describe(&mut self, mut diagnosis: Diagnosis) -> IncidentTexts {
        let diagnosed_until = diagnosis.overview.window.end;
        let texts = IncidentTexts {
            verdict: diagnosis.verdict(),
            causes: self.reports(&diagnosis),
            diagnosed_until,
        };
        self.count_requests(&diagnosis);
        self.harm =
            diagnosis.causes.iter().map(|of| of.extent.harm).fold(self.harm, HarmLevel::max);
        for cause in &mut diagnosis.causes {
            cause.remove_texts();
            if cause.kind != CauseKind::Wait {
                // Its report has no field for this name, so a deletion would miss it in the verdict.
                cause.callee = Default::default();
            }
        }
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

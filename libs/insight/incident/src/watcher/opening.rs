//! Turns [candidates](super::candidate) into faults, if they are no routine and hold up in a full
//! diagnosis. A fault opens an incident, or joins one.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use clew_api::incidents::FaultState;
use clew_diagnose::{
    Cause, CauseKind, CauseUnit, Diagnosis, DiagnosisQuery, HarmSortKey, Symptom, TrafficLoss,
};
use clew_rollup::Minute;

use super::WatchStep;
use super::candidate::{BAD_MINUTES_MIN, FaultCandidate, is_baseline_too_short, is_negligible};
use crate::fault::{CASCADE_MINUTES, TrackedFault};
use crate::figure::{FaultFigure, FigureKind};
use crate::harm::{HarmBudget, is_harmful};
use crate::history::HistoryVerdict;
use crate::incident::Incident;
use crate::source::WatchSource;

const BASELINE_MINUTES: u32 = 20;

/// Maximum number of causes that get a closer look in one step. The others wait for the next.
const EXAMINED_MAX: usize = 8;

/// The cause of a diagnosis that best explains one that screening has found.
fn confirming_cause<'a>(cause: &Cause, diagnosis: &'a Diagnosis) -> Option<&'a Cause> {
    let fault = TrackedFault::of(cause);
    // In the recent minutes alone, the end of a dip looks like more calls.
    let may_confirm = |of: &Cause| cause.kind != CauseKind::MoreCalls || of.kind == cause.kind;
    let explaining = diagnosis
        .causes
        .iter()
        .filter(|of| of.kind != CauseKind::Mix && fault.is_explained_by(of) && may_confirm(of));
    explaining.min_by_key(|of| !fault.is_same(of))
}

impl<S: WatchSource> WatchStep<'_, S> {
    pub(super) async fn look_for_faults(&mut self) -> Result<(), S::Error> {
        let all = &self.screen_recent().await?;
        let mut examined = Vec::new();
        for mut candidate in Box::pin(self.choose_candidates(all)).await? {
            let verdict = Box::pin(self.consult_history(&mut candidate)).await;
            if !verdict.is_routine() {
                examined.push((self.confirming_query(&candidate), candidate, verdict));
            }
        }
        // Causes that are found together share their diagnosis.
        let culprits = BTreeSet::from_iter(examined.iter().map(|of| of.1.cause.service.clone()));
        let mut diagnoses = Vec::<(DiagnosisQuery, (Diagnosis, bool))>::new();
        let (known, mut described) = (self.incidents.len(), BTreeSet::new());
        for (mut query, candidate, verdict) in examined {
            let cause = &candidate.cause;
            query.culprits.extend(culprits.iter().cloned());
            let number = diagnoses.iter().position(|of| of.0 == query).unwrap_or(diagnoses.len());
            if number == diagnoses.len() {
                diagnoses.push((query.clone(), self.source.diagnose(query).await?));
            }
            if let (query, (diagnosis, true)) = &mut diagnoses[number]
                && confirming_cause(cause, diagnosis).is_none()
            {
                // What it could not read may be the baseline, which is still in memory.
                *diagnosis = self.diagnose_recent(query.clone()).await?;
            }
            let (query, (diagnosis, _)) = &diagnoses[number];
            let fault = confirming_cause(cause, diagnosis)
                .and_then(|confirmed| self.add_fault(&candidate, confirmed, verdict, query, all));
            match fault {
                Some(at) => drop(described.insert((at, number))),
                None => self.dismiss(cause),
            }
            self.routines.remove_ongoing(&FaultFigure::of(cause), cause.about());
        }
        let described = Vec::from_iter(described);
        for numbers in described.chunk_by(|a, b| a.0 == b.0) {
            let (at, has_names) = (numbers[0].0, self.watcher.sums.has_names);
            numbers
                .iter()
                .for_each(|of| self.incidents[at].describe(&diagnoses[of.1].1, has_names));
            if at < known || numbers.len() > 1 {
                self.refresh(at).await;
            }
            // In history, it may be over already.
            self.follow(at).await?;
        }
        Ok(())
    }

    /// Those that may page go first, so that no number of others can hold them up.
    async fn choose_candidates(&mut self, all: &[Cause]) -> Result<Vec<FaultCandidate>, S::Error> {
        let sudden =
            |cause: &Cause| FaultCandidate { cause: cause.clone(), baseline: None, change: None };
        let mut found = Box::pin(self.follow_routines()).await?;
        found.extend(all.iter().map(sudden));
        found.extend(Box::pin(self.look_for_creep()).await?);
        found.retain(|candidate| self.is_news(candidate, all) && !self.is_expected(candidate));
        let is_drop = |of: &FaultCandidate| of.cause.unit == CauseUnit::PerMinute;
        if found.iter().any(is_drop) && !self.source.accepts_spans().await {
            for drop in found.extract_if(.., |candidate| is_drop(candidate)) {
                self.watcher.sums.incomplete.extend(drop.cause.minutes.start..=self.minutes.end);
            }
        }
        let mut candidates = Vec::<(_, FaultCandidate)>::new();
        for candidate in found {
            let fault = TrackedFault::of(&candidate.cause);
            if !candidates.iter().any(|(_, known)| fault.is_same(&known.cause)) {
                candidates.push((
                    self.expected_severity(&fault, is_harmful(&candidate.cause)),
                    candidate,
                ));
            }
        }
        candidates.retain(|(severity, candidate)| {
            self.may_open_incident(*severity) || self.incident_of(&candidate.cause, all).is_some()
        });
        candidates
            .sort_by_key(|(severity, of)| Reverse((*severity, HarmSortKey::new(of.cause.harm))));
        candidates.truncate(EXAMINED_MAX);
        candidates.sort_by_key(|(_, candidate)| candidate.cause.minutes.start);
        Ok(candidates.into_iter().map(|(_, candidate)| candidate).collect())
    }

    /// Adds a cause to its incident, or opens one. Returns the position of the incident.
    fn add_fault(
        &mut self,
        candidate: &FaultCandidate,
        confirmed: &Cause,
        verdict: HistoryVerdict,
        query: &DiagnosisQuery,
        all: &[Cause],
    ) -> Option<usize> {
        let cause = &candidate.cause;
        let at = self.incident_of(cause, all).or_else(|| self.incident_of(confirmed, all));
        if self.count_new_minutes(confirmed, at) < BAD_MINUTES_MIN
            || is_baseline_too_short(confirmed)
            || is_negligible(confirmed)
        {
            return None;
        }
        let continued =
            at.and_then(|at| Some((at, self.incidents[at].incident.continued_fault(cause)?)));
        let mut fault = match continued {
            Some((at, number)) => self.incidents[at].incident.faults[number].clone().relapse(),
            None => self.new_fault(candidate, confirmed, query, at)?,
        };
        fault.learn_endpoint_factor(confirmed, self.watcher.sums.has_names);
        if fault.symptom == confirmed.about() {
            // The diagnosis has more detail, and the minute that has just begun.
            fault.charge(confirmed);
        }
        fault.extend(cause);
        if let Some(change) =
            candidate.change.as_ref().filter(|_| fault.symptom == Symptom::Traffic)
        {
            fault.usual_visits = change.before;
            fault.counts_background = change.figure.kind == FigureKind::AllVisits;
            if cause.has_stopped()
                && (change.is_outage(verdict) || cause.loss == TrafficLoss::Refused)
            {
                fault.budget = HarmBudget::exhausted(self.minutes.end);
            }
        }
        fault.budget.harmful_until = fault.budget.harmful_until.max(self.minutes.end);
        let opens = at.is_none_or(|at| !self.incidents[at].incident.is_open());
        if opens && !self.may_open_incident(self.expected_severity(&fault, is_harmful(cause))) {
            return None;
        }
        let Some(at) =
            at.filter(|at| continued.is_some() || self.incidents[*at].incident.has_room())
        else {
            let incident =
                Incident { is_historical: true, ..Incident::new(self.source.new_id(), fault) };
            self.incidents.push(incident.into());
            return Some(self.incidents.len() - 1);
        };
        let incident = &mut self.incidents[at].incident;
        match continued {
            Some((_, number)) => incident.faults[number] = fault,
            None => incident.faults.push(fault),
        }
        incident.sum_up_faults();
        Some(at)
    }

    /// `None` if it has no baseline.
    fn new_fault(
        &self,
        candidate: &FaultCandidate,
        confirmed: &Cause,
        query: &DiagnosisQuery,
        incident: Option<usize>,
    ) -> Option<TrackedFault> {
        let mut fault = TrackedFault::new(&candidate.cause);
        // The diagnosis looks further back.
        fault.minutes.start = confirmed.minutes.start;
        fault.opened_at = self.source.now().as_seconds();
        let incident = incident.map(|at| &self.incidents[at].incident);
        let shared =
            incident.filter(|of| of.onset.abs_diff(fault.minutes.start) <= CASCADE_MINUTES);
        let given = candidate.baseline.clone().or(shared.map(|incident| incident.baseline.clone()));
        fault.baseline =
            given.or_else(|| self.baseline_before(&candidate.cause, confirmed, query))?;
        Some(fault)
    }

    fn baseline_before(
        &self,
        cause: &Cause,
        confirmed: &Cause,
        query: &DiagnosisQuery,
    ) -> Option<Range<Minute>> {
        let end = confirmed.normal_minutes.end.min(cause.normal_minutes.end);
        let earliest = query.baseline.as_ref().map_or(0, |baseline| baseline.start);
        let earliest = self.first_minute(cause).map_or(earliest, |first| earliest.max(first + 1));
        Some(end.saturating_sub(BASELINE_MINUTES).max(earliest)..end).filter(|of| !of.is_empty())
    }
}

impl TrackedFault {
    fn relapse(self) -> TrackedFault {
        // The budget of other symptoms recovers with time.
        let budget =
            if self.symptom == Symptom::Traffic { HarmBudget::default() } else { self.budget };
        let (state, relapses) = (FaultState::Open, self.relapses + 1);
        TrackedFault {
            state,
            end: None,
            relapses,
            announced_harm: None,
            burns_slo: false,
            budget,
            ..self
        }
    }
}

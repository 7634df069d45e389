//! Decides which causes in the sums open an incident, or join one. Detection runs 1,440 times a
//! day, so a cause must also last, be no routine, and hold up in a full diagnosis.

use std::ops::Range;
use std::sync::Arc;

use clew_diagnose::{Cause, CauseKind, CauseUnit, Diagnosis, DiagnosisQuery, Symptom, TrafficLoss};
use clew_model::time::HOUR_MINUTES;
use clew_rollup::{Minute, RollupSeries, ServiceSet};

use super::screening::{ServiceFocus, by_minute};
use super::{IncidentUpdate, WatchStep, environment_query};
use crate::fault::{FLAP_MINUTES, TrackedFault, count_bad_minutes, is_widespread};
use crate::incident::{Incident, IncidentEventKind};
use crate::source::WatchSource;
use crate::sums::RECENT_MINUTES;

/// A restart may show in two minutes.
const BAD_MINUTES_MIN: usize = 3;

/// If a cause hits this share of all requests, the minute that has just begun counts as well.
const URGENT_SHARE: f64 = 0.05;

/// Fewer requests are not worth waking anybody.
const REQUESTS_MIN: f64 = 10.0;

/// A cause with less than this share of all requests needs more. Among a thousand services, a
/// restart and two stray failures coincide every day.
const MARGINAL_SHARE: f64 = 0.001;
const MARGINAL_REQUESTS_MIN: f64 = 30.0;

const BASELINE_MINUTES: u32 = 20;

/// The first minute of a system is no baseline, so a cause needs this many.
const FIRST_MINUTES_MIN: u32 = 2;

/// A baseline of twice this length is enough to judge any lag.
const USUAL_LAG_MINUTES_MAX: f64 = 7.0;

/// What lasts longer is no routine, even if it happens every hour.
const ROUTINE_MINUTES_MAX: u32 = 10;

/// A routine may be this many minutes early or late.
const SLACK_MINUTES: u32 = 2;

const FAULTS_MAX: usize = 6;

/// Maximum number of causes that get a closer look in one step. The others wait for the next.
const EXAMINED_MAX: usize = 8;

/// A cause that did not hold up. It is only examined again if it goes on.
#[derive(Debug)]
pub(super) struct DismissedFault {
    environment: Arc<str>,
    fault: TrackedFault,
    /// Bad minutes from here on are news.
    until: Minute,
}

impl DismissedFault {
    pub(super) const fn still_holds(&self, changed: &Range<Minute>) -> bool {
        self.fault.minutes.start < changed.start && changed.end < self.until + RECENT_MINUTES
    }

    fn covers(&self, cause: &Cause) -> bool {
        self.environment == cause.environment
            && self.fault.is_same(cause)
            && count_bad_minutes(cause, self.until) == 0
    }
}

/// If messages have always waited for minutes, the first minutes of a tenant do not show it yet.
fn is_baseline_too_short(cause: &Cause) -> bool {
    let is_lag = (cause.kind, cause.unit) == (CauseKind::Queue, CauseUnit::Ms);
    let lag_minutes = (cause.each.1 / 60_000.0).min(USUAL_LAG_MINUTES_MAX);
    is_lag && (cause.normal_minutes.len() as f64) < 2.0 * lag_minutes
}

/// The cause of a diagnosis that best explains one that screening has found.
fn confirming_cause<'a>(cause: &Cause, diagnosis: &'a Diagnosis) -> Option<&'a Cause> {
    let fault = TrackedFault::new(cause);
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
        let mut causes = Vec::from_iter(all.iter().filter(|cause| self.is_news(cause, all)));
        causes.sort_by(|a, b| b.harm.total_cmp(&a.harm));
        causes.truncate(EXAMINED_MAX);
        causes.sort_by_key(|cause| cause.minutes.start);
        let mut diagnoses = Vec::<(DiagnosisQuery, (Diagnosis, bool))>::new();
        let mut events = Vec::<(usize, IncidentEventKind, usize)>::new();
        // Causes that are found together share their diagnosis.
        let queries = Vec::from_iter(causes.iter().map(|cause| {
            let incident = self.incident_of(cause, all).map(|at| &self.incidents[at].incident);
            self.confirming_query(cause, incident)
        }));
        for (cause, query) in causes.into_iter().zip(queries) {
            if let Some(end) = self.routine_end(cause).await? {
                self.dismiss(cause, end);
                continue;
            }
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
            match self.add_fault(cause, all, query, diagnosis) {
                Some((at, _)) if events.iter().any(|(known, ..)| *known == at) => {}
                Some((at, kind)) => events.push((at, kind, number)),
                None => self.dismiss(
                    cause,
                    self.minutes.end + (self.minutes.end - cause.minutes.start) / 4,
                ),
            }
        }
        // Only now, so that faults which are found together make one event.
        for (at, kind, number) in events {
            let diagnosis = &diagnoses[number].1;
            let has_other_lead = match kind {
                IncidentEventKind::Opened => self.incidents[at].describe(diagnosis),
                _ => self.refresh(at).await,
            };
            if has_other_lead || kind != IncidentEventKind::CauseChanged {
                self.incidents[at].incident.record(kind, "", self.source.now());
            }
            // In history, it may be over already.
            self.follow(at).await?;
        }
        Ok(())
    }

    /// The position of the incident that a cause belongs to, which is one of `all`.
    fn incident_of(&self, cause: &Cause, all: &[Cause]) -> Option<usize> {
        let is_widespread = is_widespread(cause, all);
        let incidents = self.incidents.iter().map(|update| &update.incident).enumerate();
        let including = incidents.filter(|(_, incident)| incident.includes(cause, is_widespread));
        including.max_by_key(|(_, of)| (of.tracks(cause), of.is_open(), of.onset)).map(|(at, _)| at)
    }

    /// The bad minutes that an incident which has ended does not account for.
    fn count_new_minutes(&self, cause: &Cause, incident: Option<usize>) -> usize {
        match incident.map(|at| &self.incidents[at].incident) {
            Some(incident) if incident.is_accepted() => 0,
            incident => count_bad_minutes(cause, incident.and_then(|of| of.end).unwrap_or(0)),
        }
    }

    /// The first minute of a cause's environment, if that is among the recent ones.
    fn first_minute(&self, cause: &Cause) -> Option<Minute> {
        let sums = &self.watcher.sums;
        let first = sums.rollup.minutes().find_map(|(minute, mut cells)| {
            let is_own = |series: &RollupSeries| {
                matches!(series, RollupSeries::Own { service, .. } if service.environment == cause.environment)
            };
            cells.any(|(series, _)| is_own(series)).then_some(minute)
        })?;
        (first > sums.minutes.start).then_some(first)
    }

    fn is_news(&self, cause: &Cause, all: &[Cause]) -> bool {
        let at = self.incident_of(cause, all);
        let is_tracked = at
            .map(|at| &self.incidents[at].incident)
            .is_some_and(|of| of.is_open() && of.tracks(cause));
        let is_urgent = self.is_live
            && cause.extent.request_share >= URGENT_SHARE
            && count_bad_minutes(cause, self.minutes.end - 1) > 0;
        let is_marginal = cause.extent.request_share < MARGINAL_SHARE;
        let has_whole_history = cause.normal_minutes.start > self.watcher.sums.minutes.start;
        self.count_new_minutes(cause, at) + usize::from(is_urgent) >= BAD_MINUTES_MIN
            && cause.extent.requests
                >= if is_marginal { MARGINAL_REQUESTS_MIN } else { REQUESTS_MIN }
            && !is_tracked
            // Nobody is woken for a few milliseconds, or for a broken exporter.
            && !cause.is_faint
            && cause.loss != TrafficLoss::SpansMissing
            && self.first_minute(cause).is_none_or(|first| first + FIRST_MINUTES_MIN <= cause.minutes.start)
            && !(has_whole_history && is_baseline_too_short(cause))
            && !self.watcher.dismissed.iter().any(|dismissed| dismissed.covers(cause))
    }

    fn dismiss(&mut self, cause: &Cause, until: Minute) {
        let (environment, fault) = (Arc::clone(&cause.environment), TrackedFault::new(cause));
        self.watcher.dismissed.push(DismissedFault { environment, fault, until });
    }

    /// When a cause should be over, if the same came and went an hour ago. Failures are no routine.
    async fn routine_end(&self, cause: &Cause) -> Result<Option<Minute>, S::Error> {
        let onset = cause.minutes.start.saturating_sub(HOUR_MINUTES);
        if cause.about() == Symptom::Errors
            || cause.extent.bad_minutes.len() > (ROUTINE_MINUTES_MAX + SLACK_MINUTES) as usize
        {
            return Ok(None);
        }
        let focus = ServiceFocus {
            environment: Arc::clone(&cause.environment),
            services: ServiceSet::Named(vec![Arc::clone(&cause.service)]),
            has_names: self.watcher.sums.has_names,
        };
        let window = onset..onset + ROUTINE_MINUTES_MAX + 2 * SLACK_MINUTES;
        let minutes = window.end.saturating_sub(RECENT_MINUTES)..window.end;
        let services = match cause.kind {
            // These are judged by what other services did meanwhile.
            CauseKind::Traffic | CauseKind::Queue | CauseKind::MoreCalls => ServiceSet::All,
            _ => ServiceSet::Named(vec![Arc::clone(&cause.service), Arc::clone(&cause.caller)]),
        };
        let parts = vec![by_minute(self.read(&focus, &services, minutes.clone()).await?, minutes)];
        let query = environment_query(&focus.environment, window.clone(), None);
        let (earlier, _) = self.screen(parts, query, focus.services, window).await?;
        let fault = TrackedFault::new(cause);
        // A job may show as more calls in one hour, and as slower ones in the next.
        let alike = earlier.iter().filter(|of| {
            fault.has_service_of(of)
                && of.about() == cause.about()
                && of.is_over
                && of.minutes.start + HOUR_MINUTES < fault.minutes.end + SLACK_MINUTES
        });
        let end = alike.map(|of| of.minutes.end + HOUR_MINUTES).max();
        let end = end.filter(|end| count_bad_minutes(cause, *end) < BAD_MINUTES_MIN);
        Ok(end.map(|end| fault.minutes.end.max(end + SLACK_MINUTES)))
    }

    /// Adds a cause to its incident, or opens one, if the diagnosis confirms it. Returns the position
    /// of the incident, and what may have happened to it.
    fn add_fault(
        &mut self,
        cause: &Cause,
        all: &[Cause],
        query: &DiagnosisQuery,
        diagnosis: &Diagnosis,
    ) -> Option<(usize, IncidentEventKind)> {
        let mut fault = TrackedFault::new(cause);
        let confirmed = confirming_cause(cause, diagnosis)?;
        let at = self.incident_of(cause, all).or_else(|| self.incident_of(confirmed, all));
        if self.count_new_minutes(confirmed, at) < BAD_MINUTES_MIN
            || is_baseline_too_short(confirmed)
            || confirmed.loss == TrafficLoss::SpansMissing
        {
            return None;
        }
        if !self.has_room() && at.is_none_or(|at| !self.incidents[at].incident.is_open()) {
            return None;
        }
        // The diagnosis looks further back, and has more detail.
        fault.minutes.start = confirmed.minutes.start;
        let Some(at) = at else {
            let end = confirmed.normal_minutes.end.min(cause.normal_minutes.end);
            let earliest = query.baseline.as_ref().map_or(0, |baseline| baseline.start);
            let earliest =
                self.first_minute(cause).map_or(earliest, |first| earliest.max(first + 1));
            let incident = Incident {
                id: self.source.new_id(),
                environment: cause.environment.to_string(),
                onset: fault.minutes.start,
                baseline: Some(end.saturating_sub(BASELINE_MINUTES).max(earliest)..end)
                    .filter(|of| !of.is_empty())?,
                faults: vec![fault],
                harm: cause.extent.harm,
                is_historical: true,
                ..Incident::default()
            };
            self.incidents.push(IncidentUpdate { incident, ..IncidentUpdate::default() });
            return Some((self.incidents.len() - 1, IncidentEventKind::Opened));
        };
        let incident = &mut self.incidents[at].incident;
        if let Some(known) = incident.faults.iter_mut().find(|known| known.is_same(cause)) {
            known.extend(cause);
        } else if incident.faults.len() < FAULTS_MAX {
            incident.faults.push(fault);
        } else {
            let is_stale = |of: &&mut TrackedFault| {
                incident.end.is_some() || of.minutes.end + FLAP_MINUTES < self.minutes.end
            };
            *incident.faults.iter_mut().rfind(is_stale)? = fault;
        }
        Some(match incident.end.take() {
            Some(_) => (at, IncidentEventKind::Reopened),
            None => (at, IncidentEventKind::CauseChanged),
        })
    }
}

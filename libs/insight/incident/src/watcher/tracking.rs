//! Compares open faults with their frozen baselines, ends them, and keeps the description of their
//! incident up to date.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use clew_api::incidents::FaultState;
use clew_diagnose::{Cause, DiagnosisQuery, Symptom};
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_rollup::{Minute, ServiceSet};

use super::baseline::DIAGNOSIS_MINUTES;
use super::screening::{BaselineComparison, ServiceFocus};
use super::{IncidentUpdate, WatchStep, environment_query};
use crate::fault::{TrackedFault, operations_of};
use crate::harm::{CLEARLY_WORSE, PRESENT_MINUTES, has_grown};
use crate::source::WatchSource;

/// A fault ends after this many minutes with spans, but without it. It needs as many more for each time
/// that it has come back, so that people are not paged again and again.
pub(super) const HEALTHY_MINUTES: u32 = 5;

/// Silence is no recovery, but after this many minutes there is nothing left to watch.
const SILENT_MINUTES: u32 = 120;

/// A fault that has been harmless for this long is the new normal. So is lost traffic without failures.
pub(super) const HARMLESS_MINUTES: u32 = DAY_MINUTES;

/// An open incident is diagnosed again after a third of its age, within these limits.
const REFRESH_MINUTES: (u32, u32) = (5, HOUR_MINUTES);

/// An open incident is described by at most so many of its last minutes.
const DESCRIBED_MINUTES_MAX: u32 = 3 * HOUR_MINUTES;

/// Maximum number of faults for which a diagnosis is asked.
const CULPRITS_MAX: usize = 8;

impl TrackedFault {
    /// Adds the bad minutes of its causes. Returns the minute from which on it is known to be over.
    fn follow(&mut self, causes: &[Cause]) -> Minute {
        let has_own = causes.iter().any(|cause| self.is_same(cause));
        let mut doubtful_until = self.minutes.end;
        for cause in causes {
            let is_moved = !has_own && self.is_related(cause) && self.symptom == cause.about();
            if self.is_same(cause) || is_moved {
                if cause.minutes.end > self.minutes.end && !cause.extent.operations.is_empty() {
                    self.description.operations = operations_of(cause);
                }
                self.extend(cause);
                doubtful_until = doubtful_until.max(cause.minutes.end);
            } else if self.has_service_of(cause) && cause.about() == Symptom::Errors {
                // Failures are taken to explain a delay, or lost traffic.
                doubtful_until = doubtful_until.max(cause.minutes.end);
            }
        }
        doubtful_until
    }
}

impl<S: WatchSource> WatchStep<'_, S> {
    pub(super) async fn follow_incidents(&mut self) -> Result<(), S::Error> {
        for at in 0..self.incidents.len() {
            self.follow(at).await?;
        }
        Ok(())
    }

    pub(super) async fn follow(&mut self, at: usize) -> Result<(), S::Error> {
        let (incident, now) = (&self.incidents[at].incident, self.minutes.end);
        if !incident.is_open() || incident.is_about_tokens() {
            return Ok(());
        }
        if incident.is_silence() {
            self.follow_silences(at);
            return Ok(());
        }
        let mut by_baseline = BTreeMap::<_, Vec<usize>>::new();
        for (number, fault) in incident.faults.iter().enumerate() {
            if fault.is_open() && fault.minutes.end < now {
                by_baseline
                    .entry((fault.baseline.start, fault.baseline.end))
                    .or_default()
                    .push(number);
            }
        }
        let (is_judged, mut has_ended) = (!by_baseline.is_empty(), false);
        for ((start, end), numbers) in by_baseline {
            has_ended |= Box::pin(self.follow_faults(at, &numbers, start..end)).await?;
        }
        self.incidents[at].incident.sum_up_faults();
        if has_ended || is_judged && self.is_live && self.is_outdated(at) {
            self.refresh(at).await;
        }
        Ok(())
    }

    /// Follows the faults of an incident that have one baseline. Returns whether any has ended.
    async fn follow_faults(
        &mut self,
        at: usize,
        numbers: &[usize],
        baseline: Range<Minute>,
    ) -> Result<bool, S::Error> {
        let faults = &self.incidents[at].incident.faults;
        let first = numbers.iter().map(|number| faults[*number].compared_from).min().unwrap_or(0);
        let mut over = self.extend_faults(at, numbers, &baseline, first).await?;
        let faults = &self.incidents[at].incident.faults;
        // A fault that has eased, or has just come back, may only stand out without its earlier minutes.
        if let Some(first) = over.iter().map(|number| faults[*number].minutes.end).max() {
            let still_over = self.extend_faults(at, numbers, &baseline, first).await?;
            for number in over.extract_if(.., |number| !still_over.contains(number)) {
                self.incidents[at].incident.faults[number].compared_from = first;
            }
        }
        let (now, mut has_ended) = (self.minutes.end, false);
        for &number in numbers {
            let fault = &mut self.incidents[at].incident.faults[number];
            let harmless_since = fault.budget.harmful_until.max(fault.minutes.start);
            if over.contains(&number) {
                fault.close(FaultState::Ended, fault.minutes.end);
            } else if now >= harmless_since + HARMLESS_MINUTES && !fault.burns_slo {
                fault.close(FaultState::Accepted, now);
            }
            match fault.is_open() {
                true => self.review_traffic(at, number).await,
                false => has_ended = true,
            }
        }
        Ok(has_ended)
    }

    /// Adds the bad ones of the recent minutes from `first` on. Returns the faults that are over.
    async fn extend_faults(
        &mut self,
        at: usize,
        numbers: &[usize],
        baseline: &Range<Minute>,
        first: Minute,
    ) -> Result<Vec<usize>, S::Error> {
        let incident = &self.incidents[at].incident;
        let faults = numbers.iter().map(|number| &incident.faults[*number]);
        let focus = ServiceFocus {
            environment: incident.environment.as_str().into(),
            services: ServiceSet::Named(
                faults.clone().map(|of| of.service.as_str().into()).collect(),
            ),
            has_names: self.watcher.sums.has_names,
        };
        let (key, unknown) =
            ((incident.id, baseline.start), faults.map(|of| of.minutes.end).min().unwrap_or(0));
        let known = self.watcher.baselines.remove(&key);
        let BaselineComparison { mut causes, active_minutes, baseline } =
            self.compare_with_baseline((focus, baseline.clone()), known, (first, unknown)).await?;
        self.watcher.baselines.insert(key, baseline);
        // The fault of a neighbour that has its own incident must not keep this one open.
        causes.retain(|cause| {
            let has = |of: &IncidentUpdate| {
                of.incident.faults.iter().any(|of| of.is_open() && of.is_same(cause))
            };
            let is_here =
                self.incidents[at].incident.faults.iter().any(|of| of.has_service_of(cause));
            is_here || !self.incidents.iter().any(has)
        });
        let (now, recent) = (self.minutes.end, self.watcher.sums.minutes.len());
        let is_over = |number: &usize| {
            let fault = &mut self.incidents[at].incident.faults[*number];
            // With few requests, it takes a while until a recovery is certain.
            let doubtful_until = fault.follow(&causes);
            let healthy = active_minutes.iter().filter(|minute| **minute >= doubtful_until).count();
            let needed = HEALTHY_MINUTES.saturating_mul(1 + fault.relapses) as usize;
            healthy >= needed.min(recent) || now >= doubtful_until + SILENT_MINUTES
        };
        Ok(numbers.iter().copied().filter(is_over).collect())
    }

    /// Whether the description of an open incident no longer fits its faults.
    fn is_outdated(&mut self, at: usize) -> bool {
        let (IncidentUpdate { incident, texts, .. }, now) =
            (&mut self.incidents[at], self.minutes.end);
        let refreshed_at = self.watcher.refreshed_at.get(&incident.id).copied().unwrap_or(0);
        let refreshed_at = refreshed_at.max(incident.diagnosed_until);
        let mut open = incident.faults.iter().filter(|fault| fault.is_open());
        let has_eased =
            open.clone().any(|of| has_grown(of.harm, of.description.harm, CLEARLY_WORSE));
        let has_jumped =
            open.clone().any(|of| has_grown(of.description.harm, of.harm, CLEARLY_WORSE));
        // In totals, only a diagnosis shows that a fault has spread beyond a muted operation.
        let is_partly_muted = !self.watcher.sums.has_names
            && open.any(|of| {
                self.policy.rule_of(of).is_some_and(|rule| rule.filter.operation.is_some())
            });
        let age = if is_partly_muted { 0 } else { now.saturating_sub(incident.onset) };
        let interval = (age / 3).clamp(REFRESH_MINUTES.0, REFRESH_MINUTES.1);
        if has_eased {
            incident.eased_at = now.saturating_sub(PRESENT_MINUTES);
        }
        // If it was found in history, its description stops there.
        let has_caught_up = texts.is_some();
        incident.bad_until() > refreshed_at
            && (has_caught_up || has_jumped || has_eased || now >= refreshed_at + interval)
    }

    /// Diagnoses the present of an open incident, or the whole of one that has ended. After a failure it
    /// keeps its description, which must not keep it from ending.
    pub(super) async fn refresh(&mut self, at: usize) {
        let (incident, now) = (&mut self.incidents[at].incident, self.minutes.end);
        self.watcher.refreshed_at.insert(incident.id, now);
        incident.faults.iter_mut().for_each(|fault| fault.description.harm = fault.harm);
        let mut faults =
            Vec::from_iter(incident.faults.iter().filter(|of| of.is_open() == incident.is_open()));
        faults.sort_by_key(|fault| Reverse(fault.urgency()));
        let Some(first) = faults.iter().min_by_key(|fault| fault.minutes.start) else { return };
        let end = now.min(incident.bad_until() + HEALTHY_MINUTES);
        let mut start =
            first.baseline.end.max(first.minutes.start.saturating_sub(DIAGNOSIS_MINUTES));
        if incident.is_open() {
            let present = incident.eased_at.max(end.saturating_sub(DESCRIBED_MINUTES_MAX));
            start = start.max(present.min(end.saturating_sub(PRESENT_MINUTES)));
        }
        let query = DiagnosisQuery {
            culprits: faults
                .iter()
                .take(CULPRITS_MAX)
                .map(|of| of.service.as_str().into())
                .collect(),
            ..environment_query(&incident.environment, start..end, Some(first.baseline.clone()))
        };
        match self.source.diagnose(query).await {
            Ok(diagnosis) => self.incidents[at].describe(&diagnosis, self.watcher.sums.has_names),
            Err(_) => self.incidents[at].incident.partial = true,
        }
    }
}

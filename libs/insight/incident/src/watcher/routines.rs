//! Asks [history](crate::history) whether a cause is routine, and follows a routine until it ends. One that
//! gets worse, or lasts longer than before, is a candidate again.

use std::sync::Arc;

use clew_api::incidents::RoutinePeriod;
use clew_diagnose::thresholds::{DAY_SLACK_MINUTES, SILENT_SHARE};
use clew_diagnose::{Cause, Symptom};
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_rollup::ServiceSet;

use super::WatchStep;
use super::candidate::FaultCandidate;
use super::screening::ServiceFocus;
use crate::description::{names_of, remove_texts};
use crate::fault::{TrackedFault, count_bad_minutes};
use crate::figure::{FaultFigure, FigureKind, mean_of};
use crate::history::{FigureChange, FigureHistory, HistoryVerdict};
use crate::routine::RoutineChange;
use crate::source::WatchSource;

/// The present value of a figure is that of so many of its latest bad minutes.
const LATEST_MINUTES: usize = 5;

/// A delay that is as bad as the failure of this share of an endpoint's requests counts as a failure.
const SEVERE_HARM: f64 = 0.33;

/// A routine is over if it does not show in the last of these minutes.
const CHECKED_MINUTES: (u32, u32) = (10, 3);

/// After this long, a pause is taken to be for good. Other routines are then the normal state.
const PAUSE_MINUTES_MAX: u32 = 5 * DAY_MINUTES;
const ROUTINE_MINUTES_MAX: u32 = 12 * HOUR_MINUTES;

impl<S: WatchSource> WatchStep<'_, S> {
    /// The present value of a figure in which a cause shows.
    pub(super) fn latest_value(&self, figure: &FaultFigure, cause: &Cause) -> Option<f64> {
        // The first minute may be partly normal.
        let bad = &cause.extent.bad_minutes;
        let latest =
            &bad[bad.len().saturating_sub(LATEST_MINUTES).max(usize::from(bad.len() > 1))..];
        mean_of(&self.watcher.sums.steps(figure), |minute| latest.contains(&minute))
    }

    /// The change of a cause's figure. `before` is its value in the baseline.
    pub(super) fn measure(
        &self,
        cause: &Cause,
        figure: FaultFigure,
        before: f64,
    ) -> Option<FigureChange> {
        let now = self.latest_value(&figure, cause)?;
        let is_severe = match figure.is_traffic() {
            true => now < SILENT_SHARE * before,
            false => {
                cause.about() == Symptom::Errors || cause.possible_harm().delays >= SEVERE_HARM
            }
        };
        Some(FigureChange {
            figure,
            onset: cause.minutes.start,
            before,
            now,
            is_abrupt: true,
            is_severe,
        })
    }

    /// The change of a cause that began in the recent minutes, or that adds to a routine.
    fn measure_sudden(&self, cause: &Cause) -> Option<FigureChange> {
        let mut figure = FaultFigure::of(cause);
        if let Some(routine) = self.routines.find(&figure, cause.about()).filter(|of| of.is_ongoing)
        {
            return self.measure_again(cause, &routine.change);
        }
        let before = |figure: &FaultFigure| {
            mean_of(&self.watcher.sums.steps(figure), |minute| {
                cause.normal_minutes.contains(&minute)
            })
        };
        if figure.is_traffic() && before(&figure) == Some(0.0) {
            figure.kind = FigureKind::AllVisits;
        }
        // What was not called did not fail.
        let before = before(&figure).or(figure.is_rate().then_some(0.0))?;
        self.measure(cause, figure, before)
    }

    fn measure_again(&self, cause: &Cause, earlier: &FigureChange) -> Option<FigureChange> {
        let change = self.measure(cause, earlier.figure.clone(), earlier.before)?;
        // If traffic falls further, that is a change of its own.
        let onset =
            if change.is_pause() == earlier.is_pause() { earlier.onset } else { change.onset };
        Some(FigureChange { onset, ..change })
    }

    /// Whether a candidate is a routine that needs no second look yet.
    pub(super) fn is_expected(&self, FaultCandidate { cause, .. }: &FaultCandidate) -> bool {
        let figure = FaultFigure::of(cause);
        let Some(RoutineChange { change, until, is_ongoing, .. }) =
            self.routines.find(&figure, cause.about())
        else {
            return false;
        };
        if !is_ongoing {
            return cause.minutes.start < *until && count_bad_minutes(cause, *until) == 0;
        }
        self.minutes.end < *until
            && change.figure.is_traffic() == figure.is_traffic()
            && (change.figure.is_traffic() || change.figure.kind == figure.kind)
            && self
                .latest_value(&change.figure, cause)
                .is_some_and(|value| !change.is_exceeded_by(value))
    }

    /// Measures a candidate, and records it if it is routine.
    pub(super) async fn consult_history(
        &mut self,
        candidate: &mut FaultCandidate,
    ) -> HistoryVerdict {
        let cause = &candidate.cause;
        candidate.change = candidate.change.take().or_else(|| self.measure_sudden(cause));
        let Some(change) = candidate.change.clone() else { return HistoryVerdict::Unknown };
        let end = cause.extent.bad_minutes.last().map_or(self.minutes.end, |last| last + 1);
        let history = FigureHistory::read(self.source, &change, end).await;
        let verdict = history.judge(&change, end);
        // A service that was down for hours has not been pausing every hour.
        let was_down = |of: &TrackedFault| {
            of.is_same(cause) && of.minutes.end + 2 * HOUR_MINUTES > change.onset
        };
        if matches!(verdict, HistoryVerdict::Routine(RoutinePeriod::Hour, _))
            && change.is_pause()
            && self.faults().any(was_down)
        {
            return HistoryVerdict::Unknown;
        }
        if verdict.is_routine() {
            let known =
                self.routines.find(&change.figure, cause.about()).filter(|of| of.is_ongoing);
            let baseline = known.map(|known| &known.baseline).or(candidate.baseline.as_ref());
            let mut cause = cause.clone();
            remove_texts(&mut cause);
            // A level that was reached gradually has no end to wait for.
            let is_ongoing = change.is_abrupt && !cause.is_over;
            let until =
                if is_ongoing { history.valid_until(&change, end) } else { self.minutes.end };
            let mut routine = RoutineChange {
                change,
                symptom: cause.about(),
                baseline: baseline.unwrap_or(&cause.normal_minutes).clone(),
                until,
                is_ongoing,
                period: None,
                headline: cause.headline(),
                names: names_of(&cause),
            };
            routine.set_verdict(verdict, until);
            self.routines.insert(routine);
        }
        verdict
    }

    /// Ends the routines that are over, and returns those that are overdue.
    pub(super) async fn follow_routines(&mut self) -> Result<Vec<FaultCandidate>, S::Error> {
        let (mut overdue, now) = (Vec::new(), self.minutes.end);
        for at in 0..self.routines.routines.len() {
            let mut routine = self.routines.routines[at].clone();
            let change = &routine.change;
            if !routine.is_ongoing || now <= change.onset {
                continue;
            }
            let longest = if change.is_pause() { PAUSE_MINUTES_MAX } else { ROUTINE_MINUTES_MAX };
            if now > change.onset + longest || self.has_resumed(change) {
                routine.finish(now);
            } else if now >= routine.until {
                overdue.extend(self.check_overdue(&mut routine).await?);
            }
            self.routines.routines[at] = routine;
        }
        Ok(overdue)
    }

    fn has_resumed(&mut self, change: &FigureChange) -> bool {
        let first = self.minutes.end.saturating_sub(CHECKED_MINUTES.1).max(change.onset + 1);
        let has_resumed = change.is_pause()
            && mean_of(&self.watcher.sums.steps(&change.figure), |minute| minute >= first)
                .is_some_and(|visits| visits >= SILENT_SHARE * change.before);
        if has_resumed && change.figure.service.is_empty() {
            self.watcher.live.resume(&change.figure.environment, self.minutes.end);
        }
        has_resumed
    }

    async fn check_overdue(
        &mut self,
        routine: &mut RoutineChange,
    ) -> Result<Option<FaultCandidate>, S::Error> {
        let (change, now) = (routine.change.clone(), self.minutes.end);
        if change.is_pause() {
            let history = FigureHistory::read(self.source, &change, now).await;
            let verdict = history.judge(&change, now);
            let HistoryVerdict::Unusual(usual) = verdict else {
                routine.set_verdict(verdict, history.valid_until(&change, now));
                return Ok(None);
            };
            if self.watcher.sums.incomplete.contains(&(now - 1))
                || !self.source.accepts_spans().await
            {
                routine.until = now + CHECKED_MINUTES.0;
                return Ok(None);
            }
            if change.figure.service.is_empty() {
                let onset = change.onset.max(now.saturating_sub(DAY_SLACK_MINUTES));
                self.open_silence(&change, onset, usual);
                routine.finish(onset);
                return Ok(None);
            }
        }
        let FaultFigure { environment, service, namespace, .. } = &change.figure;
        let focus = ServiceFocus {
            environment: environment.as_str().into(),
            services: ServiceSet::Named(vec![Arc::from(service.as_str())]),
            has_names: self.watcher.sums.has_names,
        };
        let (baseline, first) = (routine.baseline.clone(), now.saturating_sub(CHECKED_MINUTES.0));
        let comparison =
            self.compare_with_baseline((focus, baseline.clone()), None, (first, first)).await?;
        let cause = comparison.causes.into_iter().rfind(|cause| {
            (&*cause.service, &*cause.namespace, cause.about())
                == (service, namespace, routine.symptom)
                && !cause.is_over
                && count_bad_minutes(cause, now.saturating_sub(CHECKED_MINUTES.1)) > 0
        });
        // A candidate that is passed over for this long is not worth a fault.
        let Some(cause) = cause.filter(|_| now < routine.until + CHECKED_MINUTES.0) else {
            routine.finish(now);
            return Ok(None);
        };
        let change = self.measure_again(&cause, &change);
        Ok(Some(FaultCandidate { cause, baseline: Some(baseline), change }))
    }
}

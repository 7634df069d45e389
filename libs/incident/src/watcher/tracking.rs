//! Compares open incidents with their frozen baselines, and ends them.

use std::ops::Range;

use clew_diagnose::Cause;
use clew_rollup::{Minute, Rollup, ServiceSet};

use super::screening::{ServiceFocus, by_minute};
use super::{IncidentUpdate, WatchStep, environment_query};
use crate::incident::IncidentEventKind;
use crate::mute::has_grown;
use crate::source::WatchSource;

/// An incident ends after this many minutes with spans, but without its faults. It needs as many
/// more for each time that it was reopened, so that people are not paged again and again.
pub(super) const HEALTHY_MINUTES: u32 = 5;

/// Silence is no recovery, but after this many minutes there is nothing left to watch.
const SILENT_MINUTES: u32 = 120;

/// An open incident is diagnosed again after this many minutes, or after a third of its age.
const REFRESH_MINUTES_MIN: u32 = 5;

/// It is also diagnosed again if its harm grows by this factor from one minute to the next.
const JUMP_FACTOR: f64 = 2.0;

/// The sums of an incident's baseline.
#[derive(Debug)]
pub(super) struct FrozenBaseline {
    focus: ServiceFocus,
    pub(super) minutes: Range<Minute>,
    pub(super) rollup: Rollup,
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
        if !incident.is_open() || incident.bad_until() >= now {
            return Ok(());
        }
        if incident.is_silence() {
            return self.follow_silence(at).await;
        }
        let harm_before = incident.harm;
        // A fault that has just come back may only stand out without its earlier minutes.
        let bad_until = incident.bad_until();
        let is_over = self.extend_faults(at, 0).await? && self.extend_faults(at, bad_until).await?;
        let IncidentUpdate { incident, texts, .. } = &mut self.incidents[at];
        let refreshed_at = self
            .watcher
            .refreshed_at
            .get(&incident.id)
            .copied()
            .unwrap_or(0)
            .max(incident.diagnosed_until);
        let interval = (now.saturating_sub(incident.onset) / 3).max(REFRESH_MINUTES_MIN);
        // If it was found in history, its description stops there.
        let has_caught_up = texts.is_some();
        let has_jumped = has_grown(harm_before, incident.harm, JUMP_FACTOR);
        if is_over {
            incident.end = Some(incident.bad_until());
            self.refresh(at).await;
            self.incidents[at].incident.record(IncidentEventKind::Ended, "", self.source.now());
        } else if self.is_live
            && incident.bad_until() > refreshed_at
            && (has_caught_up || has_jumped || now >= refreshed_at + interval)
            && self.refresh(at).await
        {
            self.incidents[at].incident.record(
                IncidentEventKind::CauseChanged,
                "",
                self.source.now(),
            );
        }
        Ok(())
    }

    /// Adds the bad ones of the recent minutes from `first` on. Returns whether the incident is over.
    async fn extend_faults(&mut self, at: usize, first: Minute) -> Result<bool, S::Error> {
        let (causes, active_minutes) = self.compare_with_baseline(at, first).await?;
        let incident = &mut self.incidents[at].incident;
        // With few requests, it takes a while until a recovery is certain.
        let mut doubtful_until = incident.bad_until();
        for fault in &mut incident.faults {
            for cause in &causes {
                if fault.is_related(cause) && fault.symptom == cause.about() {
                    fault.extend(cause);
                    incident.harm = incident.harm.max(cause.extent.harm);
                    doubtful_until = doubtful_until.max(cause.minutes.end);
                }
            }
        }
        let healthy = active_minutes.into_iter().filter(|minute| *minute >= doubtful_until).count();
        let relapses = incident.timeline.iter().filter(|of| of.kind == IncidentEventKind::Reopened);
        let needed = (HEALTHY_MINUTES as usize * (1 + relapses.count()))
            .min(self.watcher.sums.minutes.len());
        Ok(healthy >= needed || self.minutes.end >= doubtful_until + SILENT_MINUTES)
    }

    /// The causes around an incident's faults by their onsets, and the recent minutes with spans.
    async fn compare_with_baseline(
        &mut self,
        at: usize,
        first: Minute,
    ) -> Result<(Vec<Cause>, Vec<Minute>), S::Error> {
        let incident = &self.incidents[at].incident;
        let focus = ServiceFocus {
            environment: incident.environment.as_str().into(),
            services: ServiceSet::Named(
                incident.faults.iter().map(|of| of.service.as_str().into()).collect(),
            ),
            has_names: self.watcher.sums.has_names,
        };
        let minutes = incident.baseline.clone();
        let before = match self.watcher.baselines.remove(&incident.id) {
            Some(known) if known.focus == focus => Some(known.rollup),
            _ if self.watcher.sums.covers(&minutes) => None,
            _ => Some(self.read(&focus, &ServiceSet::All, minutes.clone()).await?),
        };
        let sums = self.watcher.sums.take();
        let window = sums.minutes.start.max(minutes.end).max(first)..sums.minutes.end;
        let query = environment_query(&focus.environment, window.clone(), Some(minutes.clone()));
        let select = move || {
            let before = before.unwrap_or_else(|| focus.select(&sums.rollup, &minutes));
            let recent = by_minute(focus.select(&sums.rollup, &window), window);
            (recent, by_minute(before, minutes), sums, focus)
        };
        let (recent, before, sums, focus) = self.source.compute(select).await?;
        self.watcher.sums = sums;
        let active_minutes = Vec::from_iter(recent.rollup.indexed().map(|of| of.0));
        let parts = vec![recent, before];
        let unknown = incident.bad_until().max(query.window.start)..query.window.end;
        let (mut causes, mut parts) =
            self.screen(parts, query, focus.services.clone(), unknown).await?;
        let baseline = parts.pop().map(|part| FrozenBaseline {
            focus,
            minutes: part.segment.minutes,
            rollup: part.rollup,
        });
        self.watcher.baselines.extend(baseline.map(|baseline| (incident.id, baseline)));
        causes.sort_by_key(|cause| cause.minutes.start);
        Ok((causes, active_minutes))
    }

    /// Diagnoses the whole incident against its baseline, and returns whether another cause now
    /// leads. After a failure it keeps its description, which must not keep it from ending.
    pub(super) async fn refresh(&mut self, at: usize) -> bool {
        let incident = &self.incidents[at].incident;
        self.watcher.refreshed_at.insert(incident.id, self.minutes.end);
        let window =
            incident.baseline.end..self.minutes.end.min(incident.bad_until() + HEALTHY_MINUTES);
        let query =
            environment_query(&incident.environment, window, Some(incident.baseline.clone()));
        match self.source.diagnose(query).await {
            Ok(diagnosis) => self.incidents[at].describe(&diagnosis),
            Err(_) => {
                self.incidents[at].incident.partial = true;
                false
            }
        }
    }
}

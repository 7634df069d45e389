//! Opens an incident when all traffic of an environment stops, and ends it when that is back.
//!
//! Sums cannot tell an outage from the end of an import, or from a time in which Clew took no spans. So
//! the watcher must itself have seen the traffic arrive minute by minute, and then stay away.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_diagnose::encode::time;
use clew_diagnose::{HarmLevel, Symptom, VisitsByMinute, count_visits};
use clew_model::time::HOUR_MINUTES;
use clew_rollup::Minute;

use super::tracking::HEALTHY_MINUTES;
use super::{IncidentUpdate, WatchStep};
use crate::fault::TrackedFault;
use crate::incident::{Incident, IncidentEventKind};
use crate::schedule::LIVE_MINUTES;
use crate::source::WatchSource;

const DAY_MINUTES: u32 = 24 * HOUR_MINUTES;

/// A minute with less than this share of the usual visits has only stragglers.
const SILENT_SHARE: f64 = 0.05;

/// A silence opens an incident when it is this long. After that, it is no longer waited for.
const SILENT_MINUTES: Range<u32> = 3..16;

/// Traffic is live once it has arrived in time for so many minutes.
const LIVE_MINUTES_MIN: usize = 3;

/// The usual visits are those of so many minutes before the silence.
const USUAL_MINUTES: u32 = 15;

/// So many visits must be missing. They come in requests and sessions, of which the second number must.
const MISSING_MIN: (f64, f64) = (30.0, 15.0);

/// A silence must be twice as long as any pause in so many minutes before it.
const PAUSE_HISTORY_MINUTES: u32 = 3 * HOUR_MINUTES;

/// A silence is routine if one of this length began at about the same time a day or a week earlier.
const ROUTINE_MINUTES_MIN: u32 = 20;
const ROUTINE_SLACK_MINUTES: u32 = HOUR_MINUTES;
const ROUTINE_STEP_MINUTES: u32 = 5;

/// Environments that fall silent within this many minutes are one incident.
const COINCIDENCE_MINUTES: u32 = 5;

/// After this long, an environment is taken to be gone for good.
const ABANDONED_MINUTES: u32 = 3 * DAY_MINUTES;

/// The recent minutes whose spans the watcher has seen arrive in time.
#[derive(Debug, Default)]
pub(super) struct LiveTraffic {
    by_environment: BTreeMap<Arc<str>, BTreeSet<Minute>>,
    judged_until: Minute,
}

impl LiveTraffic {
    pub(super) fn is_empty(&self) -> bool {
        self.by_environment.is_empty()
    }

    fn record(&mut self, visits: &BTreeMap<Arc<str>, VisitsByMinute>, judged: &Range<Minute>) {
        let last = judged.end.saturating_sub(1);
        let is_prompt = judged.end <= self.judged_until + LIVE_MINUTES;
        self.judged_until = judged.end;
        if !is_prompt {
            // This process may have stood still, and taken no spans.
            return self.by_environment.clear();
        }
        if judged.end - judged.start <= LIVE_MINUTES + 1 {
            for (environment, _) in visits.iter().filter(|(_, of)| of.contains_key(&last)) {
                self.by_environment.entry(Arc::clone(environment)).or_default().insert(last);
            }
        }
        self.by_environment.retain(|_, minutes| {
            minutes.retain(|minute| minute + SILENT_MINUTES.end + USUAL_MINUTES > last);
            minutes.last().is_some_and(|minute| minute + SILENT_MINUTES.end > last)
        });
    }
}

/// The minutes without traffic at the end of the recent sums.
struct TrafficSilence {
    minutes: Range<Minute>,
    /// The mean of the visits per minute before, and their variance.
    usual: f64,
    variance: f64,
}

fn count_at(visits: &VisitsByMinute, minute: Minute) -> f64 {
    visits.get(&minute).copied().unwrap_or(0.0)
}

/// The runs of silent minutes that follow traffic, up to `end`.
fn find_pauses(visits: &VisitsByMinute, usual: f64, end: Minute) -> Vec<Range<Minute>> {
    let active = visits.range(..end).filter(|(_, count)| **count >= SILENT_SHARE * usual);
    let active = Vec::from_iter(active.map(|(minute, _)| *minute).chain([end]));
    active.windows(2).map(|pair| pair[0] + 1..pair[1]).filter(|pause| !pause.is_empty()).collect()
}

impl TrafficSilence {
    fn find(visits: &VisitsByMinute, end: Minute) -> Option<TrafficSilence> {
        let first = *visits.keys().next()?;
        let ending = |onset: Minute| {
            // Traffic stops within the minute before the onset, and began within the first.
            let before =
                onset.saturating_sub(USUAL_MINUTES).max(first + 1)..onset.saturating_sub(1);
            let counts = Vec::from_iter(before.map(|minute| count_at(visits, minute)));
            let usual = counts.iter().sum::<f64>() / counts.len().max(1) as f64;
            let squares = counts.iter().map(|count| (count - usual).powi(2)).sum::<f64>();
            let is_silent = |minute| count_at(visits, minute) < SILENT_SHARE * usual;
            ((onset..end).all(is_silent) && !is_silent(onset - 1)).then(|| TrafficSilence {
                minutes: onset..end,
                usual,
                variance: squares / counts.len() as f64,
            })
        };
        (end.saturating_sub(SILENT_MINUTES.end).max(first + 1)..end).find_map(ending)
    }

    /// Whether it is too long to be chance.
    fn is_significant(&self) -> bool {
        let missing = self.usual * self.minutes.len() as f64;
        // The variance over the mean is the number of visits that come together.
        self.minutes.len() >= SILENT_MINUTES.start as usize
            && missing >= MISSING_MIN.0
            && missing * self.usual >= MISSING_MIN.1 * self.variance
    }
}

impl Incident {
    fn describe_silence(&mut self) {
        let named = Vec::from_iter(self.environments().filter(|name| !name.is_empty()));
        let place = match named[..] {
            [] => String::new(),
            [only] => format!(" in {only}"),
            _ => format!(" in {} environments", self.silent_environments.len()),
        };
        self.verdict = format!(
            "all traffic stopped{place}; no spans have arrived since {}. Either the services are \
             down, or their spans do not reach Clew: check the collectors first",
            time(self.onset)
        );
        let per_minute = self.silent_environments.values().sum();
        self.harm = HarmLevel { per_minute, per_request: 1.0, per_endpoint_request: 1.0 };
    }
}

impl<S: WatchSource> WatchStep<'_, S> {
    async fn recent_visits(&mut self) -> Result<BTreeMap<Arc<str>, VisitsByMinute>, S::Error> {
        let sums = self.watcher.sums.take();
        let (visits, sums) =
            self.source.compute(move || (count_visits(&sums.rollup), sums)).await?;
        self.watcher.sums = sums;
        Ok(visits)
    }

    /// `judged` are all minutes that were due, which end with those of this step.
    pub(super) async fn look_for_silence(&mut self, judged: Range<Minute>) -> Result<(), S::Error> {
        let visits = self.recent_visits().await?;
        self.watcher.live.record(&visits, &judged);
        let silences = self.watcher.live.by_environment.iter().filter_map(|(environment, live)| {
            let silence = TrafficSilence::find(visits.get(environment)?, judged.end)?;
            let was_live = live.range(..silence.minutes.start).count() >= LIVE_MINUTES_MIN;
            was_live.then(|| (Arc::clone(environment), silence))
        });
        let mut silences = Vec::from_iter(silences);
        if !silences.is_empty() && !self.source.accepts_spans().await {
            self.watcher.live.by_environment.clear();
            return Ok(());
        }
        silences.retain(|(_, silence)| silence.is_significant());
        silences.sort_by(|a, b| b.1.usual.total_cmp(&a.1.usual));
        let mut confirmed = Vec::new();
        for (environment, silence) in silences {
            if !self.is_usual_pause(&environment, &silence).await? {
                confirmed.push((environment, silence));
            }
        }
        let known = self.incidents.len();
        for (environment, silence) in confirmed {
            self.add_silence(&environment, &silence);
        }
        for IncidentUpdate { incident, .. } in &mut self.incidents[known..] {
            incident.record(IncidentEventKind::Opened, "", self.source.now());
        }
        Ok(())
    }

    /// Whether it is known already, or there was one like it in the last hours, yesterday or last week.
    async fn is_usual_pause(
        &mut self,
        environment: &str,
        silence: &TrafficSilence,
    ) -> Result<bool, S::Error> {
        let TrafficSilence { minutes: Range { start: onset, end }, usual, .. } = *silence;
        let incidents = self.incidents.iter().map(|update| &update.incident);
        let outages = incidents.filter(|of| of.silent_environments.contains_key(environment));
        let outages = Vec::from_iter(outages.map(|of| of.onset..of.end.unwrap_or(end)));
        if outages.iter().any(|outage| onset < outage.end) {
            return Ok(true);
        }
        let history = onset.saturating_sub(PAUSE_HISTORY_MINUTES)..onset;
        let mut pauses =
            find_pauses(&self.source.visits(environment, history, 1).await?, usual, onset);
        pauses.retain(|of| {
            !outages.iter().any(|outage| outage.start < of.end && of.start < outage.end)
        });
        // One long pause may be the last night.
        pauses.sort_by_key(ExactSizeIterator::len);
        if pauses.iter().nth_back(1).is_some_and(|pause| 2 * pause.len() >= silence.minutes.len()) {
            return Ok(true);
        }
        for then in [1, 7].map(|days| onset.saturating_sub(days * DAY_MINUTES)) {
            let end = then + 2 * ROUTINE_SLACK_MINUTES;
            let minutes = then.saturating_sub(PAUSE_HISTORY_MINUTES)..end;
            let visits = self.source.visits(environment, minutes, ROUTINE_STEP_MINUTES).await?;
            let is_alike = |pause: &Range<Minute>| {
                pause.len() >= ROUTINE_MINUTES_MIN as usize
                    && pause.start <= then + ROUTINE_SLACK_MINUTES
                    && pause.end > then
            };
            if find_pauses(&visits, usual, end).iter().any(is_alike) {
                self.watcher.live.by_environment.remove(environment);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn add_silence(&mut self, environment: &str, silence: &TrafficSilence) {
        let onset = silence.minutes.start;
        let known = self.incidents.iter().position(|IncidentUpdate { incident, .. }| {
            incident.is_silence()
                && incident.is_open()
                && incident.onset.abs_diff(onset) <= COINCIDENCE_MINUTES
        });
        if known.is_none() && self.has_room() {
            let fault = TrackedFault {
                service: String::new(),
                namespace: String::new(),
                caller: String::new(),
                symptom: Symptom::Traffic,
                minutes: silence.minutes.clone(),
                requests_hit: 0,
                counted_until: 0,
            };
            let incident = Incident {
                id: self.source.new_id(),
                environment: environment.to_owned(),
                onset,
                baseline: onset.saturating_sub(USUAL_MINUTES)..onset,
                faults: vec![fault],
                ..Incident::default()
            };
            self.incidents.push(IncidentUpdate { incident, ..IncidentUpdate::default() });
        } else if known.is_none() {
            return;
        }
        let at = known.unwrap_or(self.incidents.len() - 1);
        let incident = &mut self.incidents[at].incident;
        incident.silent_environments.insert(environment.to_owned(), silence.usual);
        incident.describe_silence();
    }

    /// A silence lasts as long as any of its environments is silent.
    pub(super) async fn follow_silence(&mut self, at: usize) -> Result<(), S::Error> {
        let (visits, now) = (self.recent_visits().await?, self.minutes.end);
        let (recent, incident) =
            (self.watcher.sums.minutes.clone(), &mut self.incidents[at].incident);
        let is_silent = |minute: &Minute| {
            incident.silent_environments.iter().any(|(environment, usual)| {
                let count = visits.get(environment.as_str()).map(|of| count_at(of, *minute));
                count.unwrap_or(0.0) < SILENT_SHARE * usual
            })
        };
        let last = (recent.start.max(incident.onset)..now).rfind(is_silent);
        // Spans that a collector has held back may fill the gap.
        let bad_until =
            last.map_or_else(|| incident.bad_until().min(recent.start), |last| last + 1);
        let bad_until = bad_until.max(incident.onset + 1);
        incident.faults.iter_mut().for_each(|fault| fault.minutes.end = bad_until);
        if now >= bad_until + HEALTHY_MINUTES || now >= incident.onset + ABANDONED_MINUTES {
            incident.end = Some(bad_until);
            incident.record(IncidentEventKind::Ended, "", self.source.now());
        }
        Ok(())
    }
}

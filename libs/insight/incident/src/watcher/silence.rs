//! Opens an incident when all traffic of an environment stops, and ends it when that is back.
//!
//! Sums cannot tell an outage from the end of an import, or from a time in which Clew took no spans. So
//! the watcher, or the one that it took over from, must have seen the traffic arrive and then stay away. A
//! silence that opens no incident is a *pause*, and is [followed](super::routines) until traffic is back or
//! overdue.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_api::incidents::FaultState;
use clew_diagnose::encode::time;
use clew_diagnose::thresholds::SILENT_SHARE;
use clew_diagnose::{HarmLevel, Symptom, VisitsByMinute, count_visits};
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_rollup::Minute;

use super::tracking::HEALTHY_MINUTES;
use super::{IncidentUpdate, WatchStep};
use crate::fault::{FaultDescription, TrackedFault};
use crate::figure::{FaultFigure, FigureKind, FigureStep};
use crate::harm::HarmBudget;
use crate::history::{FigureChange, FigureHistory, HistoryVerdict, read_steps};
use crate::incident::Incident;
use crate::routine::RoutineChange;
use crate::schedule::LIVE_MINUTES;
use crate::source::WatchSource;
use crate::sums::READ_MINUTES;

/// A silence opens an incident when it is this long. After that, it is no longer waited for.
const SILENT_MINUTES: Range<u32> = 3..16;

/// Traffic is live once it has arrived in time for so many minutes.
const LIVE_MINUTES_MIN: usize = 3;

/// A new watcher takes over the traffic that was live within so many minutes. If it stopped earlier, the
/// previous watcher had time to judge that.
const FAILOVER_MINUTES: u32 = SILENT_MINUTES.start + LIVE_MINUTES;

/// The usual visits are those of so many minutes before the silence.
const USUAL_MINUTES: u32 = 15;

/// So many visits must be missing. They come in requests and sessions, of which the second number must.
const MISSING_MIN: (f64, f64) = (30.0, 15.0);

/// A silence must be twice as long as any pause in so many minutes before it.
const PAUSE_HISTORY_MINUTES: u32 = 3 * HOUR_MINUTES;

/// Traffic has faded out if its last minutes had less than this share of its earlier ones.
const FADED_SHARE_MAX: f64 = 0.33;
const LAST_MINUTES: u32 = 5;

/// After this long, a silence is a pause, however it began.
const PAUSE_MINUTES: u32 = 20;

/// Environments that fall silent within this many minutes are one incident.
const COINCIDENCE_MINUTES: u32 = 5;

/// After this long, an environment is taken to be gone for good.
const ABANDONED_MINUTES: u32 = 2 * DAY_MINUTES;

const SILENCE_ADVICE: &str =
    "Either the services are down, or their spans do not reach Clew: check the collectors first";

/// The recent minutes whose spans the watcher has seen arrive in time.
#[derive(Debug, Default)]
pub(super) struct LiveTraffic {
    by_environment: BTreeMap<Arc<str>, BTreeSet<Minute>>,
    /// For each environment, how often it was seen with new spans, and the minute after its last ones.
    /// Unlike the minutes above, these outlast a delay of the watcher.
    last_seen: BTreeMap<Arc<str>, (usize, Minute)>,
    judged_until: Minute,
    /// The tenant's live minutes under the previous watcher, until the first judgement.
    pub(super) inherited: BTreeSet<Minute>,
}

impl LiveTraffic {
    pub(super) fn expects_spans(&self) -> bool {
        !self.by_environment.is_empty()
            || self.last_seen.values().any(|of| of.0 >= LIVE_MINUTES_MIN)
    }

    /// Notes that a pause has ended.
    pub(super) fn resume(&mut self, environment: &str, now: Minute) {
        self.last_seen.insert(environment.into(), (LIVE_MINUTES_MIN, now));
    }

    /// Clew may have taken no spans, so a silence only counts from now on.
    fn restart(&mut self, now: Minute) {
        self.by_environment.clear();
        self.last_seen.values_mut().for_each(|(_, until)| *until = now);
    }

    /// The environments that have been without spans for long, each with the first minute of that.
    fn take_paused(&mut self, now: Minute) -> Vec<(Arc<str>, Minute)> {
        let mut paused = Vec::new();
        self.last_seen.retain(|environment, &mut (count, until)| {
            let is_paused = until + PAUSE_MINUTES <= now;
            if is_paused && count >= LIVE_MINUTES_MIN {
                paused.push((Arc::clone(environment), until));
            }
            !is_paused
        });
        paused
    }

    fn record(&mut self, visits: &BTreeMap<Arc<str>, VisitsByMinute>, judged: &Range<Minute>) {
        let last = judged.end.saturating_sub(1);
        let is_prompt = judged.end <= self.judged_until + LIVE_MINUTES;
        if judged.end > self.judged_until + READ_MINUTES {
            self.restart(judged.end);
        }
        let new = judged.start.max(self.judged_until).min(judged.end)..judged.end;
        for (environment, visits) in visits.iter().filter(|_| judged.len() <= READ_MINUTES as usize)
        {
            if let Some((minute, _)) = visits.range(new.clone()).next_back() {
                let (count, until) = self.last_seen.entry(Arc::clone(environment)).or_default();
                (*count, *until) = (*count + 1, minute + 1);
            }
        }
        self.judged_until = judged.end;
        if !is_prompt {
            // This process may have stood still, and taken no spans.
            self.by_environment.clear();
            return self.take_over(visits, judged.end);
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

    /// Counts the inherited minutes as live for each environment that has visits in them.
    fn take_over(&mut self, visits: &BTreeMap<Arc<str>, VisitsByMinute>, now: Minute) {
        let inherited = std::mem::take(&mut self.inherited);
        for (environment, visits) in visits {
            let live = inherited.range(..now).copied().filter(|minute| visits.contains_key(minute));
            let live = BTreeSet::from_iter(live);
            let Some(until) = live.last().map(|last| last + 1) else { continue };
            if until + FAILOVER_MINUTES >= now {
                self.last_seen.insert(Arc::clone(environment), (live.len(), until));
                self.by_environment.insert(Arc::clone(environment), live);
            }
        }
    }
}

/// The minutes without traffic at the end of the recent sums.
struct TrafficSilence {
    minutes: Range<Minute>,
    /// The mean of the visits per minute before, and their variance.
    usual: f64,
    variance: f64,
    /// Outages are abrupt, but evenings are not.
    has_faded: bool,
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
        let mean = |minutes: Range<Minute>| {
            minutes.clone().map(|at| count_at(visits, at)).sum::<f64>()
                / minutes.len().max(1) as f64
        };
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
                has_faded: mean(onset.saturating_sub(LAST_MINUTES)..onset)
                    < FADED_SHARE_MAX * mean(first..onset.saturating_sub(2 * LAST_MINUTES)),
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

fn place(environment: &str) -> String {
    if environment.is_empty() { String::new() } else { format!(" in {environment}") }
}

fn describe_silence(place: &str, onset: Minute) -> String {
    format!(
        "all traffic stopped{place}; no spans have arrived since {}. {SILENCE_ADVICE}",
        time(onset)
    )
}

impl TrackedFault {
    /// `usual` is the number of visits that are missing in each minute.
    fn silence(change: &FigureChange, minutes: Range<Minute>, usual: f64) -> TrackedFault {
        let environment = change.figure.environment.clone();
        let mut verdict = describe_silence(&place(&environment), change.onset);
        if change.onset < minutes.start {
            verdict = format!(
                "traffic has not resumed{} at its usual time; no spans have arrived since {}. \
                 {SILENCE_ADVICE}",
                place(&environment),
                time(change.onset)
            );
        }
        let harm = HarmLevel { per_minute: usual, per_request: 1.0, per_endpoint_request: 1.0 };
        TrackedFault {
            description: FaultDescription {
                symptom: Symptom::Traffic,
                headline: clew_diagnose::headline_of(&verdict),
                verdict,
                ..FaultDescription::default()
            },
            environment,
            symptom: Symptom::Traffic,
            baseline: change.onset.saturating_sub(USUAL_MINUTES)..change.onset,
            budget: HarmBudget::exhausted(minutes.end),
            minutes,
            harm,
            peak_harm: harm,
            usual_visits: usual,
            counts_background: change.figure.kind == FigureKind::AllVisits,
            ..TrackedFault::default()
        }
    }
}

impl Incident {
    /// While it is open, only the environments that are still silent count.
    fn describe_silences(&mut self) {
        self.sum_up_faults();
        let faults = self.faults.iter().filter(|fault| fault.is_open() || !self.is_open());
        let faults = Vec::from_iter(faults.filter(|fault| fault.state != FaultState::Retracted));
        self.verdict = match faults[..] {
            [] => return,
            [only] => only.description.verdict.clone(),
            _ => describe_silence(&format!(" in {} environments", faults.len()), self.onset),
        };
    }
}

impl<S: WatchSource> WatchStep<'_, S> {
    /// `judged` are all minutes that were due, which end with those of this step.
    pub(super) async fn look_for_silence(&mut self, judged: Range<Minute>) -> Result<(), S::Error> {
        let visits = self.compute_on_sums(|sums| count_visits(&sums.rollup)).await?;
        self.watcher.live.record(&visits, &judged);
        let silences = self.watcher.live.by_environment.iter().filter_map(|(environment, live)| {
            let silence = TrafficSilence::find(visits.get(environment)?, judged.end)?;
            let was_live = live.range(..silence.minutes.start).count() >= LIVE_MINUTES_MIN;
            let is_new = was_live && !self.knows_silence(environment, silence.minutes.start);
            is_new.then(|| (Arc::clone(environment), silence))
        });
        let mut silences = Vec::from_iter(silences);
        if !silences.is_empty() && !self.source.accepts_spans().await {
            self.watcher.live.restart(judged.end);
            return Ok(());
        }
        silences.retain(|(_, silence)| silence.is_significant());
        silences.sort_by(|a, b| b.1.usual.total_cmp(&a.1.usual));
        for (environment, silence) in silences {
            self.judge_silence(&environment, &silence).await;
        }
        for (environment, onset) in self.watcher.live.take_paused(judged.end) {
            if !self.knows_silence(&environment, onset) {
                let counts = visits.get(&environment).into_iter().flat_map(BTreeMap::values);
                let change =
                    self.silence_change(&environment, onset, counts.copied().fold(1.0, f64::max));
                self.add_pause(change, HistoryVerdict::Unknown, judged.end);
            }
        }
        Ok(())
    }

    fn knows_silence(&self, environment: &str, onset: Minute) -> bool {
        let pause = self.routines.find(&FaultFigure::visits(environment, "", ""), Symptom::Traffic);
        let mut silences =
            self.faults().filter(|of| of.is_silence() && of.environment == environment);
        pause.is_some_and(|pause| pause.is_ongoing)
            || silences.any(|fault| fault.end.is_none_or(|end| onset < end))
    }

    fn silence_change(&self, environment: &str, onset: Minute, usual: f64) -> FigureChange {
        let mut figure = FaultFigure::visits(environment, "", "");
        let has_visits =
            |of: &FaultFigure| self.watcher.sums.steps(of).iter().any(|at| at.amount > 0.0);
        let all = FaultFigure { kind: FigureKind::AllVisits, ..figure.clone() };
        if !has_visits(&figure) && has_visits(&all) {
            figure = all;
        }
        FigureChange { figure, onset, before: usual, now: 0.0, is_abrupt: true, is_severe: true }
    }

    async fn judge_silence(&mut self, environment: &str, silence: &TrafficSilence) {
        let Range { start: onset, end: now } = silence.minutes;
        let change = self.silence_change(environment, onset, silence.usual);
        if self.watcher.sums.incomplete.contains(&(now - 1))
            || self.is_usual_pause(&change, now).await
        {
            return;
        }
        let history = FigureHistory::read(self.source, &change, now).await;
        match history.judge(&change, now) {
            HistoryVerdict::Unusual(_) => self.open_silence(&change, onset, silence.usual),
            HistoryVerdict::Unknown if !silence.has_faded => {
                self.open_silence(&change, onset, silence.usual)
            }
            verdict => {
                let until = history.valid_until(&change, now);
                self.add_pause(change, verdict, until);
            }
        }
    }

    /// Whether the last hours had pauses of half its length, as in a tenant that only runs jobs.
    async fn is_usual_pause(&self, change: &FigureChange, now: Minute) -> bool {
        let FigureChange { figure, onset, before, .. } = change;
        let minutes = onset.saturating_sub(PAUSE_HISTORY_MINUTES)..*onset;
        let steps = read_steps(self.source, figure, minutes, 1).await.unwrap_or_default();
        let spread = |step: &FigureStep| step.minutes.clone().zip(step.value().into_iter().cycle());
        let mut pauses = find_pauses(&steps.iter().flat_map(spread).collect(), *before, *onset);
        let outages =
            self.faults().filter(|of| of.is_silence() && of.environment == figure.environment);
        pauses.retain(|pause| {
            !outages.clone().any(|of| of.minutes.start < pause.end && pause.start < of.minutes.end)
        });
        // One long pause may be the last night.
        pauses.sort_by_key(ExactSizeIterator::len);
        pauses.iter().nth_back(1).is_some_and(|pause| 2 * pause.len() >= (*onset..now).len())
    }

    fn add_pause(&mut self, change: FigureChange, verdict: HistoryVerdict, until: Minute) {
        let environment = change.figure.environment.as_str();
        self.watcher.live.by_environment.remove(environment);
        self.watcher.live.last_seen.remove(environment);
        let mut pause = RoutineChange {
            symptom: Symptom::Traffic,
            baseline: change.onset.saturating_sub(USUAL_MINUTES)..change.onset,
            until,
            is_ongoing: true,
            period: None,
            headline: format!("all traffic paused{}", place(environment)),
            names: BTreeSet::new(),
            change,
        };
        pause.set_verdict(verdict, until);
        self.routines.insert(pause);
    }

    /// `onset` is later than that of the `change` if a pause has only now become too long.
    pub(super) fn open_silence(&mut self, change: &FigureChange, onset: Minute, usual: f64) {
        let mut fault = TrackedFault::silence(change, onset..self.minutes.end, usual);
        fault.opened_at = self.source.now().as_seconds();
        let known = self.incidents.iter().position(|IncidentUpdate { incident, .. }| {
            incident.is_silence()
                && incident.is_open()
                && incident.has_room()
                && incident.onset.abs_diff(onset) <= COINCIDENCE_MINUTES
        });
        if let Some(at) = known {
            self.incidents[at].incident.faults.push(fault);
        } else if self.may_open_incident(self.expected_severity(&fault, true)) {
            self.incidents.push(Incident::new(self.source.new_id(), fault).into());
        } else {
            return;
        }
        let at = known.unwrap_or(self.incidents.len() - 1);
        let incident = &mut self.incidents[at].incident;
        incident.silent_environments.insert(change.figure.environment.clone(), usual);
        incident.describe_silences();
    }

    pub(super) fn follow_silences(&mut self, at: usize) {
        let (sums, now) = (&self.watcher.sums, self.minutes.end);
        let incident = &mut self.incidents[at].incident;
        for fault in incident.faults.iter_mut().filter(|of| of.is_open() && of.minutes.end < now) {
            let (onset, mut steps) = (fault.minutes.start, sums.steps(&fault.visits()).into_iter());
            let last = steps.rfind(|step| step.amount < SILENT_SHARE * fault.usual_visits);
            // Spans that a collector has held back may fill the gap.
            let end = last.map_or(fault.minutes.end.min(sums.minutes.start), |of| of.minutes.end);
            fault.minutes.end = end.max(onset + 1);
            if now >= fault.minutes.end + HEALTHY_MINUTES {
                fault.close(FaultState::Ended, fault.minutes.end);
            } else if now >= onset + ABANDONED_MINUTES {
                fault.close(FaultState::Accepted, now);
            }
        }
        incident.describe_silences();
    }
}

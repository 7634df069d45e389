//! Looks for a change in earlier hours, days and weeks. What recurs is routine, while it is no worse and
//! lasts no longer than before.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_api::incidents::RoutinePeriod;
use clew_diagnose::thresholds::{
    DAY_SLACK_MINUTES, EARLIER_DAYS, OUTAGE_REMAINING_MAX, SILENT_SHARE, TRACES_MIN,
};
use clew_diagnose::{SegmentRollup, TimeSegment};
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_rollup::{Minute, SHORT_STEP_MINUTES};
use serde::{Deserialize, Serialize};

use crate::figure::{FaultFigure, FigureKind, FigureStep, mean_of};
use crate::source::WatchSource;

/// A routine is one of yesterday or of last week, so the other days are only read if one of these has it.
const OTHER_DAYS: [u32; 6] = [2, 3, 4, 5, 6, 14];
const HOURS: [u32; 3] = [1, 2, 3];

/// An hourly routine may be this many minutes early or late.
const HOUR_SLACK_MINUTES: u32 = 3;

/// An hourly routine must leave a pause.
const HOURLY_MINUTES_MAX: u32 = 50;

/// A routine may be this many times as bad as before, and this many times as long.
const SIZE_TOLERANCE: f64 = 1.5;
const LENGTH_TOLERANCE: f64 = 1.25;

/// A routine is judged again when it has grown by this factor.
const REVIEWED_GROWTH: f64 = 1.25;

/// Of a long change, only the last minutes are compared.
const COMPARED_MINUTES: u32 = HOUR_MINUTES;

/// One read of history is enough to judge a change for this long.
const FORECAST_MINUTES: u32 = 2 * HOUR_MINUTES;

/// Fewer visits in a minute are not missed.
const USUAL_VISITS_MIN: f64 = 2.0;

/// The first traffic of a service is looked for in steps of this length.
const BIRTH_STEP_MINUTES: u32 = 3 * HOUR_MINUTES;

/// A change of a figure that goes on.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct FigureChange {
    pub(crate) figure: FaultFigure,
    pub(crate) onset: Minute,
    pub(crate) before: f64,
    pub(crate) now: f64,
    /// Otherwise it has crept up, and only its level can be compared.
    pub(crate) is_abrupt: bool,
    /// Failures and outages, which one precedent does not excuse.
    pub(crate) is_severe: bool,
}

/// What history says of a change.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum HistoryVerdict {
    /// With the number of precedents.
    Routine(RoutinePeriod, usize),
    /// Most days have this value at this time.
    Unusual(f64),
    Unknown,
}

impl HistoryVerdict {
    pub(crate) const fn is_routine(self) -> bool {
        matches!(self, HistoryVerdict::Routine(..))
    }
}

/// An earlier time at which the figure was as bad, for as long.
#[derive(Debug, Clone, Copy)]
struct Precedent {
    /// Whether it was better shortly before.
    has_onset: bool,
}

/// The figure around the same time of earlier hours and days. The default knows nothing.
#[derive(Debug, Default)]
pub(crate) struct FigureHistory {
    hours: Vec<FigureStep>,
    /// By the number of days ago.
    days: BTreeMap<u32, Vec<FigureStep>>,
    /// From this minute on, the service or the environment is known to have existed.
    exists_from: Option<Minute>,
}

impl FigureChange {
    /// Whether nearly all traffic has stopped.
    pub(crate) fn is_pause(&self) -> bool {
        self.figure.is_traffic() && self.now < SILENT_SHARE * self.before
    }

    /// Whether traffic is far below what this hour usually has. If that is unknown, it must have stopped.
    pub(crate) fn is_outage(&self, verdict: HistoryVerdict) -> bool {
        match verdict {
            HistoryVerdict::Routine(..) => false,
            HistoryVerdict::Unusual(usual) => self.now <= OUTAGE_REMAINING_MAX * usual,
            HistoryVerdict::Unknown => self.is_pause(),
        }
    }

    /// Whether a later value is clearly worse than the one that was judged.
    pub(crate) fn is_exceeded_by(&self, value: f64) -> bool {
        match self.figure.is_traffic() {
            true => !self.is_pause() && SIZE_TOLERANCE * value < self.now,
            false => value - self.before > REVIEWED_GROWTH * (self.now - self.before),
        }
    }

    /// Positive if a value is about as bad. It is limited, so that no single step outweighs others.
    fn score(&self, value: f64) -> f64 {
        let score = if self.figure.is_traffic() {
            1.0 - value / (SIZE_TOLERANCE * self.now + SILENT_SHARE * self.before)
        } else {
            SIZE_TOLERANCE * (value - self.before) / (self.now - self.before) - 1.0
        };
        score.clamp(-2.0, 1.0)
    }

    /// The minutes before `end` that are compared.
    fn compared(&self, end: Minute) -> Range<Minute> {
        self.onset.max(end.saturating_sub(COMPARED_MINUTES))..end
    }

    /// Looks `ago` minutes back for the change as it will be at `end`.
    fn find_precedent(&self, steps: &[FigureStep], end: Minute, ago: u32) -> Option<Precedent> {
        let slack = if ago < DAY_MINUTES { HOUR_SLACK_MINUTES } else { DAY_SLACK_MINUTES };
        let (compared, then) = (self.compared(end), end.checked_sub(ago)?);
        let first = compared.start.saturating_sub(ago + slack);
        let near =
            steps.iter().filter(|of| first < of.minutes.end && of.minutes.start < then + slack);
        let near = Vec::from_iter(near.filter_map(|step| Some((step, self.score(step.value()?)))));
        // The run of steps with the highest score, among those that last until about now.
        let (mut start, mut sum, mut best) = (0, 0.0, None::<(f64, Range<usize>)>);
        for (at, (step, score)) in near.iter().enumerate() {
            if sum <= 0.0 {
                (start, sum) = (at, 0.0);
            }
            sum += score;
            let is_late_enough = step.minutes.end + slack >= then;
            if *score > 0.0 && is_late_enough && best.as_ref().is_none_or(|(most, _)| sum > *most) {
                best = Some((sum, start..at + 1));
            }
        }
        let (_, positions) = best?;
        let run = near[positions.clone()].iter().map(|(step, _)| *step);
        let minutes = near[positions.start].0.minutes.start..near[positions.end - 1].0.minutes.end;
        let step = near[positions.start].0.minutes.len().min(SHORT_STEP_MINUTES as usize);
        let samples = match self.figure.kind {
            FigureKind::Failures | FigureKind::Rejections => run.map(|step| step.amount).sum(),
            _ if self.figure.is_traffic() => TRACES_MIN,
            _ => run.map(|step| step.count).sum(),
        };
        let is_long_enough =
            LENGTH_TOLERANCE * minutes.len() as f64 + step as f64 >= compared.len() as f64;
        let has_onset = near[..positions.start].iter().any(|(_, score)| *score < 0.0);
        // A long fault must not excuse its own return.
        let needs_onset =
            self.is_abrupt && !self.figure.is_traffic() && (self.is_severe || ago < DAY_MINUTES);
        (is_long_enough && samples >= TRACES_MIN && (has_onset || !needs_onset))
            .then_some(Precedent { has_onset })
    }
}

impl FigureHistory {
    /// Reads what it takes to judge a change from `now` on. What cannot be read excuses nothing.
    pub(crate) async fn read<S: WatchSource>(
        source: &S,
        change: &FigureChange,
        now: Minute,
    ) -> Self {
        let has_changed = match change.figure.is_traffic() {
            true => change.now < change.before,
            false => change.now > change.before,
        };
        let mut history = FigureHistory::default();
        if has_changed && history.try_read(source, change, now).await.is_none() {
            return FigureHistory::default();
        }
        history
    }

    async fn try_read<S: WatchSource>(
        &mut self,
        source: &S,
        change: &FigureChange,
        now: Minute,
    ) -> Option<()> {
        let first = change.compared(now).start;
        // The pauses of a whole environment have a rule of their own.
        if now < change.onset + HOURLY_MINUTES_MAX
            && change.is_abrupt
            && !change.figure.service.is_empty()
        {
            let [.., hours] = HOURS;
            let start = first.saturating_sub(hours * HOUR_MINUTES + HOUR_SLACK_MINUTES);
            self.hours = read_steps(source, &change.figure, start..change.onset, 1).await?;
        }
        self.read_days(source, change, now, &EARLIER_DAYS).await?;
        let has_precedent = self
            .days
            .iter()
            .any(|(days, steps)| change.find_precedent(steps, now, days * DAY_MINUTES).is_some());
        if has_precedent && change.figure.is_traffic() {
            let [.., days] = OTHER_DAYS;
            let minutes = first.saturating_sub((days + 1) * DAY_MINUTES)..first;
            let steps = read_steps(source, &change.figure, minutes, BIRTH_STEP_MINUTES).await?;
            self.exists_from = steps.iter().find(|of| of.amount > 0.0).map(|of| of.minutes.end);
        }
        if has_precedent {
            self.read_days(source, change, now, &OTHER_DAYS).await?;
        }
        Some(())
    }

    async fn read_days<S: WatchSource>(
        &mut self,
        source: &S,
        change: &FigureChange,
        now: Minute,
        all_days: &[u32],
    ) -> Option<()> {
        for days in all_days {
            let start = change.compared(now).start.saturating_sub(DAY_SLACK_MINUTES);
            let end = now + FORECAST_MINUTES + DAY_SLACK_MINUTES;
            let [start, end] = [start, end].map(|at| at.saturating_sub(days * DAY_MINUTES));
            let end = end.next_multiple_of(SHORT_STEP_MINUTES);
            let steps = read_steps(source, &change.figure, start..end, SHORT_STEP_MINUTES).await?;
            self.days.insert(*days, steps);
        }
        Some(())
    }

    /// `None` if nothing is known of that time. Before a service existed, it was not pausing.
    fn look_back(
        &self,
        change: &FigureChange,
        steps: &[FigureStep],
        end: Minute,
        ago: u32,
    ) -> Option<Option<Precedent>> {
        let then = end.checked_sub(ago)?;
        let is_known = if change.figure.is_traffic() {
            let has_begun = |of: &FigureStep| of.amount > 0.0 && of.minutes.start <= then;
            let mut all = self.days.values().flatten().chain(&self.hours);
            self.exists_from.is_some_and(|first| first <= then) || all.any(has_begun)
        } else {
            steps.iter().any(|step| step.count > 0.0)
        };
        (is_known && !steps.is_empty()).then(|| change.find_precedent(steps, end, ago))
    }

    /// Judges a change that lasts until `end`.
    pub(crate) fn judge(&self, change: &FigureChange, end: Minute) -> HistoryVerdict {
        let days = BTreeMap::from_iter(self.days.iter().filter_map(|(days, steps)| {
            Some((*days, self.look_back(change, steps, end, days * DAY_MINUTES)?))
        }));
        let on_day = |ago: u32| days.get(&ago).copied().flatten();
        let (is_traffic, found) = (change.figure.is_traffic(), days.values().flatten().count());
        // A level alone may be that of an earlier fault, or of the time before an improvement.
        let stands_alone = |of: Precedent| of.has_onset || is_traffic || !change.is_abrupt;
        let is_enough = |latest: Precedent, count: usize| {
            count > 1 || !change.is_severe && stands_alone(latest)
        };
        let week = days.range(..=7).map(|(_, precedent)| precedent);
        // A weekend must not excuse a silent Monday.
        let is_habit =
            2 * week.clone().flatten().count() > week.count() || !is_traffic && on_day(2).is_some();
        if is_habit && on_day(1).is_some_and(|latest| is_enough(latest, found)) {
            return HistoryVerdict::Routine(RoutinePeriod::Day, found);
        }
        if on_day(7).is_some_and(|latest| stands_alone(latest) && is_enough(latest, found)) {
            return HistoryVerdict::Routine(RoutinePeriod::Week, found);
        }
        // The hours before a service begins its day do not excuse its absence.
        if end < change.onset + HOURLY_MINUTES_MAX && !(is_traffic && found < days.len()) {
            let hours = HOURS.map(|hours| {
                self.look_back(change, &self.hours, end, hours * HOUR_MINUTES).flatten()
            });
            let count = hours.iter().flatten().count();
            if hours[0].is_some_and(|latest| stands_alone(latest) && is_enough(latest, count)) {
                return HistoryVerdict::Routine(RoutinePeriod::Hour, count);
            }
        }
        let usual =
            days.iter().filter(|(_, precedent)| precedent.is_none()).filter_map(|(ago, _)| {
                let last_minutes = end.saturating_sub(DAY_SLACK_MINUTES)..end;
                mean_of(&self.days[ago], |at| last_minutes.contains(&(at + ago * DAY_MINUTES)))
            });
        match usual.reduce(f64::max).filter(|usual| !is_traffic || *usual >= USUAL_VISITS_MIN) {
            Some(usual) if 2 * found < days.len() => HistoryVerdict::Unusual(usual),
            _ => HistoryVerdict::Unknown,
        }
    }

    /// The first minute after `now` at which a change that goes on has to be judged again.
    pub(crate) fn valid_until(&self, change: &FigureChange, now: Minute) -> Minute {
        // A pause that has begun without an incident only ends in one when traffic is overdue.
        let is_fine = |verdict: HistoryVerdict| match change.is_pause() {
            true => !matches!(verdict, HistoryVerdict::Unusual(_)),
            false => verdict.is_routine(),
        };
        // Without history, it may just not have been readable.
        let end = now + if self.days.is_empty() { COMPARED_MINUTES / 4 } else { FORECAST_MINUTES };
        (now + 1..end).find(|at| !is_fine(self.judge(change, *at))).unwrap_or(end)
    }
}

/// `None` if they cannot be read.
pub(crate) async fn read_steps<S: WatchSource>(
    source: &S,
    figure: &FaultFigure,
    minutes: Range<Minute>,
    step: u32,
) -> Option<Vec<FigureStep>> {
    let minutes = minutes.start - minutes.start % step..minutes.end;
    let read = source.history(figure.selection(TimeSegment { minutes, step })).await;
    let (SegmentRollup { segment, rollup }, figure) = (read.ok()?, figure.clone());
    source.compute(move || figure.steps(&rollup, &segment)).await.ok()
}

//! Detects that the requests of an SLO have stopped. Without requests no budget burns, so nothing
//! else would notice.

use clew_model::time::DAY_MINUTES;
use clew_rollup::Minute;

use crate::counts::StepCounts;
use crate::history::SloHistory;

/// A shorter silence is never reported, because spans may be late.
const SILENCE_MIN: u32 = 10;

/// How long a silence is reported, and how much of the time before it shows what is usual.
const LOOKBACK: u32 = 3 * DAY_MINUTES;

/// Fewer minutes with requests do not show what is usual.
const ACTIVE_MINUTES_MIN: u64 = 5;

/// A silence lasts at least this many times the mean interval between minutes with requests. With
/// random arrivals, one in 22,000 intervals does.
const MEAN_INTERVALS: u64 = 10;

impl SloHistory {
    /// The end of the last step with requests, if there have been none since for an unusually long
    /// time. Spans that may be requests count as such.
    pub fn absent_since(&self) -> Option<Minute> {
        let active = |(start, length, counts): (Minute, u32, StepCounts)| {
            let requests = counts.rounded().total.saturating_add(counts.unknown);
            (start, start.saturating_add(length), requests.min(length.into()))
        };
        let mut steps: Vec<(Minute, Minute, u64)> = self.steps().map(active).collect();
        steps.sort_unstable();
        // A step of a day is older than the lookback, although its end may not be.
        let (_, end, _) = *steps.last().filter(|(start, end, _)| end - start < DAY_MINUTES)?;
        steps.retain(|(start, ..)| *start >= end.saturating_sub(LOOKBACK));
        // The last minute of a history has only begun.
        let silence = self.until.saturating_sub(end.saturating_add(1));
        let active_minutes: u64 = steps.iter().map(|(.., minutes)| minutes).sum();
        let observed = u64::from(end - steps.first()?.0);
        let pauses = steps.windows(2).map(|pair| pair[1].0.saturating_sub(pair[0].1));
        let longest_pause = pauses.max().unwrap_or(0);
        let is_absent = (SILENCE_MIN..LOOKBACK).contains(&silence)
            && active_minutes >= ACTIVE_MINUTES_MIN
            && u64::from(silence) * active_minutes >= MEAN_INTERVALS * observed
            && silence > longest_pause + longest_pause / 2;
        is_absent.then_some(end)
    }

    /// The same, but also once the silence is too old for an alert.
    pub fn silent_since(&self) -> Option<Minute> {
        let (start, length, _) = self.steps().max_by_key(|(start, ..)| *start)?;
        let is_old = self.until.saturating_sub(start) > LOOKBACK;
        self.absent_since().or(is_old.then_some(start.saturating_add(length)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::levels;

    const LAST: Minute = 20_000 * DAY_MINUTES + 77;

    /// The silences after which requests count as absent, if there were some so many minutes before
    /// the last one.
    fn alerting(minutes_before: impl Iterator<Item = u32>) -> Vec<u32> {
        let mut history = SloHistory::default();
        let counts = StepCounts { good: 3.0, total: 3.0, spans: 3, unknown: 0 };
        history.steps[0].extend(minutes_before.map(|before| (LAST - before, counts)));
        let is_absent = |silence: &u32| {
            history.until = LAST + 2 + silence;
            history.merge_old(&levels(30 * DAY_MINUTES, history.until));
            let has_requests = history.since().is_some();
            assert!(*silence < LOOKBACK || history.silent_since().is_some() == has_requests);
            history.absent_since().is_some()
        };
        (0..4 * DAY_MINUTES).filter(is_absent).collect()
    }

    #[test]
    fn steady_requests_are_missed_after_ten_minutes_and_for_three_days() {
        let silences = alerting(0..30);
        assert_eq!(silences[0], 10);
        assert!(silences.len() >= LOOKBACK as usize - 70);
        assert!(silences.windows(2).all(|pair| pair[1] == pair[0] + 1));
    }

    #[test]
    fn usual_pauses_are_no_absence() {
        assert!(alerting(0..0).is_empty() && alerting(0..1).is_empty());
        assert!(alerting((0..12).map(|run| run * 20))[0] > 120);
        let office_hours = (0..3 * DAY_MINUTES).filter(|before| before % DAY_MINUTES < 600);
        assert!(alerting(office_hours)[0] > DAY_MINUTES - 600);
    }
}

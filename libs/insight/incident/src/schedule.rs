//! Decides from the arrivals of spans when a tenant is judged, and from which minute on.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_model::UnixNanos;
use clew_rollup::Minute;

/// A minute is judged this long after its end. SDKs send every five seconds.
const SETTLE_SECONDS: u64 = 15;

/// Spans from before so many minutes are history that is being loaded, or stragglers.
pub(crate) const LIVE_MINUTES: u32 = 2;

/// A live minute is read again when it has got this percentage of an average minute's spans.
const LATE_PERCENT_MIN: u64 = 2;

/// The same for an older one, with which all later ones are judged again.
const HISTORY_PERCENT_MIN: u64 = 25;

/// History is judged when no more has come for this long.
const LOADING_PAUSE_SECONDS: u64 = 4;
const LOADING_SECONDS_MAX: u64 = 120;

/// Watching begins with so many spans, in so many minutes.
const SPANS_MIN: u64 = 100;
const MINUTES_MIN: usize = 4;

/// With so many spans, two minutes are enough. Earlier ones probably went to another watcher.
const BUSY_SPANS: u64 = 20_000;

/// A tenant without arrivals for this long is forgotten.
const IDLE_SECONDS: u64 = 600;

/// Arrivals are remembered for at most this many minutes.
const MINUTES_MAX: usize = 180;

#[derive(Debug, Default)]
pub struct WatchSchedule {
    arrived: BTreeMap<Minute, u64>,
    /// The part of `arrived` that came after its minute was last read.
    unread: BTreeMap<Minute, u64>,
    judged_until: Option<Minute>,
    /// When the first and the last part of unjudged history came, in seconds since 1970.
    loading: Option<(u64, u64)>,
    last_arrival: u64,
}

/// The end of the minutes that have settled.
fn settled_until(now: UnixNanos) -> Minute {
    Minute::try_from(now.as_seconds().saturating_sub(SETTLE_SECONDS) / 60).unwrap_or(Minute::MAX)
}

impl WatchSchedule {
    /// Whether these spans per minute are enough to compare anything.
    pub fn is_worth_watching(spans: &BTreeMap<Minute, u64>) -> bool {
        let total: u64 = spans.values().sum();
        (total >= SPANS_MIN && spans.len() >= MINUTES_MIN)
            || (total >= BUSY_SPANS && spans.len() > 1)
    }

    pub fn add_arrivals(&mut self, spans: &BTreeMap<Minute, u64>, now: UnixNanos) {
        for counts in [&mut self.arrived, &mut self.unread] {
            spans.iter().for_each(|(minute, count)| *counts.entry(*minute).or_default() += count);
            while counts.len() > MINUTES_MAX {
                counts.pop_first();
            }
        }
        self.last_arrival = now.as_seconds();
        let old: u64 =
            spans.range(..settled_until(now).saturating_sub(LIVE_MINUTES)).map(|of| of.1).sum();
        if 2 * old > spans.values().sum() {
            let first = self.loading.map_or(self.last_arrival, |(first, _)| first);
            self.loading = Some((first, self.last_arrival));
        }
    }

    /// The minutes to judge now, which then count as judged. An open incident `needs_every_minute`,
    /// even one without spans, and so does traffic that may stop.
    pub fn take_due(&mut self, now: UnixNanos, needs_every_minute: bool) -> Option<Range<Minute>> {
        let (seconds, until) = (now.as_seconds(), settled_until(now));
        let is_loading = self.loading.is_some_and(|(first, last)| {
            (last..last + LOADING_PAUSE_SECONDS).contains(&seconds)
                && seconds < first + LOADING_SECONDS_MAX
        });
        if is_loading || !(needs_every_minute || WatchSchedule::is_worth_watching(&self.arrived)) {
            return None;
        }
        self.loading = None;
        let (live, mean) = (until.saturating_sub(LIVE_MINUTES), self.spans_per_minute());
        let changed = self.unread.range(..until).find(|(minute, spans)| {
            let percent = if **minute >= live { LATE_PERCENT_MIN } else { HISTORY_PERCENT_MIN };
            self.judged_until.is_some_and(|judged| **minute >= judged)
                || 100 * **spans >= percent * mean
        });
        let from =
            changed.map(|of| *of.0).or(until.checked_sub(1).filter(|_| needs_every_minute))?;
        // Late spans of live minutes wait for the next one.
        if self.judged_until == Some(until) && from >= live {
            return None;
        }
        self.unread.retain(|minute, _| !(from..until).contains(minute));
        self.judged_until = Some(until);
        Some(from..until)
    }

    pub fn spans_per_minute(&self) -> u64 {
        self.arrived.values().sum::<u64>() / self.arrived.len().max(1) as u64
    }

    pub fn is_idle(&self, now: UnixNanos) -> bool {
        now.as_seconds().abs_diff(self.last_arrival) >= IDLE_SECONDS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(minute: u64, second: u64) -> UnixNanos {
        UnixNanos::from_seconds(minute * 60 + second)
    }

    fn send(schedule: &mut WatchSchedule, minutes: Range<Minute>, spans: u64, now: UnixNanos) {
        schedule.add_arrivals(&minutes.map(|minute| (minute, spans)).collect(), now);
    }

    #[test]
    fn history_is_judged_when_it_is_loaded_and_then_only_new_minutes() {
        let schedule = &mut WatchSchedule::default();
        send(schedule, 40..101, 1_000, at(100, 20));
        assert_eq!(schedule.take_due(at(100, 22), false), None);
        assert_eq!(schedule.take_due(at(100, 24), false), Some(40..100));
        assert_eq!(schedule.take_due(at(101, 14), true), None);
        assert_eq!(schedule.take_due(at(101, 15), false), Some(100..101));
        assert_eq!(schedule.take_due(at(102, 15), false), None);
        assert_eq!(schedule.take_due(at(102, 15), true), Some(101..102));
    }

    #[test]
    fn minutes_are_read_again_for_many_late_spans_but_not_for_stragglers() {
        let schedule = &mut WatchSchedule::default();
        send(schedule, 90..100, 1_000, at(100, 15));
        assert_eq!(schedule.take_due(at(100, 20), false), Some(90..100));
        send(schedule, 92..100, 50, at(100, 30));
        assert_eq!(schedule.take_due(at(100, 40), false), None);
        assert_eq!(schedule.take_due(at(101, 15), false), Some(99..101));
        send(schedule, 60..90, 1_000, at(101, 20));
        assert_eq!(schedule.take_due(at(101, 30), false), Some(60..101));
    }

    #[test]
    fn a_few_spans_are_not_watched() {
        let schedule = &mut WatchSchedule::default();
        send(schedule, 90..100, 3, at(100, 15));
        assert_eq!(schedule.take_due(at(101, 15), false), None);
        assert!(!schedule.is_idle(at(101, 15)) && schedule.is_idle(at(111, 0)));
    }
}

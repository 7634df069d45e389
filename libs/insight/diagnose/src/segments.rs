//! Divides a time range into steps, so that a week costs about as much as a few hours.

use std::ops::Range;

use clew_model::time::HOUR_MINUTES;
use clew_rollup::{Minute, SHORT_STEP_MINUTES};

/// The lengths of steps in minutes. Each divides the next.
const STEP_MINUTES: [u32; 7] = [1, 5, 15, 60, 180, 360, 1_440];

/// A coarse window has up to this many long steps. The second number is for totals that would not fit
/// into memory.
pub const COARSE_STEPS_MAX: [u32; 2] = [14, 5];

/// Its default baseline has at least this many of these steps.
pub(crate) const COARSE_BASELINE_STEPS: u32 = 5;

/// A window up to this length is never coarse, and neither are a few minutes before it.
const SHORT_WINDOW_MINUTES: usize = 15;

/// Minutes that are read in steps of one length.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimeSegment {
    pub minutes: Range<Minute>,
    pub step: u32,
}

impl TimeSegment {
    /// Uses the shortest step of which `steps_max` cover the minutes, but no more than a day.
    pub fn covering(minutes: Range<Minute>, steps_max: u32) -> TimeSegment {
        let needed = minutes.end.saturating_sub(minutes.start).div_ceil(steps_max.max(1));
        let [.., longest] = STEP_MINUTES;
        let step = STEP_MINUTES.into_iter().find(|step| *step >= needed).unwrap_or(longest);
        TimeSegment { minutes, step }
    }

    /// Divides off at least the last `minutes`, in the shortest steps of which there are at most
    /// `steps_max`. A fault that has just begun would drown in a long step.
    pub fn with_fine_end(self, minutes: u32, steps_max: u32) -> Vec<TimeSegment> {
        let TimeSegment { minutes: Range { start, end }, step } = self;
        let border = (end.saturating_sub(minutes) / step * step).max(start);
        let fine = TimeSegment::covering(border..end, steps_max);
        if fine.step >= step {
            return vec![self];
        }
        vec![TimeSegment { minutes: start..border, step }, fine]
    }

    /// Few steps for a window and its baseline. The minutes before `now` have a step each.
    pub fn coarse(
        window: &Range<Minute>,
        baseline: Option<Range<Minute>>,
        now: Minute,
        steps_max: u32,
    ) -> Vec<TimeSegment> {
        let is_short = |minutes: &Range<Minute>| minutes.len() <= SHORT_WINDOW_MINUTES;
        let step = TimeSegment::coarse_step(window, steps_max);
        let latest =
            if is_short(window) { window.start } else { window.end.min(now.saturating_add(1)) };
        let fine_start = (latest / SHORT_STEP_MINUTES).saturating_sub(1) * SHORT_STEP_MINUTES;
        let start = match baseline {
            Some(_) => window.start,
            None => {
                window.start.saturating_sub(HOUR_MINUTES.max(COARSE_BASELINE_STEPS * step)) / step
                    * step
            }
        };
        let baseline = baseline.map(|minutes| TimeSegment {
            step: if is_short(&minutes) {
                1
            } else {
                TimeSegment::coarse_step(&minutes, steps_max)
            },
            minutes,
        });
        let segments = TimeSegment { minutes: start..window.end, step }.tapering(fine_start);
        baseline.into_iter().chain(segments).collect()
    }

    /// The longest step of a [coarse](Self::coarse) window.
    pub fn coarse_step(window: &Range<Minute>, steps_max: u32) -> u32 {
        TimeSegment::covering(window.clone(), steps_max).step.max(SHORT_STEP_MINUTES)
    }

    /// Divides it between steps, into pieces with up to `steps_max` of them.
    pub fn pieces(&self, steps_max: u32) -> Vec<TimeSegment> {
        let (Range { start, end }, step) = (self.minutes.clone(), self.step);
        let length = step.saturating_mul(steps_max);
        let firsts = (start / length * length..end).step_by(length as usize);
        let piece = |first: Minute| first.max(start)..first.saturating_add(length).min(end);
        firsts.map(|first| TimeSegment { minutes: piece(first), step }).collect()
    }

    /// Whether a minute is in one of its steps, and not the first of that.
    pub const fn divides_step_at(&self, minute: Minute) -> bool {
        self.minutes.start < minute
            && minute < self.minutes.end
            && !minute.is_multiple_of(self.step)
    }

    /// Divides off the minutes from `fine_start` on, which is a multiple of five, in steps of a minute.
    /// Steps get shorter towards them, so that there are few in all.
    fn tapering(self, fine_start: Minute) -> Vec<TimeSegment> {
        let TimeSegment { minutes: Range { mut start, end }, step: longest } = self;
        let mut segments = Vec::new();
        for step in STEP_MINUTES.into_iter().rev().filter(|step| *step <= longest) {
            let border = if step == 1 { end } else { fine_start.min(end) / step * step };
            if start < border {
                segments.push(TimeSegment { minutes: start..border, step });
                start = border;
            }
        }
        segments
    }

    /// Divides off the minutes before `border`, the start of an hour, as whole hours. Both ends are
    /// rounded down, so segments that touch still do.
    pub fn with_hours_before(self, border: Minute) -> Vec<TimeSegment> {
        let TimeSegment { minutes: Range { start, end }, step } = self;
        if start >= border {
            return vec![self];
        }
        let hours = start / 60 * 60..end.min(border) / 60 * 60;
        vec![
            TimeSegment { minutes: hours, step: step.max(60) },
            TimeSegment { minutes: border.min(end)..end, step },
        ]
    }

    /// The minutes of the step that a rollup lists under `minute`.
    pub fn step_at(&self, minute: Minute) -> Range<Minute> {
        minute.max(self.minutes.start)..minute.saturating_add(self.step).min(self.minutes.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_range_has_long_steps_and_a_fine_end() {
        let plan = |end| {
            let segments = TimeSegment::covering(0..end, 200).with_fine_end(30, 200);
            Vec::from_iter(segments.into_iter().map(|of| (of.minutes, of.step)))
        };
        assert_eq!(plan(121), [(0..121, 1)]);
        assert_eq!(plan(10_007), [(0..9_960, 60), (9_960..10_007, 1)]);
    }

    #[test]
    fn steps_taper_towards_the_end() {
        let plan = |step, end, fine_start| {
            let segments = TimeSegment { minutes: 0..end, step }.tapering(fine_start);
            Vec::from_iter(segments.into_iter().map(|of| (of.minutes, of.step)))
        };
        assert_eq!(plan(5, 123, 115), [(0..115, 5), (115..123, 1)]);
        let day = [(0..1_440, 180), (1_440..1_500, 60), (1_500..1_505, 5), (1_505..1_512, 1)];
        assert_eq!(plan(180, 1_512, 1_505), day);
    }
}

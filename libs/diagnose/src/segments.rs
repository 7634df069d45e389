//! Divides a time range into steps, so that a week costs about as much as a few hours.

use std::ops::Range;

use clew_rollup::Minute;

/// The lengths of steps in minutes. Each divides the next.
const STEP_MINUTES: [u32; 6] = [1, 5, 15, 60, 360, 1_440];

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
}

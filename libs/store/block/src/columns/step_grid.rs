//! The time steps of a range query.

use std::hint::select_unpredictable;
use std::ops::Range;

/// Consecutive time steps of equal length. A step excludes its start and includes its end, which is
/// its timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StepGrid {
    after: u64,
    step: u64,
    count: u32,
    /// 2^64 divided by the step. On many processors, a division takes ten times as long as a
    /// multiplication.
    inverse: u64,
}

/// The step of a time outside the grid.
pub const NO_STEP: u32 = u32::MAX;

impl StepGrid {
    /// Creates `count` steps of `step` nanoseconds that begin after `after`. Returns `None` if
    /// there are no steps or their end overflows.
    pub fn new(after: u64, step: u64, count: u32) -> Option<StepGrid> {
        let length = step.checked_mul(u64::from(count))?;
        after.checked_add(length)?;
        let inverse = u64::MAX.checked_div(step)?;
        (1..NO_STEP).contains(&count).then_some(StepGrid { after, step, count, inverse })
    }

    pub const fn count(&self) -> u32 {
        self.count
    }

    /// The length of a step in nanoseconds.
    pub const fn step(&self) -> u64 {
        self.step
    }

    /// The exclusive start of the first step, in nanoseconds since the epoch.
    pub const fn after(&self) -> u64 {
        self.after
    }

    /// The end of the last step.
    #[inline]
    pub const fn until(&self) -> u64 {
        self.step_end(self.count - 1)
    }

    /// The end of a step, in nanoseconds since the epoch.
    #[inline]
    pub const fn step_end(&self, step: u32) -> u64 {
        self.after + self.step * (step as u64 + 1)
    }

    /// The step that a time lies in, or [`NO_STEP`].
    #[inline]
    #[allow(clippy::cast_possible_truncation, reason = "only used if it is less than the count")]
    pub fn step_at(&self, time: u64) -> u32 {
        // Earlier times wrap around, to beyond the last step.
        let since = time.wrapping_sub(self.after + 1);
        let at_least = ((u128::from(since) * u128::from(self.inverse)) >> 64) as u64;
        let rest = since.wrapping_sub(at_least.wrapping_mul(self.step));
        let step = at_least.wrapping_add(u64::from(rest >= self.step));
        select_unpredictable(step < u64::from(self.count), step as u32, NO_STEP)
    }

    /// Like [`StepGrid::step_at`], for many 32-bit times such as seconds.
    #[allow(clippy::cast_possible_truncation, reason = "all are less than the end of the grid")]
    pub(crate) fn steps_at(&self, times: &[u32]) -> Vec<u32> {
        const BITS: u32 = 31;
        let length = self.until() - self.after;
        // Within these limits, one multiplication of 32 bits divides exactly, and is vectorised.
        if self.until() > u32::MAX.into() || length.saturating_mul(self.step) > 1 << BITS {
            return times.iter().map(|time| self.step_at((*time).into())).collect();
        }
        let (first, length) = (self.after as u32 + 1, length as u32);
        let inverse = (1 << BITS) / self.step as u32 + 1;
        let to_step = |time: &u32| {
            let since = time.wrapping_sub(first);
            let step = ((u64::from(since) * u64::from(inverse)) >> BITS) as u32;
            if since < length { step } else { NO_STEP }
        };
        times.iter().map(to_step).collect()
    }

    /// The steps of all times from `first` to `last`.
    pub(crate) fn steps_between(&self, first: u64, last: u64) -> Range<u32> {
        let (first, last) = (first.max(self.after + 1), last.min(self.until()));
        if first > last { 0..0 } else { self.step_at(first)..self.step_at(last) + 1 }
    }

    /// A range of the steps as a new grid, or `None` if the range is empty.
    pub fn subgrid(&self, steps: Range<u32>) -> Option<StepGrid> {
        let count = steps.end.min(self.count).checked_sub(steps.start)?;
        StepGrid::new(self.after + self.step * u64::from(steps.start), self.step, count)
    }

    /// Grids that together have the times of this one from `first` to `last`: its whole steps among
    /// them, and a shorter step at each end that is within a step.
    pub fn clip(&self, first: u64, last: u64) -> Vec<StepGrid> {
        let (mut after, until) = (first.saturating_sub(1).max(self.after), last.min(self.until()));
        let mut grids = Vec::new();
        while after < until {
            let step = self.step_end(self.step_at(after + 1)).min(until) - after;
            let count = if step == self.step { (until - after) / step } else { 1 };
            grids.extend(
                u32::try_from(count).ok().and_then(|count| StepGrid::new(after, step, count)),
            );
            after += step * count;
        }
        grids
    }

    /// The step of a time, and the latest time with the same result.
    pub(crate) fn step_until(&self, time: u64) -> (u32, u64) {
        match self.step_at(time) {
            NO_STEP if time <= self.after => (NO_STEP, self.after),
            NO_STEP => (NO_STEP, u64::MAX),
            at => (at, self.step_end(at)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn steps_are_open_at_the_beginning_and_closed_at_the_end() {
        let grid = StepGrid::new(100, 10, 3).unwrap();
        let steps = [100, 101, 110, 111, 130, 131].map(|time| grid.step_at(time));
        assert_eq!(steps, [NO_STEP, 0, 0, 1, 2, NO_STEP]);
        assert_eq!((grid.step_end(0), grid.until()), (110, 130));
        for (after, step, count) in [(0, 0, 5), (0, 5, 0), (u64::MAX, 1, 1), (1, u64::MAX, 2)] {
            assert_eq!(StepGrid::new(after, step, count), None);
        }
    }

    fn any_magnitude() -> impl Strategy<Value = u64> {
        (any::<u64>(), 0u32..64).prop_map(|(bits, shift)| bits >> shift)
    }

    proptest! {
        #[test]
        fn clipped_grids_have_each_time_once(step in 1..9u64, first in 0..60u64, last in 0..60u64) {
            let grid = StepGrid::new(7, step, 5).unwrap();
            for time in 0..60 {
                let parts = grid.clip(first, last).into_iter().filter(|part| part.step_at(time) != NO_STEP);
                let steps = parts.map(|part| grid.step_at(part.after() + 1) + part.step_at(time));
                let is_inside = (first..=last).contains(&time) && grid.step_at(time) != NO_STEP;
                prop_assert!(steps.eq(is_inside.then(|| grid.step_at(time))));
            }
        }

        #[test]
        fn small_times_have_the_same_steps(
            after in prop_oneof![0u32..3, any::<u32>(), u32::MAX - 50..],
            (step, count) in prop_oneof![(1u64..50_000, 1u32..4), (1u64..500, 1u32..12_000)],
        ) {
            let grid = StepGrid::new(after.into(), step, count).unwrap();
            let ends = [0, count / 2, count - 1].map(|step| grid.step_end(step));
            let ends = ends.into_iter().filter_map(|end| u32::try_from(end).ok()).chain([0, after]);
            let around = |end: u32| [end.wrapping_sub(1), end, end.wrapping_add(1)];
            let times = Vec::from_iter(ends.flat_map(around));
            let each = times.iter().map(|time| grid.step_at((*time).into()));
            prop_assert_eq!(grid.steps_at(&times), Vec::from_iter(each));
        }

        #[test]
        fn a_subgrid_has_the_steps_of_its_times(first in 0u64..50, last in 0u64..50) {
            let grid = StepGrid::new(10, 7, 4).unwrap();
            let steps = grid.steps_between(first, last);
            let part = grid.subgrid(steps.clone());
            let inside = (first..=last).map(|time| grid.step_at(time)).filter(|at| *at != NO_STEP);
            let in_part = (first..=last).filter_map(|time| Some(part?.step_at(time)));
            let in_part = in_part.filter(|at| *at != NO_STEP).map(|at| steps.start + at);
            prop_assert_eq!(Vec::from_iter(in_part), Vec::from_iter(inside));
        }

        #[test]
        fn step_at_equals_integer_division(
            after in any_magnitude(), step in any_magnitude(), count in 1u32..9, time in any_magnitude(),
        ) {
            let Some(grid) = StepGrid::new(after, step, count) else { return Ok(()) };
            let ends = (0..count).map(|step| grid.step_end(step)).chain([after, time, u64::MAX]);
            for time in ends.flat_map(|end| [end.wrapping_sub(1), end, end.wrapping_add(1)]) {
                let is_inside = after < time && time <= grid.until();
                let divided = is_inside.then(|| u32::try_from((time - after - 1) / step).unwrap());
                prop_assert_eq!(grid.step_at(time), divided.unwrap_or(NO_STEP));
                let (at, until) = grid.step_until(time);
                prop_assert!(time <= until && grid.step_at(until) == at);
            }
        }
    }
}

//! Steps of time: where a span counts in a time series.

/// A row of steps of equal length. Each is open at its beginning and closed at its end, by which it
/// is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grid {
    after: u64,
    step: u64,
    count: u32,
}

/// Outside of the grid.
pub const NO_STEP: u32 = u32::MAX;

/// The step that was found last: neighbours are often in the same one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Found {
    after: u64,
    pub(crate) until: u64,
    pub(crate) at: u32,
}

impl Grid {
    /// `count` steps of `step` nanoseconds, the first of which begins behind `after`; `None` if
    /// there is no step, or they end beyond what a clock can show.
    pub fn new(after: u64, step: u64, count: u32) -> Option<Grid> {
        let length = step.checked_mul(u64::from(count))?;
        after.checked_add(length)?;
        (length > 0 && count < NO_STEP).then_some(Grid { after, step, count })
    }

    /// How many steps there are.
    pub const fn count(&self) -> u32 {
        self.count
    }

    /// How long one is, in nanoseconds.
    pub const fn step(&self) -> u64 {
        self.step
    }

    /// What the first step begins behind, in nanoseconds since the epoch.
    pub const fn after(&self) -> u64 {
        self.after
    }

    /// The end of the last step.
    #[inline]
    pub const fn until(&self) -> u64 {
        self.end_of(self.count - 1)
    }

    /// The end of a step, in nanoseconds since the epoch.
    #[inline]
    pub const fn end_of(&self, step: u32) -> u64 {
        self.after + self.step * (step as u64 + 1)
    }

    /// The step that a time lies in, or [`NO_STEP`].
    #[inline]
    pub fn step_of(&self, time: u64) -> u32 {
        if time <= self.after || time > self.until() {
            return NO_STEP;
        }
        u32::try_from((time - self.after - 1) / self.step).unwrap_or(NO_STEP)
    }

    /// The same, quick if it is the step of the last call.
    #[inline]
    pub(crate) fn step_near(&self, time: u64, last: &mut Found) -> u32 {
        if time <= last.after || time > last.until {
            *last = self.found(time);
        }
        last.at
    }

    #[cold]
    pub(crate) fn found(&self, time: u64) -> Found {
        match self.step_of(time) {
            NO_STEP if time <= self.after => Found { after: 0, until: self.after, at: NO_STEP },
            NO_STEP => Found { after: self.until(), until: u64::MAX, at: NO_STEP },
            at => Found { after: self.end_of(at) - self.step, until: self.end_of(at), at },
        }
    }
}

impl Default for Found {
    fn default() -> Found {
        Found { after: u64::MAX, until: 0, at: NO_STEP }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn steps_are_open_at_the_beginning_and_closed_at_the_end() {
        let grid = Grid::new(100, 10, 3).unwrap();
        let steps = [100, 101, 110, 111, 130, 131].map(|time| grid.step_of(time));
        assert_eq!(steps, [NO_STEP, 0, 0, 1, 2, NO_STEP]);
        assert_eq!((grid.end_of(0), grid.until()), (110, 130));
        for (after, step, count) in [(0, 0, 5), (0, 5, 0), (u64::MAX, 1, 1), (1, u64::MAX, 2)] {
            assert_eq!(Grid::new(after, step, count), None);
        }
    }

    proptest! {
        #[test]
        fn a_remembered_step_is_the_right_one(
            after in 0u64..50, step in 1u64..20, count in 1u32..9, times: Vec<u8>,
        ) {
            let grid = Grid::new(after, step, count).unwrap();
            let mut last = Found::default();
            for time in times {
                let time = u64::from(time);
                prop_assert_eq!(grid.step_near(time, &mut last), grid.step_of(time));
            }
        }
    }
}

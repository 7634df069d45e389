//! The times at which a query is evaluated.

/// Evenly spaced times, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EvalGrid {
    start: i64,
    step: i64,
    count: usize,
}

impl EvalGrid {
    pub(crate) const EMPTY: EvalGrid = EvalGrid { start: 0, step: 0, count: 0 };

    pub const fn instant(time: i64) -> EvalGrid {
        EvalGrid { start: time, step: 0, count: 1 }
    }

    /// Whether these are the times of an instant query. A range query may have only one step, too.
    pub const fn is_instant(&self) -> bool {
        self.step == 0
    }

    pub(crate) const fn step(&self) -> i64 {
        self.step
    }

    /// Every `step` from `start` up to and including `end`. `None` if that is empty.
    pub fn range(start: i64, end: i64, step: i64) -> Option<EvalGrid> {
        if step <= 0 || end < start {
            return None;
        }
        let count = (end.checked_sub(start)? / step).checked_add(1)?;
        Some(EvalGrid { start, step, count: usize::try_from(count).ok()? })
    }

    /// Every multiple of `step` that is greater than `after` and at most `until`.
    pub(crate) fn aligned(after: i64, until: i64, step: i64) -> Option<EvalGrid> {
        let start = after.div_euclid(step).checked_add(1)?.checked_mul(step)?;
        EvalGrid::range(start, until, step)
    }

    /// Without the times after `end`. If that leaves none, or it is an instant, it is moved there.
    #[must_use]
    pub fn until(self, end: i64) -> EvalGrid {
        let moved = EvalGrid { start: self.start.min(end), count: 1, ..self };
        EvalGrid::range(self.start, end.min(self.last()), self.step).unwrap_or(moved)
    }

    /// Up to `count` of the times, from the one at position `first` on.
    #[must_use]
    pub fn slice(self, first: usize, count: usize) -> EvalGrid {
        let start = EvalGrid { count: first + 1, ..self }.last();
        EvalGrid { start, count: count.min(self.count.saturating_sub(first)), ..self }
    }

    pub const fn count(&self) -> usize {
        self.count
    }

    pub fn times(&self) -> impl Iterator<Item = i64> + use<> {
        let (mut next, step) = (self.start, self.step);
        (0..self.count).map(move |_| {
            let time = next;
            next = next.saturating_add(step);
            time
        })
    }

    /// The times in seconds since 1970.
    pub(crate) fn seconds(&self) -> Vec<f64> {
        self.times().map(|time| time as f64 / 1_000.0).collect()
    }

    pub const fn first(&self) -> i64 {
        self.start
    }

    pub fn last(&self) -> i64 {
        let steps = i64::try_from(self.count.saturating_sub(1)).unwrap_or(i64::MAX);
        self.start.saturating_add(steps.saturating_mul(self.step))
    }

    /// A grid of the same length in which every time is `time`, for the `@` modifier.
    pub(crate) const fn pin_to(&self, time: i64) -> EvalGrid {
        EvalGrid { start: time, step: 0, count: self.count }
    }

    /// The same times, moved back by `by`.
    pub(crate) const fn shift_back(&self, by: i64) -> EvalGrid {
        EvalGrid { start: self.start.saturating_sub(by), ..*self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_at_equal_distances() {
        let times = |grid: Option<EvalGrid>| grid.unwrap().times().collect::<Vec<_>>();
        assert_eq!(times(EvalGrid::range(5, 25, 10)), [5, 15, 25]);
        assert_eq!(times(EvalGrid::range(5, 24, 10)), [5, 15]);
        assert_eq!(times(Some(EvalGrid::instant(7))), [7]);
        assert_eq!(times(EvalGrid::aligned(10, 30, 10)), [20, 30]);
        assert_eq!(times(EvalGrid::aligned(-11, 9, 10)), [-10, 0]);
        assert_eq!(EvalGrid::range(5, 24, 10).unwrap().last(), 15);
        assert_eq!((EvalGrid::range(5, 4, 1), EvalGrid::range(0, 1, 0)), (None, None));
        assert_eq!(EvalGrid::range(i64::MIN, i64::MAX, 1), None);
    }
}

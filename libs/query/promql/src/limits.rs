//! Limits on the number of series and values in a query.

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::grid::EvalGrid;
use crate::timeline::TimePartition;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PromqlLimits {
    /// Maximum number of series that a query holds, after those below a `sum` were added up. A
    /// histogram counts as one.
    pub series_max: usize,
    /// Maximum number of values of these series, and of any expression.
    pub values_max: usize,
}

/// How much of its limits a query has used.
#[derive(Debug)]
pub(crate) struct LimitUsage {
    pub(crate) limits: PromqlLimits,
    pub(crate) series: usize,
    pub(crate) values: usize,
}

impl LimitUsage {
    /// Accounts for a series with this many values.
    pub(crate) fn add_series(
        &mut self,
        values: usize,
        bytes: usize,
        budget: &mut QueryBudget,
    ) -> Result<(), PromqlError> {
        if self.series >= self.limits.series_max {
            let hint = "select fewer series by their labels, or sum them by fewer labels";
            return Err(PromqlError::TooLarge {
                what: "series",
                max: self.limits.series_max,
                hint,
            });
        }
        check_values(self.values.saturating_add(values), self.limits.values_max)?;
        budget.allocate(bytes)?;
        (self.series, self.values) = (self.series + 1, self.values + values);
        Ok(())
    }

    /// Builds a [`TimePartition`]. It counts as a series without a name, because it takes memory
    /// even if nothing matches.
    pub(crate) fn add_timeline(
        &mut self,
        grid: &EvalGrid,
        lookbacks: &[i64],
        origin: Option<i64>,
        budget: &mut QueryBudget,
    ) -> Result<TimePartition, PromqlError> {
        self.values += grid.count();
        check_values(self.values, self.limits.values_max)?;
        let bytes = TimePartition::bytes_to_build(grid, lookbacks);
        budget.ensure(bytes)?;
        budget.spend(bytes)?;
        let timeline = TimePartition::new(grid, lookbacks, origin);
        budget.allocate(timeline.bytes())?;
        Ok(timeline)
    }
}

pub(crate) fn check_values(values: usize, max: usize) -> Result<(), PromqlError> {
    let hint = "select fewer series, a longer step or a shorter range";
    if values > max { Err(PromqlError::TooLarge { what: "values", max, hint }) } else { Ok(()) }
}

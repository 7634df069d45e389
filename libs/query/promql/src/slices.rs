//! A range query that ranks its series has a small result, but needs all series to find it. If these do not
//! fit, it is evaluated for a slice of its times at once.

use std::collections::BTreeMap;

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::limits::check_values;
use crate::plan::{CounterWindow, PromqlPlan};
use crate::row::{PromqlValue, SeriesRow};

impl PromqlPlan {
    /// Whether [slices](PromqlPlan::slice) need less memory, and give the same values. Those of raw
    /// counters depend on where the range begins.
    pub fn can_be_sliced(&self) -> bool {
        self.is_ranked_vector && self.selections.iter().all(|of| of.window != CounterWindow::Total)
    }
}

/// The result of a query with this many `times`, from those of its slices. Each is given with the position
/// of its first time.
///
/// # Errors
/// [`PromqlError::TooLarge`] if it has more than `values_max` values.
pub fn join_slices(
    slices: &[(usize, PromqlValue)],
    times: usize,
    values_max: usize,
    budget: &mut QueryBudget,
) -> Result<PromqlValue, PromqlError> {
    let mut series = BTreeMap::<_, Vec<_>>::new();
    for (first, value) in slices {
        let PromqlValue::Vector(rows) = value else { continue };
        for row in rows {
            series.entry(&row.labels).or_default().push((*first, &row.values));
        }
    }
    check_values(series.len().saturating_mul(times), values_max)?;
    budget.allocate(series.keys().map(|labels| SeriesRow::bytes_for(labels, times)).sum())?;
    let mut rows = Vec::with_capacity(series.len());
    for (labels, parts) in series {
        let mut values = vec![None; times];
        for (first, part) in parts {
            values.iter_mut().skip(first).zip(part).for_each(|(place, value)| *place = *value);
        }
        rows.push(SeriesRow { labels: labels.clone(), values });
    }
    Ok(PromqlValue::Vector(rows))
}

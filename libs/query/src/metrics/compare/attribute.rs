//! The most frequent values of one attribute in one source.
//!
//! Each side has its own ranking: a value that is rare overall may be the most frequent one among
//! the selected spans.

use std::cmp::Reverse;

use clew_traceql::value::Static;

use super::{VALUES_MAX, group, is_told, too_many};
use crate::QueryError;
use crate::metrics::tally::Tally;

/// If there are too many values to keep all, this many are kept for each one that is shown.
const KEPT_PER_SHOWN: usize = 10;

/// Counts by step.
pub(super) type Steps = Vec<(u32, u64)>;

/// First for the other spans, and then for the selected ones.
pub(super) type Sides = [Steps; 2];

#[derive(Default)]
pub(super) struct Attribute {
    /// Counts of all spans that have the attribute.
    pub(super) all: Sides,
    rankings: [Ranking; 2],
    /// Number of values per side that are kept once there are too many.
    kept: usize,
    has_too_many: bool,
}

#[derive(Default)]
struct Ranking {
    /// Each with its total number of spans.
    values: Vec<(u64, Static, Steps)>,
    /// Values on this many spans or fewer are no longer kept.
    least: u64,
}

impl Ranking {
    fn keep(&mut self, count: usize) {
        if self.values.len() > count {
            let most_first = |(spans, ..): &(u64, _, _)| Reverse(*spans);
            self.least = self.values.select_nth_unstable_by_key(count, most_first).1.0;
            self.values.truncate(count);
        }
    }
}

impl Attribute {
    /// `shown` is the number of values in the response.
    pub(super) fn new(shown: usize) -> Attribute {
        let kept = shown.saturating_mul(KEPT_PER_SHOWN).min(VALUES_MAX);
        Attribute { kept, ..Attribute::default() }
    }

    /// Whether a value on this many spans of a side may be among those that are kept.
    #[inline]
    pub(super) const fn wants(&self, side: usize, spans: u64) -> bool {
        spans > self.rankings[side].least
    }

    pub(super) fn add(&mut self, value: &Static, sides: Sides) {
        for (side, steps) in sides.into_iter().enumerate() {
            let spans = steps.iter().map(|(_, count)| count).sum();
            if self.wants(side, spans) && is_told(value) {
                let ranking = &mut self.rankings[side];
                ranking.values.push((spans, value.clone(), steps));
                self.has_too_many |= ranking.values.len() > VALUES_MAX;
                if self.has_too_many && ranking.values.len() >= 2 * self.kept {
                    ranking.keep(self.kept);
                }
            }
        }
    }

    pub(super) fn put(mut self, name: &Static, tally: &mut Tally) -> Result<(), QueryError> {
        if self.has_too_many {
            self.rankings.iter_mut().for_each(|ranking| ranking.keep(self.kept));
            tally.add_counts(&too_many(name), &[(0, 1)])?;
        }
        for (side, (ranking, all)) in self.rankings.into_iter().zip(self.all).enumerate() {
            let values = ranking.values.into_iter().map(|(_, value, steps)| (value, steps));
            for (value, steps) in values.chain((!all.is_empty()).then_some((Static::Nil, all))) {
                tally.add_counts(&group(name, value, side == 1), &steps)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::tally::{Bounds, Fold};

    #[test]
    fn a_value_of_few_selected_spans_is_kept_among_many_frequent_ones() {
        let (name, mut attribute) = (Static::string("span.user"), Attribute::new(10));
        for user in 0..5_000 {
            let selected = if user == 7 { vec![(0, 3)] } else { Vec::new() };
            attribute.add(&Static::Int(user), [vec![(0, 10 + user.cast_unsigned())], selected]);
        }
        let mut tally = Tally::new(Fold::Count, Bounds { series: 1_000, cells: 1_000 });
        attribute.put(&name, &mut tally).unwrap();
        let lines: Vec<_> = tally.into_lines().collect();
        let count = |wanted: [_; 3]| {
            lines.iter().find(|(group, _)| **group == wanted).map(|(_, line)| line.counts[0])
        };
        assert_eq!(count(group(&name, Static::Int(7), true)), Some(3));
        assert_eq!(count(group(&name, Static::Int(7), false)), None);
        assert_eq!(count(group(&name, Static::Int(4_999), false)), Some(5_009));
        assert_eq!(count(too_many(&name)), Some(1));
    }
}

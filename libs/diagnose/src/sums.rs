//! Totals by key, in sorted lists. The search for the beginning of a fault copies and adds them
//! dozens of times.

use clew_rollup::Figures;

/// Figures without a histogram.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) count: u64,
    pub(crate) errors: u64,
    /// Number of traces that they come from. A large trace can have hundreds of slow visits, which
    /// count as one.
    pub(crate) independent: u64,
    pub(crate) nanos: u64,
}

impl Totals {
    pub(crate) const fn of(figures: &Figures) -> Totals {
        let Figures { count, errors, repeated, nanos, .. } = *figures;
        Totals { count, errors, independent: count.saturating_sub(repeated), nanos }
    }

    #[inline]
    pub(crate) const fn plus(self, other: Totals) -> Totals {
        Totals {
            count: self.count.saturating_add(other.count),
            errors: self.errors.saturating_add(other.errors),
            independent: self.independent.saturating_add(other.independent),
            nanos: self.nanos.saturating_add(other.nanos),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Sums<K>(Vec<(K, Totals)>);

impl<K: Copy + Ord> Sums<K> {
    /// Adds up the entries with the same key.
    pub(crate) fn new(mut entries: Vec<(K, Totals)>) -> Sums<K> {
        entries.sort_unstable_by_key(|(key, _)| *key);
        entries.dedup_by(|next, kept| {
            if next.0 == kept.0 {
                kept.1 = kept.1.plus(next.1);
            }
            next.0 == kept.0
        });
        Sums(entries)
    }

    pub(crate) fn entries(&self) -> &[(K, Totals)] {
        &self.0
    }

    pub(crate) fn get(&self, key: &K) -> Option<&Totals> {
        self.0.binary_search_by_key(key, |(key, _)| *key).ok().map(|at| &self.0[at].1)
    }

    pub(crate) fn total(&self) -> Totals {
        self.0.iter().fold(Totals::default(), |sum, (_, totals)| sum.plus(*totals))
    }

    /// The keys of both in ascending order, each with its totals here and in `other`.
    pub(crate) fn beside(&self, other: &Sums<K>) -> impl Iterator<Item = (K, [Totals; 2])> {
        let (mut left, mut right) = (&*self.0, &*other.0);
        std::iter::from_fn(move || {
            let key = left.first().into_iter().chain(right.first()).map(|(key, _)| *key).min()?;
            let take = |side: &mut &[(K, Totals)]| match *side {
                [(first, totals), rest @ ..] if *first == key => {
                    *side = rest;
                    *totals
                }
                _ => Totals::default(),
            };
            Some((key, [take(&mut left), take(&mut right)]))
        })
    }

    pub(crate) fn absorb(&mut self, other: &Sums<K>) {
        let mut sum = Vec::with_capacity(self.0.len().max(other.0.len()));
        sum.extend(self.beside(other).map(|(key, [own, more])| (key, own.plus(more))));
        self.0 = sum;
    }
}

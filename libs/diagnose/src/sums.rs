//! Sums by key, stored as sorted vectors. The search for a period merges them dozens of times.

use clew_rollup::SeriesStats;

use crate::growth::to_f64;

const NANOS_PER_MS: f64 = 1e6;

/// A value that can be added to others. The default is zero.
pub(crate) trait Summand: Copy + Default {
    fn plus(self, other: Self) -> Self;
}

impl Summand for u64 {
    fn plus(self, other: u64) -> u64 {
        self.saturating_add(other)
    }
}

impl Summand for f64 {
    fn plus(self, other: f64) -> f64 {
        self + other
    }
}

/// The stats of a series without its histogram.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SeriesTotals {
    pub(crate) count: u64,
    pub(crate) errors: u64,
    /// Number of distinct traces. A large trace can have hundreds of slow visits, which count as
    /// one.
    pub(crate) independent: u64,
    pub(crate) nanos: u64,
}

impl SeriesTotals {
    pub(crate) fn mean_ms(&self) -> f64 {
        to_f64(self.nanos) / to_f64(self.count.max(1)) / NANOS_PER_MS
    }

    /// How many times more variance the samples have than independent ones, if those of a trace are
    /// alike. Their number is taken to be distributed geometrically.
    pub(crate) fn design_effect(&self) -> f64 {
        2.0 * self.per_trace() - 1.0
    }

    /// Number of samples in a trace that has any.
    pub(crate) fn per_trace(&self) -> f64 {
        to_f64(self.count.max(1)) / to_f64(self.independent.max(1))
    }

    pub(crate) const fn from_stats(stats: &SeriesStats) -> SeriesTotals {
        let SeriesStats { count, errors, repeated, nanos, .. } = *stats;
        SeriesTotals { count, errors, independent: count.saturating_sub(repeated), nanos }
    }
}

impl Summand for SeriesTotals {
    #[inline]
    fn plus(self, other: SeriesTotals) -> SeriesTotals {
        SeriesTotals {
            count: self.count.saturating_add(other.count),
            errors: self.errors.saturating_add(other.errors),
            independent: self.independent.saturating_add(other.independent),
            nanos: self.nanos.saturating_add(other.nanos),
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct KeyedSums<K, V = SeriesTotals>(Vec<(K, V)>);

impl<K, V> Default for KeyedSums<K, V> {
    fn default() -> Self {
        KeyedSums(Vec::new())
    }
}

impl<K: Copy + Ord, V: Summand> KeyedSums<K, V> {
    /// Adds up the entries with the same key.
    pub(crate) fn new(mut entries: Vec<(K, V)>) -> Self {
        entries.sort_unstable_by_key(|(key, _)| *key);
        entries.dedup_by(|next, kept| {
            if next.0 == kept.0 {
                kept.1 = kept.1.plus(next.1);
            }
            next.0 == kept.0
        });
        KeyedSums(entries)
    }

    /// Adds to the last key, or appends a higher one.
    #[inline]
    pub(crate) fn push(&mut self, key: K, value: V) {
        match self.0.last_mut() {
            Some((last, sum)) if *last == key => *sum = sum.plus(value),
            _ => self.0.push((key, value)),
        }
    }

    pub(crate) fn entries(&self) -> &[(K, V)] {
        &self.0
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.0.binary_search_by_key(key, |(key, _)| *key).ok().map(|at| &self.0[at].1)
    }

    /// Like [`KeyedSums::get`], but quicker if each key is the same as the one before, or the next
    /// one.
    pub(crate) fn cursor(&self) -> impl FnMut(K) -> Option<V> {
        let mut last = 0;
        move |key| {
            let is_it = |at: &usize| self.0.get(*at).is_some_and(|(existing, _)| *existing == key);
            let search = || self.0.binary_search_by_key(&key, |(key, _)| *key).ok();
            last = (last..last + 2).find(is_it).or_else(search)?;
            Some(self.0[last].1)
        }
    }

    pub(crate) fn total(&self) -> V {
        self.0.iter().fold(V::default(), |sum, (_, value)| sum.plus(*value))
    }

    /// The keys of both in ascending order, each with its values here and in `other`.
    pub(crate) fn zip_by_key(&self, other: &Self) -> impl Iterator<Item = (K, [V; 2])> {
        let (mut left, mut right) = (&*self.0, &*other.0);
        std::iter::from_fn(move || {
            let order = match (left.first(), right.first()) {
                (Some(own), Some(more)) => own.0.cmp(&more.0),
                (own, more) => more.is_some().cmp(&own.is_some()),
            };
            let own = order.is_le().then(|| left.split_off_first()).flatten();
            let more = order.is_ge().then(|| right.split_off_first()).flatten();
            Some((own.or(more)?.0, [own, more].map(|side| side.map_or_else(V::default, |of| of.1))))
        })
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        // Most keys already exist, and are updated in place.
        let (mut at, mut new) = (0, Vec::new());
        for (key, more) in &other.0 {
            while self.0.get(at).is_some_and(|(existing, _)| existing < key) {
                at += 1;
            }
            match self.0.get_mut(at).filter(|(existing, _)| existing == key) {
                Some((_, sum)) => *sum = sum.plus(*more),
                None => new.push((at, (*key, *more))),
            }
        }
        let mut end = self.0.len();
        self.0.reserve_exact(new.len());
        self.0.extend(new.iter().map(|(_, entry)| *entry));
        for (before, (at, entry)) in new.into_iter().enumerate().rev() {
            self.0.copy_within(at..end, at + before + 1);
            (self.0[at + before], end) = (entry, at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_and_new_keys_are_added() {
        let sums = |keys: &[u8]| KeyedSums::new(keys.iter().map(|key| (*key, 1u64)).collect());
        let lists: [&[u8]; 5] = [&[], &[3], &[1, 3, 5], &[0, 2, 3, 4, 8, 9], &[5, 6, 7]];
        for (one, other) in lists.into_iter().flat_map(|one| lists.map(|other| (one, other))) {
            let mut sum = sums(one);
            sum.merge(&sums(other));
            assert_eq!(sum.entries(), sums(&[one, other].concat()).entries());
        }
    }
}

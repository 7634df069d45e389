//! A map for the counts of an error group.

use smallvec::SmallVec;

/// Counts in the order of their keys. A large system has tens of thousands of groups, and most of them
/// have a single failure. So one count needs no allocation.
#[derive(Debug, Clone, Default)]
pub struct SortedCounts<K>(SmallVec<(K, f64), 1>);

impl<K: Ord> SortedCounts<K> {
    /// Adds to the count of a key, unless that is new and there are `keys_max` others.
    pub(super) fn add(&mut self, key: K, count: f64, keys_max: usize) {
        match self.0.binary_search_by(|(other, _)| other.cmp(&key)) {
            Ok(at) => self.0[at].1 += count,
            Err(at) if self.0.len() < keys_max => self.0.insert(at, (key, count)),
            Err(_) => {}
        }
    }

    pub(super) fn merge(&mut self, other: SortedCounts<K>, keys_max: usize) {
        other.0.into_iter().for_each(|(key, count)| self.add(key, count, keys_max));
    }
}

impl<K> std::ops::Deref for SortedCounts<K> {
    type Target = [(K, f64)];

    fn deref(&self) -> &[(K, f64)] {
        &self.0
    }
}

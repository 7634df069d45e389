//! A sorted set of limited size, which keeps its first members.

use std::collections::BTreeSet;

/// An entry with a size in the response.
pub(super) trait SizedEntry {
    /// Approximate size in the response.
    fn bytes(&self) -> u64;
}

/// Keeps the first members that fit, whatever the order in which they are added.
#[derive(Debug, Clone)]
pub(super) struct BoundedSet<T> {
    count_max: usize,
    bytes_max: u64,
    members: BTreeSet<T>,
    bytes: u64,
    /// The first member that did not fit. Later ones are rejected too, even if they are small, so
    /// that the response has no gaps.
    ceiling: Option<T>,
}

impl<T: Ord + SizedEntry> BoundedSet<T> {
    pub(super) fn new(count_max: usize, bytes_max: u64) -> BoundedSet<T> {
        BoundedSet { count_max, bytes_max, members: BTreeSet::new(), bytes: 0, ceiling: None }
    }

    /// An empty set with the same limits.
    pub(super) fn empty_clone(&self) -> BoundedSet<T> {
        BoundedSet::new(self.count_max, self.bytes_max)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn insert(&mut self, member: T) {
        if self.ceiling.as_ref().is_some_and(|ceiling| member >= *ceiling) {
            return;
        }
        let bytes = member.bytes();
        if !self.members.insert(member) {
            return;
        }
        self.bytes += bytes;
        while self.members.len() > self.count_max || self.bytes > self.bytes_max {
            let Some(last) = self.members.pop_last() else { return };
            self.bytes -= last.bytes();
            self.ceiling = Some(last);
        }
    }

    /// Merges another set. Members that did not fit there are rejected here too.
    pub(super) fn merge(&mut self, other: BoundedSet<T>) {
        other.members.into_iter().for_each(|member| self.insert(member));
        let Some(ceiling) = other.ceiling else { return };
        if self.ceiling.as_ref().is_none_or(|own| *own > ceiling) {
            for left_out in self.members.split_off(&ceiling) {
                self.bytes -= left_out.bytes();
            }
            self.ceiling = Some(ceiling);
        }
    }

    /// Whether the set's own limits dropped members that the request's `limit` (0 for none) would
    /// have allowed.
    pub(super) fn is_truncated(&self, limit: u32) -> bool {
        self.ceiling.is_some() && (limit == 0 || self.members.len() < limit as usize)
    }

    pub(super) fn into_members(self) -> impl Iterator<Item = T> {
        self.members.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    impl SizedEntry for String {
        fn bytes(&self) -> u64 {
            self.len() as u64
        }
    }

    /// The first members of a sorted set that fit.
    fn prefix(all: &BTreeSet<String>, count_max: usize, bytes_max: u64) -> Vec<String> {
        let mut bytes = 0;
        let fits = |member: &&String| {
            bytes += member.len() as u64;
            bytes <= bytes_max
        };
        all.iter().take(count_max).take_while(fits).cloned().collect()
    }

    proptest! {
        #[test]
        fn the_longest_prefix_that_fits_is_kept(
            parts in prop::collection::vec(prop::collection::vec("[a-c]{0,6}", 0..12), 0..4),
            count_max in 0usize..10,
            bytes_max in 0u64..30,
        ) {
            let all: BTreeSet<String> = parts.iter().flatten().cloned().collect();
            let expected = prefix(&all, count_max, bytes_max);

            let mut one = BoundedSet::new(count_max, bytes_max);
            parts.iter().flatten().cloned().for_each(|member| one.insert(member));
            let limit = u32::try_from(count_max).unwrap();
            prop_assert_eq!(one.is_truncated(0), expected.len() < all.len());
            let is_truncated = limit > 0 && one.is_truncated(limit);
            prop_assert_eq!(is_truncated, expected.len() < all.len().min(count_max));
            prop_assert_eq!(one.into_members().collect::<Vec<_>>(), &expected[..]);

            let mut joined = BoundedSet::new(count_max, bytes_max);
            for part in parts {
                let mut set = joined.empty_clone();
                part.into_iter().for_each(|member| set.insert(member));
                joined.merge(set);
            }
            prop_assert_eq!(joined.into_members().collect::<Vec<_>>(), expected);
        }
    }
}

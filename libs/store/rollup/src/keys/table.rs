//! The distinct series of a rollup, and their names.

use std::cmp::Ordering;
use std::sync::{Arc, OnceLock};

use super::{SeriesKey, SeriesNames, ServiceCache};
use crate::families::SeriesFamily;
use crate::interner::Interner;
use crate::series::RollupSeries;

/// The series of a rollup, numbered.
#[derive(Debug, Clone, Default)]
pub(crate) struct SeriesKeys {
    names: Interner<Arc<str>>,
    keys: Interner<SeriesKey>,
    /// The same series with their names, once somebody has asked for them.
    series: OnceLock<Vec<RollupSeries>>,
    /// The family of each series. Scanning these touches a fraction of the memory of the keys.
    families: OnceLock<Vec<SeriesFamily>>,
}

impl SeriesKeys {
    /// Every name ordinal in `keys` must be an index into `names`.
    pub(crate) fn from_interners(names: SeriesNames, keys: Interner<SeriesKey>) -> SeriesKeys {
        SeriesKeys { names, keys, ..SeriesKeys::default() }
    }

    /// Some may not belong to any series.
    pub(crate) fn names(&self) -> &[Arc<str>] {
        self.names.all()
    }

    pub(crate) fn all(&self) -> &[SeriesKey] {
        self.keys.all()
    }

    pub(crate) fn series(&self) -> &[RollupSeries] {
        self.series.get_or_init(|| {
            let mut services = ServiceCache::default();
            self.all().iter().map(|key| key.series(&self.names, &mut services)).collect()
        })
    }

    pub(crate) fn families(&self) -> &[SeriesFamily] {
        self.families.get_or_init(|| self.all().iter().map(|key| key.shape.family()).collect())
    }

    fn clear_caches(&mut self) {
        self.series.take();
        self.families.take();
    }

    /// Orders two series in a way that does not depend on the numbers of their names.
    pub(crate) fn compare(&self, a: u32, b: u32) -> Ordering {
        let (a, b) = (&self.keys[a], &self.keys[b]);
        let different = a.names().iter().zip(b.names()).find(|(a, b)| a != b);
        let by_name =
            different.map_or(Ordering::Equal, |(a, b)| self.names[*a].cmp(&self.names[*b]));
        by_name.then(a.names().len().cmp(&b.names().len())).then(a.shape.cmp(&b.shape))
    }

    /// The number of a series, which is added if necessary.
    pub(crate) fn intern(&mut self, series: &RollupSeries) -> u32 {
        self.clear_caches();
        let key = SeriesKey::from_series(series, |name| self.names.intern(Arc::clone(name)));
        self.keys.intern(key)
    }

    /// Interns keys whose ordinals refer to `names`, and returns their numbers in this table.
    pub(crate) fn import(
        &mut self,
        names: &[Arc<str>],
        keys: impl Iterator<Item = SeriesKey>,
    ) -> Vec<u32> {
        self.clear_caches();
        let mut keys = Vec::from_iter(keys);
        self.import_names(names, &mut keys);
        self.keys.reserve_total(keys.len());
        // In a loop of their own, the cache misses of several lookups overlap.
        keys.into_iter().map(|key| self.keys.intern(key)).collect()
    }

    /// Makes keys that refer to `names` refer to the names here.
    fn import_names(&mut self, names: &[Arc<str>], keys: &mut [SeriesKey]) {
        let mut known = vec![None; names.len()];
        for key in keys {
            *key = key.renumbered(|name| {
                let number = || self.names.intern(Arc::clone(&names[name as usize]));
                *known[name as usize].get_or_insert_with(number)
            });
        }
    }

    /// Interns all series of another rollup, and returns their numbers in this table.
    pub(crate) fn import_all(&mut self, other: &SeriesKeys) -> Vec<u32> {
        self.import(other.names(), other.all().iter().copied())
    }

    /// The keys of another rollup with the numbers that their names have here.
    pub(crate) fn translate(&mut self, other: &SeriesKeys) -> Vec<SeriesKey> {
        let own = |name| self.names.intern(Arc::clone(name));
        let names: Vec<u32> = other.names().iter().map(own).collect();
        other.all().iter().map(|key| key.renumbered(|name| names[name as usize])).collect()
    }

    pub(crate) fn find(&mut self, key: &SeriesKey) -> Option<u32> {
        self.keys.find(key)
    }

    /// For adding names. Existing ones keep their numbers.
    pub(crate) const fn names_mut(&mut self) -> &mut SeriesNames {
        &mut self.names
    }

    /// Removes unused series. Returns a map from old to new series numbers.
    pub(crate) fn retain(&mut self, is_used: &[bool]) -> Vec<u32> {
        self.clear_caches();
        let (mut keys, mut each) = (std::mem::take(&mut self.keys).into_all(), is_used.iter());
        keys.retain(|_| each.next() == Some(&true));
        self.keys = Interner::from_distinct(keys);
        let mut kept = 0;
        let number = |is_used: &bool| {
            kept += u32::from(*is_used);
            kept.wrapping_sub(1)
        };
        is_used.iter().map(number).collect()
    }

    /// Removes the names that no series has. Series keep their numbers.
    pub(crate) fn shrink(&mut self) {
        let SeriesKeys { names, keys, .. } = std::mem::take(self);
        let mut keys = keys.into_all();
        self.import_names(names.all(), &mut keys);
        self.keys = Interner::from_distinct(keys);
    }

    /// Replaces each key, or removes it. Returns the new number of each series, or `None` if nothing
    /// has changed. Series that become equal get the same number.
    pub(crate) fn remap(
        &mut self,
        mut replace: impl FnMut(SeriesKey, &mut SeriesNames) -> Option<SeriesKey>,
    ) -> Option<Vec<Option<u32>>> {
        let mut each =
            self.keys.all().iter().map(|key| (key, replace(*key, &mut self.names))).enumerate();
        let (unchanged, (_, first)) = each.find(|(_, (old, new))| new.as_ref() != Some(old))?;
        let unchanged = self.keys.all()[..unchanged].iter().copied().map(Some);
        let replaced =
            Vec::from_iter(unchanged.chain([first]).chain(each.map(|(_, (_, new))| new)));
        self.clear_caches();
        let mut pairs = self.keys.all().iter().zip(&replaced);
        // If series are only removed, none can become equal.
        if pairs.all(|(old, new)| new.is_none_or(|new| new == *old)) {
            self.keys = Interner::default();
            return Some(replaced.into_iter().map(|key| Some(self.keys.add(key?))).collect());
        }
        self.keys = Interner::default();
        self.keys.reserve_total(replaced.iter().flatten().count());
        Some(replaced.into_iter().map(|key| Some(self.keys.intern(key?))).collect())
    }

    /// Approximate size in memory, once the series have their names.
    pub(crate) fn bytes(&self) -> usize {
        let names = self.names().iter().map(|name| 2 * size_of::<Arc<str>>() + name.len());
        self.all().len() * size_of::<(SeriesKey, RollupSeries)>() + names.sum::<usize>()
    }
}

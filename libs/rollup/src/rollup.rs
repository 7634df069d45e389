//! The figures of series by minute.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::numbers::Numbers;
use crate::{Figures, Minute, Series};

/// The figures of one minute, by the numbers of their series.
pub(crate) type Cells = FxHashMap<u32, Figures>;

#[inline]
pub(crate) fn add_cell(cells: &mut Cells, number: u32, figures: Figures) {
    match cells.entry(number) {
        Entry::Occupied(known) => known.into_mut().absorb(&figures),
        Entry::Vacant(place) => drop(place.insert(figures)),
    }
}

/// Most series occur in many minutes, so their names are stored once.
#[derive(Debug, Clone, Default)]
pub struct Rollup {
    /// Each has figures in some minute.
    pub(crate) series: Numbers<Series>,
    pub(crate) minutes: BTreeMap<Minute, Cells>,
    /// Whether IDs in the names of operations were replaced with `*`.
    pub(crate) without_ids: bool,
}

impl Rollup {
    /// The figures of a series in a minute, created if necessary.
    pub fn figures(&mut self, minute: Minute, series: &Series) -> &mut Figures {
        let number = self.number(series);
        self.minutes.entry(minute).or_default().entry(number).or_default()
    }

    pub fn absorb(&mut self, mut other: Rollup) {
        if self.without_ids != other.without_ids {
            self.replace_ids();
            other.replace_ids();
        }
        if self.is_empty() {
            *self = other;
            return;
        }
        let series = other.series.into_all().into_iter();
        let numbers: Vec<u32> = series.map(|series| self.series.number(series)).collect();
        self.add_renumbered(other.minutes, &numbers);
    }

    /// Adds a rollup that others may also use. Only what is new here is copied.
    pub fn absorb_shared(&mut self, other: Arc<Rollup>) {
        if Arc::strong_count(&other) == 1 || self.without_ids != other.without_ids {
            return self.absorb(Arc::unwrap_or_clone(other));
        }
        let numbers: Vec<u32> = other.series().iter().map(|series| self.number(series)).collect();
        for (minute, cells) in &other.minutes {
            let known = self.minutes.entry(*minute).or_default();
            known.reserve(cells.len().saturating_sub(known.len()));
            for (number, figures) in cells {
                let cell = known.entry(numbers[*number as usize]);
                cell.and_modify(|known| known.absorb(figures)).or_insert_with(|| figures.clone());
            }
        }
    }

    fn number(&mut self, series: &Series) -> u32 {
        self.series.find(series).unwrap_or_else(|| self.series.add(series.clone()))
    }

    /// Adds figures whose series have other numbers here.
    pub(crate) fn add_renumbered(&mut self, minutes: BTreeMap<Minute, Cells>, numbers: &[u32]) {
        for (minute, cells) in minutes {
            let known = self.minutes.entry(minute).or_default();
            known.reserve(cells.len().saturating_sub(known.len()));
            for (number, figures) in cells {
                add_cell(known, numbers[number as usize], figures);
            }
        }
    }

    /// Subtracts a rollup that is part of this one. Whatever exceeded the [limit](Rollup::bound) is
    /// subtracted from the sum of the others.
    pub fn subtract(&mut self, part: &Rollup) {
        if self.without_ids && !part.without_ids {
            let mut part = part.clone();
            part.replace_ids();
            return self.subtract(&part);
        }
        let places = |series: &Series| {
            [self.series.find(series), self.series.find(&Series::Other(series.family()))]
        };
        let places: Vec<_> = part.series().iter().map(places).collect();
        for (minute, cells) in &part.minutes {
            let Some(known) = self.minutes.get_mut(minute) else { continue };
            for (number, figures) in cells {
                let mut places = places[*number as usize].into_iter().flatten();
                let from = places.find(|number| known.contains_key(number));
                if let Some(Entry::Occupied(mut left)) = from.map(|from| known.entry(from)) {
                    left.get_mut().subtract(figures);
                    if left.get().count == 0 {
                        left.remove();
                    }
                }
            }
        }
        self.forget_unused();
    }

    /// Removes minutes and series without figures.
    pub(crate) fn forget_unused(&mut self) {
        self.minutes.retain(|_, cells| !cells.is_empty());
        let mut is_used = vec![false; self.series().len()];
        let numbers = self.minutes.values().flat_map(Cells::keys);
        numbers.for_each(|number| is_used[*number as usize] = true);
        let used = is_used.iter().filter(|is_used| **is_used).count();
        if used == is_used.len() {
            return;
        }
        // The last series take the numbers of unused ones. All others keep theirs.
        let mut moved = FxHashMap::default();
        let mut all = std::mem::take(&mut self.series).into_all();
        let (unused, last) = (0..used, used..all.len());
        let unused = (0u32..).zip(unused).filter(|(_, at)| !is_used[*at]);
        for ((number, to), from) in unused.zip(last.filter(|at| is_used[*at])) {
            all.swap(to, from);
            moved.insert(from, number);
        }
        all.truncate(used);
        self.series = Numbers::of_distinct(all);
        for cells in self.minutes.values_mut() {
            let last = Vec::from_iter(cells.extract_if(|number, _| *number as usize >= used));
            cells.extend(last.into_iter().map(|(old, of)| (moved[&(old as usize)], of)));
        }
    }

    /// All series, in no particular order.
    pub fn series(&self) -> &[Series] {
        self.series.all()
    }

    /// All minutes in ascending order. Their series are not sorted.
    pub fn minutes(
        &self,
    ) -> impl Iterator<Item = (Minute, impl ExactSizeIterator<Item = (&Series, &Figures)>)> {
        let series = self.series();
        let named = move |(at, figures): (usize, _)| (&series[at], figures);
        self.indexed().map(move |(minute, cells)| (minute, cells.map(named)))
    }

    /// The same with positions in [`Rollup::series`], to look up what depends only on the series.
    pub fn indexed(
        &self,
    ) -> impl Iterator<Item = (Minute, impl ExactSizeIterator<Item = (usize, &Figures)>)> {
        self.minutes.iter().map(|(minute, cells)| {
            (*minute, cells.iter().map(|(number, figures)| (*number as usize, figures)))
        })
    }

    pub fn is_empty(&self) -> bool {
        self.minutes.is_empty()
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        let figures = self.minutes.values().flat_map(Cells::values);
        let sizes = figures.map(|figures| size_of::<(u32, Figures)>() + figures.durations.bytes());
        size_of_val(self.series()) + sizes.sum::<usize>()
    }
}

/// The numbers of series do not matter.
impl PartialEq for Rollup {
    fn eq(&self, other: &Rollup) -> bool {
        let [own, others] = [self, other].map(|rollup| {
            rollup.minutes().map(|(minute, cells)| (minute, cells.collect::<HashMap<_, _>>()))
        });
        self.without_ids == other.without_ids && own.eq(others)
    }
}

//! The figures of series by minute.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};

use crate::cells::Cells;
use crate::keys::Keys;
use crate::{Family, Figures, Minute, Series};

/// Most series occur in many minutes, so their names are stored once.
#[derive(Debug, Clone, Default)]
pub struct Rollup {
    /// Each has figures in some minute.
    pub(crate) keys: Keys,
    pub(crate) minutes: BTreeMap<Minute, Cells>,
    /// Whether IDs in the names of operations were replaced with `*`.
    pub(crate) without_ids: bool,
}

impl Rollup {
    /// The figures of a series in a minute, created if necessary.
    pub fn figures(&mut self, minute: Minute, series: &Series) -> &mut Figures {
        self.minutes.entry(minute).or_default().figures(self.keys.number(series))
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
        if other.is_empty() {
            return;
        }
        let numbers = self.keys.import_all(&other.keys);
        for (minute, mut cells) in other.minutes {
            cells.renumber(&numbers);
            match self.minutes.entry(minute) {
                Entry::Vacant(place) => drop(place.insert(cells)),
                Entry::Occupied(known) => {
                    let known = known.into_mut();
                    // It is less work to add the smaller to the larger.
                    if cells.len() > known.len() {
                        std::mem::swap(known, &mut cells);
                    }
                    known.absorb(cells);
                }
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
        let numbers = self.keys.find_all(&part.keys);
        for (minute, cells) in &part.minutes {
            let Some(known) = self.minutes.get_mut(minute) else { continue };
            for (series, figures) in cells.iter() {
                let own = numbers[series as usize].filter(|own| known.get_mut(*own).is_some());
                let family = || part.keys.all()[series as usize].shape.family();
                let from = own.or_else(|| self.keys.find_other(family()));
                if let Some(left) = from.and_then(|from| known.get_mut(from)) {
                    left.subtract(figures);
                }
            }
            known.remove_empty();
        }
        self.forget_unused();
    }

    /// Removes minutes and series without figures.
    pub(crate) fn forget_unused(&mut self) {
        self.minutes.retain(|_, cells| !cells.is_empty());
        let mut is_used = vec![false; self.keys.all().len()];
        let numbers = self.minutes.values().flat_map(Cells::series);
        numbers.for_each(|number| is_used[*number as usize] = true);
        if is_used.contains(&false) {
            let numbers = self.keys.retain(&is_used);
            self.minutes.values_mut().for_each(|cells| cells.renumber(&numbers));
        }
    }

    /// All series, in no particular order.
    pub fn series(&self) -> &[Series] {
        self.keys.series()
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
            (*minute, cells.iter().map(|(number, figures)| (number as usize, figures)))
        })
    }

    /// The count of all series of a family.
    pub fn count(&self, family: Family) -> u64 {
        let (keys, all) = (self.keys.all(), self.minutes.values().flat_map(Cells::iter));
        let own = all.filter(|(series, _)| keys[*series as usize].shape.family() == family);
        own.map(|(_, figures)| figures.count).fold(0, u64::saturating_add)
    }

    pub fn is_empty(&self) -> bool {
        self.minutes.is_empty()
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        self.keys.bytes() + self.minutes.values().map(Cells::bytes).sum::<usize>()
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

//! The figures of one minute, by the numbers of their series.

use crate::Figures;
use crate::numbers::Numbers;

/// Two parallel lists. Cells that are only read in order are never hashed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Cells {
    series: Numbers<u32>,
    figures: Vec<Figures>,
}

impl Cells {
    pub(crate) fn with_capacity(count: usize) -> Cells {
        let series = Numbers::of_distinct(Vec::with_capacity(count));
        Cells { series, figures: Vec::with_capacity(count) }
    }

    pub(crate) const fn len(&self) -> usize {
        self.figures.len()
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.figures.is_empty()
    }

    pub(crate) fn series(&self) -> &[u32] {
        self.series.all()
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (u32, &Figures)> {
        self.series().iter().copied().zip(&self.figures)
    }

    pub(crate) fn into_each(self) -> impl Iterator<Item = (u32, Figures)> {
        self.series.into_all().into_iter().zip(self.figures)
    }

    pub(crate) fn get_mut(&mut self, series: u32) -> Option<&mut Figures> {
        self.figures.get_mut(self.series.find(&series)? as usize)
    }

    /// The figures of a series, created if necessary.
    pub(crate) fn figures(&mut self, series: u32) -> &mut Figures {
        let at = self.series.number(series) as usize;
        if at == self.figures.len() {
            self.figures.push(Figures::default());
        }
        &mut self.figures[at]
    }

    /// Adds a series that is known to be new.
    #[inline]
    pub(crate) fn push(&mut self, series: u32, figures: Figures) -> &mut Figures {
        self.figures.push(figures);
        &mut self.figures[self.series.add(series) as usize]
    }

    /// Adds all figures of other cells, whose series have the same numbers.
    pub(crate) fn absorb(&mut self, other: Cells) {
        // In a loop of their own, the cache misses of several lookups overlap.
        let places = other.series.into_all().into_iter().map(|series| self.series.number(series));
        let places = Vec::from_iter(places);
        self.figures.reserve(self.series.all().len() - self.figures.len());
        for (at, figures) in places.into_iter().zip(other.figures) {
            match self.figures.get_mut(at as usize) {
                Some(known) => known.absorb(&figures),
                None => self.figures.push(figures),
            }
        }
    }

    #[inline]
    pub(crate) fn add(&mut self, series: u32, figures: Figures) {
        match self.figures.get_mut(self.series.number(series) as usize) {
            Some(known) => known.absorb(&figures),
            None => self.figures.push(figures),
        }
    }

    /// Removes the series whose count is zero.
    pub(crate) fn remove_empty(&mut self) {
        let counted = self.iter().filter(|(_, figures)| figures.count > 0);
        self.series = Numbers::of_distinct(counted.map(|(series, _)| series).collect());
        self.figures.retain(|figures| figures.count > 0);
    }

    /// Gives the series other numbers, which must differ from each other.
    pub(crate) fn renumber(&mut self, numbers: &[u32]) {
        let renumbered = std::mem::take(&mut self.series).into_all().into_iter();
        self.series = Numbers::of_distinct(renumbered.map(|old| numbers[old as usize]).collect());
    }

    /// Approximate size in memory.
    pub(crate) fn bytes(&self) -> usize {
        let histograms = self.figures.iter().map(|figures| figures.durations.bytes());
        self.len() * size_of::<(u64, Figures)>() + histograms.sum::<usize>()
    }
}

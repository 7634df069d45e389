//! The format of rollups in storage and in messages. Numbers are protobuf varints, and strings are
//! preceded by their length.
//!
//! It begins with a version, whether IDs in names were replaced, and the strings. Then come the
//! series in ascending order, with their names as indices of strings, and [parts](part) for each
//! family and length of step. Each part is preceded by its length. So to read the calls of a week,
//! neither operations nor single minutes have to be read.

mod bits;
mod histogram;
mod names;
mod part;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::vec::Drain;

use self::names::{put_names, read_series};
use self::part::{Columns, Part};
use crate::rollup::{Cells, add_cell};
use crate::{Families, Family, Figures, Minute, Rollup, Series, Wanted};

/// Versions 1 and 2 were never released.
const VERSION: u8 = 3;

/// Longer steps are only written if the shorter ones are this many times as numerous and, except
/// for calls, as large. Otherwise, reading them would save little. Calls are a small part of a
/// rollup, and maps read them for days at a time.
const SHORTER: usize = 4;

/// A part ends with the minute that brings it to this many figures, so that a few minutes can be
/// read without the others.
const PART_CELLS: usize = 2048;

/// A rollup that cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the rollup is damaged: {0}")]
pub struct Damaged(pub(crate) &'static str);

impl Rollup {
    /// Encodes the rollup. Each of `steps` is a number of minutes that are combined into one, and 1
    /// keeps them as they are. The rollup is always written with the first. Longer steps are added
    /// if they make it much quicker to read long ranges.
    pub fn encode(&self, steps: &[u32]) -> Vec<u8> {
        let mut out = vec![VERSION, u8::from(self.without_ids)];
        let numbers = put_names(&mut out, self.series());
        let Some((first, longer)) = steps.split_first() else { return out };
        for family in Family::ALL {
            let is_calls = family == Family::Calls;
            let shortest = self.parts(family, *first, is_calls, &numbers);
            out.extend_from_slice(&shortest);
            let mut shorter = self.count_steps(*first);
            for step in longer {
                let count = self.count_steps(*step);
                if count * SHORTER <= shorter {
                    let parts = self.parts(family, *step, true, &numbers);
                    if is_calls || parts.len() * SHORTER <= shortest.len() {
                        out.extend(parts);
                    }
                    shorter = count;
                }
            }
        }
        out
    }

    /// Number of steps of this length with data.
    fn count_steps(&self, step: u32) -> usize {
        let steps: BTreeSet<u32> = self.minutes.keys().map(|minute| minute / step.max(1)).collect();
        steps.len()
    }

    fn of_family<'a>(
        &self,
        cells: &'a Cells,
        family: Family,
    ) -> impl Iterator<Item = (&'a u32, &'a Figures)> {
        cells.iter().filter(move |(number, _)| self.series[**number].family() == family)
    }

    /// The figures of a family, with this many minutes combined into one.
    fn coarser(&self, family: Family, step: u32) -> BTreeMap<Minute, Cells> {
        let mut coarser: BTreeMap<Minute, Cells> = BTreeMap::new();
        for (minute, cells) in &self.minutes {
            let known = coarser.entry(minute - minute % step).or_default();
            for (number, figures) in self.of_family(cells, family) {
                known.entry(*number).or_default().absorb(figures);
            }
        }
        coarser
    }

    /// Encodes the figures of a family. `numbers` has the encoded number of each series.
    fn parts(&self, family: Family, step: u32, has_plain_sums: bool, numbers: &[u64]) -> Vec<u8> {
        let coarser = (step > 1).then(|| self.coarser(family, step));
        let (mut columns, mut out) = (Columns::new(has_plain_sums), Vec::new());
        for (minute, cells) in coarser.as_ref().unwrap_or(&self.minutes) {
            let here = self.of_family(cells, family);
            let mut here: Vec<_> =
                here.map(|(number, figures)| (numbers[*number as usize], figures)).collect();
            here.sort_unstable_by_key(|(number, _)| *number);
            if !here.is_empty() {
                columns.put_minute(*minute, &here, family);
            }
            if columns.cells >= PART_CELLS {
                columns.finish(family, step, &mut out);
            }
        }
        columns.finish(family, step, &mut out);
        out
    }

    /// The count of all [overflow series](Series::Other) in an encoded rollup.
    ///
    /// # Errors
    /// [`Damaged`].
    pub fn overflow(bytes: &[u8]) -> Result<u64, Damaged> {
        let is_overflow = |series: &Series| matches!(series, Series::Other(_));
        let (_, series) = Input(bytes).begin(Families::NONE)?;
        if !series.iter().flatten().any(is_overflow) {
            return Ok(0);
        }
        let rollup = Rollup::decode(bytes, &Wanted::ALL)?;
        let all = rollup.minutes().flat_map(|(_, cells)| cells);
        let counts =
            all.filter(|(series, _)| is_overflow(series)).map(|(_, figures)| figures.count);
        Ok(counts.fold(0, u64::saturating_add))
    }

    /// Decodes the requested part of a rollup.
    ///
    /// # Errors
    /// [`Damaged`].
    pub fn decode(bytes: &[u8], wanted: &Wanted) -> Result<Rollup, Damaged> {
        let mut input = Input(bytes);
        let (without_ids, mut series) = input.begin(wanted.families)?;
        let mut parts = Vec::new();
        while !input.0.is_empty() {
            parts.push(Part::take(&mut input)?);
        }
        let mut rollup = Rollup { without_ids, ..Rollup::default() };
        let mut numbers = vec![None; series.len()];
        let mut add = |minute: Minute, cells: Drain<'_, (u64, Figures)>| {
            if cells.len() == 0 {
                return Ok(());
            }
            let known = rollup.minutes.entry(minute).or_default();
            known.reserve(cells.len());
            for (encoded, figures) in cells {
                let at = usize::try_from(encoded).unwrap_or(usize::MAX);
                if let Some(None) = numbers.get(at) {
                    numbers[at] = series[at].take().map(|series| rollup.series.add(series));
                }
                let number = numbers.get(at).copied().flatten();
                add_cell(known, number.ok_or(Damaged("it refers to a missing series"))?, figures);
            }
            Ok(())
        };
        for family in Family::ALL.into_iter().filter(|family| wanted.families.has(*family)) {
            let of_family = parts.iter().filter(|part| part.family == family.number());
            // The longest steps that fit or, if minutes were dropped, the shortest that are left.
            let rank = |part: &Part<'_>| match part.fits(wanted) {
                true => (1, part.step),
                false => (0, u64::MAX - part.step),
            };
            let best = of_family.clone().map(rank).max();
            for part in of_family.filter(|part| Some(rank(part)) == best) {
                part.read(family, wanted, &mut add)?;
            }
        }
        Ok(rollup)
    }
}

const SHORT: Damaged = Damaged("unexpected end");
const OUT_OF_RANGE: Damaged = Damaged("a duration is out of range");

/// The remaining input.
pub(crate) struct Input<'a>(pub(crate) &'a [u8]);

impl<'a> Input<'a> {
    /// Reads whether IDs were replaced, and the series. Those of other families may be left out.
    fn begin(&mut self, families: Families) -> Result<(bool, Vec<Option<Series>>), Damaged> {
        if self.byte()? != VERSION {
            return Err(Damaged("unknown version"));
        }
        let without_ids = self.byte()? != 0;
        let texts = (0..self.count()?).map(|_| self.text()).collect::<Result<Vec<_>, _>>()?;
        Ok((without_ids, read_series(self, &texts, families)?))
    }

    pub(crate) fn byte(&mut self) -> Result<u8, Damaged> {
        let (byte, rest) = self.0.split_first().ok_or(SHORT)?;
        self.0 = rest;
        Ok(*byte)
    }

    #[inline]
    pub(crate) fn number(&mut self) -> Result<u64, Damaged> {
        if let [byte @ ..0x80, rest @ ..] = self.0 {
            self.0 = rest;
            return Ok((*byte).into());
        }
        self.long_number()
    }

    fn long_number(&mut self) -> Result<u64, Damaged> {
        let mut number = 0u64;
        for at in 0..10 {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << (7 * at);
            if byte & 0x80 == 0 {
                return Ok(number);
            }
        }
        Err(Damaged("a number is too long"))
    }

    /// Reads a number of elements that take up at least one byte each.
    pub(crate) fn count(&mut self) -> Result<usize, Damaged> {
        let count = usize::try_from(self.number()?).map_err(|_| SHORT)?;
        if count > self.0.len() { Err(SHORT) } else { Ok(count) }
    }

    fn column(&mut self, count: usize) -> Result<Vec<u64>, Damaged> {
        if count > self.0.len() {
            return Err(SHORT);
        }
        let mut column = vec![0; count];
        for value in &mut column {
            *value = self.number()?;
        }
        Ok(column)
    }

    pub(crate) fn take(&mut self, length: u64) -> Result<&'a [u8], Damaged> {
        let length = usize::try_from(length).map_err(|_| SHORT)?;
        let (taken, rest) = self.0.split_at_checked(length).ok_or(SHORT)?;
        self.0 = rest;
        Ok(taken)
    }

    pub(crate) fn text(&mut self) -> Result<Arc<str>, Damaged> {
        let length = self.number()?;
        let text = std::str::from_utf8(self.take(length)?);
        text.map(Arc::from).map_err(|_| Damaged("a string is not valid UTF-8"))
    }
}

#[cfg(test)]
mod tests;

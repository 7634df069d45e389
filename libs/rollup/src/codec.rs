//! The format of rollups in storage and in messages. Numbers are protobuf varints, and strings are
//! preceded by their length.
//!
//! It begins with a version, whether IDs in names were replaced, and the strings. Then come the
//! series in ascending order, with their names as indices of strings, and [parts](part) for each
//! family and length of step. Each part is preceded by its length. So to read the calls of a week,
//! neither operations nor single minutes have to be read.

mod bits;
mod histogram;
mod input;
mod names;
mod part;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use self::input::{RollupInput, unzigzag, zigzag};
use self::names::{has_duplicates, put_names, read_series};
use self::part::{RollupPart, StatsColumns, preallocate_minutes};
use crate::cells::SeriesCells;
use crate::keys::{SeriesKey, SeriesKeys, SeriesShape};
use crate::{Minute, Rollup, RollupSelection, RollupSeries, SeriesFamily, SeriesStats};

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
pub struct RollupDecodeError(pub(crate) &'static str);

impl Rollup {
    /// Encodes the rollup. Each of `steps` is a number of minutes that are combined into one, and 1
    /// keeps them as they are. The rollup is always written with the first. Longer steps are added
    /// if they make it much quicker to read long ranges.
    pub fn encode(&self, steps: &[u32]) -> Vec<u8> {
        let mut out = vec![VERSION, u8::from(self.without_ids)];
        let numbers = put_names(&mut out, &self.keys);
        let Some((first, longer)) = steps.split_first() else { return out };
        for family in SeriesFamily::ALL {
            let is_calls = family == SeriesFamily::Calls;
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

    fn family_cells<'a>(
        &self,
        cells: &'a SeriesCells,
        family: SeriesFamily,
    ) -> impl Iterator<Item = (u32, &'a SeriesStats)> {
        let keys = self.keys.all();
        cells.iter().filter(move |(number, _)| keys[*number as usize].shape.family() == family)
    }

    /// The figures of a family, with this many minutes combined into one.
    fn downsample(&self, family: SeriesFamily, step: u32) -> BTreeMap<Minute, SeriesCells> {
        let mut coarser: BTreeMap<Minute, SeriesCells> = BTreeMap::new();
        for (minute, cells) in &self.minutes {
            let known = coarser.entry(minute - minute % step).or_default();
            for (number, stats) in self.family_cells(cells, family) {
                known.stats_mut(number).merge(stats);
            }
        }
        coarser
    }

    /// Encodes the figures of a family. `numbers` has the encoded number of each series.
    fn parts(
        &self,
        family: SeriesFamily,
        step: u32,
        has_plain_sums: bool,
        numbers: &[u64],
    ) -> Vec<u8> {
        let coarser = (step > 1).then(|| self.downsample(family, step));
        let (mut columns, mut out) = (StatsColumns::new(has_plain_sums), Vec::new());
        for (minute, cells) in coarser.as_ref().unwrap_or(&self.minutes) {
            let here = self.family_cells(cells, family);
            let mut here: Vec<_> =
                here.map(|(number, stats)| (numbers[number as usize], stats)).collect();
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

    /// The count of all [overflow series](RollupSeries::Other) in an encoded rollup.
    ///
    /// # Errors
    /// [`RollupDecodeError`].
    pub fn overflow(bytes: &[u8]) -> Result<u64, RollupDecodeError> {
        let RollupHeader { keys, .. } = RollupHeader::read(&mut RollupInput(bytes))?;
        if !keys.iter().any(|key| matches!(key.shape, SeriesShape::Other(_))) {
            return Ok(0);
        }
        let is_overflow = |series: &RollupSeries| matches!(series, RollupSeries::Other(_));
        let rollup = Rollup::decode(bytes, &RollupSelection::ALL)?;
        let all = rollup.minutes().flat_map(|(_, cells)| cells);
        let counts = all.filter(|(series, _)| is_overflow(series)).map(|(_, stats)| stats.count);
        Ok(counts.fold(0, u64::saturating_add))
    }

    /// Decodes the requested part of a rollup.
    ///
    /// # Errors
    /// [`RollupDecodeError`].
    pub fn decode(bytes: &[u8], wanted: &RollupSelection) -> Result<Rollup, RollupDecodeError> {
        let mut input = RollupInput(bytes);
        let RollupHeader { without_ids, names, keys } = RollupHeader::read(&mut input)?;
        let mut parts = Vec::new();
        while !input.0.is_empty() {
            parts.push(RollupPart::take(&mut input)?);
        }
        let mut chosen = Vec::new();
        for family in
            SeriesFamily::ALL.into_iter().filter(|family| wanted.families.contains(*family))
        {
            let of_family = parts.iter().filter(|part| part.family == family.number());
            // The longest steps that fit or, if minutes were dropped, the shortest that are left.
            let rank = |part: &RollupPart<'_>| match part.fits(wanted) {
                true => (1, part.step),
                false => (0, u64::MAX - part.step),
            };
            let best = of_family.clone().map(rank).max();
            let best = of_family.filter(|part| Some(rank(part)) == best);
            chosen.extend(best.map(|part| (family, part)));
        }
        let mut minutes = preallocate_minutes(chosen.iter().map(|(_, part)| *part), wanted)?;
        let mut found = SeriesRenumbering::among(keys);
        for (family, part) in chosen {
            part.read(family, wanted, &mut found, &mut minutes)?;
        }
        Ok(Rollup { keys: SeriesKeys::from_distinct(names, found.keys), minutes, without_ids })
    }
}

/// What precedes the parts.
struct RollupHeader {
    without_ids: bool,
    names: Vec<Arc<str>>,
    keys: Vec<SeriesKey>,
}

impl RollupHeader {
    fn read(input: &mut RollupInput<'_>) -> Result<RollupHeader, RollupDecodeError> {
        if input.byte()? != VERSION {
            return Err(RollupDecodeError("unknown version"));
        }
        let without_ids = input.byte()? != 0;
        let names = (0..input.count()?).map(|_| input.text()).collect::<Result<Vec<_>, _>>()?;
        if !names.is_sorted_by(|a, b| a < b) && has_duplicates(&names) {
            return Err(RollupDecodeError("duplicate string"));
        }
        Ok(RollupHeader { without_ids, keys: read_series(input, names.len())?, names })
    }
}

/// Numbers the series that have figures in the minutes that are read.
struct SeriesRenumbering {
    encoded: Vec<SeriesKey>,
    numbers: Vec<Option<u32>>,
    keys: Vec<SeriesKey>,
}

impl SeriesRenumbering {
    fn among(encoded: Vec<SeriesKey>) -> SeriesRenumbering {
        let (numbers, keys) = (vec![None; encoded.len()], Vec::with_capacity(encoded.len()));
        SeriesRenumbering { encoded, numbers, keys }
    }

    /// `None` if there is no series of this family at this position.
    #[inline]
    fn number(&mut self, position: u64, family: SeriesFamily) -> Option<u32> {
        let at = usize::try_from(position).ok()?;
        let number = self.numbers.get_mut(at)?;
        if number.is_none() {
            let key = self.encoded.get(at).filter(|key| key.shape.family() == family)?;
            self.keys.push(*key);
            *number = u32::try_from(self.keys.len() - 1).ok();
        }
        *number
    }
}

const SHORT: RollupDecodeError = RollupDecodeError("unexpected end");
const OUT_OF_RANGE: RollupDecodeError = RollupDecodeError("a duration is out of range");

#[cfg(test)]
mod tests;

//! The encoding of a rollup in a message, or of a [chunk](crate::store) of a stored one. Numbers are
//! protobuf varints, and strings are preceded by their length.
//!
//! It begins with a version, whether IDs in all names were replaced, and the strings. Then come the
//! series in ascending order, with their names as indices of strings, and the [parts](part) with
//! the stats.

mod bits;
mod histogram;
pub(crate) mod input;
pub(crate) mod layout;
mod legacy;
mod names;
mod part;

use self::input::{RollupDecodeError, reader};
use self::layout::SeriesLayout;
use self::names::{put_series, read_series};
use self::part::{PartEncoding, RollupPart, SeriesRenumbering, put_parts};
use crate::families::SeriesFamily;
use crate::interner::Interner;
use crate::minute::Minute;
use crate::options::RollupFormat;
use crate::rollup::Rollup;
use crate::selection::RollupSelection;
use crate::stats::SeriesStats;

/// Versions 1 and 2 were never released.
const LEGACY_VERSION: u8 = 3;
const VERSION: u8 = 4;
/// Differs only in its [`SeriesLayout`].
const COLUMNAR_VERSION: u8 = 5;

/// The stats of a series, given by its number, in a minute.
pub(crate) type RollupCell<'a> = (Minute, u32, &'a SeriesStats);

impl Rollup {
    /// Encodes the rollup for a message.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION, u8::from(self.without_ids)];
        let positions = put_series(
            &mut out,
            self.keys.names(),
            self.keys.all(),
            RollupFormat::Current,
            SeriesLayout::Rows,
        );
        for family in SeriesFamily::ALL {
            let encoding = PartEncoding::new(RollupFormat::Current, family, 1);
            put_parts(
                &mut out,
                self.family_cells(family),
                |series| positions[series as usize],
                encoding,
            );
        }
        out
    }

    /// Encodes some cells of one family, which are `step` minutes long.
    pub(crate) fn encode_cells(
        &self,
        cells: &[RollupCell<'_>],
        family: SeriesFamily,
        step: u32,
        layout: SeriesLayout,
    ) -> Vec<u8> {
        let mut series = Interner::default();
        series.reserve_total(cells.len());
        let cells = Vec::from_iter(
            cells.iter().map(|&(minute, at, stats)| (minute, series.intern(at), stats)),
        );
        let keys = Vec::from_iter(series.all().iter().map(|at| self.keys.all()[*at as usize]));
        let version = match layout {
            SeriesLayout::Rows => VERSION,
            SeriesLayout::Columns => COLUMNAR_VERSION,
        };
        let mut out = vec![version, u8::from(self.without_ids)];
        let positions =
            put_series(&mut out, self.keys.names(), &keys, RollupFormat::Current, layout);
        let encoding = PartEncoding::new(RollupFormat::Current, family, step);
        put_parts(&mut out, cells.into_iter(), |series| positions[series as usize], encoding);
        out
    }

    /// Decodes the selected part of a rollup in any version.
    ///
    /// # Errors
    /// If the bytes are damaged.
    pub fn decode(bytes: &[u8], selection: &RollupSelection) -> Result<Rollup, RollupDecodeError> {
        let mut rollup = Rollup::default();
        rollup.add_encoded(bytes, selection)?;
        rollup.forget_unused();
        Ok(rollup)
    }

    /// Like [`Rollup::decode`], but into this rollup. It may then have series without stats, and is
    /// useless after an error.
    pub(crate) fn add_encoded(
        &mut self,
        bytes: &[u8],
        selection: &RollupSelection,
    ) -> Result<(), RollupDecodeError> {
        let mut input = reader(bytes);
        let (format, layout) = match input.u8()? {
            LEGACY_VERSION => (RollupFormat::Legacy, SeriesLayout::Rows),
            VERSION => (RollupFormat::Current, SeriesLayout::Rows),
            COLUMNAR_VERSION => (RollupFormat::Current, SeriesLayout::Columns),
            _ => return Err(RollupDecodeError("unknown version")),
        };
        let without_ids = input.u8()? != 0;
        if without_ids {
            self.replace_ids();
        } else if self.without_ids {
            self.merge(Rollup::decode(bytes, selection)?);
            return Ok(());
        }
        let (names, mut keys) = read_series(&mut input, format, layout)?;
        if without_ids && format == RollupFormat::Legacy {
            keys.iter_mut().for_each(|key| key.mark_pattern(&names));
        }
        let mut parts = Vec::new();
        while input.remaining() > 0 {
            parts.push(RollupPart::take(&mut input, format)?);
        }
        let numbering = SeriesRenumbering::new(names, &keys, selection, &mut self.keys);
        for family in selection.families.iter() {
            let of_family = parts.iter().filter(|part| part.family == family.number());
            // The longest steps that fit or, if minutes were dropped, the shortest that are left.
            let rank = |part: &RollupPart<'_>| match selection.fits_step(part.step) {
                true => (1, part.step),
                false => (0, u64::MAX - part.step),
            };
            let best = of_family.clone().map(rank).max();
            for part in of_family.filter(|part| Some(rank(part)) == best) {
                part.read(family, selection, &numbering, &mut self.minutes)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
pub(crate) mod tests;

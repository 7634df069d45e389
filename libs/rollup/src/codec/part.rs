//! A part of an encoded rollup: some minutes of one family and length of step. Values of the same
//! kind are adjacent, which compresses well. The [histograms](super::histogram) come last, because
//! they do not compress any further.

use std::vec::Drain;

use clew_model::wire::put_varint;

use super::bits::{BitReader, BitWriter};
use super::{Damaged, Input, OUT_OF_RANGE, SHORT};
use crate::durations::{Bin, Durations, bucket_numbered};
use crate::{Family, Figures, Minute, Wanted};

/// Flags that are added to the number of the family.
const PLAIN_SUMS: u8 = 0x80;
const DISTANCES: u8 = 0x40;

/// The figures of one family and length of step, by column.
#[derive(Default)]
pub(super) struct Columns<'a> {
    /// Whether sums are written as they are, so that they can be read without histograms.
    has_plain_sums: bool,
    /// Number of figures, and the last minute.
    pub(super) cells: usize,
    minute: Minute,
    minutes: Vec<u8>,
    series: Vec<u8>,
    counts: Vec<u8>,
    errors: Vec<u8>,
    /// The bytes of operations, or the [repeated](Figures::repeated) visits and gaps.
    more: Vec<u8>,
    /// The sum of durations, or its difference from the estimate of the histogram.
    nanos: Vec<u8>,
    /// The first bucket of each histogram plus one, or 0 if it equals the previous one. That is the
    /// case for both sides of a call with only one span. Each histogram can only be repeated once,
    /// so that a few bytes never decode to a lot of memory.
    lowest: Vec<u8>,
    /// The distance between the first and the last bucket.
    widths: Vec<u8>,
    histograms: BitWriter,
    /// The histogram that may be repeated.
    before: Option<&'a [Bin]>,
}

impl<'a> Columns<'a> {
    pub(super) fn new(has_plain_sums: bool) -> Columns<'a> {
        Columns { has_plain_sums, ..Columns::default() }
    }

    /// Adds a minute, with its figures in the order of their series.
    pub(super) fn put_minute(
        &mut self,
        minute: Minute,
        cells: &[(u64, &'a Figures)],
        family: Family,
    ) {
        let distance = minute - std::mem::replace(&mut self.minute, minute);
        put_varint(&mut self.minutes, u64::from(distance));
        put_varint(&mut self.minutes, cells.len() as u64);
        let mut before = 0;
        for (number, figures) in cells {
            put_varint(&mut self.series, number - std::mem::replace(&mut before, *number));
            self.put(figures, family);
        }
        self.cells += cells.len();
    }

    /// Appends the part, unless it is empty, and begins the next one.
    pub(super) fn finish(&mut self, family: Family, step: u32, out: &mut Vec<u8>) {
        if self.cells == 0 {
            return;
        }
        let columns = std::mem::replace(self, Columns::new(self.has_plain_sums)).in_order();
        out.push(family.number() | DISTANCES | if self.has_plain_sums { PLAIN_SUMS } else { 0 });
        put_varint(out, u64::from(step));
        put_varint(out, columns.iter().map(|column| column.len() as u64).sum());
        // The first column says how many values the others have.
        put_varint(out, columns[0].len() as u64);
        columns.iter().for_each(|column| out.extend_from_slice(column));
    }

    fn put(&mut self, figures: &'a Figures, family: Family) {
        let durations = &figures.durations;
        let (buckets, total) = (durations.bins(), durations.total());
        put_varint(&mut self.counts, total);
        put_varint(&mut self.errors, figures.errors);
        match family {
            Family::Operations => put_varint(&mut self.more, figures.bytes),
            Family::OwnTimes | Family::Gaps => put_varint(&mut self.more, figures.repeated),
            _ => {}
        }
        let estimate = if self.has_plain_sums { 0 } else { durations.nanos() };
        put_varint(&mut self.nanos, folded(figures.nanos.wrapping_sub(estimate)));
        let is_known = self.before.take() == Some(buckets);
        let (lowest, width) = match (buckets.first(), buckets.last()) {
            _ if is_known => (0, 0),
            (Some(first), Some(last)) => (first.bucket() + 1, last.bucket() - first.bucket()),
            _ => (1, 0),
        };
        put_varint(&mut self.lowest, u64::from(lowest));
        put_varint(&mut self.widths, u64::from(width));
        if !is_known {
            self.histograms.put_histogram(buckets, total);
            self.before = Some(buckets);
        }
    }

    fn in_order(self) -> [Vec<u8>; 9] {
        let Columns { minutes, series, counts, errors, more, nanos, lowest, widths, .. } = self;
        let histograms = self.histograms.finish();
        [minutes, series, counts, errors, more, nanos, lowest, widths, histograms]
    }
}

/// Maps small positive and negative differences to small numbers (zigzag encoding).
const fn folded(difference: u64) -> u64 {
    let difference = difference.cast_signed();
    ((difference << 1) ^ (difference >> 63)).cast_unsigned()
}

const fn unfolded(number: u64) -> u64 {
    (number >> 1) ^ (number & 1).wrapping_neg()
}

pub(super) struct Part<'a> {
    pub(super) family: u8,
    pub(super) step: u64,
    /// Flags for how the figures are written.
    kind: u8,
    /// The first column, and the others.
    minutes: &'a [u8],
    figures: &'a [u8],
}

impl<'a> Part<'a> {
    pub(super) fn take(input: &mut Input<'a>) -> Result<Part<'a>, Damaged> {
        let (kind, step) = (input.byte()?, input.number()?);
        let (length, first) = (input.number()?, input.number()?);
        let mut body = Input(input.take(length)?);
        let family = kind & !(PLAIN_SUMS | DISTANCES);
        Ok(Part { family, step, kind, minutes: body.take(first)?, figures: body.0 })
    }

    /// Whether steps of this length are precise enough for the request.
    pub(super) fn fits(&self, wanted: &Wanted) -> bool {
        let divides = |number: u32| u64::from(number).is_multiple_of(self.step.max(1));
        let is_end = wanted.minutes.end == Minute::MAX || divides(wanted.minutes.end);
        divides(wanted.step) && divides(wanted.minutes.start) && is_end
    }

    /// Where each minute counts, if it does, and how many figures it has.
    fn places(&self, wanted: &Wanted) -> Result<Vec<(Option<Minute>, usize)>, Damaged> {
        let (mut input, mut places, mut minute) = (Input(self.minutes), Vec::new(), 0u64);
        while !input.0.is_empty() {
            minute = minute.saturating_add(input.number()?);
            let minute =
                Minute::try_from(minute).map_err(|_| Damaged("a minute is out of range"))?;
            let count = usize::try_from(input.number()?).map_err(|_| SHORT)?;
            places.push((wanted.place_of(minute), count));
        }
        Ok(places)
    }

    /// Calls `take` with each minute that is wanted, and the numbers and figures of its series.
    pub(super) fn read(
        &self,
        family: Family,
        wanted: &Wanted,
        mut take: impl FnMut(Minute, Drain<'_, (u64, Figures)>) -> Result<(), Damaged>,
    ) -> Result<(), Damaged> {
        let places = self.places(wanted)?;
        let Some(last) = places.iter().rposition(|(place, _)| place.is_some()) else {
            return Ok(());
        };
        let total = places.iter().map(|(_, count)| *count).fold(0, usize::saturating_add);
        let mut input = Input(self.figures);
        let (numbers, counts) = (input.column(total)?, input.column(total)?);
        let errors = input.column(total)?;
        let has_repeated = matches!(family, Family::OwnTimes | Family::Gaps);
        let bytes = input.column(if family == Family::Operations { total } else { 0 })?;
        let repeated = input.column(if has_repeated { total } else { 0 })?;
        let nanos = input.column(total)?;
        let has_plain_sums = self.kind & PLAIN_SUMS != 0;
        let histograms = (wanted.histograms.has(family) || !has_plain_sums)
            .then(|| Histograms::new(input, total, self.kind & DISTANCES != 0));
        let (mut histograms, mut cells, mut found) = (histograms.transpose()?, 0..total, vec![]);
        for (place, count) in &places[..=last] {
            let mut number = 0u64;
            for at in cells.by_ref().take(*count) {
                number = number.saturating_add(numbers[at]);
                let stored = histograms.as_mut().map(|all| all.next(at, counts[at])).transpose()?;
                if place.is_none() {
                    continue;
                }
                let estimate = stored.filter(|_| !has_plain_sums).map_or(0, Durations::nanos);
                let durations = stored.filter(|_| wanted.histograms.has(family)).cloned();
                let durations = durations.unwrap_or_else(|| Durations::unknown(counts[at]));
                let figures = Figures {
                    count: durations.total(),
                    errors: errors[at],
                    bytes: bytes.get(at).copied().unwrap_or(0),
                    repeated: repeated.get(at).copied().unwrap_or(0),
                    nanos: unfolded(nanos[at]).wrapping_add(estimate),
                    durations,
                };
                found.push((number, figures));
            }
            place.map_or(Ok(()), |place| take(place, found.drain(..)))?;
        }
        Ok(())
    }
}

/// Reads the histograms of a part, one after the other.
struct Histograms<'a> {
    lowest: Vec<u64>,
    widths: Vec<u64>,
    bits: BitReader<'a>,
    last: Durations,
    can_repeat: bool,
    has_distances: bool,
}

impl<'a> Histograms<'a> {
    fn new(
        mut input: Input<'a>,
        count: usize,
        has_distances: bool,
    ) -> Result<Histograms<'a>, Damaged> {
        let (lowest, widths) = (input.column(count)?, input.column(count)?);
        let (bits, last) = (BitReader::new(input.0), Durations::default());
        Ok(Histograms { lowest, widths, bits, last, can_repeat: false, has_distances })
    }

    fn next(&mut self, at: usize, total: u64) -> Result<&Durations, Damaged> {
        if let Some(first) = self.lowest[at].checked_sub(1) {
            self.can_repeat = true;
            let last = first.saturating_add(self.widths[at]);
            let ends = bucket_numbered(first).zip(bucket_numbered(last));
            self.bits.histogram(
                ends.ok_or(OUT_OF_RANGE)?,
                total,
                self.has_distances,
                self.last.bins_mut(),
            )?;
        } else if !std::mem::take(&mut self.can_repeat) {
            return Err(Damaged("a histogram is repeated too often"));
        }
        Ok(&self.last)
    }
}

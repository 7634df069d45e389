//! A part of an encoded rollup: some minutes of one family and length of step. Values of the same
//! kind are adjacent, which compresses well. The [histograms](super::histogram) come last, because
//! they do not compress any further.

use std::borrow::Cow;
use std::collections::BTreeMap;

use clew_model::wire::put_varint;

use super::bits::{BitReader, BitWriter};
use super::{
    OUT_OF_RANGE, RollupDecodeError, RollupInput, SHORT, SeriesRenumbering, unzigzag, zigzag,
};
use crate::buckets::{PackedBucket, approximate_sum, bucket_numbered};
use crate::cells::SeriesCells;
use crate::histogram::DurationHistogram;
use crate::{Minute, RollupSelection, SeriesFamily, SeriesStats};

/// Flags that are added to the number of the family.
const PLAIN_SUMS: u8 = 0x80;
const DISTANCES: u8 = 0x40;

/// The figures of one family and length of step, by column.
#[derive(Default)]
pub(super) struct StatsColumns<'a> {
    /// Whether sums are written as they are, so that they can be read without histograms.
    has_plain_sums: bool,
    /// Number of figures, and the last minute.
    pub(super) cells: usize,
    minute: Minute,
    minutes: Vec<u8>,
    series: Vec<u8>,
    counts: Vec<u8>,
    errors: Vec<u8>,
    /// The bytes of operations, or the [repeated](SeriesStats::repeated) visits and gaps.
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
    before: Option<Cow<'a, [PackedBucket]>>,
}

impl<'a> StatsColumns<'a> {
    pub(super) fn new(has_plain_sums: bool) -> StatsColumns<'a> {
        StatsColumns { has_plain_sums, ..StatsColumns::default() }
    }

    /// Adds a minute, with its figures in the order of their series.
    pub(super) fn put_minute(
        &mut self,
        minute: Minute,
        cells: &[(u64, &'a SeriesStats)],
        family: SeriesFamily,
    ) {
        let distance = minute - std::mem::replace(&mut self.minute, minute);
        put_varint(&mut self.minutes, u64::from(distance));
        put_varint(&mut self.minutes, cells.len() as u64);
        let mut before = 0;
        for (number, stats) in cells {
            put_varint(&mut self.series, number - std::mem::replace(&mut before, *number));
            self.put(stats, family);
        }
        self.cells += cells.len();
    }

    /// Appends the part, unless it is empty, and begins the next one.
    pub(super) fn finish(&mut self, family: SeriesFamily, step: u32, out: &mut Vec<u8>) {
        if self.cells == 0 {
            return;
        }
        let columns = std::mem::replace(self, StatsColumns::new(self.has_plain_sums)).in_order();
        out.push(family.number() | DISTANCES | if self.has_plain_sums { PLAIN_SUMS } else { 0 });
        put_varint(out, u64::from(step));
        put_varint(out, columns.iter().map(|column| column.len() as u64).sum());
        // The first column says how many values the others have.
        put_varint(out, columns[0].len() as u64);
        columns.iter().for_each(|column| out.extend_from_slice(column));
    }

    fn put(&mut self, stats: &'a SeriesStats, family: SeriesFamily) {
        let durations = &stats.durations;
        let (buckets, total) = (durations.bins(), durations.total());
        put_varint(&mut self.counts, total);
        put_varint(&mut self.errors, stats.errors);
        match family {
            SeriesFamily::Operations => put_varint(&mut self.more, stats.bytes),
            SeriesFamily::OwnTimes | SeriesFamily::Gaps => {
                put_varint(&mut self.more, stats.repeated)
            }
            _ => {}
        }
        let estimate = if self.has_plain_sums { 0 } else { approximate_sum(&buckets) };
        put_varint(&mut self.nanos, zigzag(stats.nanos.wrapping_sub(estimate)));
        let is_known = self.before.take().is_some_and(|before| before == buckets);
        let (lowest, width) = match (buckets.first(), buckets.last()) {
            _ if is_known => (0, 0),
            (Some(first), Some(last)) => (first.bucket() + 1, last.bucket() - first.bucket()),
            _ => (1, 0),
        };
        put_varint(&mut self.lowest, u64::from(lowest));
        put_varint(&mut self.widths, u64::from(width));
        if !is_known {
            self.histograms.put_histogram(&buckets, total);
            self.before = Some(buckets);
        }
    }

    fn in_order(self) -> [Vec<u8>; 9] {
        let StatsColumns { minutes, series, counts, errors, more, nanos, lowest, widths, .. } =
            self;
        let histograms = self.histograms.finish();
        [minutes, series, counts, errors, more, nanos, lowest, widths, histograms]
    }
}

pub(super) struct RollupPart<'a> {
    pub(super) family: u8,
    pub(super) step: u64,
    /// Flags for how the figures are written.
    kind: u8,
    /// The first column, and the others.
    minutes: &'a [u8],
    stats: &'a [u8],
}

impl<'a> RollupPart<'a> {
    pub(super) fn take(input: &mut RollupInput<'a>) -> Result<RollupPart<'a>, RollupDecodeError> {
        let (kind, step) = (input.byte()?, input.varint()?);
        let (length, first) = (input.varint()?, input.varint()?);
        let mut body = RollupInput(input.take(length)?);
        let family = kind & !(PLAIN_SUMS | DISTANCES);
        Ok(RollupPart { family, step, kind, minutes: body.take(first)?, stats: body.0 })
    }

    /// Whether steps of this length are precise enough for the request.
    pub(super) fn fits(&self, wanted: &RollupSelection) -> bool {
        let divides = |number: u32| u64::from(number).is_multiple_of(self.step.max(1));
        let is_end = wanted.minutes.end == Minute::MAX || divides(wanted.minutes.end);
        divides(wanted.step) && divides(wanted.minutes.start) && is_end
    }

    /// Where each minute counts, if it does, and how many figures it has.
    fn minute_targets(
        &self,
        wanted: &RollupSelection,
    ) -> Result<Vec<(Option<Minute>, usize)>, RollupDecodeError> {
        let (mut input, mut places, mut minute) = (RollupInput(self.minutes), Vec::new(), 0u64);
        while !input.0.is_empty() {
            minute = minute.saturating_add(input.varint()?);
            let minute = Minute::try_from(minute)
                .map_err(|_| RollupDecodeError("a minute is out of range"))?;
            let count = usize::try_from(input.varint()?).map_err(|_| SHORT)?;
            places.push((wanted.aligned_minute(minute), count));
        }
        Ok(places)
    }

    /// Adds the figures of the minutes that are wanted.
    pub(super) fn read(
        &self,
        family: SeriesFamily,
        wanted: &RollupSelection,
        found: &mut SeriesRenumbering,
        minutes: &mut BTreeMap<Minute, SeriesCells>,
    ) -> Result<(), RollupDecodeError> {
        let places = self.minute_targets(wanted)?;
        let Some(last) = places.iter().rposition(|(place, _)| place.is_some()) else {
            return Ok(());
        };
        let total = places.iter().map(|(_, count)| *count).fold(0, usize::saturating_add);
        let (mut columns, mut rest) = (UnpackedPart::new(self, family, wanted, total)?, 0..total);
        for (place, count) in &places[..=last] {
            let mut of_minute = rest.by_ref().take(*count);
            let Some(place) = place.filter(|_| *count > 0) else {
                of_minute.try_for_each(|at| columns.read(at, &mut SeriesStats::default()))?;
                continue;
            };
            let (cells, mut position) = (minutes.entry(place).or_default(), 0u64);
            for at in of_minute {
                position = position.saturating_add(columns.series[at]);
                let series = found
                    .number(position, family)
                    .ok_or(RollupDecodeError("a series is missing"))?;
                if wanted.step <= 1 {
                    columns.read(at, cells.push(series, SeriesStats::default()))?;
                } else {
                    let mut stats = SeriesStats::default();
                    columns.read(at, &mut stats)?;
                    cells.add(series, stats);
                }
            }
        }
        Ok(())
    }
}

/// Empty minutes with room for the figures of all these parts, unless minutes are combined.
pub(super) fn preallocate_minutes<'a>(
    parts: impl Iterator<Item = &'a RollupPart<'a>>,
    wanted: &RollupSelection,
) -> Result<BTreeMap<Minute, SeriesCells>, RollupDecodeError> {
    let mut counts: BTreeMap<Minute, usize> = BTreeMap::new();
    for part in parts.filter(|_| wanted.step <= 1) {
        // Every figure takes several bytes.
        let mut left = part.stats.len();
        for (place, count) in part.minute_targets(wanted)? {
            left = left.checked_sub(count).ok_or(SHORT)?;
            if let Some(place) = place.filter(|_| count > 0) {
                *counts.entry(place).or_default() += count;
            }
        }
    }
    Ok(counts
        .into_iter()
        .map(|(minute, count)| (minute, SeriesCells::with_capacity(count)))
        .collect())
}

/// The columns of a part. Histograms have to be read in order.
struct UnpackedPart<'a> {
    series: Vec<u64>,
    counts: Vec<u64>,
    errors: Vec<u64>,
    bytes: Vec<u64>,
    repeated: Vec<u64>,
    nanos: Vec<u64>,
    /// `None` if neither they nor their estimates are needed.
    histograms: Option<HistogramReader<'a>>,
    has_plain_sums: bool,
    wants_histograms: bool,
}

impl<'a> UnpackedPart<'a> {
    fn new(
        part: &RollupPart<'a>,
        family: SeriesFamily,
        wanted: &RollupSelection,
        count: usize,
    ) -> Result<UnpackedPart<'a>, RollupDecodeError> {
        let (mut input, has_plain_sums) = (RollupInput(part.stats), part.kind & PLAIN_SUMS != 0);
        let has_repeated = matches!(family, SeriesFamily::OwnTimes | SeriesFamily::Gaps);
        let wants_histograms = wanted.histograms.contains(family);
        Ok(UnpackedPart {
            series: input.column(count)?,
            counts: input.column(count)?,
            errors: input.column(count)?,
            bytes: input.column(if family == SeriesFamily::Operations { count } else { 0 })?,
            repeated: input.column(if has_repeated { count } else { 0 })?,
            nanos: input.column(count)?,
            histograms: (wants_histograms || !has_plain_sums)
                .then(|| HistogramReader::new(input, count, part.kind & DISTANCES != 0))
                .transpose()?,
            has_plain_sums,
            wants_histograms,
        })
    }

    /// Fills in empty figures. Returning them would copy them several times.
    #[inline]
    fn read(&mut self, at: usize, stats: &mut SeriesStats) -> Result<(), RollupDecodeError> {
        let count = self.counts[at];
        (stats.count, stats.errors) = (count, self.errors[at]);
        stats.bytes = self.bytes.get(at).copied().unwrap_or(0);
        stats.repeated = self.repeated.get(at).copied().unwrap_or(0);
        stats.nanos = unzigzag(self.nanos[at]);
        if let Some(histograms) = &mut self.histograms {
            let estimate = histograms.read(at, count, &mut stats.durations)?;
            if !self.has_plain_sums {
                stats.nanos = stats.nanos.wrapping_add(estimate);
            }
        }
        if !self.wants_histograms {
            stats.durations = DurationHistogram::count_only(count);
        }
        Ok(())
    }
}

/// Reads the histograms of a part, one after the other.
struct HistogramReader<'a> {
    lowest: Vec<u64>,
    widths: Vec<u64>,
    bits: BitReader<'a>,
    /// The histogram that was read last and its estimate, if the next one repeats it.
    repeated: Option<(DurationHistogram, u64)>,
    has_distances: bool,
}

impl<'a> HistogramReader<'a> {
    fn new(
        mut input: RollupInput<'a>,
        count: usize,
        has_distances: bool,
    ) -> Result<HistogramReader<'a>, RollupDecodeError> {
        let (lowest, widths) = (input.column(count)?, input.column(count)?);
        let bits = BitReader::new(input.0);
        Ok(HistogramReader { lowest, widths, bits, repeated: None, has_distances })
    }

    /// Fills in an empty histogram, and returns its [estimate](approximate_sum) of the sum.
    #[inline]
    fn read(
        &mut self,
        at: usize,
        total: u64,
        found: &mut DurationHistogram,
    ) -> Result<u64, RollupDecodeError> {
        let Some(first) = self.lowest[at].checked_sub(1) else {
            let repeated = self.repeated.take();
            let nanos;
            (*found, nanos) =
                repeated.ok_or(RollupDecodeError("a histogram is repeated too often"))?;
            return Ok(nanos);
        };
        let last = first.saturating_add(self.widths[at]);
        let ends = bucket_numbered(first).zip(bucket_numbered(last)).ok_or(OUT_OF_RANGE)?;
        let nanos = self.bits.histogram(ends, total, self.has_distances, found)?;
        if self.lowest.get(at + 1) == Some(&0) {
            self.repeated = Some((found.clone(), nanos));
        }
        Ok(nanos)
    }
}

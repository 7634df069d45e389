//! A part of an encoded rollup: some minutes of one family and length of step. Values of the same
//! kind are adjacent, which compresses well. The [histograms](super::histogram) come last, because
//! they do not compress any further.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::wire::put_varint;

use super::bits::{BitReader, BitWriter};
use super::input::{
    OUT_OF_RANGE, RollupDecodeError, RollupInput, SHORT, read_column, reader, unzigzag, zigzag,
};
use crate::buckets::{
    PackedBucket, approximate_sum, bucket_midpoint, bucket_numbered, from_legacy_bucket,
    legacy_midpoint,
};
use crate::cells::SeriesCells;
use crate::exemplars::FailureExemplars;
use crate::families::SeriesFamily;
use crate::histogram::DurationHistogram;
use crate::interner::Interner;
use crate::keys::{SeriesKey, SeriesKeys};
use crate::minute::Minute;
use crate::options::RollupFormat;
use crate::projection::SeriesProjector;
use crate::selection::RollupSelection;
use crate::stats::SeriesStats;

/// A part ends with the minute that brings it to this many cells, so that a few minutes can be
/// decoded without the others.
const PART_CELLS: usize = 2048;

/// Flags that are added to the number of the family.
const PLAIN_SUMS: u8 = 0x80;
const DISTANCES: u8 = 0x40;
/// Only the rules from V4 on count these, so earlier releases are never sent such a part.
const REJECTIONS: u8 = 0x20;
/// The same for visits that were counted by the rules from V5 on.
const VISITS_SINCE_V5: u8 = 0x10;

#[derive(Clone, Copy)]
pub(super) struct PartEncoding {
    pub(super) format: RollupFormat,
    pub(super) family: SeriesFamily,
    pub(super) step: u32,
    /// Whether sums are written as they are, so that they can be read without histograms.
    pub(super) has_plain_sums: bool,
}

impl PartEncoding {
    pub(super) fn new(format: RollupFormat, family: SeriesFamily, step: u32) -> PartEncoding {
        PartEncoding {
            format,
            family,
            step,
            has_plain_sums: step > 1
                || matches!(
                    family,
                    SeriesFamily::Calls | SeriesFamily::Failures | SeriesFamily::Usage
                ),
        }
    }
}

/// Appends the parts for some cells. `position` has the encoded number of each series.
pub(super) fn put_parts<'a>(
    out: &mut Vec<u8>,
    cells: impl Iterator<Item = (Minute, u32, &'a SeriesStats)>,
    position: impl Fn(u32) -> u64,
    encoding: PartEncoding,
) {
    let mut cells =
        Vec::from_iter(cells.map(|(minute, series, stats)| (minute, position(series), stats)));
    cells.sort_unstable_by_key(|(minute, position, _)| u64::from(*minute) << 32 | position);
    let mut columns = StatsColumns::default();
    for of_minute in cells.chunk_by(|a, b| a.0 == b.0) {
        columns.put_minute(of_minute, encoding);
        if columns.cells >= PART_CELLS {
            std::mem::take(&mut columns).finish(encoding, out);
        }
    }
    columns.finish(encoding, out);
}

/// The stats of a part, by column.
#[derive(Default)]
struct StatsColumns {
    cells: usize,
    /// The last minute.
    minute: Minute,
    minutes: Vec<u8>,
    series: Vec<u8>,
    counts: Vec<u8>,
    errors: Vec<u8>,
    /// The bytes of operations, the [repeated](SeriesStats::repeated) visits and gaps, or exemplars.
    more: Vec<u8>,
    rejected: Vec<u8>,
    /// The visits that are not [classified](SeriesStats::classified).
    unclassified: Vec<u8>,
    /// Whether the last two columns are written.
    has_rejections: bool,
    /// The visits that are not counted [by the rules V5](SeriesStats::since_v5), and whether any are.
    before_v5: Vec<u8>,
    has_v5: bool,
    /// The sum of durations, or its difference from the estimate of the histogram.
    nanos: Vec<u8>,
    /// The first bucket of each histogram plus one, or 0 if it equals the previous one. That is the
    /// case for both sides of a call with only one span. Each histogram can only be repeated once,
    /// so that a few bytes never decode to a lot of memory.
    lowest: Vec<u8>,
    /// The distance between the first and the last bucket.
    widths: Vec<u8>,
    histograms: BitWriter,
    /// The current histogram and the previous one.
    bins: [Vec<PackedBucket>; 2],
    may_repeat: bool,
}

impl StatsColumns {
    /// Adds the cells of a minute, in the order of their series.
    fn put_minute(&mut self, cells: &[(Minute, u64, &SeriesStats)], encoding: PartEncoding) {
        let minute = cells[0].0;
        let distance = minute - std::mem::replace(&mut self.minute, minute);
        put_varint(&mut self.minutes, u64::from(distance));
        put_varint(&mut self.minutes, cells.len() as u64);
        // In a loop of their own, the cache misses of several cells overlap.
        for (.., stats) in cells {
            put_varint(&mut self.counts, stats.durations.total());
            put_varint(&mut self.errors, stats.errors);
        }
        let mut before = 0;
        for (_, number, stats) in cells {
            put_varint(&mut self.series, number - std::mem::replace(&mut before, *number));
            self.put(stats, encoding);
        }
        self.cells += cells.len();
    }

    /// Appends the part, unless it is empty.
    fn finish(
        self,
        PartEncoding { family, step, has_plain_sums, .. }: PartEncoding,
        out: &mut Vec<u8>,
    ) {
        if self.cells == 0 {
            return;
        }
        let flag = |flag: u8, is_set: bool| if is_set { flag } else { 0 };
        let flags = flag(PLAIN_SUMS, has_plain_sums)
            | flag(REJECTIONS, self.has_rejections)
            | flag(VISITS_SINCE_V5, self.has_v5);
        let columns = self.in_order();
        out.push(family.number() | DISTANCES | flags);
        put_varint(out, u64::from(step));
        put_varint(out, columns.iter().map(|column| column.len() as u64).sum());
        // The first column says how many values the others have.
        put_varint(out, columns[0].len() as u64);
        columns.iter().for_each(|column| out.extend_from_slice(column));
    }

    fn put(&mut self, stats: &SeriesStats, encoding: PartEncoding) {
        let [buckets, before] = &mut self.bins;
        std::mem::swap(buckets, before);
        stats.durations.copy_bins(buckets);
        let total = stats.durations.total();
        match encoding.family {
            family if family.has_bytes() => put_varint(&mut self.more, stats.bytes),
            SeriesFamily::OwnTimes | SeriesFamily::Gaps => {
                put_varint(&mut self.more, stats.repeated)
            }
            SeriesFamily::Failures => stats.exemplars.put(&mut self.more),
            _ => {}
        }
        if encoding.format == RollupFormat::Current {
            self.has_rejections |= stats.rejected > 0 || stats.classified > 0;
            put_varint(&mut self.rejected, stats.rejected);
            if encoding.family == SeriesFamily::OwnTimes {
                put_varint(&mut self.unclassified, total.saturating_sub(stats.classified));
                put_varint(&mut self.before_v5, total.saturating_sub(stats.since_v5));
                self.has_v5 |= stats.since_v5 > 0;
            }
        }
        let estimate = match encoding.format {
            _ if encoding.has_plain_sums => 0,
            RollupFormat::Legacy => approximate_sum(buckets, legacy_midpoint),
            RollupFormat::Current => approximate_sum(buckets, bucket_midpoint),
        };
        put_varint(&mut self.nanos, zigzag(stats.nanos.wrapping_sub(estimate)));
        let is_known = self.may_repeat && before == buckets;
        self.may_repeat = !is_known;
        let (lowest, width) = match (buckets.first(), buckets.last()) {
            _ if is_known => (0, 0),
            (Some(first), Some(last)) => (first.bucket() + 1, last.bucket() - first.bucket()),
            _ => (1, 0),
        };
        put_varint(&mut self.lowest, u64::from(lowest));
        put_varint(&mut self.widths, u64::from(width));
        if !is_known {
            self.histograms.put_histogram(buckets, total);
        }
    }

    fn in_order(mut self) -> [Vec<u8>; 9] {
        if self.has_rejections {
            self.more.append(&mut self.rejected);
            self.more.append(&mut self.unclassified);
        }
        if self.has_v5 {
            self.more.append(&mut self.before_v5);
        }
        let StatsColumns { minutes, series, counts, errors, more, nanos, lowest, widths, .. } =
            self;
        let histograms = self.histograms.finish();
        [minutes, series, counts, errors, more, nanos, lowest, widths, histograms]
    }
}

pub(super) struct RollupPart<'a> {
    pub(super) family: u8,
    pub(super) step: u64,
    /// Flags for how the stats are written.
    kind: u8,
    format: RollupFormat,
    /// The first column, and the others.
    minutes: &'a [u8],
    stats: &'a [u8],
}

impl<'a> RollupPart<'a> {
    pub(super) fn take(
        input: &mut RollupInput<'a>,
        format: RollupFormat,
    ) -> Result<RollupPart<'a>, RollupDecodeError> {
        let (kind, step) = (input.u8()?, input.varint()?);
        let (length, first) = (input.count(1)?, input.count(1)?);
        let (minutes, stats) = input.take(length)?.split_at_checked(first).ok_or(SHORT)?;
        let family = kind & !(PLAIN_SUMS | DISTANCES | REJECTIONS | VISITS_SINCE_V5);
        Ok(RollupPart { family, step, kind, format, minutes, stats })
    }

    /// Where each minute counts, if it does, and how many stats it has.
    fn minute_targets(
        &self,
        selection: &RollupSelection,
    ) -> Result<Vec<(Option<Minute>, usize)>, RollupDecodeError> {
        let (mut input, mut targets, mut minute) = (reader(self.minutes), Vec::new(), 0u64);
        while input.remaining() > 0 {
            minute = minute.saturating_add(input.varint()?);
            let minute = Minute::try_from(minute)
                .map_err(|_| RollupDecodeError("a minute is out of range"))?;
            let count = usize::try_from(input.varint()?).map_err(|_| SHORT)?;
            targets.push((selection.aligned_minute(minute), count));
        }
        Ok(targets)
    }

    /// Adds the stats of the minutes that are wanted.
    pub(super) fn read(
        &self,
        family: SeriesFamily,
        selection: &RollupSelection,
        numbering: &SeriesRenumbering,
        minutes: &mut BTreeMap<Minute, SeriesCells>,
    ) -> Result<(), RollupDecodeError> {
        let targets = self.minute_targets(selection)?;
        let Some(last) = targets.iter().rposition(|(target, _)| target.is_some()) else {
            return Ok(());
        };
        let total = targets.iter().map(|(_, count)| *count).fold(0, usize::saturating_add);
        let (mut columns, mut rest) =
            (UnpackedPart::new(self, family, selection, total)?, 0..total);
        for (target, count) in &targets[..=last] {
            let mut of_minute = rest.by_ref().take(*count);
            let Some(target) = target.filter(|_| *count > 0) else {
                of_minute.try_for_each(|at| columns.skip(at))?;
                continue;
            };
            let (cells, mut position) = (minutes.entry(target).or_default(), 0u64);
            for at in of_minute {
                position = position.saturating_add(columns.series[at]);
                let Some(series) = numbering.number(position, family)? else {
                    columns.skip(at)?;
                    continue;
                };
                columns.add(at, cells.stats_mut(series))?;
            }
        }
        Ok(())
    }
}

/// The numbers that encoded series have in the decoded rollup.
pub(super) struct SeriesRenumbering {
    /// The family of each encoded series, and its number if it is selected.
    numbers: Vec<(SeriesFamily, Option<u32>)>,
}

impl SeriesRenumbering {
    /// Adds the selected ones of the `encoded` series, which refer to `names`, to `keys`.
    pub(super) fn new(
        names: Vec<Arc<str>>,
        encoded: &[SeriesKey],
        selection: &RollupSelection,
        keys: &mut SeriesKeys,
    ) -> SeriesRenumbering {
        let (mut names, mut projection) =
            (Interner::from_distinct(names), SeriesProjector::new(selection));
        let selected = Vec::from_iter(encoded.iter().map(|key| projection.apply(*key, &mut names)));
        let mut numbers = keys.import(names.all(), selected.iter().flatten().copied()).into_iter();
        let number = |(key, selected): (&SeriesKey, Option<SeriesKey>)| {
            (key.shape.family(), selected.and_then(|_| numbers.next()))
        };
        SeriesRenumbering { numbers: encoded.iter().zip(selected).map(number).collect() }
    }

    #[inline]
    fn number(
        &self,
        position: u64,
        family: SeriesFamily,
    ) -> Result<Option<u32>, RollupDecodeError> {
        match usize::try_from(position).ok().and_then(|at| self.numbers.get(at)) {
            Some((encoded, number)) if *encoded == family => Ok(*number),
            _ => Err(RollupDecodeError("a series is missing")),
        }
    }
}

/// The columns of a part. Histograms have to be read in order.
struct UnpackedPart<'a> {
    series: Vec<u64>,
    counts: Vec<u64>,
    errors: Vec<u64>,
    bytes: Vec<u64>,
    repeated: Vec<u64>,
    exemplars: Vec<FailureExemplars>,
    rejected: Vec<u64>,
    unclassified: Vec<u64>,
    before_v5: Vec<u64>,
    nanos: Vec<u64>,
    /// `None` if neither they nor their estimates are needed.
    histograms: Option<HistogramReader<'a>>,
    has_plain_sums: bool,
    wants_histograms: bool,
    format: RollupFormat,
}

impl<'a> UnpackedPart<'a> {
    fn new(
        part: &RollupPart<'a>,
        family: SeriesFamily,
        selection: &RollupSelection,
        count: usize,
    ) -> Result<UnpackedPart<'a>, RollupDecodeError> {
        let (mut input, has_plain_sums) = (reader(part.stats), part.kind & PLAIN_SUMS != 0);
        let has_repeated = matches!(family, SeriesFamily::OwnTimes | SeriesFamily::Gaps);
        let has_rejections = part.kind & REJECTIONS != 0;
        let has_classified = has_rejections && family == SeriesFamily::OwnTimes;
        let has_v5 = part.kind & VISITS_SINCE_V5 != 0;
        let wants_histograms = selection.histograms.contains(family);
        Ok(UnpackedPart {
            series: read_column(&mut input, count)?,
            counts: read_column(&mut input, count)?,
            errors: read_column(&mut input, count)?,
            bytes: read_column(&mut input, if family.has_bytes() { count } else { 0 })?,
            repeated: read_column(&mut input, if has_repeated { count } else { 0 })?,
            exemplars: (0..if family == SeriesFamily::Failures { count } else { 0 })
                .map(|_| FailureExemplars::read(&mut input))
                .collect::<Result<_, _>>()?,
            rejected: read_column(&mut input, if has_rejections { count } else { 0 })?,
            unclassified: read_column(&mut input, if has_classified { count } else { 0 })?,
            before_v5: read_column(&mut input, if has_v5 { count } else { 0 })?,
            nanos: read_column(&mut input, count)?,
            histograms: (wants_histograms || !has_plain_sums)
                .then(|| HistogramReader::new(input, count, part.kind & DISTANCES != 0))
                .transpose()?,
            has_plain_sums,
            wants_histograms,
            format: part.format,
        })
    }

    fn skip(&mut self, at: usize) -> Result<(), RollupDecodeError> {
        if let Some(histograms) = &mut self.histograms {
            histograms.read(at, self.counts[at], &mut DurationHistogram::default())?;
        }
        Ok(())
    }

    #[inline]
    fn add(&mut self, at: usize, sum: &mut SeriesStats) -> Result<(), RollupDecodeError> {
        if sum.count == 0 {
            self.read(at, sum)?;
            if !self.wants_histograms {
                sum.durations = DurationHistogram::count_only(sum.count);
            }
            return Ok(());
        }
        let mut stats = SeriesStats::default();
        self.read(at, &mut stats)?;
        match self.wants_histograms {
            true => sum.merge(&stats),
            false => sum.merge_counts(&stats),
        }
        Ok(())
    }

    /// Fills in empty stats. Returning them would copy them several times.
    #[inline]
    fn read(&mut self, at: usize, stats: &mut SeriesStats) -> Result<(), RollupDecodeError> {
        let count = self.counts[at];
        (stats.count, stats.errors) = (count, self.errors[at]);
        stats.bytes = self.bytes.get(at).copied().unwrap_or(0);
        stats.repeated = self.repeated.get(at).copied().unwrap_or(0);
        stats.rejected = self.rejected.get(at).copied().unwrap_or(0);
        stats.classified = self.unclassified.get(at).map_or(0, |rest| count.saturating_sub(*rest));
        stats.since_v5 = self.before_v5.get(at).map_or(0, |rest| count.saturating_sub(*rest));
        if let Some(exemplars) = self.exemplars.get_mut(at) {
            stats.exemplars = std::mem::take(exemplars);
        }
        stats.nanos = unzigzag(self.nanos[at]);
        if let Some(histograms) = &mut self.histograms {
            let mut estimate = histograms.read(at, count, &mut stats.durations)?;
            if self.format == RollupFormat::Legacy {
                estimate = approximate_sum(&stats.durations.bins(), legacy_midpoint);
                stats.durations.renumber(from_legacy_bucket);
            }
            if !self.has_plain_sums {
                stats.nanos = stats.nanos.wrapping_add(estimate);
            }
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
        let (lowest, widths) = (read_column(&mut input, count)?, read_column(&mut input, count)?);
        let bits = BitReader::new(input.rest());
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

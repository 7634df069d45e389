//! Computes monotonic counters from rollups that may still change, in bounded memory.
//!
//! For each minute, the rollups of the last hour are read again. A series stores only their sum, so
//! its size does not depend on its traffic. Any growth of that sum since the last read comes from
//! late spans.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use clew_promql::{Labels, MetricSchema};
use clew_rollup::{CallSide, Interner, Minute, Rollup, RollupSeries, SeriesFamily, SeriesStats};

/// Number of recent minutes for which spans may still arrive.
const RECENT: Minute = 60;

/// Maximum number of value lists per series: two in its [`CumulativeCounter`], and three in its
/// [`SeriesObservation`], which its [`CounterUpdate`] later replaces.
const LISTS: usize = 5;

/// Sums with a smaller relative difference differ only by floating-point rounding.
const ROUNDING: f64 = 1e-13;

/// Maps a rollup series and its stats to the Prometheus series that are sent, with their values.
/// The series must not depend on the stats, and the values must be additive in them.
#[derive(Debug, Clone, Default)]
pub(super) struct SeriesExposition {
    pub(super) schema: MetricSchema,
    /// Whether series also have the names of the span metrics connector.
    pub(super) connector_names: bool,
}

impl SeriesExposition {
    fn values(&self, series: &RollupSeries, stats: (&SeriesStats, f64)) -> Vec<(Labels, f64)> {
        self.schema.expose(series, stats, self.connector_names)
    }

    /// The Prometheus series that a rollup series is exposed as, in the order of their values.
    pub(super) fn labels(&self, series: &RollupSeries) -> Vec<Labels> {
        let exposed = self.values(series, (&SeriesStats::default(), 1.0));
        exposed.into_iter().map(|(labels, _)| labels).collect()
    }
}

/// The values of the Prometheus series that a rollup series is exposed as.
type ExposedValues = Box<[f64]>;

/// Stats by their index in [`SeriesObservation::parts`], and by the bits of their sampling weight.
type WeightedStats = BTreeMap<(usize, u64), SeriesStats>;

/// The counters of a tenant.
#[derive(Debug)]
pub(super) struct CumulativeCounters {
    expose: SeriesExposition,
    series: HashMap<RollupSeries, CumulativeCounter>,
    bytes: usize,
    bytes_max: usize,
    /// Whether the last hour was read completely once, so that late spans can be recognised.
    has_baseline: bool,
    /// The first minute in which no series was rejected for lack of memory.
    overflow_end: Minute,
}

#[derive(Debug)]
struct CumulativeCounter {
    total: ExposedValues,
    /// The sum of the minutes that will be read again.
    recent: ExposedValues,
    /// Earlier minutes of this series count as overflow.
    since: Minute,
    /// Whether the receiver has its initial zero.
    is_started: bool,
}

/// The counts in the rollups of the hour that ends with a minute. Dropping it changes no counter.
#[derive(Debug)]
pub(super) struct HourlyCounts {
    minute: Minute,
    series: HashMap<RollupSeries, SeriesObservation>,
    /// Memory for series that have no counter yet.
    new_bytes: usize,
    /// Whether series were rejected for lack of memory.
    pub(super) has_overflow: bool,
}

#[derive(Debug)]
struct SeriesObservation {
    since: Minute,
    /// The oldest minute, which will not be read again; those in between; and the newest one.
    parts: [ExposedValues; 3],
}

/// The state of a series at the end of a minute, as it is sent to the receiver.
#[derive(Debug)]
pub(super) struct CounterUpdate {
    pub(super) series: RollupSeries,
    /// `None` if the series has ended.
    pub(super) total: Option<ExposedValues>,
    /// Whether it starts from zero in this minute.
    pub(super) is_new: bool,
}

impl HourlyCounts {
    pub(super) fn new(minute: Minute) -> HourlyCounts {
        HourlyCounts { minute, series: HashMap::new(), new_bytes: 0, has_overflow: false }
    }

    /// The minutes that have to be observed, each of them once.
    pub(super) fn minutes(&self) -> Range<Minute> {
        (self.minute + 1).saturating_sub(RECENT)..self.minute + 1
    }

    /// The index of a minute in [`SeriesObservation::parts`].
    fn minute_index(&self, minute: Minute) -> usize {
        match minute {
            _ if minute == self.minute => 2,
            _ if minute == self.minutes().start => 0,
            _ => 1,
        }
    }

    /// Adds stats to the parts of a series.
    fn add(
        &mut self,
        expose: &SeriesExposition,
        series: &RollupSeries,
        since: Minute,
        stats: &WeightedStats,
    ) {
        for (&(part, weight), stats) in stats.iter().filter(|(_, part)| part.count > 0) {
            let values = expose.values(series, (stats, f64::from_bits(weight)));
            let parts = || std::array::from_fn(|_| zeros(values.len()));
            let entry = self.series.entry(series.clone());
            let sums =
                &mut entry.or_insert_with(|| SeriesObservation { since, parts: parts() }).parts;
            sums[part].iter_mut().zip(&values).for_each(|(sum, (_, value))| *sum += value);
        }
    }
}

impl CumulativeCounters {
    pub(super) fn new(expose: SeriesExposition, bytes_max: usize) -> CumulativeCounters {
        let series = HashMap::new();
        CumulativeCounters {
            expose,
            series,
            bytes: 0,
            bytes_max,
            has_baseline: false,
            overflow_end: 0,
        }
    }

    /// An upper bound on the memory that the current series need while a minute is read and sent.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Lets all counters start from zero with the next minute.
    pub(super) fn reset(&mut self) {
        for counter in self.series.values_mut() {
            counter.total.fill(0.0);
            counter.is_started = false;
        }
    }

    /// Whether the minutes between the oldest and the newest one may be observed as their sum. They
    /// are needed one by one if a series may have counted as overflow in some of them.
    pub(super) fn accepts_combined(&self, counts: &HourlyCounts) -> bool {
        self.overflow_end <= counts.minutes().start
    }

    /// Adds a rollup with some of the [minutes](HourlyCounts::minutes). New series are admitted
    /// while there is memory, the busiest first. The others count in the overflow series.
    /// `combined_at` is the first of the minutes, if the rollup has only their sum.
    pub(super) fn observe(
        &self,
        counts: &mut HourlyCounts,
        rollup: &Rollup,
        combined_at: Option<Minute>,
    ) {
        // Series that differ in more than their labels must not be sent twice.
        let mut all = Interner::default();
        let canonical = |series| all.intern(self.expose.schema.canonical_series(series));
        let numbers: Vec<u32> = rollup.series().iter().map(canonical).collect();
        let weights = Vec::from_iter(rollup.series().iter().map(|of| of.multiplier().to_bits()));
        let mut cells: Vec<Vec<(Minute, u64, &SeriesStats)>> = vec![Vec::new(); all.all().len()];
        for (minute, cells_in_minute) in rollup.indexed() {
            let minute = combined_at.unwrap_or(minute);
            cells_in_minute.for_each(|(at, stats)| {
                cells[numbers[at] as usize].push((minute, weights[at], stats))
            });
        }
        let mut by_traffic: Vec<_> = all.all().iter().zip(cells).collect();
        by_traffic.sort_by_cached_key(|(_, cells)| {
            Reverse(cells.iter().map(|(.., stats)| stats.count).fold(0, u64::saturating_add))
        });
        let mut overflow: HashMap<SeriesFamily, WeightedStats> = HashMap::new();
        for (series, cells) in by_traffic {
            if matches!(series, RollupSeries::Call { side, .. } if side.is_by_queue()) {
                continue;
            }
            let last = cells.last().map_or(0, |(minute, ..)| *minute);
            let since = self.admit(counts, series, last);
            let mut own = WeightedStats::new();
            for (minute, weight, stats) in cells {
                let part = (counts.minute_index(minute), weight);
                if since.is_some_and(|since| since <= minute) {
                    own.entry(part).or_default().merge(stats);
                    continue;
                }
                // The overflow series of calls expects each call twice, and only one of its sides
                // may have been admitted.
                let (family, times) = match series {
                    RollupSeries::Call { side: CallSide::Server, .. } => (SeriesFamily::Calls, 2),
                    RollupSeries::Call { .. } => (SeriesFamily::Calls, 0),
                    _ => (SeriesFamily::Operations, 1),
                };
                let sum = overflow.entry(family).or_default().entry(part).or_default();
                (0..times).for_each(|_| sum.merge(stats));
            }
            counts.add(&self.expose, series, since.unwrap_or(0), &own);
        }
        for (family, stats) in overflow {
            counts.add(&self.expose, &RollupSeries::Other(family), 0, &stats);
        }
    }

    /// The minute from which a series has its own counter, or `None` if it counts as overflow.
    /// `last` is its last minute with spans.
    fn admit(
        &self,
        counts: &mut HourlyCounts,
        series: &RollupSeries,
        last: Minute,
    ) -> Option<Minute> {
        let counted = self.series.get(series).map(|counter| counter.since);
        if let Some(since) = counted.or_else(|| Some(counts.series.get(series)?.since)) {
            return Some(since);
        }
        if matches!(series, RollupSeries::Other(_)) {
            return Some(0);
        }
        if last < self.overflow_end {
            return None;
        }
        let free = self.bytes_max.saturating_sub(self.bytes + counts.new_bytes);
        // Once one series is rejected, all further ones are, without computing their size.
        let bytes =
            (!counts.has_overflow).then(|| series_memory(series, self.expose.labels(series).len()));
        let Some(bytes) = bytes.filter(|bytes| *bytes <= free) else {
            counts.has_overflow = true;
            return None;
        };
        counts.new_bytes += bytes;
        Some(self.overflow_end)
    }

    /// Advances the counters to the end of the minute of `counts`, and returns them in an order
    /// that is the same for all senders. `is_complete` says whether all spans could be read.
    pub(super) fn advance(
        &mut self,
        counts: HourlyCounts,
        is_complete: bool,
    ) -> Vec<CounterUpdate> {
        let HourlyCounts { minute, series: observed, has_overflow, .. } = counts;
        let mut updates = Vec::new();
        self.series.retain(|series, counter| {
            if observed.contains_key(series) {
                return true;
            }
            let total = (!is_complete).then(|| counter.total.clone());
            let is_new = !is_complete && !std::mem::replace(&mut counter.is_started, true);
            updates.push(CounterUpdate { series: series.clone(), total, is_new });
            !is_complete
        });
        for (series, SeriesObservation { since, parts }) in observed {
            let [oldest, middle, newest] = parts;
            let counter = self.series.entry(series.clone()).or_insert_with(|| {
                let (total, recent) = (zeros(newest.len()), zeros(newest.len()));
                CumulativeCounter { total, recent, since, is_started: false }
            });
            let values = counter.total.iter_mut().zip(&mut counter.recent);
            for (at, (total, recent)) in values.enumerate() {
                let gained = oldest[at] + middle[at] - *recent;
                // A decrease means that traces were deleted. Counters that were sent never go down.
                let is_late = self.has_baseline && gained > *recent * ROUNDING;
                *total += newest[at] + if is_late { gained } else { 0.0 };
                // Spans that could not be read were counted before, and must not count as late once
                // they are readable again.
                let unread = if is_complete { 0.0 } else { (-gained).max(0.0) };
                *recent = middle[at] + newest[at] + unread;
            }
            let is_new = !std::mem::replace(&mut counter.is_started, true);
            updates.push(CounterUpdate { series, total: Some(counter.total.clone()), is_new });
        }
        self.series.shrink_to_fit();
        let sizes =
            self.series.iter().map(|(series, known)| series_memory(series, known.total.len()));
        self.bytes = sizes.sum();
        self.has_baseline |= is_complete;
        if has_overflow {
            self.overflow_end = minute + 1;
        }
        updates.sort_unstable_by(|a, b| a.series.cmp(&b.series));
        updates
    }
}

fn zeros(count: usize) -> ExposedValues {
    vec![0.0; count].into()
}

/// The size of the names in a series.
pub(super) fn name_bytes(series: &RollupSeries) -> usize {
    match series {
        RollupSeries::Operation { service, name, detail, .. } => {
            service.name.len() + service.namespace.len() + name.len() + detail.dimensions.bytes()
        }
        RollupSeries::Call { client, server, detail, .. } => {
            let names = [client, server].map(|side| side.name.len() + side.namespace.len());
            names[0] + names[1] + detail.dimensions.bytes()
        }
        _ => 0,
    }
}

/// An upper bound on the memory of a series with this many values. Hash maps may be half empty, and
/// a counter and its observation each keep their own names.
fn series_memory(series: &RollupSeries, values: usize) -> usize {
    let entries = size_of::<(RollupSeries, CumulativeCounter)>()
        + size_of::<(RollupSeries, SeriesObservation)>();
    2 * (entries + name_bytes(series)) + LISTS * values * size_of::<f64>()
}

#[cfg(test)]
mod tests;

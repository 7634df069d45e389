//! Rollups in a form in which periods can be compared: sums over minutes, with numbers instead of
//! names.

use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{DurationHistogram, Minute, RequestClass, Rollup, SeriesStats, ServiceIdentity};

use crate::signals::MinuteSignals;
use crate::slots::{SeriesSlot, SeriesSlots};
use crate::sums::{KeyedSums, SeriesTotals, Summand};
use crate::votes::VoteTotals;

/// Stands for all classes of requests.
pub(crate) const ANY: u32 = u32::MAX;

/// Where requests spend time: in a service, or on the way to one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct LatencyComponent {
    /// The service that works or is called.
    pub(crate) service: ServiceIdentity,
    /// The caller, for time on the way.
    pub(crate) caller: Option<ServiceIdentity>,
    pub(crate) operation: Arc<str>,
    /// Whether the times are those of visits to the service.
    pub(crate) is_visit: bool,
}

impl LatencyComponent {
    /// Whether a service can be to blame for what happens here. For a slow call, both ends can.
    pub(crate) fn implicates(&self, service: &ServiceIdentity) -> bool {
        self.service == *service || self.caller.as_ref() == Some(service)
    }
}

/// The numbers of the service and the caller of a place, and whether it is a visit.
pub(crate) type ComponentEndpoints = (u32, Option<u32>, bool);

/// The figures of some minutes.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeriodStats {
    /// The [positions](MinuteCell::minute) of the minutes with data, in ascending order.
    pub(crate) minutes: Vec<u32>,
    /// Requests by class. If the question is about one service, these are the calls of that
    /// service.
    pub(crate) requests: KeyedSums<u32>,
    /// Number of times by place and class. Their other figures are needed for few places, so they
    /// stay in the [cells](DiagnosisTable::times_at).
    pub(crate) times: KeyedSums<(u32, u32), u64>,
    /// Whole calls, by client and server.
    pub(crate) calls: KeyedSums<(u32, u32)>,
    /// Distinguishes changes from chance.
    pub(crate) poll: VoteTotals,
}

impl PeriodStats {
    pub(crate) fn absorb(&mut self, other: &PeriodStats) {
        self.minutes.extend(&other.minutes);
        self.minutes.sort_unstable();
        self.requests.absorb(&other.requests);
        self.times.absorb(&other.times);
        self.calls.absorb(&other.calls);
        self.poll.absorb(&other.poll);
    }

    /// Only the requests, and the votes on their failures.
    pub(crate) fn only_requests(&self) -> PeriodStats {
        let (minutes, requests) = (self.minutes.clone(), self.requests.clone());
        PeriodStats { minutes, requests, poll: self.poll.only_failures(), ..PeriodStats::default() }
    }

    /// The figures of those cells that belong to this period.
    fn own_cells<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a MinuteCell<'a>>,
    ) -> impl Iterator<Item = &'a SeriesStats> {
        let own = cells.into_iter().filter(|cell| self.minutes.binary_search(&cell.minute).is_ok());
        own.map(|cell| cell.stats)
    }

    /// The sum of those cells that belong to this period.
    pub(crate) fn totals<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a MinuteCell<'a>>,
    ) -> SeriesTotals {
        self.own_cells(cells)
            .map(SeriesTotals::from_stats)
            .fold(SeriesTotals::default(), SeriesTotals::plus)
    }

    /// The same for their histograms.
    pub(crate) fn durations<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a MinuteCell<'a>>,
    ) -> DurationHistogram {
        let own = Vec::from_iter(self.own_cells(cells).map(|stats| &stats.durations));
        DurationHistogram::sum(own.iter().copied())
    }

    pub(crate) fn sum<'a>(periods: impl IntoIterator<Item = &'a PeriodStats>) -> PeriodStats {
        let mut sum = PeriodStats::default();
        periods.into_iter().for_each(|period| sum.absorb(period));
        sum
    }

    pub(crate) fn all_requests(&self) -> SeriesTotals {
        self.requests.total()
    }
}

/// The figures of a series in a minute.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MinuteCell<'a> {
    pub(crate) class: u32,
    /// The position among the minutes of the rollup.
    pub(crate) minute: u32,
    pub(crate) stats: &'a SeriesStats,
}

#[derive(Debug, Default)]
pub(crate) struct DiagnosisTable<'a> {
    pub(crate) classes: Vec<RequestClass>,
    pub(crate) places: Vec<LatencyComponent>,
    /// Sorted.
    pub(crate) services: Vec<ServiceIdentity>,
    /// One for each place.
    pub(crate) ends: Vec<ComponentEndpoints>,
    pub(crate) minutes: Vec<(Minute, PeriodStats)>,
    /// In the order of their slots.
    cells: Vec<MinuteCell<'a>>,
    /// Number of cells of requests, which come first.
    request_cells: usize,
    /// Where the cells of each place begin, and where those of the last one end.
    bounds: Vec<usize>,
    /// Whether there are too few minutes to know [how much they usually differ](crate::votes). In
    /// that case, individual times have to distinguish a change from chance.
    pub(crate) has_few_minutes: bool,
}

impl<'a> DiagnosisTable<'a> {
    /// The table of all requests, or only of what the calls of one service lead to.
    pub(crate) fn new(rollup: &'a Rollup, service: Option<&str>) -> DiagnosisTable<'a> {
        let SeriesSlots { of_series, classes, places, services, ends } =
            SeriesSlots::new(rollup.series(), service);
        let (cells, ranges) = sort_by_slot(rollup, &of_series);
        let mut table =
            DiagnosisTable { classes, places, services, ends, cells, ..DiagnosisTable::default() };
        for ((minute, cells), at) in rollup.indexed().zip(0..) {
            let (minutes, times) = (vec![at], KeyedSums::with_capacity(cells.len()));
            table.minutes.push((minute, PeriodStats { minutes, times, ..PeriodStats::default() }));
        }
        ranges.into_iter().for_each(|(slot, range)| table.add_series(slot, range));
        table.add_times();
        table.minutes.retain(|(_, PeriodStats { requests, times, .. })| {
            !requests.entries().is_empty() || !times.entries().is_empty()
        });
        table
    }

    /// Series must be added in the order of their slots.
    fn add_series(&mut self, slot: SeriesSlot, range: Range<usize>) {
        let cells = self.cells[range.clone()].iter();
        let totals = cells.map(|cell| (cell.minute as usize, SeriesTotals::from_stats(cell.stats)));
        match slot {
            SeriesSlot::Request(class) => {
                totals.for_each(|(at, totals)| self.minutes[at].1.requests.push(class, totals));
                self.request_cells = range.end;
            }
            SeriesSlot::Spent { place, .. } => {
                self.bounds.resize(place as usize + 1, range.start);
                self.bounds.push(range.end);
            }
            SeriesSlot::Call(from, to) => {
                totals.for_each(|(at, totals)| self.minutes[at].1.calls.push((from, to), totals));
            }
        }
    }

    /// Counts the times of each place, and computes the votes while its cells are still in the
    /// caches of the CPU.
    fn add_times(&mut self) {
        let mut ballots = MinuteSignals::new(self.minutes.len());
        for ((place, ends), bounds) in (0..).zip(&self.ends).zip(self.bounds.windows(2)) {
            let cells = &self.cells[bounds[0]..bounds[1]];
            for MinuteCell { class, minute, stats } in cells {
                self.minutes[*minute as usize].1.times.push((place, *class), stats.count);
            }
            ballots.add(place, *ends, cells);
        }
        for ((_, period), ballot) in self.minutes.iter_mut().zip(ballots.into_each()) {
            period.poll = ballot.poll(&period.requests);
        }
    }

    pub(crate) fn requests(&self) -> &[MinuteCell<'a>] {
        &self.cells[..self.request_cells]
    }

    /// The times that were spent at a place, ordered by class.
    pub(crate) fn times_at(&self, place: u32) -> &[MinuteCell<'a>] {
        &self.cells[self.bounds[place as usize]..self.bounds[place as usize + 1]]
    }

    /// The same for one class.
    pub(crate) fn class_times(&self, place: u32, class: u32) -> &[MinuteCell<'a>] {
        let all = self.times_at(place);
        &all[all.partition_point(|of| of.class < class)
            ..all.partition_point(|of| of.class <= class)]
    }

    /// The minutes of a range that have data.
    pub(crate) fn minutes_in(&self, range: &Range<Minute>) -> &[(Minute, PeriodStats)] {
        let from = self.minutes.partition_point(|(minute, _)| *minute < range.start);
        let to = self.minutes.partition_point(|(minute, _)| *minute < range.end);
        &self.minutes[from..to.max(from)]
    }

    /// Whether a service sends spans itself.
    pub(crate) fn is_traced(&self, service: &ServiceIdentity) -> bool {
        self.places.iter().any(|place| place.is_visit && place.service == *service)
    }

    pub(crate) fn service_ordinal(&self, service: &ServiceIdentity) -> Option<u32> {
        let at = self.services.binary_search(service).ok()?;
        u32::try_from(at).ok()
    }
}

/// Sorts the cells by slot, with a counting sort. Also returns where those of each series are, in
/// the same order.
fn sort_by_slot<'a>(
    rollup: &'a Rollup,
    slots: &[Option<SeriesSlot>],
) -> (Vec<MinuteCell<'a>>, Vec<(SeriesSlot, Range<usize>)>) {
    let mut counts = vec![0; slots.len()];
    rollup.indexed().for_each(|(_, cells)| cells.for_each(|(series, _)| counts[series] += 1));
    let mut order = Vec::from_iter(slots.iter().zip(0..).filter_map(|(of, at)| Some(((*of)?, at))));
    order.sort_unstable();
    // The class of each series that matters, and the position of its next cell.
    let (mut next, mut total) = (vec![None; slots.len()], 0);
    let place = |(slot, series): (SeriesSlot, usize)| {
        next[series] = Some((slot.class(), total));
        total += counts[series];
        (slot, total - counts[series]..total)
    };
    let ranges = order.into_iter().map(place).collect();
    let mut sorted = Vec::new();
    for ((_, cells), minute) in rollup.indexed().zip(0..) {
        for (series, stats) in cells {
            let Some((class, at)) = &mut next[series] else { continue };
            let cell = MinuteCell { class: *class, minute, stats };
            if sorted.is_empty() {
                sorted = vec![cell; total];
            }
            sorted[*at] = cell;
            *at += 1;
        }
    }
    (sorted, ranges)
}

//! Rollups rearranged for comparing periods: sums over minutes, with ordinals instead of names.

use std::ops::Range;

use clew_rollup::{DurationHistogram, Minute, RequestClass, Rollup, SeriesStats, ServiceIdentity};

use crate::component::{ComponentEndpoints, LatencyComponent, MinuteCell};
use crate::signals::MinuteSignals;
use crate::slots::{SeriesSlot, SeriesSlots};
use crate::sums::{KeyedSums, SeriesTotals, Summand};
use crate::votes::VoteTotals;

/// The stats of some minutes.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeriodStats {
    /// The [positions](MinuteCell::minute) of the minutes with data, in ascending order.
    pub(crate) minutes: Vec<u32>,
    /// Requests by class. If the query is restricted to one service, these are the calls to it.
    pub(crate) requests: KeyedSums<u32>,
    /// Number of samples by component and class. Few components need the other stats, so those stay
    /// in the [cells](DiagnosisTable::times_at).
    pub(crate) times: KeyedSums<(u32, u32), u64>,
    /// Whole calls, by client and server.
    pub(crate) calls: KeyedSums<(u32, u32)>,
    /// Distinguishes changes from chance.
    pub(crate) votes: VoteTotals,
}

impl PeriodStats {
    pub(crate) fn merge(&mut self, other: &PeriodStats) {
        self.minutes.extend(&other.minutes);
        self.minutes.sort_unstable();
        self.requests.merge(&other.requests);
        self.times.merge(&other.times);
        self.calls.merge(&other.calls);
        self.votes.merge(&other.votes);
    }

    /// Only the requests, and the votes on their failures.
    pub(crate) fn only_requests(&self) -> PeriodStats {
        let (minutes, requests) = (self.minutes.clone(), self.requests.clone());
        PeriodStats {
            minutes,
            requests,
            votes: self.votes.only_failures(),
            ..PeriodStats::default()
        }
    }

    /// The stats of those cells that belong to this period.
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

    /// The merged histogram of those cells that belong to this period.
    pub(crate) fn durations<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a MinuteCell<'a>>,
    ) -> DurationHistogram {
        let own = Vec::from_iter(self.own_cells(cells).map(|stats| &stats.durations));
        DurationHistogram::sum(own.iter().copied())
    }

    pub(crate) fn sum<'a>(periods: impl IntoIterator<Item = &'a PeriodStats>) -> PeriodStats {
        let mut sum = PeriodStats::default();
        periods.into_iter().for_each(|period| sum.merge(period));
        sum
    }

    pub(crate) fn all_requests(&self) -> SeriesTotals {
        self.requests.total()
    }
}

#[derive(Debug, Default)]
pub(crate) struct DiagnosisTable<'a> {
    pub(crate) classes: Vec<RequestClass>,
    pub(crate) components: Vec<LatencyComponent>,
    /// Sorted.
    pub(crate) services: Vec<ServiceIdentity>,
    /// One for each component.
    pub(crate) endpoints: Vec<ComponentEndpoints>,
    pub(crate) minutes: Vec<(Minute, PeriodStats)>,
    /// In the order of their slots.
    cells: Vec<MinuteCell<'a>>,
    /// Number of cells of requests, which come first.
    request_cells: usize,
    /// Where the cells of each component begin, and where those of the last one end.
    bounds: Vec<usize>,
    /// Whether the baseline is too short to estimate [the variation between minutes](crate::votes).
    /// Individual samples then have to distinguish a change from chance.
    pub(crate) has_few_minutes: bool,
}

impl<'a> DiagnosisTable<'a> {
    /// The table of all requests, or only of one service and everything downstream of it.
    pub(crate) fn new(rollup: &'a Rollup, service: Option<&str>) -> DiagnosisTable<'a> {
        let SeriesSlots { by_series, classes, components, services, endpoints } =
            SeriesSlots::new(rollup.series(), service);
        let (cells, ranges) = sort_by_slot(rollup, &by_series);
        let mut table = DiagnosisTable {
            classes,
            components,
            services,
            endpoints,
            cells,
            ..DiagnosisTable::default()
        };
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
            SeriesSlot::Component { component, .. } => {
                self.bounds.resize(component as usize + 1, range.start);
                self.bounds.push(range.end);
            }
            SeriesSlot::Call(from, to) => {
                totals.for_each(|(at, totals)| self.minutes[at].1.calls.push((from, to), totals));
            }
        }
    }

    /// Counts the samples of each component, and computes the votes while its cells are still in
    /// the CPU cache.
    fn add_times(&mut self) {
        let mut signals = MinuteSignals::new(self.minutes.len());
        for ((component, endpoints), bounds) in
            (0..).zip(&self.endpoints).zip(self.bounds.windows(2))
        {
            let cells = &self.cells[bounds[0]..bounds[1]];
            for MinuteCell { class, minute, stats } in cells {
                self.minutes[*minute as usize].1.times.push((component, *class), stats.count);
            }
            signals.add(component, *endpoints, cells);
        }
        for ((_, period), signal) in self.minutes.iter_mut().zip(signals.into_minutes()) {
            period.votes = signal.into_votes(&period.requests);
        }
    }

    pub(crate) fn requests(&self) -> &[MinuteCell<'a>] {
        &self.cells[..self.request_cells]
    }

    /// The cells of a component, ordered by class.
    pub(crate) fn times_at(&self, component: u32) -> &[MinuteCell<'a>] {
        &self.cells[self.bounds[component as usize]..self.bounds[component as usize + 1]]
    }

    /// The cells of a component for one class.
    pub(crate) fn class_times(&self, component: u32, class: u32) -> &[MinuteCell<'a>] {
        let all = self.times_at(component);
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
        self.components.iter().any(|component| component.is_visit && component.service == *service)
    }

    pub(crate) fn service_ordinal(&self, service: &ServiceIdentity) -> Option<u32> {
        let at = self.services.binary_search(service).ok()?;
        u32::try_from(at).ok()
    }
}

/// Sorts the cells by slot, with a counting sort. Also returns the range of each series, in the
/// same order.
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
    let allocate = |(slot, series): (SeriesSlot, usize)| {
        next[series] = Some((slot.class(), total));
        total += counts[series];
        (slot, total - counts[series]..total)
    };
    let ranges = order.into_iter().map(allocate).collect();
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

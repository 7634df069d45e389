//! Rollups rearranged for comparing periods: sums over minutes, with ordinals instead of names.

use std::collections::BTreeSet;
use std::ops::Range;

use clew_rollup::{DurationHistogram, Minute, RequestClass, Rollup, SeriesStats, ServiceIdentity};

use crate::component::{ComponentEndpoints, LatencyComponent, MinuteCell};
use crate::signals::MinuteSignals;
use crate::slots::{SeriesSlot, SeriesSlots};
use crate::sums::{KeyedSums, SeriesTotals, Summand};
use crate::timeline::DiagnosisTimeline;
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
    /// Whole calls, by client, server, and whether the server's span has arrived. Only for single
    /// minutes.
    calls: KeyedSums<(u32, u32, bool)>,
    /// Whole visits, by service. Only for single minutes.
    pub(crate) served: KeyedSums<u32>,
    /// Distinguishes changes from chance.
    pub(crate) votes: VoteTotals,
}

impl PeriodStats {
    pub(crate) fn merge(&mut self, other: &PeriodStats) {
        self.minutes.extend(&other.minutes);
        self.minutes.sort_unstable();
        self.requests.merge(&other.requests);
        self.times.merge(&other.times);
        self.votes.merge(&other.votes);
    }

    /// All calls that a service makes.
    pub(crate) fn calls_from(&self, client: u32) -> SeriesTotals {
        let calls = self.calls.entries();
        let calls = calls[calls.partition_point(|(key, _)| key.0 < client)..].iter();
        let own = calls.take_while(|(key, _)| key.0 == client).map(|(_, totals)| *totals);
        own.fold(SeriesTotals::default(), SeriesTotals::plus)
    }

    /// The calls on an edge whose server has, or has not, sent a span.
    pub(crate) fn calls_on(&self, edge: &ServiceEdge, is_answered: bool) -> SeriesTotals {
        let calls = edge.caller.and_then(|of| self.calls.get(&(of, edge.service, is_answered)));
        calls.copied().unwrap_or_default()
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

/// The components of one service, or of the calls to it from one caller.
#[derive(Debug, Clone)]
pub(crate) struct ServiceEdge {
    pub(crate) service: u32,
    pub(crate) caller: Option<u32>,
    pub(crate) components: Range<u32>,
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
    /// Whether each minute has requests or latency samples.
    has_data: Vec<bool>,
    /// All pairs of client and server.
    dependencies: BTreeSet<(u32, u32)>,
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
        for ((minute, _), at) in rollup.indexed().zip(0..) {
            table
                .minutes
                .push((minute, PeriodStats { minutes: vec![at], ..PeriodStats::default() }));
        }
        ranges.into_iter().for_each(|(slot, range)| table.add_series(slot, range));
        table.has_data = vec![false; table.minutes.len()];
        let used = &table.cells[..table.bounds.last().copied().unwrap_or(table.request_cells)];
        used.iter().for_each(|cell| table.has_data[cell.minute as usize] = true);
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
            SeriesSlot::Call(from, to, is_answered) => {
                let key = (from, to, is_answered);
                totals.for_each(|(at, totals)| self.minutes[at].1.calls.push(key, totals));
                self.dependencies.insert((from, to));
            }
            SeriesSlot::Served(service) => {
                totals.for_each(|(at, totals)| self.minutes[at].1.served.push(service, totals));
            }
        }
    }

    /// Counts the samples of each component, and computes the votes while its cells are still in
    /// the CPU cache. Only a [short](DiagnosisTimeline::is_short) timeline needs these.
    pub(crate) fn add_votes(&mut self) {
        let mut signals = MinuteSignals::new(self.minutes.len());
        for ((component, endpoints), bounds) in
            (0..).zip(&self.endpoints).zip(self.bounds.windows(2))
        {
            let cells = &self.cells[bounds[0]..bounds[1]];
            for MinuteCell { class, minute, stats } in cells {
                self.minutes[*minute as usize].1.times.push((component, *class), stats.count);
            }
            signals.add(*endpoints, cells);
        }
        for ((_, period), signal) in self.minutes.iter_mut().zip(signals.into_minutes()) {
            period.votes = signal.into_votes();
        }
    }

    pub(crate) fn requests(&self) -> &[MinuteCell<'a>] {
        &self.cells[..self.request_cells]
    }

    pub(crate) fn class_requests(&self, class: u32) -> &[MinuteCell<'a>] {
        of_class(self.requests(), class)
    }

    /// The cells of a component, ordered by class.
    pub(crate) fn times_at(&self, component: u32) -> &[MinuteCell<'a>] {
        self.times_in(component..component + 1)
    }

    pub(crate) fn times_in(&self, components: Range<u32>) -> &[MinuteCell<'a>] {
        &self.cells[self.bounds[components.start as usize]..self.bounds[components.end as usize]]
    }

    /// The cells of a component for one class.
    pub(crate) fn class_times(&self, component: u32, class: u32) -> &[MinuteCell<'a>] {
        of_class(self.times_at(component), class)
    }

    /// The minutes of a range that have data, each with its position.
    pub(crate) fn minutes_in(&self, range: Range<Minute>) -> impl Iterator<Item = (Minute, usize)> {
        let all = self.minutes.iter().enumerate().map(|(at, (minute, _))| (*minute, at));
        all.filter(move |(minute, at)| range.contains(minute) && self.has_data[*at])
    }

    pub(crate) fn edges(&self) -> impl Iterator<Item = ServiceEdge> {
        let mut end = 0;
        self.endpoints.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)).map(move |same| {
            let start = end;
            same.iter().for_each(|_| end += 1);
            ServiceEdge { service: same[0].0, caller: same[0].1, components: start..end }
        })
    }

    /// The cells of the visits to a service.
    pub(crate) fn visits(&self, service: u32) -> impl Iterator<Item = &MinuteCell<'a>> {
        let first = self.endpoints.partition_point(|(own, ..)| *own < service);
        let own = self.endpoints[first..].iter().zip(self.bounds[first..].windows(2));
        own.take_while(move |((own, caller, _), _)| *own == service && caller.is_none())
            .filter(|((.., is_visit), _)| *is_visit)
            .flat_map(|(_, bounds)| &self.cells[bounds[0]..bounds[1]])
    }

    pub(crate) fn callees(&self, service: u32) -> impl Iterator<Item = u32> {
        self.dependencies.range((service, 0)..=(service, u32::MAX)).map(|(_, server)| *server)
    }

    /// The whole calls on an edge in each minute.
    pub(crate) fn call_totals(
        &self,
        timeline: &DiagnosisTimeline,
        edge: &ServiceEdge,
    ) -> Vec<SeriesTotals> {
        let both =
            |stats: &PeriodStats| stats.calls_on(edge, true).plus(stats.calls_on(edge, false));
        timeline.stats(self).map(both).collect()
    }

    /// Whether a service sends spans itself.
    pub(crate) fn is_traced(&self, service: &ServiceIdentity) -> bool {
        let ordinal = self.services.binary_search(service).ok();
        let ordinal = ordinal.and_then(|at| u32::try_from(at).ok());
        ordinal.is_some_and(|service| self.visits(service).next().is_some())
    }
}

/// `cells` must be ordered by class.
fn of_class<'a, 'b>(cells: &'a [MinuteCell<'b>], class: u32) -> &'a [MinuteCell<'b>] {
    &cells[cells.partition_point(|of| of.class < class)
        ..cells.partition_point(|of| of.class <= class)]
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

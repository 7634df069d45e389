//! Rollups in a form in which periods can be compared: sums over minutes, with numbers instead of
//! names.

use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{Class, Durations, Figures, Minute, Rollup, Service};

use crate::ballots::Ballots;
use crate::slots::{Slot, Slots};
use crate::sums::{Summand, Sums, Totals};
use crate::votes::Poll;

/// Stands for all classes of requests.
pub(crate) const ANY: u32 = u32::MAX;

/// Where requests spend time: in a service, or on the way to one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Place {
    /// The service that works or is called.
    pub(crate) service: Service,
    /// The caller, for time on the way.
    pub(crate) caller: Option<Service>,
    pub(crate) operation: Arc<str>,
    /// Whether the times are those of visits to the service.
    pub(crate) is_visit: bool,
}

impl Place {
    /// Whether a service can be to blame for what happens here. For a slow call, both ends can.
    pub(crate) fn concerns(&self, service: &Service) -> bool {
        self.service == *service || self.caller.as_ref() == Some(service)
    }
}

/// The numbers of the service and the caller of a place, and whether it is a visit.
pub(crate) type Ends = (u32, Option<u32>, bool);

/// The figures of some minutes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Period {
    /// The [positions](Cell::minute) of the minutes with data, in ascending order.
    pub(crate) minutes: Vec<u32>,
    /// Requests by class. If the question is about one service, these are the calls of that
    /// service.
    pub(crate) requests: Sums<u32>,
    /// Number of times by place and class. Their other figures are needed for few places, so they
    /// stay in the [cells](Table::times_at).
    pub(crate) times: Sums<(u32, u32), u64>,
    /// Whole calls, by client and server.
    pub(crate) calls: Sums<(u32, u32)>,
    /// Distinguishes changes from chance.
    pub(crate) poll: Poll,
}

impl Period {
    pub(crate) fn absorb(&mut self, other: &Period) {
        self.minutes.extend(&other.minutes);
        self.minutes.sort_unstable();
        self.requests.absorb(&other.requests);
        self.times.absorb(&other.times);
        self.calls.absorb(&other.calls);
        self.poll.absorb(&other.poll);
    }

    /// Only the requests, and the votes on their failures.
    pub(crate) fn only_requests(&self) -> Period {
        let (minutes, requests) = (self.minutes.clone(), self.requests.clone());
        Period { minutes, requests, poll: self.poll.only_failures(), ..Period::default() }
    }

    /// The figures of those cells that belong to this period.
    fn own<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a Cell<'a>>,
    ) -> impl Iterator<Item = &'a Figures> {
        let own = cells.into_iter().filter(|cell| self.minutes.binary_search(&cell.minute).is_ok());
        own.map(|cell| cell.figures)
    }

    /// The sum of those cells that belong to this period.
    pub(crate) fn totals<'a>(&self, cells: impl IntoIterator<Item = &'a Cell<'a>>) -> Totals {
        self.own(cells).map(Totals::of).fold(Totals::default(), Totals::plus)
    }

    /// The same for their histograms.
    pub(crate) fn durations<'a>(&self, cells: impl IntoIterator<Item = &'a Cell<'a>>) -> Durations {
        let own = Vec::from_iter(self.own(cells).map(|figures| &figures.durations));
        Durations::sum(own.iter().copied())
    }

    pub(crate) fn sum<'a>(periods: impl IntoIterator<Item = &'a Period>) -> Period {
        let mut sum = Period::default();
        periods.into_iter().for_each(|period| sum.absorb(period));
        sum
    }

    pub(crate) fn all_requests(&self) -> Totals {
        self.requests.total()
    }
}

/// The figures of a series in a minute.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cell<'a> {
    pub(crate) class: u32,
    /// The position among the minutes of the rollup.
    pub(crate) minute: u32,
    pub(crate) figures: &'a Figures,
}

#[derive(Debug, Default)]
pub(crate) struct Table<'a> {
    pub(crate) classes: Vec<Class>,
    pub(crate) places: Vec<Place>,
    /// Sorted.
    pub(crate) services: Vec<Service>,
    /// One for each place.
    pub(crate) ends: Vec<Ends>,
    pub(crate) minutes: Vec<(Minute, Period)>,
    /// In the order of their slots.
    cells: Vec<Cell<'a>>,
    /// Number of cells of requests, which come first.
    request_cells: usize,
    /// Where the cells of each place begin, and where those of the last one end.
    bounds: Vec<usize>,
    /// Whether there are too few minutes to know [how much they usually differ](crate::votes). In
    /// that case, individual times have to distinguish a change from chance.
    pub(crate) has_few_minutes: bool,
}

impl<'a> Table<'a> {
    /// The table of all requests, or only of what the calls of one service lead to.
    pub(crate) fn new(rollup: &'a Rollup, service: Option<&str>) -> Table<'a> {
        let Slots { of_series, classes, places, services, ends } =
            Slots::new(rollup.series(), service);
        let (cells, ranges) = by_slot(rollup, &of_series);
        let mut table = Table { classes, places, services, ends, cells, ..Table::default() };
        for ((minute, cells), at) in rollup.indexed().zip(0..) {
            let (minutes, times) = (vec![at], Sums::with_capacity(cells.len()));
            table.minutes.push((minute, Period { minutes, times, ..Period::default() }));
        }
        ranges.into_iter().for_each(|(slot, range)| table.add_series(slot, range));
        table.add_times();
        table.minutes.retain(|(_, Period { requests, times, .. })| {
            !requests.entries().is_empty() || !times.entries().is_empty()
        });
        table
    }

    /// Series must be added in the order of their slots.
    fn add_series(&mut self, slot: Slot, range: Range<usize>) {
        let cells = self.cells[range.clone()].iter();
        let totals = cells.map(|cell| (cell.minute as usize, Totals::of(cell.figures)));
        match slot {
            Slot::Request(class) => {
                totals.for_each(|(at, totals)| self.minutes[at].1.requests.push(class, totals));
                self.request_cells = range.end;
            }
            Slot::Spent { place, .. } => {
                self.bounds.resize(place as usize + 1, range.start);
                self.bounds.push(range.end);
            }
            Slot::Call(from, to) => {
                totals.for_each(|(at, totals)| self.minutes[at].1.calls.push((from, to), totals));
            }
        }
    }

    /// Counts the times of each place, and computes the votes while its cells are still in the
    /// caches of the CPU.
    fn add_times(&mut self) {
        let mut ballots = Ballots::new(self.minutes.len());
        for ((place, ends), bounds) in (0..).zip(&self.ends).zip(self.bounds.windows(2)) {
            let cells = &self.cells[bounds[0]..bounds[1]];
            for Cell { class, minute, figures } in cells {
                self.minutes[*minute as usize].1.times.push((place, *class), figures.count);
            }
            ballots.add(place, *ends, cells);
        }
        for ((_, period), ballot) in self.minutes.iter_mut().zip(ballots.into_each()) {
            period.poll = ballot.poll(&period.requests);
        }
    }

    pub(crate) fn requests(&self) -> &[Cell<'a>] {
        &self.cells[..self.request_cells]
    }

    /// The times that were spent at a place, ordered by class.
    pub(crate) fn times_at(&self, place: u32) -> &[Cell<'a>] {
        &self.cells[self.bounds[place as usize]..self.bounds[place as usize + 1]]
    }

    /// The same for one class.
    pub(crate) fn times_of(&self, place: u32, class: u32) -> &[Cell<'a>] {
        let all = self.times_at(place);
        &all[all.partition_point(|of| of.class < class)
            ..all.partition_point(|of| of.class <= class)]
    }

    /// The minutes of a range that have data.
    pub(crate) fn of(&self, range: &Range<Minute>) -> &[(Minute, Period)] {
        let from = self.minutes.partition_point(|(minute, _)| *minute < range.start);
        let to = self.minutes.partition_point(|(minute, _)| *minute < range.end);
        &self.minutes[from..to.max(from)]
    }

    /// Whether a service sends spans itself.
    pub(crate) fn is_traced(&self, service: &Service) -> bool {
        self.places.iter().any(|place| place.is_visit && place.service == *service)
    }

    pub(crate) fn number_of(&self, service: &Service) -> Option<u32> {
        let at = self.services.binary_search(service).ok()?;
        u32::try_from(at).ok()
    }
}

/// Sorts the cells by slot, with a counting sort. Also returns where those of each series are, in
/// the same order.
fn by_slot<'a>(
    rollup: &'a Rollup,
    slots: &[Option<Slot>],
) -> (Vec<Cell<'a>>, Vec<(Slot, Range<usize>)>) {
    let mut counts = vec![0; slots.len()];
    rollup.indexed().for_each(|(_, cells)| cells.for_each(|(series, _)| counts[series] += 1));
    let mut order = Vec::from_iter(slots.iter().zip(0..).filter_map(|(of, at)| Some(((*of)?, at))));
    order.sort_unstable();
    // The class of each series that matters, and the position of its next cell.
    let (mut next, mut total) = (vec![None; slots.len()], 0);
    let place = |(slot, series): (Slot, usize)| {
        next[series] = Some((slot.class(), total));
        total += counts[series];
        (slot, total - counts[series]..total)
    };
    let ranges = order.into_iter().map(place).collect();
    let mut sorted = Vec::new();
    for ((_, cells), minute) in rollup.indexed().zip(0..) {
        for (series, figures) in cells {
            let Some((class, at)) = &mut next[series] else { continue };
            let cell = Cell { class: *class, minute, figures };
            if sorted.is_empty() {
                sorted = vec![cell; total];
            }
            sorted[*at] = cell;
            *at += 1;
        }
    }
    (sorted, ranges)
}

//! Rollups in a form in which periods can be compared: sums over minutes, with numbers instead of
//! names.

use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{Class, Durations, Figures, Minute, Rollup, Service};

use crate::slots::{Slot, Slots};
use crate::sums::{Sums, Totals};
use crate::votes::{Poll, vote};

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

/// The figures of some minutes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Period {
    /// The minutes with data, in ascending order.
    pub(crate) minutes: Vec<Minute>,
    /// Requests by class. If the question is about one service, these are the calls of that
    /// service.
    pub(crate) requests: Sums<u32>,
    /// By place and class.
    pub(crate) spent: Sums<(u32, u32)>,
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
        self.spent.absorb(&other.spent);
        self.calls.absorb(&other.calls);
        self.poll.absorb(&other.poll);
    }

    /// Only the requests, and the votes on their failures.
    pub(crate) fn only_requests(&self) -> Period {
        let (minutes, requests) = (self.minutes.clone(), self.requests.clone());
        Period { minutes, requests, poll: self.poll.only_failures(), ..Period::default() }
    }

    /// The sum of those histograms that belong to this period.
    pub(crate) fn durations<'a>(
        &self,
        histograms: impl IntoIterator<Item = &'a Histogram<'a>>,
    ) -> Durations {
        let own =
            histograms.into_iter().filter(|of| self.minutes.binary_search(&of.minute).is_ok());
        let own: Vec<&Durations> = own.map(|of| of.durations).collect();
        Durations::sum(own.iter().copied())
    }

    /// What was spent at each place, by all classes.
    pub(crate) fn by_place(&self) -> Sums<u32> {
        Sums::of_sorted(self.spent.entries().iter().map(|((place, _), totals)| (*place, *totals)))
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

/// The durations of a class of requests in a minute. Few of them are ever added up.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Histogram<'a> {
    pub(crate) class: u32,
    pub(crate) minute: Minute,
    pub(crate) durations: &'a Durations,
}

#[derive(Debug, Default)]
pub(crate) struct Table<'a> {
    pub(crate) classes: Vec<Class>,
    pub(crate) places: Vec<Place>,
    pub(crate) services: Vec<Service>,
    /// For each place, the numbers of the service and the caller, and whether it is a visit.
    pub(crate) ends: Vec<(u32, Option<u32>, bool)>,
    pub(crate) minutes: Vec<(Minute, Period)>,
    /// The durations of requests.
    pub(crate) requests: Vec<Histogram<'a>>,
    /// For each place, the times that were spent there, ordered by class.
    pub(crate) times: Vec<Vec<Histogram<'a>>>,
    /// Whether there are too few minutes to know [how much they usually differ](crate::votes). In
    /// that case, individual times have to distinguish a change from chance.
    pub(crate) has_few_minutes: bool,
}

impl<'a> Table<'a> {
    /// The table of all requests, or only of what the calls of one service lead to.
    pub(crate) fn new(rollup: &'a Rollup, service: Option<&str>) -> Table<'a> {
        let Slots { of_series, classes, places, services, ends } =
            Slots::new(rollup.series(), service);
        let times = vec![Vec::new(); places.len()];
        let mut table = Table { classes, places, services, ends, times, ..Table::default() };
        for (minute, cells) in rollup.indexed() {
            let (minutes, spent) = (vec![minute], Sums::with_capacity(cells.len()));
            table.minutes.push((minute, Period { minutes, spent, ..Period::default() }));
        }
        let (ends, cells) = by_series(rollup);
        let slots = of_series.into_iter().zip(0..).filter_map(|(slot, at)| Some((slot?, at)));
        let mut slots: Vec<(Slot, usize)> = slots.collect();
        slots.sort_unstable();
        for (slot, series) in slots {
            let begin = series.checked_sub(1).map_or(0, |before| ends[before]);
            table.add_series(slot, &cells[begin..ends[series]]);
        }
        table.minutes.retain(|(_, Period { requests, spent, .. })| {
            !requests.entries().is_empty() || !spent.entries().is_empty()
        });
        vote(&mut table);
        table
    }

    /// Series must be added in the order of their slots.
    fn add_series(&mut self, slot: Slot, cells: &[Cell<'a>]) {
        for (at, figures) in cells.iter().flatten() {
            let (minute, period) = &mut self.minutes[*at];
            let (minute, durations, totals) = (*minute, &figures.durations, Totals::of(figures));
            match slot {
                Slot::Request(class) => {
                    period.requests.push(class, totals);
                    self.requests.push(Histogram { class, minute, durations });
                }
                Slot::Spent { place, class } => {
                    period.spent.push((place, class), totals);
                    self.times[place as usize].push(Histogram { class, minute, durations });
                }
                Slot::Call(from, to) => period.calls.push((from, to), totals),
            }
        }
    }

    /// The histograms of one class at a place.
    pub(crate) fn times_of(&self, place: u32, class: u32) -> &[Histogram<'a>] {
        let all = &self.times[place as usize];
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
        let at = self.services.iter().position(|known| known == service)?;
        u32::try_from(at).ok()
    }
}

/// The figures of a series in a minute, with the position of that minute. Never `None` once sorted.
type Cell<'a> = Option<(usize, &'a Figures)>;

/// Sorts all figures by series, with a counting sort. Also returns where those of each series end.
fn by_series(rollup: &Rollup) -> (Vec<usize>, Vec<Cell<'_>>) {
    let mut next = vec![0; rollup.series().len()];
    rollup.indexed().for_each(|(_, cells)| cells.for_each(|(series, _)| next[series] += 1));
    let mut total = 0;
    next.iter_mut().for_each(|count| total += std::mem::replace(count, total));
    let mut sorted = vec![None; total];
    for (at, (_, cells)) in rollup.indexed().enumerate() {
        for (series, figures) in cells {
            sorted[next[series]] = Some((at, figures));
            next[series] += 1;
        }
    }
    (next, sorted)
}

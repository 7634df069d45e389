//! Rollups in a form in which periods can be compared: sums over minutes, with numbers instead of
//! names.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{
    Class, Durations, Figures, Minute, Numbers, Rollup, Series, Service, Side, without_ids,
};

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

/// Where the figures of a series are added.
#[derive(Debug, Clone, Copy)]
enum Slot {
    Request(u32),
    Spent(u32, u32),
    Call(u32, u32),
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
        let all = rollup.series();
        // Numbered by name, so that results are reproducible.
        let mut sorted: Vec<usize> = (0..all.len()).collect();
        sorted.sort_unstable_by_key(|at| &all[*at]);
        let mut names = Names::default();
        let within = service.map(|service| reached_from(all, service));
        let mut slots = vec![None; all.len()];
        for at in sorted {
            slots[at] = names.slot(&all[at], service, within.as_ref());
        }
        let ends = names.ends();
        let mut table = Table {
            times: vec![Vec::new(); ends.len()],
            ends,
            classes: names.classes.into_all(),
            places: names.places.into_all(),
            services: names.services.into_all(),
            ..Table::default()
        };
        for (minute, cells) in rollup.indexed() {
            let cells = cells.filter_map(|(at, of)| slots[at].map(|slot| (slot, of)));
            table.add_minute(minute, cells);
        }
        table.times.iter_mut().for_each(|times| times.sort_by_key(|of| of.class));
        vote(&mut table);
        table
    }

    fn add_minute(&mut self, minute: Minute, cells: impl Iterator<Item = (Slot, &'a Figures)>) {
        let (mut requests, mut spent, mut calls) = (Vec::new(), Vec::new(), Vec::new());
        for (slot, figures) in cells {
            let durations = &figures.durations;
            match slot {
                Slot::Request(class) => {
                    requests.push((class, Totals::of(figures)));
                    self.requests.push(Histogram { class, minute, durations });
                }
                Slot::Spent(class, place) => {
                    spent.push((place, class, figures));
                    self.times[place as usize].push(Histogram { class, minute, durations });
                }
                Slot::Call(from, to) => calls.push(((from, to), Totals::of(figures))),
            }
        }
        // These are by far the most, so they are sorted while they are small.
        spent.sort_unstable_by_key(|(place, class, _)| u64::from(*place) << 32 | u64::from(*class));
        if !requests.is_empty() || !spent.is_empty() {
            let spent = spent.iter().map(|(place, class, of)| ((*place, *class), Totals::of(of)));
            let (requests, spent, calls) =
                (Sums::new(requests), Sums::of_sorted(spent), Sums::new(calls));
            let (minutes, poll) = (vec![minute], Poll::default());
            self.minutes.push((minute, Period { minutes, requests, spent, calls, poll }));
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

#[derive(Debug, Default)]
struct Names {
    classes: Numbers<Class>,
    places: Numbers<Place>,
    services: Numbers<Service>,
    /// The names of operations, and the same without IDs.
    operations: (Numbers<Arc<str>>, Vec<Arc<str>>),
}

impl Names {
    fn ends(&mut self) -> Vec<(u32, Option<u32>, bool)> {
        let services = &mut self.services;
        let places = self.places.all().iter();
        places
            .map(|Place { service, caller, is_visit, .. }| {
                let caller = caller.as_ref().map(|caller| services.number(caller.clone()));
                (services.number(service.clone()), caller, *is_visit)
            })
            .collect()
    }

    fn slot(
        &mut self,
        series: &Series,
        service: Option<&str>,
        within: Option<&BTreeSet<&Service>>,
    ) -> Option<Slot> {
        let is_within = |of: &Service| within.is_none_or(|within| within.contains(of));
        match series {
            Series::Request(class) => match service {
                None => Some(Slot::Request(self.class(class))),
                Some(service) if *class.service == *service => Some(Slot::Request(ANY)),
                Some(_) => None,
            },
            Series::Call { server, side: Side::Server, .. } if service == Some(&*server.name) => {
                Some(Slot::Request(ANY))
            }
            Series::Call { client, server, side: Side::Client, .. } if is_within(client) => {
                let [from, to] = [client, server].map(|end| self.services.number(end.clone()));
                Some(Slot::Call(from, to))
            }
            Series::Own { class, service, operation } if is_within(service) => {
                Some(self.spent(class, service, None, operation, true))
            }
            // If nothing is known about the server, only the caller can be blamed.
            Series::Gap { class, client, server, operation }
                if server.name.is_empty() && is_within(client) =>
            {
                Some(self.spent(class, client, None, operation, false))
            }
            Series::Gap { class, client, server, operation }
                if is_within(server) && (is_within(client) || service == Some(&*server.name)) =>
            {
                Some(self.spent(class, server, Some(client), operation, false))
            }
            _ => None,
        }
    }

    fn spent(
        &mut self,
        class: &Class,
        service: &Service,
        caller: Option<&Service>,
        operation: &Arc<str>,
        is_visit: bool,
    ) -> Slot {
        self.services.number(service.clone());
        let place = Place {
            service: service.clone(),
            caller: caller.cloned(),
            operation: self.without_ids(operation),
            is_visit,
        };
        let class = self.class(class);
        Slot::Spent(class, self.places.number(place))
    }

    fn without_ids(&mut self, operation: &Arc<str>) -> Arc<str> {
        let (known, plain) = &mut self.operations;
        let at = known.number(Arc::clone(operation)) as usize;
        if at == plain.len() {
            plain.push(without_ids(operation).into());
        }
        Arc::clone(&plain[at])
    }

    fn class(&mut self, class: &Class) -> u32 {
        let operation = self.without_ids(&class.operation);
        self.classes.number(Class { service: Arc::clone(&class.service), operation })
    }
}

/// The services that calls of `service` lead to, including itself.
fn reached_from<'a>(all: &'a [Series], service: &str) -> BTreeSet<&'a Service> {
    let mut calls: BTreeMap<&Service, Vec<&Service>> = BTreeMap::new();
    let mut next = Vec::new();
    for series in all {
        match series {
            Series::Call { client, server, .. } => calls.entry(client).or_default().push(server),
            Series::Own { service: own, .. } if *own.name == *service => next.push(own),
            _ => {}
        }
    }
    let mut reached = BTreeSet::new();
    while let Some(service) = next.pop() {
        if reached.insert(service) {
            next.extend(calls.get(service).into_iter().flatten());
        }
    }
    reached
}

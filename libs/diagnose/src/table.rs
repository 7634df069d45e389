//! Rollups in a form in which periods can be compared: sums over minutes, with numbers instead of
//! names.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{Class, Durations, Figures, Minute, Rollup, Series, Service, Side, without_ids};
use rustc_hash::FxHashMap;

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

type Histograms = FxHashMap<(u32, u32), Durations>;

/// The figures of some minutes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Period {
    /// Number of minutes with data.
    pub(crate) minutes: u32,
    /// Requests by class. If the question is about one service, these are the calls of that
    /// service.
    pub(crate) requests: BTreeMap<u32, Figures>,
    /// By class and place, without histograms.
    pub(crate) spent: BTreeMap<(u32, u32), Figures>,
    /// Their histograms, for each minute. Only those of suspicious places are ever added up.
    histograms: Vec<Arc<Histograms>>,
    /// Whole calls, by client and server, without histograms.
    pub(crate) calls: BTreeMap<(u32, u32), Figures>,
    /// Distinguishes changes from chance.
    pub(crate) poll: Poll,
}

impl Period {
    pub(crate) fn absorb(&mut self, other: &Period) {
        self.minutes += other.minutes;
        let add = |to: &mut Figures, from: &Figures| to.absorb(from);
        for (class, figures) in &other.requests {
            add(self.requests.entry(*class).or_default(), figures);
        }
        // Most places are known, and both maps have the same order.
        let (mut known, mut new) = (self.spent.iter_mut().peekable(), Vec::new());
        for (at, figures) in &other.spent {
            while known.next_if(|(known, _)| *known < at).is_some() {}
            match known.next_if(|(known, _)| *known == at) {
                Some((_, sum)) => sum.absorb_totals(figures),
                None => new.push((*at, figures.clone())),
            }
        }
        self.spent.extend(new);
        for (between, figures) in &other.calls {
            add(self.calls.entry(*between).or_default(), figures);
        }
        self.histograms.extend_from_slice(&other.histograms);
        self.poll.absorb(&other.poll);
    }

    /// The histograms of a class and place, for the minutes that have one.
    pub(crate) fn histograms(&self, at: (u32, u32)) -> impl Iterator<Item = &Durations> {
        self.histograms.iter().filter_map(move |minute| minute.get(&at))
    }

    pub(crate) fn sum<'a>(periods: impl IntoIterator<Item = &'a Period>) -> Period {
        let mut sum = Period::default();
        periods.into_iter().for_each(|period| sum.absorb(period));
        sum
    }

    pub(crate) fn all_requests(&self) -> Figures {
        let mut all = Figures::default();
        self.requests.values().for_each(|figures| all.absorb(figures));
        all
    }
}

/// Where the figures of a series are added.
#[derive(Debug, Clone, Copy)]
enum Slot {
    Request(u32),
    Spent(u32, u32),
    Call(u32, u32),
}

#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) classes: Vec<Class>,
    pub(crate) places: Vec<Place>,
    pub(crate) services: Vec<Service>,
    /// For each place, the numbers of the service and the caller, and whether it is a visit.
    pub(crate) ends: Vec<(u32, Option<u32>, bool)>,
    pub(crate) minutes: Vec<(Minute, Period)>,
    /// Whether there are too few minutes to know [how much they usually differ](crate::votes). In
    /// that case, individual times have to distinguish a change from chance.
    pub(crate) has_few_minutes: bool,
}

impl Table {
    /// The table of all requests, or only of what the calls of one service lead to.
    pub(crate) fn new(rollup: &Rollup, service: Option<&str>) -> Table {
        let all = rollup.series();
        // Numbered by name, so that results are reproducible.
        let mut sorted: Vec<usize> = (0..all.len()).collect();
        sorted.sort_unstable_by_key(|at| &all[*at]);
        let mut names = Names::default();
        let within = service.map(|service| reached_from(all, service));
        let mut slots = vec![Vec::new(); all.len()];
        for at in sorted {
            slots[at] = names.slots(&all[at], service, within.as_ref());
        }
        let mut minutes = Vec::new();
        for (minute, cells) in rollup.indexed() {
            let mut period = Period { minutes: 1, ..Period::default() };
            let mut histograms = Histograms::default();
            for (at, figures) in cells {
                for slot in &slots[at] {
                    match *slot {
                        Slot::Request(class) => {
                            period.requests.entry(class).or_default().absorb(figures)
                        }
                        Slot::Spent(class, place) => {
                            period.spent.entry((class, place)).or_default().absorb_totals(figures);
                            histograms
                                .entry((class, place))
                                .or_default()
                                .absorb(&figures.durations);
                        }
                        Slot::Call(from, to) => {
                            period.calls.entry((from, to)).or_default().absorb_totals(figures)
                        }
                    }
                }
            }
            period.histograms.push(Arc::new(histograms));
            if !period.requests.is_empty() || !period.spent.is_empty() {
                minutes.push((minute, period));
            }
        }
        let ends = names.ends();
        vote(&ends, &mut minutes);
        let Names { classes, places, services } = names;
        let (classes, places, services) = (classes.things, places.things, services.things);
        Table { classes, places, services, ends, minutes, has_few_minutes: false }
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

/// Numbers distinct things.
#[derive(Debug)]
struct Numbers<T> {
    things: Vec<T>,
    known: FxHashMap<T, u32>,
}

impl<T> Default for Numbers<T> {
    fn default() -> Numbers<T> {
        Numbers { things: Vec::new(), known: FxHashMap::default() }
    }
}

impl<T: Clone + Eq + std::hash::Hash> Numbers<T> {
    fn of(&mut self, thing: T) -> u32 {
        let next = u32::try_from(self.things.len()).unwrap_or(ANY);
        *self.known.entry(thing).or_insert_with_key(|thing| {
            self.things.push(thing.clone());
            next
        })
    }
}

#[derive(Debug, Default)]
struct Names {
    classes: Numbers<Class>,
    places: Numbers<Place>,
    services: Numbers<Service>,
}

impl Names {
    fn ends(&mut self) -> Vec<(u32, Option<u32>, bool)> {
        let services = &mut self.services;
        let places = self.places.things.iter();
        places
            .map(|Place { service, caller, is_visit, .. }| {
                let caller = caller.as_ref().map(|caller| services.of(caller.clone()));
                (services.of(service.clone()), caller, *is_visit)
            })
            .collect()
    }

    fn slots(
        &mut self,
        series: &Series,
        service: Option<&str>,
        within: Option<&BTreeSet<&Service>>,
    ) -> Vec<Slot> {
        let is_within = |of: &Service| within.is_none_or(|within| within.contains(of));
        match series {
            Series::Request(class) => match service {
                None => vec![Slot::Request(self.class(class))],
                Some(service) if *class.service == *service => vec![Slot::Request(ANY)],
                Some(_) => Vec::new(),
            },
            Series::Call { client, server, side, .. } => {
                let mut slots = Vec::new();
                if *side == Side::Server && service.is_some_and(|service| *server.name == *service)
                {
                    slots.push(Slot::Request(ANY));
                }
                if *side == Side::Client && is_within(client) {
                    let between =
                        (self.services.of(client.clone()), self.services.of(server.clone()));
                    slots.push(Slot::Call(between.0, between.1));
                }
                slots
            }
            Series::Own { class, service, operation } if is_within(service) => {
                vec![self.spent(class, service, None, operation, true)]
            }
            // If nothing is known about the server, only the caller can be blamed.
            Series::Gap { class, client, server, operation }
                if server.name.is_empty() && is_within(client) =>
            {
                vec![self.spent(class, client, None, operation, false)]
            }
            Series::Gap { class, client, server, operation }
                if is_within(server) && (is_within(client) || service == Some(&*server.name)) =>
            {
                vec![self.spent(class, server, Some(client), operation, false)]
            }
            _ => Vec::new(),
        }
    }

    fn spent(
        &mut self,
        class: &Class,
        service: &Service,
        caller: Option<&Service>,
        operation: &str,
        is_visit: bool,
    ) -> Slot {
        self.services.of(service.clone());
        let place = Place {
            service: service.clone(),
            caller: caller.cloned(),
            operation: without_ids(operation).into(),
            is_visit,
        };
        let class = self.class(class);
        Slot::Spent(class, self.places.of(place))
    }

    fn class(&mut self, class: &Class) -> u32 {
        let operation = without_ids(&class.operation).into();
        self.classes.of(Class { service: Arc::clone(&class.service), operation })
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

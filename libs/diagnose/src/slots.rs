//! Decides which series matter for a question, and numbers their classes, places and services.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::sync::Arc;

use clew_rollup::{Class, Numbers, Series, Service, Side, without_ids};

use crate::table::{ANY, Place};

/// Where the figures of a series are added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Slot {
    Request(u32),
    Spent { place: u32, class: u32 },
    Call(u32, u32),
}

/// All names are sorted, so that results do not depend on the order of the series.
pub(crate) struct Slots {
    /// One for each series, or `None` if it does not matter.
    pub(crate) of_series: Vec<Option<Slot>>,
    pub(crate) classes: Vec<Class>,
    pub(crate) places: Vec<Place>,
    pub(crate) services: Vec<Service>,
    /// For each place, the numbers of the service and the caller, and whether it is a visit.
    pub(crate) ends: Vec<(u32, Option<u32>, bool)>,
}

impl Slots {
    /// With a `service`, only that service and those downstream of it are included.
    pub(crate) fn new(all: &[Series], service: Option<&str>) -> Slots {
        let (mut names, within) = (Names::default(), service.map(|of| reached_from(all, of)));
        let slots = Vec::from_iter(all.iter().map(|of| names.slot(of, service, within.as_ref())));
        let (classes, class_numbers) = sorted(names.classes);
        let (places, place_numbers) = sorted(names.places);
        let mut number = |service: &Service| names.services.number(service.clone());
        let ends =
            Vec::from_iter(places.iter().map(|Place { service, caller, is_visit, .. }| {
                (number(service), caller.as_ref().map(&mut number), *is_visit)
            }));
        let (services, service_numbers) = sorted(names.services);
        let class = |old: u32| class_numbers.get(old as usize).copied().unwrap_or(ANY);
        let service = |old: u32| service_numbers[old as usize];
        let renumber = |slot| match slot {
            Slot::Request(old) => Slot::Request(class(old)),
            Slot::Spent { place, class: old } => {
                Slot::Spent { place: place_numbers[place as usize], class: class(old) }
            }
            Slot::Call(from, to) => Slot::Call(service(from), service(to)),
        };
        let of_series = slots.into_iter().map(|slot| slot.map(renumber)).collect();
        let ends =
            ends.into_iter().map(|(own, caller, is)| (service(own), caller.map(service), is));
        Slots { of_series, classes, places, services, ends: ends.collect() }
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
        let place = Place {
            service: service.clone(),
            caller: caller.cloned(),
            operation: self.without_ids(operation),
            is_visit,
        };
        let class = self.class(class);
        Slot::Spent { place: self.places.number(place), class }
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

/// Sorts things, and returns the new number for each old one.
fn sorted<T: Ord + Hash>(things: Numbers<T>) -> (Vec<T>, Vec<u32>) {
    let mut things = Vec::from_iter(things.into_all().into_iter().zip(0..));
    things.sort_unstable();
    let mut numbers = vec![0; things.len()];
    things.iter().zip(0..).for_each(|((_, old), new): (&(T, usize), u32)| numbers[*old] = new);
    (things.into_iter().map(|(thing, _)| thing).collect(), numbers)
}

//! Decides which series matter for a question, and numbers their classes, places and services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_rollup::{Class, Numbers, Series, Service, Side, without_ids};

use crate::table::{ANY, Ends, Place};

/// Where the figures of a series are added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Slot {
    Request(u32),
    Spent { place: u32, class: u32 },
    Call(u32, u32),
}

impl Slot {
    pub(crate) const fn class(self) -> u32 {
        match self {
            Slot::Request(class) | Slot::Spent { class, .. } => class,
            Slot::Call(..) => ANY,
        }
    }
}

/// All names are sorted, so that results do not depend on the order of the series.
pub(crate) struct Slots {
    /// One for each series, or `None` if it does not matter.
    pub(crate) of_series: Vec<Option<Slot>>,
    pub(crate) classes: Vec<Class>,
    pub(crate) places: Vec<Place>,
    pub(crate) services: Vec<Service>,
    /// One for each place.
    pub(crate) ends: Vec<Ends>,
}

impl Slots {
    /// With a `service`, only that service and those downstream of it are included.
    pub(crate) fn new(all: &[Series], service: Option<&str>) -> Slots {
        let (mut names, within) = (Names::default(), service.map(|of| reached_from(all, of)));
        let slots = Vec::from_iter(all.iter().map(|of| names.slot(of, service, within.as_ref())));
        let (classes, class_numbers) = sorted(names.classes.all().iter().map(|class| Class {
            service: Arc::clone(&class.service),
            operation: without_ids(&class.operation).into(),
        }));
        let places = names.places.all().iter();
        let (places, place_numbers) = sorted(places.map(|&(service, caller, name, is_visit)| {
            let (service, caller) = (service.clone(), caller.cloned());
            Place { service, caller, operation: without_ids(name).into(), is_visit }
        }));
        let mut services = names.services;
        let ends =
            Vec::from_iter(places.iter().map(|Place { service, caller, is_visit, .. }| {
                (services.number(service), caller.as_ref().map(|of| services.number(of)), *is_visit)
            }));
        let (services, service_numbers) = sorted(services.into_all().into_iter().cloned());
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

/// Interns the names in series. It borrows them, because most occur many times.
#[derive(Debug, Default)]
struct Names<'a> {
    classes: Numbers<&'a Class>,
    /// The fields of a [`Place`].
    places: Numbers<(&'a Service, Option<&'a Service>, &'a str, bool)>,
    services: Numbers<&'a Service>,
}

impl<'a> Names<'a> {
    fn slot(
        &mut self,
        series: &'a Series,
        service: Option<&str>,
        within: Option<&BTreeSet<&Service>>,
    ) -> Option<Slot> {
        let is_within = |of: &Service| within.is_none_or(|within| within.contains(of));
        match series {
            Series::Request(class) => match service {
                None => Some(Slot::Request(self.classes.number(class))),
                Some(service) if *class.service == *service => Some(Slot::Request(ANY)),
                Some(_) => None,
            },
            Series::Call { server, side: Side::Server, .. } if service == Some(&*server.name) => {
                Some(Slot::Request(ANY))
            }
            Series::Call { client, server, side: Side::Client, .. } if is_within(client) => {
                let [from, to] = [client, server].map(|end| self.services.number(end));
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
        class: &'a Class,
        service: &'a Service,
        caller: Option<&'a Service>,
        operation: &'a str,
        is_visit: bool,
    ) -> Slot {
        let place = self.places.number((service, caller, operation, is_visit));
        Slot::Spent { place, class: self.classes.number(class) }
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

/// Sorts things and removes duplicates. Also returns the new position of each.
fn sorted<T: Ord>(things: impl Iterator<Item = T>) -> (Vec<T>, Vec<u32>) {
    let mut things: Vec<(T, usize)> = things.zip(0..).collect();
    things.sort_unstable();
    let mut numbers = vec![0; things.len()];
    for (equal, new) in things.chunk_by(|a, b| a.0 == b.0).zip(0..) {
        equal.iter().for_each(|(_, old)| numbers[*old] = new);
    }
    things.dedup_by(|a, b| a.0 == b.0);
    (things.into_iter().map(|(thing, _)| thing).collect(), numbers)
}

//! Decides which series matter for a question, and numbers their classes, places and services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_rollup::{CallSide, Interner, RequestClass, RollupSeries, ServiceIdentity, without_ids};

use crate::table::{ANY, ComponentEndpoints, LatencyComponent};

/// Where the figures of a series are added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SeriesSlot {
    Request(u32),
    Spent { place: u32, class: u32 },
    Call(u32, u32),
}

impl SeriesSlot {
    pub(crate) const fn class(self) -> u32 {
        match self {
            SeriesSlot::Request(class) | SeriesSlot::Spent { class, .. } => class,
            SeriesSlot::Call(..) => ANY,
        }
    }
}

/// All names are sorted, so that results do not depend on the order of the series.
pub(crate) struct SeriesSlots {
    /// One for each series, or `None` if it does not matter.
    pub(crate) of_series: Vec<Option<SeriesSlot>>,
    pub(crate) classes: Vec<RequestClass>,
    pub(crate) places: Vec<LatencyComponent>,
    pub(crate) services: Vec<ServiceIdentity>,
    /// One for each place.
    pub(crate) ends: Vec<ComponentEndpoints>,
}

impl SeriesSlots {
    /// With a `service`, only that service and those downstream of it are included.
    pub(crate) fn new(all: &[RollupSeries], service: Option<&str>) -> SeriesSlots {
        let (mut names, within) =
            (SeriesNameInterner::default(), service.map(|of| reachable_services(all, of)));
        let slots = Vec::from_iter(all.iter().map(|of| names.slot(of, service, within.as_ref())));
        let (classes, class_numbers) =
            sort_and_dedup(names.classes.all().iter().map(|class| RequestClass {
                service: Arc::clone(&class.service),
                operation: without_ids(&class.operation).into(),
            }));
        let places = names.places.all().iter();
        let (places, place_numbers) =
            sort_and_dedup(places.map(|&(service, caller, name, is_visit)| {
                let (service, caller) = (service.clone(), caller.cloned());
                LatencyComponent { service, caller, operation: without_ids(name).into(), is_visit }
            }));
        let mut services = names.services;
        let ends = Vec::from_iter(places.iter().map(
            |LatencyComponent { service, caller, is_visit, .. }| {
                (services.intern(service), caller.as_ref().map(|of| services.intern(of)), *is_visit)
            },
        ));
        let (services, service_numbers) = sort_and_dedup(services.into_all().into_iter().cloned());
        let class = |old: u32| class_numbers.get(old as usize).copied().unwrap_or(ANY);
        let service = |old: u32| service_numbers[old as usize];
        let renumber = |slot| match slot {
            SeriesSlot::Request(old) => SeriesSlot::Request(class(old)),
            SeriesSlot::Spent { place, class: old } => {
                SeriesSlot::Spent { place: place_numbers[place as usize], class: class(old) }
            }
            SeriesSlot::Call(from, to) => SeriesSlot::Call(service(from), service(to)),
        };
        let of_series = slots.into_iter().map(|slot| slot.map(renumber)).collect();
        let ends =
            ends.into_iter().map(|(own, caller, is)| (service(own), caller.map(service), is));
        SeriesSlots { of_series, classes, places, services, ends: ends.collect() }
    }
}

/// Interns the names in series. It borrows them, because most occur many times.
#[derive(Debug, Default)]
struct SeriesNameInterner<'a> {
    classes: Interner<&'a RequestClass>,
    /// The fields of a [`LatencyComponent`].
    places: Interner<(&'a ServiceIdentity, Option<&'a ServiceIdentity>, &'a str, bool)>,
    services: Interner<&'a ServiceIdentity>,
}

impl<'a> SeriesNameInterner<'a> {
    fn slot(
        &mut self,
        series: &'a RollupSeries,
        service: Option<&str>,
        within: Option<&BTreeSet<&ServiceIdentity>>,
    ) -> Option<SeriesSlot> {
        let is_within = |of: &ServiceIdentity| within.is_none_or(|within| within.contains(of));
        match series {
            RollupSeries::Request(class) => match service {
                None => Some(SeriesSlot::Request(self.classes.intern(class))),
                Some(service) if *class.service == *service => Some(SeriesSlot::Request(ANY)),
                Some(_) => None,
            },
            RollupSeries::Call { server, side: CallSide::Server, .. }
                if service == Some(&*server.name) =>
            {
                Some(SeriesSlot::Request(ANY))
            }
            RollupSeries::Call { client, server, side: CallSide::Client, .. }
                if is_within(client) =>
            {
                let [from, to] = [client, server].map(|end| self.services.intern(end));
                Some(SeriesSlot::Call(from, to))
            }
            RollupSeries::Own { class, service, operation } if is_within(service) => {
                Some(self.time_slot(class, service, None, operation, true))
            }
            // If nothing is known about the server, only the caller can be blamed.
            RollupSeries::Gap { class, client, server, operation }
                if server.name.is_empty() && is_within(client) =>
            {
                Some(self.time_slot(class, client, None, operation, false))
            }
            RollupSeries::Gap { class, client, server, operation }
                if is_within(server) && (is_within(client) || service == Some(&*server.name)) =>
            {
                Some(self.time_slot(class, server, Some(client), operation, false))
            }
            _ => None,
        }
    }

    fn time_slot(
        &mut self,
        class: &'a RequestClass,
        service: &'a ServiceIdentity,
        caller: Option<&'a ServiceIdentity>,
        operation: &'a str,
        is_visit: bool,
    ) -> SeriesSlot {
        let place = self.places.intern((service, caller, operation, is_visit));
        SeriesSlot::Spent { place, class: self.classes.intern(class) }
    }
}

/// The services that calls of `service` lead to, including itself.
fn reachable_services<'a>(all: &'a [RollupSeries], service: &str) -> BTreeSet<&'a ServiceIdentity> {
    let mut calls: BTreeMap<&ServiceIdentity, Vec<&ServiceIdentity>> = BTreeMap::new();
    let mut next = Vec::new();
    for series in all {
        match series {
            RollupSeries::Call { client, server, .. } => {
                calls.entry(client).or_default().push(server)
            }
            RollupSeries::Own { service: own, .. } if *own.name == *service => next.push(own),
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
fn sort_and_dedup<T: Ord>(things: impl Iterator<Item = T>) -> (Vec<T>, Vec<u32>) {
    let mut things: Vec<(T, usize)> = things.zip(0..).collect();
    things.sort_unstable();
    let mut numbers = vec![0; things.len()];
    for (equal, new) in things.chunk_by(|a, b| a.0 == b.0).zip(0..) {
        equal.iter().for_each(|(_, old)| numbers[*old] = new);
    }
    things.dedup_by(|a, b| a.0 == b.0);
    (things.into_iter().map(|(thing, _)| thing).collect(), numbers)
}

//! Selects the series that a query needs, and assigns ordinals to their classes, components and
//! services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_rollup::{
    CallSide, ConnectionType, Interner, RequestClass, RollupSeries, ServiceIdentity, USER_SERVICE,
    without_ids,
};

use crate::component::{ANY_CLASS, ComponentEndpoints, LatencyComponent};

/// Where the stats of a series are added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SeriesSlot {
    Request(u32),
    Component {
        component: u32,
        class: u32,
    },
    /// The client, the server, and whether the server's span has arrived.
    Call(u32, u32, bool),
    /// Whole visits to a service.
    Served(u32),
}

impl SeriesSlot {
    pub(crate) const fn class(self) -> u32 {
        match self {
            SeriesSlot::Request(class) | SeriesSlot::Component { class, .. } => class,
            SeriesSlot::Call(..) | SeriesSlot::Served(_) => ANY_CLASS,
        }
    }
}

/// All names are sorted, so that results do not depend on the order of the series.
pub(crate) struct SeriesSlots {
    /// One for each series, or `None` if it does not matter.
    pub(crate) by_series: Vec<Option<SeriesSlot>>,
    pub(crate) classes: Vec<RequestClass>,
    pub(crate) components: Vec<LatencyComponent>,
    pub(crate) services: Vec<ServiceIdentity>,
    /// One for each component.
    pub(crate) endpoints: Vec<ComponentEndpoints>,
}

impl SeriesSlots {
    /// With a `service`, only that service and those downstream of it are included.
    pub(crate) fn new(all: &[RollupSeries], service: Option<&str>) -> SeriesSlots {
        let (mut names, within) =
            (SeriesNameInterner::default(), service.map(|of| reachable_services(all, of)));
        let slots = Vec::from_iter(all.iter().map(|of| names.slot(of, service, within.as_ref())));
        let (classes, class_ordinals) =
            sort_and_dedup(names.classes.all().iter().map(|class| RequestClass {
                service: Arc::clone(&class.service),
                operation: without_ids(&class.operation).into(),
            }));
        let components = names.components.all().iter();
        let (components, component_ordinals) =
            sort_and_dedup(components.map(|&(service, caller, name, is_visit)| {
                let (service, caller) = (service.clone(), caller.cloned());
                LatencyComponent { service, caller, operation: without_ids(name).into(), is_visit }
            }));
        let mut services = names.services;
        let endpoints = Vec::from_iter(components.iter().map(
            |LatencyComponent { service, caller, is_visit, .. }| {
                (services.intern(service), caller.as_ref().map(|of| services.intern(of)), *is_visit)
            },
        ));
        let (services, service_ordinals) = sort_and_dedup(services.into_all().into_iter().cloned());
        let class = |old: u32| class_ordinals.get(old as usize).copied().unwrap_or(ANY_CLASS);
        let service = |old: u32| service_ordinals[old as usize];
        let renumber = |slot| match slot {
            SeriesSlot::Request(old) => SeriesSlot::Request(class(old)),
            SeriesSlot::Component { component, class: old } => SeriesSlot::Component {
                component: component_ordinals[component as usize],
                class: class(old),
            },
            SeriesSlot::Call(from, to, is_answered) => {
                SeriesSlot::Call(service(from), service(to), is_answered)
            }
            SeriesSlot::Served(old) => SeriesSlot::Served(service(old)),
        };
        let by_series = slots.into_iter().map(|slot| slot.map(renumber)).collect();
        let endpoints =
            endpoints.into_iter().map(|(own, caller, is)| (service(own), caller.map(service), is));
        SeriesSlots { by_series, classes, components, services, endpoints: endpoints.collect() }
    }
}

/// Interns the names in series. It borrows them, because most occur many times.
#[derive(Debug, Default)]
struct SeriesNameInterner<'a> {
    classes: Interner<&'a RequestClass>,
    /// The fields of a [`LatencyComponent`].
    components: Interner<(&'a ServiceIdentity, Option<&'a ServiceIdentity>, &'a str, bool)>,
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
                Some(service) if *class.service == *service => Some(SeriesSlot::Request(ANY_CLASS)),
                Some(_) => None,
            },
            // Calls from users repeat requests, and their clients are no services.
            RollupSeries::Call {
                client,
                server,
                side,
                connection: ConnectionType::Virtual,
                ..
            } if *client.name == *USER_SERVICE => {
                let is_served = *side == CallSide::Server && is_within(server);
                is_served.then(|| SeriesSlot::Served(self.services.intern(server)))
            }
            RollupSeries::Call { server, side: CallSide::Server, .. }
                if service == Some(&*server.name) =>
            {
                Some(SeriesSlot::Request(ANY_CLASS))
            }
            RollupSeries::Call {
                server,
                side: CallSide::Server,
                connection: ConnectionType::Direct,
                ..
            } if is_within(server) => Some(SeriesSlot::Served(self.services.intern(server))),
            RollupSeries::Call { client, server, side: CallSide::Client, connection, .. }
                if is_within(client) =>
            {
                let [from, to] = [client, server].map(|end| self.services.intern(end));
                Some(SeriesSlot::Call(from, to, *connection == ConnectionType::Direct))
            }
            RollupSeries::Own { class, service, operation } if is_within(service) => {
                Some(self.time_slot(class, service, None, operation, true))
            }
            // If the server is unknown, only the caller can be blamed.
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
        let component = self.components.intern((service, caller, operation, is_visit));
        SeriesSlot::Component { component, class: self.classes.intern(class) }
    }
}

/// `service` and all services downstream of it.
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

/// Sorts and deduplicates the items. Also returns the new position of each.
fn sort_and_dedup<T: Ord>(items: impl Iterator<Item = T>) -> (Vec<T>, Vec<u32>) {
    let mut items: Vec<(T, usize)> = items.zip(0..).collect();
    items.sort_unstable();
    let mut numbers = vec![0; items.len()];
    for (equal, new) in items.chunk_by(|a, b| a.0 == b.0).zip(0..) {
        equal.iter().for_each(|(_, old)| numbers[*old] = new);
    }
    items.dedup_by(|a, b| a.0 == b.0);
    (items.into_iter().map(|(item, _)| item).collect(), numbers)
}

//! Finds the services, dependencies and operations that appeared or vanished.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_rollup::{
    CallSide, ConnectionType, Minute, NamePrecision, Rollup, RollupSeries, ServiceIdentity,
    without_ids,
};

use super::presence::{PresenceCandidates, PresenceChange, PresenceTransition};
use super::timeline::{ChangeTimeline, StepCounts, mean_weights, sum_counts};
use super::versions::is_entry_kind;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dependency {
    pub caller: ServiceIdentity,
    pub service: ServiceIdentity,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServiceOperation {
    pub service: ServiceIdentity,
    pub operation: Arc<str>,
}

/// The requests that each service handled, and which services appeared or vanished.
#[derive(Debug)]
pub struct ServiceTraffic {
    timeline: ChangeTimeline,
    by_service: BTreeMap<ServiceIdentity, StepCounts>,
    total: StepCounts,
    pub changes: Vec<PresenceChange<ServiceIdentity>>,
}

/// The spans of each service, from rollups of some services at a time.
#[derive(Debug, Default)]
pub struct ServiceCounts {
    by_service: BTreeMap<ServiceIdentity, StepCounts>,
    /// The mean weight of the spans that a rate is made of, and their share of all its spans.
    rates: BTreeMap<ServiceIdentity, (f64, f64)>,
}

impl ServiceCounts {
    /// Adds the whole timeline of some services. `operations` needs neither names nor histograms.
    pub fn add(&mut self, timeline: &ChangeTimeline, operations: &Rollup) {
        let service_of = |is_counted: fn(u8) -> bool| {
            move |series: &RollupSeries| match series {
                RollupSeries::Operation { service, kind, .. } if is_counted(*kind) => {
                    Some(service.clone())
                }
                _ => None,
            }
        };
        let keys = [service_of(|_| true), service_of(is_entry_kind)];
        let [by_service, entries] = keys.map(|key| timeline.count_by(operations, key));
        let [span_weight, entry_weight] = keys.map(|key| mean_weights(operations, key));
        let total = |counts: &StepCounts| counts.values().sum::<u64>() as f64;
        for (service, counts) in by_service {
            // Any span shows that a service is there, but its rate is that of its requests.
            let rate = match entries.get(&service) {
                Some(entries) => (entry_weight(&service), total(entries) / total(&counts)),
                None => (span_weight(&service), 1.0),
            };
            self.rates.insert(service.clone(), rate);
            self.by_service.insert(service, counts);
        }
    }
}

impl ServiceTraffic {
    pub fn new(timeline: &ChangeTimeline, counts: ServiceCounts) -> ServiceTraffic {
        let ServiceCounts { by_service, rates } = counts;
        let total = sum_counts(by_service.values());
        let mut tests = PresenceCandidates::default();
        for (service, counts) in &by_service {
            tests.test(timeline, service, counts, rates[service].0, &total);
        }
        let mut changes = tests.finish();
        changes.iter_mut().for_each(|change| change.per_minute *= rates[&change.subject].1);
        changes.sort_by(|a, b| b.per_minute.total_cmp(&a.per_minute));
        ServiceTraffic { timeline: timeline.clone(), by_service, total, changes }
    }

    pub fn services(&self) -> impl Iterator<Item = &ServiceIdentity> {
        self.by_service.keys()
    }

    pub fn has_spans(&self, service: &ServiceIdentity) -> bool {
        self.by_service.contains_key(service)
    }

    /// The services that appeared, and those that vanished.
    fn changed_services(&self) -> impl Fn(&ServiceIdentity, PresenceTransition) -> bool {
        let [appeared, vanished] = [PresenceTransition::Appeared, PresenceTransition::Vanished]
            .map(|presence| {
                let changes = self.changes.iter().filter(|change| change.presence == presence);
                BTreeSet::from_iter(changes.map(|change| &change.subject))
            });
        move |service, presence| match presence {
            PresenceTransition::Appeared => appeared.contains(service),
            PresenceTransition::Vanished => vanished.contains(service),
        }
    }

    /// Whether a queue only seems to be new. Messages count as calls to their consumer, but as calls
    /// to the queue while they wait in it. `messages` are those by producer and receiver.
    fn is_backlog(
        &self,
        change: &PresenceChange<Dependency>,
        messages: &BTreeMap<(ServiceIdentity, ServiceIdentity), StepCounts>,
    ) -> bool {
        let Dependency { caller, service: queue } = &change.subject;
        let (PresenceTransition::Appeared, Some(waiting), Some(traffic), Some(step), false) = (
            change.presence,
            messages.get(&(caller.clone(), queue.clone())),
            self.by_service.get(caller),
            self.timeline.step_at(change.at),
            self.by_service.contains_key(queue),
        ) else {
            return false;
        };
        let from_caller = messages.range((caller.clone(), ServiceIdentity::default())..);
        let consumed = from_caller
            .take_while(|((producer, _), _)| producer == caller)
            .filter(|((_, receiver), _)| self.by_service.contains_key(receiver));
        let consumed = sum_counts(consumed.map(|(_, counts)| counts));
        let [consumed, waiting, traffic] = [&consumed, waiting, traffic].map(|counts| {
            [0..step, step..usize::MAX]
                .map(|steps| counts.range(steps).map(|(_, count)| *count as f64).sum::<f64>())
        });
        let lacking = consumed[0] * traffic[1] / traffic[0].max(1.0) - consumed[1];
        lacking >= waiting[1] / 3.0
    }
}

/// Finds changes of dependencies, from the calls of some clients at a time.
#[derive(Debug, Default)]
pub struct DependencyChanges {
    tests: PresenceCandidates<Dependency>,
    /// By producer and receiver.
    messages: BTreeMap<(ServiceIdentity, ServiceIdentity), StepCounts>,
    /// The last minute that earlier rules have counted.
    upgrade: Option<Minute>,
}

impl DependencyChanges {
    /// Adds the whole timeline of some clients.
    pub fn add(&mut self, services: &ServiceTraffic, calls: &Rollup) {
        let dependency_of = |series: &RollupSeries| match series {
            RollupSeries::Call { client, server, side: CallSide::Client, .. }
                if !server.name.is_empty() =>
            {
                Some(Dependency { caller: client.clone(), service: server.clone() })
            }
            _ => None,
        };
        let (timeline, weight) = (&services.timeline, mean_weights(calls, dependency_of));
        for (dependency, counts) in &timeline.count_by(calls, dependency_of) {
            // Users and queues have no spans of their own.
            let ends = [&dependency.caller, &dependency.service];
            let traffic = ends.into_iter().find_map(|service| services.by_service.get(service));
            let traffic = traffic.unwrap_or(&services.total);
            self.tests.test(timeline, dependency, counts, weight(dependency), traffic);
        }
        self.messages.extend(timeline.count_by(calls, |series| match series {
            RollupSeries::Call {
                client,
                server,
                side: CallSide::Client,
                connection: ConnectionType::Messaging,
                ..
            } => Some((client.clone(), server.clone())),
            _ => None,
        }));
        self.upgrade = self.upgrade.max(calls.last_minute_of_earlier_rules());
    }

    /// The changes, without those that follow from a change of either service.
    pub fn finish(self, services: &ServiceTraffic) -> Vec<PresenceChange<Dependency>> {
        let (mut changes, has_changed) = (self.tests.finish(), services.changed_services());
        changes.retain(|PresenceChange { subject, presence, .. }| {
            !has_changed(&subject.caller, *presence) && !has_changed(&subject.service, *presence)
        });
        changes.retain(|change| !services.is_backlog(change, &self.messages));
        // New counting rules rename peers, in every block that is written or merged after an upgrade.
        if let Some(upgrade) = self.upgrade {
            changes.retain(|change| change.at > upgrade.saturating_add(services.timeline.step));
        }
        changes
    }
}

/// Finds changes of operations, from rollups of some services at a time.
#[derive(Debug, Default)]
pub struct OperationChanges {
    tests: PresenceCandidates<ServiceOperation>,
    /// The services with more names than rollups keep. A name that is missing there may only have
    /// been dropped, so they are not tested.
    pub overflowed: BTreeSet<ServiceIdentity>,
}

impl OperationChanges {
    /// Adds the whole timeline of some services.
    pub fn add(&mut self, timeline: &ChangeTimeline, operations: &Rollup) {
        let mut with_patterns = BTreeSet::new();
        for series in operations.series() {
            let RollupSeries::Operation { service, detail, .. } = series else { continue };
            match detail.precision {
                NamePrecision::Exact => false,
                NamePrecision::Pattern => with_patterns.insert(service),
                NamePrecision::Overflow => self.overflowed.insert(service.clone()),
            };
        }
        let operation_of = |series: &RollupSeries| match series {
            RollupSeries::Operation { service, name, .. } if !self.overflowed.contains(service) => {
                // IDs may have been replaced in only some of the steps.
                let operation = match with_patterns.contains(service) {
                    true => without_ids(name).into(),
                    false => Arc::clone(name),
                };
                Some(ServiceOperation { service: service.clone(), operation })
            }
            _ => None,
        };
        let by_operation = Vec::from_iter(timeline.count_by(operations, operation_of));
        let weight = mean_weights(operations, operation_of);
        for of_service in by_operation.chunk_by(|(a, _), (b, _)| a.service == b.service) {
            let traffic = sum_counts(of_service.iter().map(|(_, counts)| counts));
            for (operation, counts) in of_service {
                self.tests.test(timeline, operation, counts, weight(operation), &traffic);
            }
        }
    }

    /// The changes, without those that follow from a change of their service.
    pub fn finish(self, services: &ServiceTraffic) -> Vec<PresenceChange<ServiceOperation>> {
        let (mut changes, has_changed) = (self.tests.finish(), services.changed_services());
        changes.retain(|change| !has_changed(&change.subject.service, change.presence));
        changes
    }
}

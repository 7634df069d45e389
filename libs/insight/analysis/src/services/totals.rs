//! Reads the traffic of services, operations and calls from rollups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_api::services::TrafficUnit;
use clew_coordinator::MissingSources;
use clew_diagnose::changes::is_entry_kind;
use clew_model::UnixNanos;
use clew_model::otlp::view::kind;
use clew_rollup::{
    CallSide, ConnectionType, FamilySet, Minute, OVERFLOW_NAME, PeerDirectory, RequestKind,
    RollupSelection, RollupSeries, SeriesFamily, SeriesStats, ServiceIdentity, ServiceScope,
    ServiceSet,
};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};

use super::traffic::{PeriodTraffic, RangePart, RangeTraffic, RequestCounts};
use crate::TenantReader;
use crate::minutes::start_of;

/// Up to this length, the calls of one name are read by minute. That counts the heads once, and not for
/// each part of the range.
const SINGLE_READ_MINUTES_MAX: usize = 90;

/// The spans of a service, or of one of its operations.
#[derive(Debug, Default)]
pub(super) struct SpanTraffic {
    requests: RangeTraffic,
    other_spans: RangeTraffic,
}

impl SpanTraffic {
    /// A service is judged by the requests and messages that it handles. One that handles none, such
    /// as a batch job, is judged by all its spans.
    pub(super) fn judged(&self) -> (TrafficUnit, &RangeTraffic) {
        match self.requests.counts().spans > 0.0 {
            true => (TrafficUnit::Requests, &self.requests),
            false => (TrafficUnit::Spans, &self.other_spans),
        }
    }

    fn of_kind(&mut self, span_kind: u8) -> &mut RangeTraffic {
        if is_entry_kind(span_kind) { &mut self.requests } else { &mut self.other_spans }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CallKey {
    pub(super) client: ServiceIdentity,
    pub(super) server: ServiceIdentity,
    pub(super) connection: ConnectionType,
}

#[derive(Debug, Default)]
pub(super) struct CallTraffic {
    /// It has durations only if the server may be a peer, which has no spans to be judged by.
    pub(super) at_client: RangeTraffic,
    /// It has durations only if the calls of one name were read.
    pub(super) at_server: PeriodTraffic,
    /// The messages among these calls that are also counted by their queue.
    pub(super) via_queue: RequestCounts,
    /// All messages that the client sent, if the server is a queue.
    pub(super) sent: Option<Box<RangeTraffic>>,
    /// All messages that the server consumed, if the client is a queue.
    pub(super) consumed: Option<Box<RangeTraffic>>,
}

/// Messages that a service consumed in a part of the range.
#[derive(Debug)]
pub(super) struct ConsumedMessages {
    pub(super) series: RollupSeries,
    pub(super) part: RangePart,
    pub(super) counts: RequestCounts,
}

#[derive(Debug)]
pub(super) struct TrafficTotals {
    pub(super) minutes: Range<Minute>,
    /// Has all namespaces, because the name of a host may turn out to be a service in another one.
    scope: ServiceScope,
    /// Whether some traces were counted by rules that do not count messages by their queue. This needs
    /// the family of requests.
    pub(super) has_earlier_rules: bool,
    /// The requests to each service that are health checks, also from that family.
    pub(super) health_checks: BTreeMap<ServiceIdentity, f64>,
    pub(super) peers: PeerDirectory,
    pub(super) services: BTreeMap<ServiceIdentity, SpanTraffic>,
    pub(super) operations: BTreeMap<(ServiceIdentity, Arc<str>), SpanTraffic>,
    /// The calls to peers by their client, their peer and their name.
    pub(super) peer_operations:
        BTreeMap<(ServiceIdentity, ServiceIdentity, Arc<str>), RangeTraffic>,
    pub(super) calls: BTreeMap<CallKey, CallTraffic>,
    pub(super) consumed: Vec<ConsumedMessages>,
    /// The names of the services that have consumer spans.
    pub(super) consumers: BTreeSet<Arc<str>>,
    /// How long messages waited, by their consumer.
    pub(super) waits: BTreeMap<ServiceIdentity, RangeTraffic>,
    pub(super) missing: MissingSources,
    reservation: MemoryReservation,
}

pub(super) fn named(name: Option<&str>) -> ServiceSet {
    name.map_or(ServiceSet::All, |name| ServiceSet::Named(vec![name.into()]))
}

/// Selects the sums of some families with their histograms, without names of operations.
pub(super) fn select(families: &[SeriesFamily], service: Option<&str>) -> RollupSelection {
    RollupSelection {
        step: RollupSelection::WHOLE_RANGE,
        families: FamilySet::from_slice(families),
        histograms: FamilySet::from_slice(families).without(SeriesFamily::Requests),
        services: named(service),
        names: false,
        ..RollupSelection::ALL
    }
}

/// How many seconds of some minutes have passed. Rates are per this time.
pub(super) fn elapsed_seconds(minutes: &Range<Minute>, now: UnixNanos) -> f64 {
    let (start, end) = (start_of(minutes.start), start_of(minutes.end));
    let end = if now > start { end.min(now) } else { end };
    (end.0.saturating_sub(start.0) as f64 / 1e9).max(1.0)
}

impl TrafficTotals {
    pub(super) fn new(minutes: Range<Minute>, scope: &ServiceScope) -> TrafficTotals {
        TrafficTotals {
            minutes,
            scope: ServiceScope { namespace: None, ..scope.clone() },
            has_earlier_rules: false,
            health_checks: BTreeMap::new(),
            peers: PeerDirectory::default(),
            peer_operations: BTreeMap::new(),
            services: BTreeMap::new(),
            operations: BTreeMap::new(),
            calls: BTreeMap::new(),
            consumed: Vec::new(),
            consumers: BTreeSet::new(),
            waits: BTreeMap::new(),
            missing: MissingSources::default(),
            reservation: memory_budget::new_reservation(),
        }
    }

    /// Adds the selected series. Gaps, and series without histograms, are not compared over time, so
    /// their range is read as one part.
    pub(super) async fn read(
        mut self,
        reader: TenantReader<'_>,
        selection: RollupSelection,
    ) -> Result<TrafficTotals, ServiceError> {
        let is_whole = selection.histograms == FamilySet::NONE
            || selection.families.contains(SeriesFamily::Gaps);
        let is_by_minute = !selection.names
            && is_of_one_name(&selection)
            && self.minutes.len() <= SINGLE_READ_MINUTES_MAX;
        let reads = match (is_whole, is_by_minute) {
            (true, _) => vec![(self.minutes.clone(), selection.step)],
            (false, true) => vec![(self.minutes.clone(), 1)],
            (false, false) => Vec::from_iter(
                RangePart::split(&self.minutes)
                    .into_iter()
                    .map(|(_, minutes)| (minutes, selection.step)),
            ),
        };
        for (minutes, step) in reads {
            let mut pending =
                vec![RollupSelection { minutes, step, ..selection.clone() }.in_scope(&self.scope)];
            while let Some((selection, read)) = Box::pin(reader.next_rollups(&mut pending)).await? {
                self.missing.merge(read.missing);
                let add = move || {
                    // The closure owns the reservation of the rollup, too.
                    let rollups = read.value;
                    for (minute, cells) in rollups.rollup.minutes() {
                        let part =
                            RangePart::at(&self.minutes, minute.max(selection.minutes.start));
                        for (series, stats) in cells.filter(|(_, stats)| stats.count > 0) {
                            self.add(&selection, part, series, stats);
                        }
                    }
                    self.has_earlier_rules |= rollups.rollup.has_earlier_rules();
                    self.peers.merge(rollups.peers);
                    self
                };
                self = reader.compute(add).await?;
                self.reservation.set(self.bytes() as u64).await?;
            }
        }
        Ok(self)
    }

    /// Adds the calls to a name, after those from it.
    pub(super) async fn read_calls_to(
        mut self,
        reader: TenantReader<'_>,
        name: &str,
        histograms: FamilySet,
    ) -> Result<TrafficTotals, ServiceError> {
        // Its calls to itself are among the incoming ones, too.
        self.calls.retain(|call, _| *call.server.name != *name);
        self.consumed.clear();
        self.waits.clear();
        let servers = ServiceSet::Named(vec![name.into()]);
        let calls = RollupSelection { servers, histograms, ..select(&[SeriesFamily::Calls], None) };
        self.read(reader, calls).await
    }

    fn add(
        &mut self,
        selection: &RollupSelection,
        part: RangePart,
        series: &RollupSeries,
        stats: &SeriesStats,
    ) {
        let Some(weight) = weight_of(series, &mut self.missing) else { return };
        match series {
            RollupSeries::Operation { service, name, kind, .. } => {
                if i32::from(*kind) == kind::CONSUMER {
                    self.consumers.insert(Arc::clone(&service.name));
                }
                let spans = self.services.entry(service.clone()).or_default();
                // A service that has requests is judged by these alone, so its other spans are skipped.
                if !is_entry_kind(*kind) && spans.judged().0 == TrafficUnit::Requests {
                    return;
                }
                spans.of_kind(*kind).part_mut(part).add(stats, weight);
                if selection.names {
                    let operation =
                        self.operations.entry((service.clone(), Arc::clone(name))).or_default();
                    operation.of_kind(*kind).part_mut(part).add(stats, weight);
                }
            }
            RollupSeries::Request { class, .. } if class.kind == RequestKind::HealthCheck => {
                *self.health_checks.entry(class.service.clone()).or_default() +=
                    stats.count as f64 * weight;
            }
            RollupSeries::Gap { client, server, operation, .. } => {
                let key = (client.clone(), server.clone(), Arc::clone(operation));
                self.peer_operations.entry(key).or_default().part_mut(part).add(stats, weight);
            }
            RollupSeries::Call { client, server, connection, side, .. } => {
                let counts = RequestCounts::new(stats, weight);
                let key = CallKey {
                    client: client.clone(),
                    server: server.clone(),
                    connection: *connection,
                };
                let call = self.calls.entry(key).or_default();
                match side {
                    CallSide::Queue => self
                        .waits
                        .entry(server.clone())
                        .or_default()
                        .part_mut(part)
                        .add(stats, weight),
                    CallSide::Client if *connection == ConnectionType::Direct => {
                        call.at_client.part_mut(part).counts.add(&counts)
                    }
                    CallSide::Client => call.at_client.part_mut(part).add(stats, weight),
                    CallSide::Server if is_of_one_name(selection) => {
                        call.at_server.add(stats, weight)
                    }
                    CallSide::Server => call.at_server.counts.add(&counts),
                    CallSide::Sent => {
                        call.sent.get_or_insert_default().part_mut(part).add(stats, weight)
                    }
                    CallSide::Consumed => {
                        call.consumed.get_or_insert_default().part_mut(part).add(stats, weight)
                    }
                    CallSide::ViaQueue => call.via_queue.add(&counts),
                    CallSide::Waited | CallSide::Awaited => {}
                }
                if (*side, *connection) == (CallSide::Server, ConnectionType::Messaging) {
                    self.consumed.push(ConsumedMessages { series: series.clone(), part, counts });
                }
            }
            _ => {}
        }
    }

    fn bytes(&self) -> usize {
        let services = self.services.iter().map(|(service, of)| (&service.name, of));
        let spans = services.chain(self.operations.iter().map(|((_, name), of)| (name, of)));
        let spans =
            spans.map(|(name, of)| name.len() + of.requests.bytes() + of.other_spans.bytes());
        let calls = self.calls.iter().map(|(call, of)| {
            let messages: usize = of.sent.iter().chain(&of.consumed).map(|side| side.bytes()).sum();
            size_of::<(CallKey, RequestCounts)>()
                + call.server.name.len()
                + of.at_client.bytes()
                + of.at_server.bytes()
                + messages
        });
        let others =
            self.waits.values().chain(self.peer_operations.values()).map(RangeTraffic::bytes);
        spans.chain(calls).chain(others).sum::<usize>()
            + size_of_val(self.consumed.as_slice())
            + self.peers.bytes()
    }
}

fn is_of_one_name(selection: &RollupSelection) -> bool {
    matches!(selection.services, ServiceSet::Named(_))
        || matches!(&selection.servers, ServiceSet::Named(names) if names.len() == 1)
}

/// The weight of the spans of a series, or `None` if they do not count. What limits have cost is reported.
pub(super) fn weight_of(series: &RollupSeries, missing: &mut MissingSources) -> Option<f64> {
    let mut report = |what: &str, effect: &str| {
        if !missing.contains(what) {
            let why = format!("the span metrics do not have all of them, so {effect}");
            missing.add("overflow", what.to_owned(), why);
        }
    };
    let is_overflow = match series {
        RollupSeries::Request { .. } | RollupSeries::Other(SeriesFamily::Requests) => {
            return series.weight();
        }
        RollupSeries::Call { server, .. } => *server.name == *OVERFLOW_NAME,
        other => matches!(other, RollupSeries::Other(_)),
    };
    if is_overflow {
        report("services and calls", "the rarest are left out");
        return None;
    }
    series.weight().or_else(|| {
        report("sampling weights", "some spans count only once");
        Some(1.0)
    })
}

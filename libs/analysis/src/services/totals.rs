//! Reads the traffic of services, operations and calls from rollups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_api::services::TrafficUnit;
use clew_coordinator::MissingSources;
use clew_model::UnixNanos;
use clew_model::otlp::view::kind;
use clew_model::semconv::ENVIRONMENT_ATTRIBUTES;
use clew_rollup::{
    CallSide, ConnectionType, Dimensions, FamilySet, MINUTE_NANOS, Minute, OVERFLOW_NAME,
    RollupSelection, RollupSeries, SeriesFamily, SeriesStats, ServiceSet,
};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};

use super::traffic::{RangePart, RangeTraffic, RequestCounts};
use crate::TenantReader;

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
        match i32::from(span_kind) {
            kind::SERVER | kind::CONSUMER => &mut self.requests,
            _ => &mut self.other_spans,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CallKey {
    pub(super) client: Arc<str>,
    pub(super) server: Arc<str>,
    pub(super) connection: ConnectionType,
}

#[derive(Debug, Default)]
pub(super) struct CallTraffic {
    /// It has durations only if the server may be a peer, which has no spans to be judged by.
    pub(super) at_client: RangeTraffic,
    pub(super) at_server: RequestCounts,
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
    /// The only environment whose services count.
    environment: Option<String>,
    pub(super) environments: BTreeSet<Arc<str>>,
    pub(super) services: BTreeMap<Arc<str>, SpanTraffic>,
    pub(super) operations: BTreeMap<Arc<str>, SpanTraffic>,
    pub(super) calls: BTreeMap<CallKey, CallTraffic>,
    pub(super) consumed: Vec<ConsumedMessages>,
    /// How long messages waited, by their consumer.
    pub(super) waits: BTreeMap<Arc<str>, RangeTraffic>,
    pub(super) missing: MissingSources,
    reservation: MemoryReservation,
}

/// Selects the sums of a family with their histograms, without names of operations.
pub(super) fn select(family: SeriesFamily, service: Option<&str>) -> RollupSelection {
    RollupSelection {
        step: RollupSelection::WHOLE_RANGE,
        families: FamilySet::from_slice(&[family]),
        services: service.map_or(ServiceSet::All, |name| ServiceSet::Named(vec![name.into()])),
        names: false,
        weights: true,
        ..RollupSelection::ALL
    }
}

pub(super) fn start_of(minute: Minute) -> UnixNanos {
    UnixNanos(u64::from(minute).saturating_mul(MINUTE_NANOS))
}

/// How many seconds of some minutes have passed. Rates are per this time.
pub(super) fn elapsed_seconds(minutes: &Range<Minute>, now: UnixNanos) -> f64 {
    let (start, end) = (start_of(minutes.start), start_of(minutes.end));
    let end = if now > start { end.min(now) } else { end };
    (end.0.saturating_sub(start.0) as f64 / 1e9).max(1.0)
}

impl TrafficTotals {
    pub(super) fn new(minutes: Range<Minute>, environment: Option<String>) -> TrafficTotals {
        TrafficTotals {
            minutes,
            environment,
            environments: BTreeSet::new(),
            services: BTreeMap::new(),
            operations: BTreeMap::new(),
            calls: BTreeMap::new(),
            consumed: Vec::new(),
            waits: BTreeMap::new(),
            missing: MissingSources::default(),
            reservation: memory_budget::new_reservation(),
        }
    }

    /// Adds the selected series. Without histograms there is nothing to compare, so the range is
    /// read as one part.
    pub(super) async fn read(
        mut self,
        reader: TenantReader<'_>,
        selection: RollupSelection,
    ) -> Result<TrafficTotals, ServiceError> {
        let parts = match selection.histograms == FamilySet::NONE {
            true => vec![(RangePart::ThirdQuarter, self.minutes.clone())],
            false => RangePart::split(&self.minutes),
        };
        for (part, minutes) in parts {
            let mut pending = vec![RollupSelection { minutes, ..selection.clone() }];
            while let Some((selection, read)) = Box::pin(reader.next_rollups(&mut pending)).await? {
                self.missing.merge(read.missing);
                let add = move || {
                    // The closure owns the reservation of the rollup, too.
                    let rollups = read.value;
                    let cells = rollups.rollup.minutes().flat_map(|(_, cells)| cells);
                    for (series, stats) in cells.filter(|(_, stats)| stats.count > 0) {
                        self.add(&selection, part, series, stats);
                    }
                    self
                };
                self = reader.compute(add).await?;
                self.reservation.set(self.bytes() as u64).await?;
            }
        }
        Ok(self)
    }

    /// Adds all calls, or those from and to a name.
    pub(super) async fn read_calls(
        self,
        reader: TenantReader<'_>,
        name: Option<&str>,
        histograms: FamilySet,
    ) -> Result<TrafficTotals, ServiceError> {
        let calls = RollupSelection { histograms, ..select(SeriesFamily::Calls, name) };
        let mut totals = self.read(reader, calls.clone()).await?;
        let Some(name) = name else { return Ok(totals) };
        // Its calls to itself are among the incoming ones, too.
        totals.calls.retain(|call, _| *call.server != *name);
        totals.consumed.clear();
        totals.waits.clear();
        let servers = calls.services.clone();
        totals.read(reader, RollupSelection { services: ServiceSet::All, servers, ..calls }).await
    }

    fn add(
        &mut self,
        selection: &RollupSelection,
        part: RangePart,
        series: &RollupSeries,
        stats: &SeriesStats,
    ) {
        match series {
            RollupSeries::Operation { service, name, kind, detail, .. } => {
                if !self.admit_environment(&detail.dimensions) {
                    return;
                }
                let weight = self.weight(&detail.dimensions);
                let service = self.services.entry(Arc::clone(&service.name)).or_default();
                service.of_kind(*kind).part_mut(part).add(stats, weight);
                if selection.names {
                    let operation = self.operations.entry(Arc::clone(name)).or_default();
                    operation.of_kind(*kind).part_mut(part).add(stats, weight);
                }
            }
            RollupSeries::Call { client, server, connection, side, detail }
                if *server.name != *OVERFLOW_NAME =>
            {
                let weight = self.weight(&detail.dimensions);
                let counts = RequestCounts::new(stats, weight);
                let (client, server) = (Arc::clone(&client.name), Arc::clone(&server.name));
                let key = CallKey { client, server, connection: *connection };
                match side {
                    CallSide::Queue => {
                        self.waits.entry(key.server).or_default().part_mut(part).add(stats, weight)
                    }
                    CallSide::Client => {
                        let traffic = self.calls.entry(key).or_default().at_client.part_mut(part);
                        match connection {
                            ConnectionType::Direct => traffic.counts.add(&counts),
                            _ => traffic.add(stats, weight),
                        }
                    }
                    CallSide::Server => {
                        self.calls.entry(key).or_default().at_server.add(&counts);
                        if *connection == ConnectionType::Messaging {
                            self.consumed.push(ConsumedMessages {
                                series: series.clone(),
                                part,
                                counts,
                            });
                        }
                    }
                }
            }
            _ => self.report_overflow("services and calls", "the rarest are left out"),
        }
    }

    /// Records the environment of a series, and returns whether the series counts.
    fn admit_environment(&mut self, dimensions: &Dimensions) -> bool {
        let environment = dimensions.label_value(ENVIRONMENT_ATTRIBUTES[0]);
        self.environments.extend(environment.clone().filter(|name| !name.is_empty()));
        match (&self.environment, environment) {
            (None, _) => true,
            (Some(wanted), Some(name)) => **wanted == *name,
            (Some(_), None) => {
                self.report_overflow("environments", "spans without a known one are left out");
                false
            }
        }
    }

    fn weight(&mut self, dimensions: &Dimensions) -> f64 {
        dimensions.weight().unwrap_or_else(|| {
            self.report_overflow("sampling weights", "some spans count only once");
            1.0
        })
    }

    fn report_overflow(&mut self, what: &str, effect: &str) {
        if !self.missing.contains(what) {
            let why = format!("the span metrics do not have all of them, so {effect}");
            self.missing.add("overflow", what.to_owned(), why);
        }
    }

    fn bytes(&self) -> usize {
        let spans = self.services.iter().chain(&self.operations);
        let spans =
            spans.map(|(name, of)| name.len() + of.requests.bytes() + of.other_spans.bytes());
        let calls = self.calls.iter().map(|(call, of)| {
            size_of::<(CallKey, RequestCounts)>() + call.server.len() + of.at_client.bytes()
        });
        let waits = self.waits.values().map(RangeTraffic::bytes);
        spans.chain(calls).chain(waits).sum::<usize>() + size_of_val(self.consumed.as_slice())
    }
}

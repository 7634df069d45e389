//! The figures of services, databases, queues and hosts over time, from rollups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_api::PartialNotice;
use clew_api::services::{ConsumerLag, NodeHistory, NodeKind, ServiceHistoryResponse};
use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::changes::is_entry_kind;
use clew_model::time::DAY_MINUTES;
use clew_rollup::SeriesFamily::{Calls, Operations, Requests};
use clew_rollup::{
    CallSide, ConnectionType, Minute, RollupSelection, RollupSeries, SHORT_STEP_MINUTES,
    SeriesStats, ServiceIdentity, ServiceScope, ServiceSet,
};
use clew_runtime::{ServiceError, memory_budget};

use super::directory::{node_id, read_counts};
use super::queues::millis;
use super::totals::{select, weight_of};
use super::traffic::{PeriodTraffic, RequestCounts};
use crate::TenantReader;
use crate::expiry::StoredRange;

/// The lengths of steps in minutes. Rollups have sums of hours and days, so longer ones are whole days.
const STEP_MINUTES: [u32; 11] = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720];

/// What a step of a node or a consumer takes in the response.
const RESPONSE_STEP_BYTES: usize = 128;

#[derive(Debug, Clone)]
pub struct ServiceHistoryRequest {
    pub minutes: Range<Minute>,
    pub scope: ServiceScope,
    pub kind: NodeKind,
    /// Empty for all services.
    pub names: Vec<Arc<str>>,
    pub steps_max: usize,
}

/// Traffic by the number of its step.
type StepTraffic = BTreeMap<usize, PeriodTraffic>;

#[derive(Debug, Default)]
struct NodeSteps {
    requests: StepTraffic,
    /// What counts without requests: the other spans of a service, or the consumed messages of a queue.
    fallback: StepTraffic,
    consumers: BTreeMap<ServiceIdentity, ConsumerWaits>,
}

#[derive(Debug, Default)]
struct ConsumerWaits {
    steps: BTreeMap<usize, RequestCounts>,
    is_sampled: bool,
}

struct HistoryBuilder {
    request: ServiceHistoryRequest,
    step: u32,
    nodes: BTreeMap<ServiceIdentity, NodeSteps>,
    /// The number of messages in a series and a step whose producers are in other traces.
    linked: Vec<(RollupSeries, usize, f64)>,
    missing: MissingSources,
}

/// The figures of some nodes in each step.
///
/// # Errors
/// If a limit is exceeded, or if nothing can be read.
pub async fn service_history(
    reader: TenantReader<'_>,
    request: ServiceHistoryRequest,
) -> Result<PartialResult<ServiceHistoryResponse>, ServiceError> {
    let stored = reader.stored_range(&request.minutes).await?;
    let has_many_spans = reader.has_many_spans(&stored.minutes).await?;
    let mut history = HistoryBuilder::new(request, stored, has_many_spans);
    let mut reservation = memory_budget::new_reservation();
    for selection in history.selections() {
        let read = reader.rollups(&selection).await?;
        let add = move || {
            // The closure owns the reservation of the rollup, too.
            let PartialResult { value: rollups, missing } = read;
            history.missing.merge(missing);
            for (minute, cells) in rollups.rollup.minutes() {
                for (series, stats) in cells.filter(|(_, stats)| stats.count > 0) {
                    history.add(minute, series, stats, selection.servers != ServiceSet::All);
                }
            }
            history
        };
        history = reader.compute(add).await?;
        reservation.set(history.bytes() as u64).await?;
    }
    if history.request.kind == NodeKind::Queue {
        Box::pin(history.add_linked_waits(reader)).await?;
        if read_counts(reader, history.request.minutes.clone(), &[Requests])
            .await?
            .has_earlier_rules
        {
            let why = "their span metrics were stored without the name of the queue";
            history.missing.add("cut", "earlier messages".to_owned(), why);
        }
    }
    let now = reader.now().as_seconds();
    reader.compute(move || history.finish(now)).await
}

impl HistoryBuilder {
    fn new(
        request: ServiceHistoryRequest,
        stored: StoredRange,
        has_many_spans: bool,
    ) -> HistoryBuilder {
        let resolution = stored.resolution();
        let request = ServiceHistoryRequest { minutes: stored.minutes, ..request };
        // Widening has added up to a minute.
        let length = request.minutes.len().saturating_sub(1);
        let least = u32::try_from(length.div_ceil(request.steps_max)).unwrap_or(DAY_MINUTES);
        // Stored sums have no steps between one and five minutes, so these cost as much as minutes.
        let least = if has_many_spans && least > 1 { least.max(SHORT_STEP_MINUTES) } else { least };
        let step = STEP_MINUTES
            .into_iter()
            .find(|step| *step >= least.max(resolution))
            .unwrap_or_else(|| least.next_multiple_of(DAY_MINUTES));
        HistoryBuilder {
            request,
            step,
            nodes: BTreeMap::new(),
            linked: Vec::new(),
            missing: stored.missing,
        }
    }

    fn selections(&self) -> Vec<RollupSelection> {
        let ServiceHistoryRequest { minutes, scope, kind, names, .. } = &self.request;
        let family = if *kind == NodeKind::Service { Operations } else { Calls };
        let all = RollupSelection {
            minutes: minutes.clone(),
            step: self.step,
            ..select(&[family], None)
        }
        .in_scope(scope);
        let own = RollupSelection { services: ServiceSet::Named(names.clone()), ..all.clone() };
        let incoming = RollupSelection { servers: own.services.clone(), ..all.clone() };
        match kind {
            NodeKind::Service if names.is_empty() => vec![all],
            NodeKind::Service => vec![own],
            NodeKind::Database | NodeKind::Host => vec![incoming],
            NodeKind::Queue => vec![incoming, own],
        }
    }

    /// The minutes of each step.
    fn steps(&self) -> Vec<Range<Minute>> {
        let Range { start, end } = self.request.minutes;
        let firsts = (start - start % self.step..end).step_by(self.step as usize);
        firsts.map(|first| first.max(start)..first.saturating_add(self.step).min(end)).collect()
    }

    fn add(
        &mut self,
        minute: Minute,
        series: &RollupSeries,
        stats: &SeriesStats,
        is_incoming: bool,
    ) {
        let Some(weight) = weight_of(series, &mut self.missing) else { return };
        let at =
            (minute / self.step).saturating_sub(self.request.minutes.start / self.step) as usize;
        let (node, is_counted_first) = match series {
            RollupSeries::Operation { service, kind, .. } => (service, is_entry_kind(*kind)),
            RollupSeries::Call { client, server, connection, side, .. } => {
                let (peer, service) = if is_incoming { (server, client) } else { (client, server) };
                let counts = RequestCounts::new(stats, weight);
                match (self.request.kind, connection, side, is_incoming) {
                    _ if !self.request.scope.contains(service) => return,
                    (NodeKind::Database, ConnectionType::Database, CallSide::Client, _)
                    | (NodeKind::Host, ConnectionType::Virtual, CallSide::Client, _)
                    | (NodeKind::Queue, _, CallSide::Sent, true) => (peer, true),
                    (_, _, CallSide::Consumed, false) => (peer, false),
                    (_, _, CallSide::Waited, false) => {
                        return self
                            .waits_mut(peer, service)
                            .steps
                            .entry(at)
                            .or_default()
                            .add(&counts);
                    }
                    (_, ConnectionType::Messaging, CallSide::Server, false) => {
                        return self.linked.push((series.clone(), at, counts.requests));
                    }
                    _ => return,
                }
            }
            _ => return,
        };
        let node = self.nodes.entry(node.clone()).or_default();
        let steps = if is_counted_first { &mut node.requests } else { &mut node.fallback };
        steps.entry(at).or_default().add(stats, weight);
    }

    fn waits_mut(
        &mut self,
        queue: &ServiceIdentity,
        consumer: &ServiceIdentity,
    ) -> &mut ConsumerWaits {
        self.nodes.entry(queue.clone()).or_default().consumers.entry(consumer.clone()).or_default()
    }

    /// Estimates the waits that rollups cannot know from a sample.
    async fn add_linked_waits(&mut self, reader: TenantReader<'_>) -> Result<(), ServiceError> {
        let linked = std::mem::take(&mut self.linked);
        let consumers =
            BTreeSet::from_iter(linked.iter().filter_map(|(series, ..)| match series {
                RollupSeries::Call { server, .. } => Some(Arc::clone(&server.name)),
                _ => None,
            }));
        if consumers.is_empty() {
            return Ok(());
        }
        let consumers = ServiceSet::Named(Vec::from_iter(consumers));
        let (sample, steps) =
            (reader.queue_waits(&consumers, millis(&self.request.minutes)).await?, self.steps());
        for (series, at, messages) in linked {
            if let RollupSeries::Call { client, server, .. } = &series
                && let Some(sampled) =
                    steps.get(at).and_then(|minutes| sample.waits(&series, &millis(minutes)))
            {
                let waits = self.waits_mut(client, server);
                waits.is_sampled = true;
                waits
                    .steps
                    .entry(at)
                    .or_default()
                    .add(&RequestCounts::new(&sampled, messages / sampled.count as f64));
            }
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        let series_bytes = self.steps().len() * RESPONSE_STEP_BYTES;
        let nodes = self.nodes.values().map(|node| {
            let steps = node.requests.values().chain(node.fallback.values());
            steps.map(PeriodTraffic::bytes).sum::<usize>()
                + (1 + node.consumers.len()) * series_bytes
        });
        nodes.sum::<usize>() + size_of_val(self.linked.as_slice())
    }

    /// `now` is in Unix seconds. The steps end there, unless all are later.
    fn finish(self, now: u64) -> PartialResult<ServiceHistoryResponse> {
        let start = u64::from(self.request.minutes.start) * 60;
        let limit = if now >= start { now + 1 } else { u64::MAX };
        let mut times = vec![start];
        times.extend(self.steps().iter().map(|minutes| (u64::from(minutes.end) * 60).min(limit)));
        times.dedup();
        let (count, none, mut estimated) = (times.len() - 1, PeriodTraffic::default(), false);
        let nodes = Vec::from_iter(self.nodes.iter().map(|(identity, node)| {
            let counted = if node.requests.is_empty() { &node.fallback } else { &node.requests };
            let steps = Vec::from_iter((0..count).map(|at| counted.get(&at).unwrap_or(&none)));
            estimated |= steps.iter().any(|step| step.counts.is_estimated());
            NodeHistory {
                id: node_id(self.request.kind, identity),
                requests: steps.iter().map(|step| step.counts.requests).collect(),
                failures: steps.iter().map(|step| step.counts.failures).collect(),
                p50_ms: steps.iter().map(|step| step.quantile_ms(0.5)).collect(),
                p99_ms: steps.iter().map(|step| step.quantile_ms(0.99)).collect(),
                consumers: list_consumers(&node.consumers, count),
            }
        }));
        let partial = PartialNotice::new(self.missing.message());
        PartialResult {
            value: ServiceHistoryResponse { times, nodes, estimated, partial },
            missing: self.missing,
        }
    }
}

fn list_consumers(
    consumers: &BTreeMap<ServiceIdentity, ConsumerWaits>,
    steps: usize,
) -> Vec<ConsumerLag> {
    let mut lags = Vec::from_iter(consumers.iter().map(|(consumer, waits)| {
        let mut whole = RequestCounts::default();
        waits.steps.values().for_each(|step| whole.add(step));
        let lag = ConsumerLag {
            id: node_id(NodeKind::Service, consumer),
            mean_ms: whole.figures().mean_ms,
            series_ms: (0..steps).map(|at| waits.steps.get(&at)?.figures().mean_ms).collect(),
            sampled: waits.is_sampled,
        };
        (whole.requests, lag)
    }));
    lags.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    lags.into_iter().map(|(_, lag)| lag).collect()
}

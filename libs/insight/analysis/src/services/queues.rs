//! The messages of queues, and what only spans know about them. Earlier counting rules lack the queue
//! between a producer and a consumer in one trace. If these are in two, rollups lack the wait.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use clew_api::services::NodeKind;
use clew_coordinator::{MissingSources, PartialResult, QueryConfig};
use clew_rollup::{Minute, RollupSeries, ServiceIdentity, ServiceScope, ServiceSet, truncate_text};
use clew_runtime::ServiceError;
use clew_traceql::Static;
use clew_traceql::conditions::{SERVICE_FIELD, all_of, any_of};
use futures::future::try_join_all;

use super::directory::{EdgeEnds, node_id};
use super::filters::{CONSUMER_SPANS, PeerFilters, QueueNameSource, in_any_service, sending_spans};
use super::totals::{ConsumedMessages, TrafficTotals};
use super::traffic::{PeriodTraffic, RangePart, RequestCounts};
use crate::TenantReader;
use crate::minutes::to_nanos;
use crate::requests::instant_query;
use crate::span_counts::label;

/// More queues between two services are taken to be temporary ones.
const QUEUES_PER_PAIR_MAX: usize = 10;

/// Messages by service and queue.
type MessageCounts = BTreeMap<ServiceIdentity, BTreeMap<ServiceIdentity, PeriodTraffic>>;

type QueueEdge<'a> = (EdgeEnds, &'a PeriodTraffic);

#[derive(Debug, Default)]
pub(super) struct QueueTraffic {
    sent: MessageCounts,
    consumed: MessageCounts,
}

impl QueueTraffic {
    pub(super) fn from_rollups(totals: &TrafficTotals) -> QueueTraffic {
        let mut queues = QueueTraffic::default();
        for (call, traffic) in &totals.calls {
            for (side, service, queue, messages) in [
                (&mut queues.sent, &call.client, &call.server, &traffic.sent),
                (&mut queues.consumed, &call.server, &call.client, &traffic.consumed),
            ] {
                if let Some(messages) = messages {
                    side.entry(service.clone())
                        .or_default()
                        .insert(queue.clone(), messages.whole());
                }
            }
        }
        queues
    }

    fn sent_edge(
        &self,
        service: &ServiceIdentity,
        queue: &ServiceIdentity,
    ) -> Option<QueueEdge<'_>> {
        let traffic = self.sent.get(service)?.get(queue)?;
        Some(((node_id(NodeKind::Service, service), node_id(NodeKind::Queue, queue)), traffic))
    }

    fn consumed_edge(
        &self,
        queue: &ServiceIdentity,
        service: &ServiceIdentity,
    ) -> Option<QueueEdge<'_>> {
        let traffic = self.consumed.get(service)?.get(queue)?;
        Some(((node_id(NodeKind::Queue, queue), node_id(NodeKind::Service, service)), traffic))
    }

    /// The edges to and from the queues with some names.
    pub(super) fn edges_of(&self, is_selected: impl Fn(&str) -> bool) -> Vec<QueueEdge<'_>> {
        let mut edges = Vec::new();
        for (service, queues) in &self.sent {
            let queues = queues.keys().filter(|queue| is_selected(&queue.name));
            edges.extend(queues.filter_map(|queue| self.sent_edge(service, queue)));
        }
        for (service, queues) in &self.consumed {
            let queues = queues.keys().filter(|queue| is_selected(&queue.name));
            edges.extend(queues.filter_map(|queue| self.consumed_edge(queue, service)));
        }
        edges
    }

    /// The edges that the messages from `client` to `server` in rollups stand for.
    pub(super) fn edges_between(
        &self,
        client: &ServiceIdentity,
        server: &ServiceIdentity,
    ) -> Vec<QueueEdge<'_>> {
        let queues = self.sent.get(client).into_iter().flat_map(BTreeMap::keys);
        let shared = queues.filter_map(|queue| {
            Some([self.consumed_edge(queue, server)?, self.sent_edge(client, queue)?])
        });
        let mut shared = Vec::from_iter(shared.take(QUEUES_PER_PAIR_MAX + 1));
        if shared.len() > QUEUES_PER_PAIR_MAX {
            shared.clear();
        }
        // Either end may be a queue, even if it has the name of a service.
        let ends = [self.sent_edge(client, server), self.consumed_edge(client, server)];
        ends.into_iter().flatten().chain(shared.into_iter().flatten()).collect()
    }
}

/// The spans of a service that send to a queue or consume from it, with one outcome.
#[derive(Debug)]
struct MessageGroup {
    service: String,
    queue: String,
    is_consumed: bool,
    has_failed: bool,
}

/// Counts messages with TraceQL metrics.
pub(super) struct MessageCounter<'a> {
    pub(super) reader: TenantReader<'a>,
    pub(super) limits: &'a QueryConfig,
    pub(super) minutes: Range<Minute>,
}

impl MessageCounter<'_> {
    /// Adds the messages of some services, and those of a queue, within one namespace and environment.
    /// A query cannot group by these, too.
    pub(super) async fn count(
        &self,
        scope: &ServiceScope,
        services: &BTreeSet<&str>,
        queue: Option<&str>,
        traffic: &mut QueueTraffic,
    ) -> Result<MissingSources, ServiceError> {
        let [namespace, environment] = [&scope.namespace, &scope.environment]
            .map(|label| label.as_deref().unwrap_or_default());
        let filters = PeerFilters(self.reader.rollup_options());
        let mut sources =
            if services.is_empty() { Vec::new() } else { filters.queue_name_sources() };
        for (condition, _) in &mut sources {
            let listed = in_any_service(services.iter().copied());
            let other_queues = queue.map(|name| format!("!({})", filters.queue(name)));
            *condition =
                all_of([Some(condition.clone()), listed, other_queues].into_iter().flatten());
        }
        sources.extend(
            queue.map(|name| (filters.queue(name), QueueNameSource::Constant(name.to_owned()))),
        );
        for (condition, _) in &mut sources {
            *condition = all_of([condition.clone()].into_iter().chain(scope.condition()));
        }
        let reads = Vec::from_iter(
            sources.iter().map(|(condition, source)| self.count_groups(condition, source)),
        );
        let mut missing = MissingSources::default();
        for read in try_join_all(reads).await? {
            missing.merge(read.missing);
            for (group, counts) in read.value {
                let side =
                    if group.is_consumed { &mut traffic.consumed } else { &mut traffic.sent };
                let queues = side
                    .entry(ServiceIdentity::new(group.service, namespace, environment))
                    .or_default();
                queues
                    .entry(ServiceIdentity::new(group.queue, "", environment))
                    .or_default()
                    .counts
                    .add(&counts);
            }
        }
        Ok(missing)
    }

    async fn count_groups(
        &self,
        condition: &str,
        source: &QueueNameSource,
    ) -> Result<PartialResult<Vec<(MessageGroup, RequestCounts)>>, ServiceError> {
        let (mut value, mut missing) = (Vec::new(), MissingSources::default());
        for (group, requests) in
            self.query(condition, "count_over_time()", source, &mut missing).await?
        {
            let failures = if group.has_failed { requests } else { 0.0 };
            let (spans, failed_spans) = (requests, failures);
            let counts =
                RequestCounts { requests, failures, spans, failed_spans, ..Default::default() };
            value.push((group, counts));
        }
        if !value.is_empty() {
            for (group, seconds) in
                self.query(condition, "sum_over_time(duration)", source, &mut missing).await?
            {
                value.push((group, RequestCounts { nanos: seconds * 1e9, ..Default::default() }));
            }
        }
        Ok(PartialResult { value, missing })
    }

    async fn query(
        &self,
        condition: &str,
        function: &str,
        source: &QueueNameSource,
        missing: &mut MissingSources,
    ) -> Result<Vec<(MessageGroup, f64)>, ServiceError> {
        let mut by = vec!["kind", "status", SERVICE_FIELD];
        if let QueueNameSource::Field(field) = source {
            by.push(field);
        }
        let kinds = any_of([CONSUMER_SPANS.to_owned(), sending_spans()]);
        let query = format!("{{ {condition} && {kinds} }} | {function} by ({})", by.join(", "));
        let [start, end] = [self.minutes.start, self.minutes.end].map(to_nanos);
        let parameters = instant_query(&query, start, end.saturating_sub(1));
        let request = parameters.check(self.limits, self.reader.now())?;
        let found = self.reader.metrics(&request).await?;
        missing.merge(found.missing);
        let groups = found.value.series.iter().filter_map(|series| {
            let label = |field: &str| match label(series, field) {
                Some(Static::String(text)) => truncate_text(text).to_owned(),
                other => other.map(Static::to_string).unwrap_or_default(),
            };
            let group = MessageGroup {
                service: label(SERVICE_FIELD),
                queue: match source {
                    QueueNameSource::Field(field) => label(field),
                    QueueNameSource::Constant(name) => name.clone(),
                },
                is_consumed: label("kind") == "consumer",
                has_failed: label("status") == "error",
            };
            Some((group, series.values.first().copied().filter(|value| *value > 0.0)?))
        });
        Ok(groups.collect())
    }
}

pub(super) fn millis(minutes: &Range<Minute>) -> Range<i64> {
    i64::from(minutes.start) * 60_000..i64::from(minutes.end) * 60_000
}

/// Adds the waits of messages whose consumers link to producers in other traces, from a sample.
pub(super) async fn add_linked_waits(
    reader: TenantReader<'_>,
    consumers: &ServiceSet,
    totals: &mut TrafficTotals,
) -> Result<(), ServiceError> {
    // A sample of all the queues of a large system would say next to nothing about each.
    if totals.consumed.is_empty()
        || *consumers == ServiceSet::All && reader.has_many_spans(&totals.minutes).await?
    {
        return Ok(());
    }
    let sample = reader.queue_waits(consumers, millis(&totals.minutes)).await?;
    for (part, minutes) in RangePart::split(&totals.minutes) {
        for ConsumedMessages { series, counts, .. } in
            totals.consumed.iter().filter(|each| each.part == part)
        {
            if let RollupSeries::Call { server, .. } = series
                && let Some(waits) = sample.waits(series, &millis(&minutes))
            {
                totals
                    .waits
                    .entry(server.clone())
                    .or_default()
                    .part_mut(part)
                    .add_sample(&waits, counts);
            }
        }
    }
    Ok(())
}

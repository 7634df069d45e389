//! What only spans know about queues. If a producer and its consumer are in one trace, rollups have
//! a call from one to the other, without the queue. If they are in two, rollups lack the wait.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_api::services::{NodeKind, ServiceNodeId};
use clew_coordinator::request::metrics::MetricsParams;
use clew_coordinator::{MissingSources, PartialResult, QueryConfig};
use clew_rollup::{Minute, RollupSeries, ServiceSet, truncate_text};
use clew_runtime::ServiceError;
use clew_traceql::Static;
use clew_traceql::conditions::{SERVICE_FIELD, all_of, any_of};
use futures::future::try_join_all;

use super::filters::{CONSUMER_SPANS, PeerFilters, QueueNameSource, in_service, sending_spans};
use super::totals::{ConsumedMessages, TrafficTotals, start_of};
use super::traffic::{RangePart, RequestCounts};
use crate::TenantReader;

/// More queues between two services are taken to be temporary ones.
const QUEUES_PER_PAIR_MAX: usize = 10;

/// A longer list of services is left out of a query, where it only saves work.
const SERVICES_LISTED_MAX: usize = 30;

/// Messages by service and queue.
type MessageCounts = BTreeMap<String, BTreeMap<String, RequestCounts>>;

/// The start and the end of an edge.
pub(super) type EdgeEnds = (ServiceNodeId, ServiceNodeId);

#[derive(Debug, Default)]
pub(super) struct QueueTraffic {
    sent: MessageCounts,
    consumed: MessageCounts,
}

impl QueueTraffic {
    fn sent_edge(&self, service: &str, queue: &str) -> Option<(EdgeEnds, RequestCounts)> {
        let counts = *self.sent.get(service)?.get(queue)?;
        Some(((NodeKind::Service.named(service), NodeKind::Queue.named(queue)), counts))
    }

    fn consumed_edge(&self, queue: &str, service: &str) -> Option<(EdgeEnds, RequestCounts)> {
        let counts = *self.consumed.get(service)?.get(queue)?;
        Some(((NodeKind::Queue.named(queue), NodeKind::Service.named(service)), counts))
    }

    /// The edges to and from a queue.
    pub(super) fn edges_of(&self, queue: &str) -> Vec<(EdgeEnds, RequestCounts)> {
        let sent = self.sent.keys().filter_map(|service| self.sent_edge(service, queue));
        sent.chain(self.consumed.keys().filter_map(|service| self.consumed_edge(queue, service)))
            .collect()
    }

    /// The edges that the messages from `client` to `server` in rollups stand for.
    pub(super) fn edges_between(
        &self,
        client: &str,
        server: &str,
    ) -> Vec<(EdgeEnds, RequestCounts)> {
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
    /// The messages of some services, and those of a queue.
    pub(super) async fn count(
        &self,
        services: &BTreeSet<&str>,
        queue: Option<&str>,
    ) -> Result<PartialResult<QueueTraffic>, ServiceError> {
        let filters = PeerFilters(self.reader.rollup_options());
        let mut sources =
            if services.is_empty() { Vec::new() } else { filters.queue_name_sources() };
        for (condition, _) in &mut sources {
            let listed = (services.len() <= SERVICES_LISTED_MAX)
                .then(|| any_of(services.iter().map(|name| in_service(name))));
            let other_queues = queue.map(|name| format!("!({})", filters.queue(name)));
            *condition =
                all_of([Some(condition.clone()), listed, other_queues].into_iter().flatten());
        }
        sources.extend(
            queue.map(|name| (filters.queue(name), QueueNameSource::Constant(name.to_owned()))),
        );
        let reads = Vec::from_iter(
            sources.iter().map(|(condition, source)| self.count_groups(condition, source)),
        );
        let (mut traffic, mut missing) = (QueueTraffic::default(), MissingSources::default());
        for read in try_join_all(reads).await? {
            missing.merge(read.missing);
            for (group, counts) in read.value {
                let side =
                    if group.is_consumed { &mut traffic.consumed } else { &mut traffic.sent };
                side.entry(group.service).or_default().entry(group.queue).or_default().add(&counts);
            }
        }
        Ok(PartialResult { value: traffic, missing })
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
            value.push((
                group,
                RequestCounts {
                    requests,
                    failures,
                    nanos: 0.0,
                    spans: requests,
                    failed_spans: failures,
                },
            ));
        }
        if !value.is_empty() {
            for (group, seconds) in
                self.query(condition, "sum_over_time(duration)", source, &mut missing).await?
            {
                value.push((
                    group,
                    RequestCounts { nanos: seconds * 1e9, ..RequestCounts::default() },
                ));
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
        let parameters = MetricsParams {
            query: format!("{{ {condition} && {kinds} }} | {function} by ({})", by.join(", ")),
            start: Some(start_of(self.minutes.start).0),
            end: Some(start_of(self.minutes.end).0.saturating_sub(1)),
            instant: true,
            ..MetricsParams::default()
        };
        let request = parameters.check(self.limits, self.reader.now())?;
        let found = self.reader.metrics(&request).await?;
        missing.merge(found.missing);
        let groups = found.value.series.iter().filter_map(|series| {
            let label = |field: &str| {
                let label = series.labels.iter().find(|(name, _)| **name == *field);
                label.map_or_else(String::new, |(_, value)| match &value.0 {
                    Static::String(text) => truncate_text(text).to_owned(),
                    other => other.to_string(),
                })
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

/// Adds the waits of messages whose consumers link to producers in other traces, from a sample.
pub(super) async fn add_linked_waits(
    reader: TenantReader<'_>,
    consumers: &ServiceSet,
    totals: &mut TrafficTotals,
) -> Result<(), ServiceError> {
    if totals.consumed.is_empty() {
        return Ok(());
    }
    let millis = |minutes: &Range<Minute>| {
        i64::from(minutes.start) * 60_000..i64::from(minutes.end) * 60_000
    };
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
                    .entry(Arc::clone(&server.name))
                    .or_default()
                    .part_mut(part)
                    .add_sample(&waits, counts);
            }
        }
    }
    Ok(())
}

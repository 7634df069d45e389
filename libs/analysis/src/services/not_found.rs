//! Finds the edges that only seem to fail. A client span has the status error after any 4xx, although
//! an occasional 404 is an ordinary answer.
//!
//! Rollups have no status codes, so the indexes of spans count the 404s, by service. Those of an edge
//! are taken to be the least of three counts: the 404s that its client got, those that its server sent,
//! and its calls that failed only for the client. So a failure that the server reports always counts.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_api::services::{NodeKind, TrafficUnit};
use clew_coordinator::QueryConfig;
use clew_coordinator::request::metrics::MetricsParams;
use clew_model::semconv::{ENVIRONMENT_ATTRIBUTES, ErrorRole};
use clew_rollup::{Minute, SeriesFamily, ServiceIdentity, truncate_text};
use clew_runtime::ServiceError;
use clew_traceql::Static;
use clew_traceql::conditions::{NAMESPACE_FIELD, SERVICE_FIELD, any_of, equals};

use super::directory::{identity_of, read_counts};
use super::edges::TrafficGraph;
use super::filters::PeerFilters;
use super::health::has_many_failures;
use super::totals::start_of;
use crate::TenantReader;

/// With a larger share of 404s, a route has probably vanished.
const ORDINARY_SHARE_MAX: f64 = 0.5;

/// Each host takes a query.
const HOSTS_MAX: usize = 20;

const FAILED_CALLS: &str = "kind = client && status = error";

pub(super) struct NotFoundCounter<'a> {
    pub(super) reader: TenantReader<'a>,
    pub(super) limits: &'a QueryConfig,
    pub(super) minutes: Range<Minute>,
}

impl NotFoundCounter<'_> {
    /// Sets `not_found` of failing edges, and of their hosts. Spans that cannot be read stay failures.
    pub(super) async fn mark(&self, graph: &mut TrafficGraph) -> Result<(), ServiceError> {
        let mut failing = Vec::from_iter(graph.edges.iter_mut().filter(|((_, to), edge)| {
            matches!(to.kind, NodeKind::Service | NodeKind::Host)
                && edge.has_requests
                && has_many_failures(&edge.traffic.counts)
        }));
        if failing.is_empty() {
            return Ok(());
        }
        let received = self.count(FAILED_CALLS).await?;
        failing.retain(|((from, _), _)| received.contains_key(&identity_of(from)));
        if failing.is_empty() {
            return Ok(());
        }
        let sent = self.count("kind = server").await?;
        let gaps =
            Box::pin(read_counts(self.reader, self.minutes.clone(), &[SeriesFamily::Gaps])).await?;
        let mut only_for_client = BTreeMap::<_, f64>::new();
        for ((client, server, _), traffic) in gaps.peer_operations {
            *only_for_client.entry((client, server)).or_default() += traffic.counts().failures;
        }
        let (filters, mut by_host) = (PeerFilters(self.reader.rollup_options()), BTreeMap::new());
        for ((from, to), edge) in failing {
            let (client, server) = (identity_of(from), identity_of(to));
            let count = if to.kind == NodeKind::Host {
                if !by_host.contains_key(&to.name) && by_host.len() < HOSTS_MAX {
                    let calls =
                        format!("{FAILED_CALLS} && {}", filters.node(to, TrafficUnit::Calls));
                    by_host.insert(to.name.clone(), self.count(&calls).await?);
                }
                by_host.get(&to.name).map_or(0.0, |counts| count_of(counts, &client))
            } else {
                let at_both = count_of(&received, &client).min(count_of(&sent, &server));
                at_both.min(count_of(&only_for_client, &(client, server)))
            };
            if count <= edge.traffic.counts.requests * ORDINARY_SHARE_MAX {
                edge.not_found = count;
                if let Some(host) = graph.nodes.get_mut(to).filter(|_| to.kind == NodeKind::Host) {
                    host.not_found += count;
                }
            }
        }
        Ok(())
    }

    /// The spans with a 404 that meet a condition.
    async fn count(&self, condition: &str) -> Result<BTreeMap<ServiceIdentity, f64>, ServiceError> {
        let is_not_found = any_of(ErrorRole::HttpCode.attributes().flat_map(|name| {
            [format!("span.{name} = 404"), equals(&format!("span.{name}"), "404")]
        }));
        let environments = ENVIRONMENT_ATTRIBUTES.map(|name| format!("resource.{name}"));
        let by = format!("{SERVICE_FIELD}, {NAMESPACE_FIELD}, {}", environments.join(", "));
        let parameters = MetricsParams {
            query: format!("{{ {is_not_found} && {condition} }} | count_over_time() by ({by})"),
            start: Some(start_of(self.minutes.start).0),
            end: Some(start_of(self.minutes.end).0.saturating_sub(1)),
            instant: true,
            ..MetricsParams::default()
        };
        let request = parameters.check(self.limits, self.reader.now())?;
        let found = self.reader.metrics(&request).await?;
        let mut counts = BTreeMap::<_, f64>::new();
        for series in &found.value.series {
            let label = |field: &str| {
                let (_, value) = series.labels.iter().find(|(name, _)| **name == *field)?;
                let Static::String(text) = &value.0 else { return None };
                Some(truncate_text(text).to_owned())
            };
            let service = ServiceIdentity::new(
                label(SERVICE_FIELD).unwrap_or_default(),
                label(NAMESPACE_FIELD).unwrap_or_default(),
                environments.iter().find_map(|field| label(field)).unwrap_or_default(),
            );
            *counts.entry(service).or_default() +=
                series.values.first().map_or(0.0, |count| count.max(0.0));
        }
        Ok(counts)
    }
}

fn count_of<K: Ord>(counts: &BTreeMap<K, f64>, key: &K) -> f64 {
    counts.get(key).copied().unwrap_or(0.0)
}

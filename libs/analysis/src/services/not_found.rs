//! Finds the edges that only seem to fail, by the rule of [`clew_diagnose::not_found`].

use std::collections::BTreeMap;
use std::ops::Range;

use clew_api::services::{NodeKind, TrafficUnit};
use clew_coordinator::QueryConfig;
use clew_diagnose::not_found::ORDINARY_SHARE_MAX;
use clew_rollup::{Minute, SeriesFamily, ServiceIdentity};
use clew_runtime::ServiceError;

use super::directory::{identity_of, read_counts};
use super::edges::TrafficGraph;
use super::filters::PeerFilters;
use super::thresholds::has_many_failures;
use crate::TenantReader;
use crate::span_counts::{FAILED_CALLS, ServiceCountQuery, not_found_among};

/// Each host takes a query.
const HOSTS_MAX: usize = 20;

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
        let (condition, minutes) = (&not_found_among(condition), self.minutes.clone());
        let query = ServiceCountQuery {
            condition,
            minutes,
            may_estimate: true,
            ..ServiceCountQuery::default()
        };
        let counts = query.run(self.reader, self.limits).await?.into_iter();
        Ok(counts.map(|((service, _), steps)| (service, steps.iter().sum())).collect())
    }
}

fn count_of<K: Ord>(counts: &BTreeMap<K, f64>, key: &K) -> f64 {
    counts.get(key).copied().unwrap_or(0.0)
}

//! Counts from cached joins and from head sums stay right while traces continue (P2, P3), after a
//! deletion (D1), and while shards have no leader or blocks cannot be read (P3, P4).

use std::time::Duration;

use clew_bucket::simulated::StorageFaultRates;
use clew_wiring::Role;

use crate::actors::ClientActors;
use crate::actors::writer::FLUSHED;
use crate::cluster::SimCluster;
use crate::counts::{CountQuery, DASHBOARD_MAX_AGE};
use crate::ledger::{GroupIndex, SPANS_PER_TRACE, TraceIndex};

const TENANT: usize = 50;

/// Enough for every shard to have some that have not moved when shards were added.
const TRACES: usize = 24;

/// After this time, a flush is in a checkpoint.
const SUMMED: Duration = Duration::from_secs(8);

/// After this time, restarted nodes answer queries.
const RESTARTED: Duration = Duration::from_secs(8);

/// A dashboard gets head sums after a few refreshes.
const REFRESHES: usize = 4;
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// Enough for several updates and flushes.
const INCREMENT_STEPS: usize = 10;

pub(crate) const fn has_head_sums(seed: u64) -> bool {
    seed % 4 == 2
}

impl ClientActors {
    pub(crate) async fn check_head_sums(&self, cluster: &SimCluster) {
        let (traces, querier) = (self.new_traces(TENANT, TRACES), self.pick(&self.queriers));
        let group = self.ledger.trace_group(traces[0]);
        self.send_spans(TENANT, &traces, 0..1).await;
        self.flush_all(cluster).await;
        cluster.clock.sleep(SUMMED).await;
        // With their roots sent again, the traces are joined even for a count of spans.
        let few = &traces[..TRACES / 4];
        for (traces, spans) in [(&traces[..], 0..2), (few, 2..3), (&traces, 2..SPANS_PER_TRACE)] {
            self.send_spans(TENANT, traces, spans).await;
            self.check_count(group, CountQuery::Promql, querier).await;
        }
        cluster.clock.sleep(FLUSHED).await;
        self.refresh_dashboard(group).await;
        self.check_increments(group).await;
        self.delete_traces(TENANT, few).await;
        self.refresh_dashboard(group).await;
        self.check_without_ingesters(group, cluster).await;
        self.check_retries_without_bucket(group, cluster).await;
    }

    /// Traces continue between the updates of head sums, in the same head and across its flushes.
    async fn check_increments(&self, group: GroupIndex) {
        let traces = self.new_traces(TENANT, TRACES);
        // A flush splits each of those. These take only two steps, so some stay in one head.
        let short_traces = self.new_traces(TENANT, TRACES);
        for step in 0..INCREMENT_STEPS {
            // Each trace gets its spans in turn, and then a retry.
            let with_span = |(at, trace): (usize, &TraceIndex)| {
                let position = step.checked_sub(at % INCREMENT_STEPS / 2)?;
                (position <= SPANS_PER_TRACE).then_some((*trace, position % SPANS_PER_TRACE))
            };
            let with_short_span = |(at, trace): (usize, &TraceIndex)| {
                let position = step.checked_sub(at % (INCREMENT_STEPS - 1))?;
                (position < 2).then_some((*trace, position))
            };
            // In one request, because many new log entries make an update a full one.
            let mut spans = Vec::from_iter(traces.iter().enumerate().filter_map(with_span));
            spans.extend(short_traces.iter().enumerate().filter_map(with_short_span));
            self.send_span_refs(TENANT, spans).await;
            self.client.clock.sleep(2 * REFRESH_INTERVAL).await;
            // New spans may be missing, but none may count twice. A later full update would hide that.
            let querier = self.pick(&self.queriers);
            self.check_count_since(group, CountQuery::Dashboard, querier, Some(&[])).await;
        }
        self.client.clock.sleep(DASHBOARD_MAX_AGE).await;
        self.refresh_dashboard(group).await;
    }

    /// Retries are in heads, and their first copies in cached sums whose blocks cannot be read.
    async fn check_retries_without_bucket(&self, group: GroupIndex, cluster: &SimCluster) {
        let (traces, querier) = (self.new_traces(TENANT, TRACES), self.pick(&self.queriers));
        self.send_spans(TENANT, &traces, 0..SPANS_PER_TRACE).await;
        self.flush_all(cluster).await;
        cluster.clock.sleep(SUMMED).await;
        // A querier that has summed the blocks still has them in its cache.
        for node in Vec::from_iter(cluster.present_nodes().filter(|node| node.runs(Role::Querier)))
        {
            cluster.crash(node).await;
            cluster.start(node);
        }
        cluster.clock.sleep(RESTARTED).await;
        self.check_count(group, CountQuery::Promql, querier).await;
        self.send_spans(TENANT, &traces, 0..SPANS_PER_TRACE).await;
        let store = &cluster.env.store;
        store.set_fault_rates(StorageFaultRates { fails_before: 1_000, ..StorageFaultRates::NONE });
        self.check_count(group, CountQuery::Promql, querier).await;
        store.set_fault_rates(StorageFaultRates::NONE);
        self.check_group(group, cluster).await;
    }

    /// All spans of the tenant have to be older than a dashboard accepts.
    async fn refresh_dashboard(&self, group: GroupIndex) {
        for _ in 0..REFRESHES {
            self.check_count(group, CountQuery::Dashboard, self.pick(&self.queriers)).await;
            self.client.clock.sleep(REFRESH_INTERVAL).await;
        }
    }

    /// Spans are in heads that nobody can read, so a response has to say that it is incomplete.
    async fn check_without_ingesters(&self, group: GroupIndex, cluster: &SimCluster) {
        let ingesters = || cluster.present_nodes().filter(|node| node.runs(Role::Ingester));
        if ingesters().any(|node| node.runs(Role::Metastore)) {
            return;
        }
        // Head sums from before a deletion would be rejected for that, and not for their age.
        cluster.clock.sleep(DASHBOARD_MAX_AGE).await;
        self.send_spans(TENANT, &self.new_traces(TENANT, TRACES), 0..SPANS_PER_TRACE).await;
        for node in Vec::from_iter(ingesters()) {
            cluster.crash(node).await;
        }
        cluster.clock.sleep(DASHBOARD_MAX_AGE).await;
        self.refresh_dashboard(group).await;
        ingesters().for_each(|node| cluster.start(node));
        self.check_group(group, cluster).await;
    }
}

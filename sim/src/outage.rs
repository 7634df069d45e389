//! All nodes are down for longer than the trace horizon. Traces that continue across the outage
//! stay whole (P9), and spans that are sent again count once (P3).

use std::time::Duration;

use crate::actors::writer::FLUSHED;
use crate::actors::{ClientActors, QUERY_KINDS};
use crate::chaos::FaultInjector;
use crate::cluster::SimCluster;
use crate::counts::CountQuery;
use crate::layout::HORIZON;
use crate::ledger::{GroupIndex, SPANS_PER_TRACE};

/// The outage at the end of a run, which costs nothing because no node runs meanwhile.
const LONG_OUTAGE: Duration = Duration::from_secs(2 * 3_600);

/// The tenant that writes around it, and nowhere else.
const TENANT: usize = 7;

/// Traces in each of its three sets, which together fit into one group.
const TRACES: usize = 16;

/// How many times a client retries for a complete response, and the delay between attempts.
const ATTEMPTS: usize = 120;
const PAUSE: Duration = Duration::from_millis(500);

impl FaultInjector {
    /// An outage in the middle of other faults, while clients go on writing.
    pub(crate) async fn inject_outage(&self) {
        let duration = HORIZON + self.random_millis(6_000, 20_000);
        self.journal.record(format_args!("all nodes are down for {duration:?}"));
        self.cluster.power_cycle(duration).await;
    }
}

impl SimCluster {
    pub(crate) async fn power_cycle(&self, down_for: Duration) {
        for node in self.present_nodes() {
            self.crash(node).await;
        }
        self.clock.sleep(down_for).await;
        self.present_nodes().for_each(|node| self.start(node));
    }
}

impl ClientActors {
    /// Half of each trace is flushed before an outage. The rest, and a retry of one span, are in
    /// the log during the outage for some traces, and arrive after it for others. A third set is
    /// sent whole before it, and again when its filters are no longer recent.
    pub(crate) async fn check_long_outage(&self, cluster: &SimCluster) {
        let [replayed, queued, repeated] = std::array::from_fn(|_| self.new_traces(TENANT, TRACES));
        let group = self.ledger.trace_group(replayed[0]);
        self.send_spans(TENANT, &replayed, 2..SPANS_PER_TRACE).await;
        self.send_spans(TENANT, &queued, 2..SPANS_PER_TRACE).await;
        self.send_spans(TENANT, &repeated, 0..SPANS_PER_TRACE).await;
        cluster.clock.sleep(FLUSHED).await;
        self.send_spans(TENANT, &replayed, 0..3).await;
        cluster.power_cycle(LONG_OUTAGE).await;
        self.check_group(group, cluster).await;
        // The flush of the next spans comes late enough to drop the filters of the first ones.
        cluster.clock.sleep(HORIZON).await;
        for (traces, spans) in [(&queued, 0..3), (&repeated, 0..SPANS_PER_TRACE)] {
            self.send_spans(TENANT, traces, spans).await;
            self.check_group(group, cluster).await;
            cluster.clock.sleep(FLUSHED).await;
            self.check_group(group, cluster).await;
        }
    }

    /// Checks the searches and counts of a group, as soon as their responses are complete.
    pub(crate) async fn check_group(&self, group: GroupIndex, cluster: &SimCluster) {
        for _ in 0..ATTEMPTS {
            cluster.supervise().await;
            let querier = self.pick(&self.queriers);
            let mut is_complete = cluster.unhealthy_nodes().is_empty()
                && self.check_count(group, CountQuery::Promql, querier).await;
            for kind in 0..QUERY_KINDS {
                is_complete = is_complete && self.query_group(group, kind, querier).await;
            }
            if is_complete {
                return;
            }
            cluster.clock.sleep(PAUSE).await;
        }
        self.journal.violation("heal", format_args!("no complete response for group {group}"));
    }
}

//! All nodes are down for longer than the trace horizon. Traces that continue across the outage
//! stay whole (P9), and spans that are sent again count once (P3).

use std::time::Duration;

use crate::actors::writer::FLUSHED;
use crate::actors::{Actors, QUERIES};
use crate::chaos::FaultInjector;
use crate::cluster::SimCluster;
use crate::counts::CountQuery;
use crate::ledger::{GroupIndex, SPANS, TraceIndex};
use crate::node::SimNode;

/// The trace horizon of simulated clusters. Some second halves of traces arrive later.
pub(crate) const HORIZON: Duration = Duration::from_secs(30);

/// The outage at the end of a run, which costs nothing because nobody runs meanwhile.
const LONG_OUTAGE: Duration = Duration::from_secs(2 * 3_600);

/// The tenant that writes around it, and nowhere else.
const TENANT: usize = 7;

/// Traces in each of its three sets, which together fit into one group.
const TRACES: usize = 16;

/// How often a client asks until it has a complete response, and how long it waits in between.
const ATTEMPTS: usize = 120;
const PAUSE: Duration = Duration::from_millis(500);

impl FaultInjector {
    /// An outage in the middle of other faults, while clients go on writing.
    pub(crate) async fn outage(&self) {
        let duration = HORIZON + self.millis(6_000, 20_000);
        self.journal.record(format_args!("all nodes are down for {duration:?}"));
        self.cluster.power_cycle(duration).await;
    }
}

impl SimCluster {
    async fn power_cycle(&self, down_for: Duration) {
        let nodes: Vec<SimNode> = self.present().cloned().collect();
        for node in &nodes {
            self.crash(node).await;
        }
        self.clock.sleep(down_for).await;
        self.present().for_each(|node| self.start(node));
    }
}

impl Actors {
    /// Half of each trace is flushed before an outage. The rest, and a retry of one span, are in the
    /// log during the outage for some traces, and arrive after it for others. A third set is sent
    /// whole before it, and again when its filters are no longer recent.
    pub(crate) async fn check_long_outage(&self, cluster: &SimCluster) {
        let [replayed, queued, repeated]: [Vec<TraceIndex>; 3] =
            std::array::from_fn(|_| (0..TRACES).map(|_| self.new_trace(TENANT)).collect());
        let group = self.ledger.trace_group(replayed[0]);
        self.send_spans(TENANT, &replayed, 2..SPANS).await;
        self.send_spans(TENANT, &queued, 2..SPANS).await;
        self.send_spans(TENANT, &repeated, 0..SPANS).await;
        cluster.clock.sleep(FLUSHED).await;
        self.send_spans(TENANT, &replayed, 0..3).await;
        cluster.power_cycle(LONG_OUTAGE).await;
        self.check_group(group, cluster).await;
        // The flush of the next spans comes late enough to drop the filters of the first ones.
        cluster.clock.sleep(HORIZON).await;
        for (traces, spans) in [(&queued, 0..3), (&repeated, 0..SPANS)] {
            self.send_spans(TENANT, traces, spans).await;
            self.check_group(group, cluster).await;
            cluster.clock.sleep(FLUSHED).await;
            self.check_group(group, cluster).await;
        }
    }

    /// Checks the searches and counts of a group, as soon as their responses are complete.
    async fn check_group(&self, group: GroupIndex, cluster: &SimCluster) {
        for _ in 0..ATTEMPTS {
            cluster.supervise(true).await;
            let querier = self.pick(&self.queriers);
            let mut is_complete = cluster.present().all(|node| cluster.is_well(node))
                && self.count_one(group, CountQuery::Promql, querier).await;
            for kind in 0..QUERIES {
                is_complete = is_complete && self.query_group(group, kind, querier).await;
            }
            if is_complete {
                return;
            }
            cluster.clock.sleep(PAUSE).await;
        }
        self.journal.violation("heal", format_args!("no complete response after a long outage"));
    }
}

//! Flushes while traces arrive span by span (F1), while leaders fail (P2, P3, P9), and while queries
//! run (F2).
//!
//! A change of leader may split traces and restart queries, and also happens in a healthy cluster.
//! So F1 and F2 are only broken if several attempts fail, each with a tenant of its own.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use clew_wiring::Role;
use futures::future::join;

use crate::actors::{ClientActors, QUERY_KINDS};
use crate::cluster::SimCluster;
use crate::ledger::{SPANS_PER_TRACE, TraceIndex};

const STAGGERED_TENANTS: Range<usize> = 10..13;
const QUERYING_TENANTS: Range<usize> = 13..16;
const FAILOVER_TENANT: usize = 16;

/// The time between the spans of a trace.
const STEP: Duration = Duration::from_millis(500);

/// Without draining, the flushes of all shards would split three times as many.
const TRACES_PER_STEP: usize = 8;

/// After so many steps, the first segments drain; see `layout::settings`.
const STEPS_UNTIL_DRAIN: usize = 18;

/// After so many, they are flushed, and the next ones are not sealed yet.
const STEPS_UNTIL_FLUSH: usize = 26;

/// How often all shards are flushed while queries run, and the most queries that run meanwhile.
const FLUSHES: usize = 8;
const QUERIES_MAX: u64 = 100;

impl ClientActors {
    pub(crate) async fn check_busy_flushes(&self, cluster: &SimCluster) {
        self.check_staggered_arrival(cluster).await;
        self.check_constant_flushes(cluster).await;
        for steps in [STEPS_UNTIL_DRAIN, STEPS_UNTIL_FLUSH] {
            self.check_failover(cluster, steps).await;
        }
    }

    /// In each step, begins some traces and sends the next span of earlier ones, up to `spans`.
    async fn send_staggered(&self, tenant: usize, steps: usize, spans: usize) -> Vec<TraceIndex> {
        let (clock, mut traces) = (&self.client.clock, Vec::new());
        for _ in 0..steps {
            traces.extend(self.new_traces(tenant, TRACES_PER_STEP));
            let open = traces.rchunks(TRACES_PER_STEP).zip(0..spans);
            let due = open.flat_map(|(traces, span)| traces.iter().map(move |at| (*at, span)));
            join(self.send_span_refs(tenant, due.collect()), clock.sleep(STEP)).await;
        }
        traces
    }

    async fn check_staggered_arrival(&self, cluster: &SimCluster) {
        self.flush_all(cluster).await;
        let mut marks = 0;
        for tenant in STAGGERED_TENANTS {
            self.send_staggered(tenant, STEPS_UNTIL_FLUSH, SPANS_PER_TRACE).await;
            self.flush_all(cluster).await;
            marks = cluster.flushed_marks(tenant);
            if marks <= TRACES_PER_STEP as u64 {
                return;
            }
        }
        self.journal.violation("F1", format_args!("flushes have split {marks} staggered traces"));
    }

    /// All leaders fail after `steps`, just when every trace has got its last span.
    async fn check_failover(&self, cluster: &SimCluster, steps: usize) {
        self.flush_all(cluster).await;
        let last = SPANS_PER_TRACE - 1;
        let traces = self.send_staggered(FAILOVER_TENANT, steps, last).await;
        // The checks expect the spans of a trace in their order.
        let newest = &traces[traces.len() - (last - 1) * TRACES_PER_STEP..];
        self.send_spans(FAILOVER_TENANT, newest, 1..last).await;
        self.send_spans(FAILOVER_TENANT, &traces, last..SPANS_PER_TRACE).await;
        cluster.power_cycle(STEP).await;
        for group in traces.iter().map(|at| self.ledger.trace_group(*at)).collect::<BTreeSet<_>>() {
            self.check_group(group, cluster).await;
        }
    }

    async fn check_constant_flushes(&self, cluster: &SimCluster) {
        let restarts = || -> u64 {
            let queriers =
                cluster.nodes_with_role(Role::Querier).filter_map(|it| cluster.running(it));
            queriers.map(|running| running.count("clew_querier_restarts_total")).sum()
        };
        for tenant in QUERYING_TENANTS {
            let before = restarts();
            if self.query_during_flushes(cluster, tenant).await && restarts() == before {
                return;
            }
        }
        self.journal.violation("F2", format_args!("flushes restart queries, or make them partial"));
    }

    /// Returns whether all responses were complete.
    async fn query_during_flushes(&self, cluster: &SimCluster, tenant: usize) -> bool {
        let (traces, is_done) = (self.new_traces(tenant, TRACES_PER_STEP), Cell::new(false));
        let flush = async {
            for span in (0..SPANS_PER_TRACE).cycle().take(FLUSHES) {
                self.send_spans(tenant, &traces, span..span + 1).await;
                self.flush_all(cluster).await;
            }
            is_done.set(true);
        };
        let query = async {
            let (group, mut is_complete) = (self.ledger.trace_group(traces[0]), true);
            for number in (0..QUERIES_MAX).take_while(|_| !is_done.get()) {
                is_complete &=
                    self.query_group(group, number % QUERY_KINDS, self.pick(&self.queriers)).await;
            }
            is_complete
        };
        join(flush, query).await.1
    }
}

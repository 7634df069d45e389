//! Queries that grow, shrink and call other nodes, in random orders. Time stands still, so no timeout
//! ends a deadlock.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::atomic::AtomicBool;
use std::task::{Context, Poll, Wake, Waker};

use clew_model::UnixNanos;
use futures::future::{LocalBoxFuture, join_all};
use tokio::sync::oneshot;

use super::*;
use crate::Rng;
use crate::clock::ManualTime;

const LIMIT: u64 = 256 << 20;

struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

struct TestCluster {
    nodes: Vec<MemoryBudget>,
    rng: Rng,
    /// One reservation in this many is large.
    large_one_in: u64,
    tasks: RefCell<Vec<(LocalBoxFuture<'static, ()>, Arc<WakeFlag>)>>,
}

impl TestCluster {
    fn pick(&self, count: usize) -> usize {
        usize::try_from(self.rng.below(count as u64)).unwrap()
    }

    /// Starts a query on some node.
    fn call(self: &Rc<Self>, level: QueryLevel) -> oneshot::Receiver<()> {
        let (cluster, (done, response)) = (Rc::clone(self), oneshot::channel());
        let task = async move {
            let node = &cluster.nodes[cluster.pick(cluster.nodes.len())];
            let sent = node.run_with_account("a", level, None, cluster.query(node, level)).await;
            yield_once().await;
            drop(sent);
            let _ = done.send(());
        };
        self.tasks.borrow_mut().push((Box::pin(task), Arc::new(WakeFlag(true.into()))));
        response
    }

    async fn query(self: &Rc<Self>, node: &MemoryBudget, level: QueryLevel) -> MemoryReservation {
        let mut reservation = new_reservation();
        for _ in 0..3 {
            let is_large = self.rng.below(self.large_one_in) == 0;
            let most = if is_large { node.query_limit() } else { ledger::small_limit(LIMIT) };
            reservation.set(most >> self.rng.below(3)).await.unwrap();
            let lower = [QueryLevel::Leaf, QueryLevel::ShardGroup].into_iter();
            let called = lower.filter(|lower| *lower < level && self.rng.below(2) == 0);
            join_all(called.map(|lower| self.call(lower))).await;
            yield_once().await;
        }
        reservation
    }

    /// Polls one of the tasks that were woken. Returns `false` if there is none.
    fn step(&self) -> bool {
        let mut tasks = self.tasks.borrow_mut();
        let first = self.pick(tasks.len().max(1));
        let mut order = (first..tasks.len()).chain(0..first);
        let Some(at) = order.find(|at| tasks[*at].1.0.swap(false, Ordering::Relaxed)) else {
            return false;
        };
        let (mut task, flag) = tasks.swap_remove(at);
        drop(tasks);
        if task
            .as_mut()
            .poll(&mut Context::from_waker(&Waker::from(Arc::clone(&flag))))
            .is_pending()
        {
            self.tasks.borrow_mut().push((task, flag));
        }
        true
    }
}

async fn yield_once() {
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        context.waker().wake_by_ref();
        if std::mem::replace(&mut has_yielded, true) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

#[test]
fn no_schedule_ends_in_a_deadlock() {
    for seed in 0..150 {
        let (rng, clock) = (Rng::seeded(seed), ManualTime::at(UnixNanos(0)).clock());
        let node = |_| MemoryBudget::new(LIMIT, 4, &clock, &MetricsRegistry::new());
        // A crowd of small queries can fill a budget, too.
        let (roots, large_one_in) = if seed % 30 == 0 { (150, 20) } else { (8, 1 + seed % 3) };
        let nodes = (0..=rng.below(3)).map(node).collect();
        let cluster = Rc::new(TestCluster { nodes, rng, large_one_in, tasks: RefCell::default() });
        (0..roots).for_each(|_| drop(cluster.call(QueryLevel::Root)));
        while cluster.step() {
            // At worst, one query of each level exceeds a full budget.
            assert!(
                cluster
                    .nodes
                    .iter()
                    .all(|node| node.reserved_bytes() <= LIMIT + 3 * node.query_limit())
            );
        }
        assert_eq!(cluster.tasks.borrow().len(), 0, "queries are stuck with seed {seed}");
        assert!(cluster.nodes.iter().all(|node| node.reserved_bytes() == 0));
    }
}

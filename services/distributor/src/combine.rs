//! Combines concurrent requests of a tenant, so that the cost per span does not grow with the number
//! of shards.
//!
//! Much of the cost of a batch is fixed: its resources, a zstd frame, a log entry, and messages to
//! the followers. A request of a few hundred spans would become dozens of tiny batches. So small
//! requests wait for each other in a group, which becomes one batch per shard ([`TenantQueue`] says
//! for how long).

mod connections;
mod queue;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use clew_model::TenantId;
use clew_net::http_server::ConnectionId;
use parking_lot::Mutex;
use tokio::sync::Notify;

pub(crate) use self::queue::GROUP_BYTES_MAX;
use self::queue::{RequestSize, TenantQueue};
use crate::append::start_append;
use crate::context::IngestContext;
use crate::pending::PendingRequest;

/// Idle queues are not looked for in a smaller map.
const SWEEP_LEN_MIN: usize = 64;

/// The queues of the tenants that have sent recently.
#[derive(Default)]
pub(crate) struct RequestCombiner(Mutex<TenantQueues>);

#[derive(Default)]
struct TenantQueues {
    queues: HashMap<TenantId, Arc<SharedQueue>>,
    /// The number of queues at which idle ones are dropped.
    sweep_at: usize,
}

struct SharedQueue {
    queue: Mutex<TenantQueue<PendingRequest>>,
    /// Wakes the timer, since the group may be due at another time.
    changed: Notify,
}

impl RequestCombiner {
    fn find_queue(
        &self,
        tenant: &TenantId,
        linger_max: Duration,
        now: Duration,
    ) -> Arc<SharedQueue> {
        let mut all = self.0.lock();
        if let Some(shared) = all.queues.get(tenant) {
            return shared.clone();
        }
        if all.queues.len() >= all.sweep_at {
            all.queues.retain(|_, shared| !shared.queue.lock().is_idle(now));
            all.sweep_at = (2 * all.queues.len()).max(SWEEP_LEN_MIN);
        }
        let queue = Mutex::new(TenantQueue::new(linger_max));
        let shared = Arc::new(SharedQueue { queue, changed: Notify::new() });
        all.queues.insert(tenant.clone(), shared.clone());
        shared
    }
}

/// Counts a request as concurrent to others, until it is dropped.
pub(crate) struct ActiveRequest<'a> {
    ingest: &'a IngestContext,
    shared: Arc<SharedQueue>,
    connection: Option<ConnectionId>,
}

impl Drop for ActiveRequest<'_> {
    fn drop(&mut self) {
        let now = self.ingest.deps.clock.monotonic();
        self.shared.queue.lock().finish_request(self.connection, now);
        self.shared.changed.notify_one();
    }
}

impl IngestContext {
    /// Has the request appended, at once or with a group. The caller keeps the result until it has
    /// the outcomes. `deadline` is the client's.
    pub(crate) fn submit(
        self: &Arc<Self>,
        pending: PendingRequest,
        deadline: Option<Duration>,
    ) -> Option<ActiveRequest<'_>> {
        let parts = || pending.parts.iter().map(|pending| &pending.part);
        let size = RequestSize {
            shards: parts().map(|part| part.shard).collect(),
            spans: parts().map(|part| part.spans.len()).sum(),
            bytes: parts().map(|part| part.raw_bytes).sum(),
        };
        let (linger_max, now) = (self.config.linger_limit(), self.deps.clock.monotonic());
        if linger_max.is_zero() || size.is_large() {
            start_append(self, vec![pending]);
            return None;
        }
        let shared = self.pipeline(pending.request.signal).combiner.find_queue(
            &pending.request.tenant,
            linger_max,
            now,
        );
        let connection = pending.request.permit.lock().connection;
        let mut queue = shared.queue.lock();
        queue.push(pending, &size, connection, deadline, now);
        let due = queue.take_due(now);
        let needs_timer = due.is_none() && !std::mem::replace(&mut queue.has_timer, true);
        drop(queue);
        if let Some(group) = due {
            start_append(self, group);
        }
        if needs_timer {
            self.deps.tasks.spawn(run_timer(self.clone(), shared.clone()));
        }
        shared.changed.notify_one();
        Some(ActiveRequest { ingest: self, shared, connection })
    }
}

/// Sends groups that become due without another request arriving. Ends when none is waiting.
async fn run_timer(ingest: Arc<IngestContext>, shared: Arc<SharedQueue>) {
    let clock = &ingest.deps.clock;
    loop {
        let now = clock.monotonic();
        let (due, next_due_at) = {
            let mut queue = shared.queue.lock();
            let (due, next_due_at) = (queue.take_due(now), queue.due_at());
            queue.has_timer = next_due_at.is_some();
            (due, next_due_at)
        };
        if let Some(group) = due {
            start_append(&ingest, group);
        }
        let Some(due_at) = next_due_at else { return };
        clock.timeout(due_at.saturating_sub(clock.monotonic()), shared.changed.notified()).await;
    }
}

//! Connections without a request. Load balancers keep them for minutes and may send the next
//! request over any of them, so they stay open for longer than that. Their number is limited, and
//! the one that has been idle the longest is closed first.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clew_runtime::{Clock, StopToken};
use parking_lot::Mutex;

/// The idle connections of a listener.
pub(super) struct IdleTracker {
    clock: Clock,
    connections_max: usize,
    timeout: Duration,
    waiting: Mutex<IdleConnections>,
}

#[derive(Default)]
struct IdleConnections {
    next: u64,
    /// The stop token of each connection, in the order in which they became idle.
    connections: BTreeMap<u64, StopToken>,
}

/// Tracks the requests in flight on one connection.
pub(super) struct ConnectionSlot {
    idle: Arc<IdleTracker>,
    /// Stopped when the connection is evicted.
    end: StopToken,
    state: Mutex<ConnectionSlotState>,
    activity_count: AtomicU64,
}

struct ConnectionSlotState {
    /// Requests that are not answered yet.
    requests: usize,
    /// While idle: its key in `IdleConnections`, and since when.
    idle: Option<(u64, Duration)>,
}

impl IdleTracker {
    /// Keeps at most `connections_max` idle connections, each for at most `timeout`.
    pub(super) fn new(clock: Clock, connections_max: usize, timeout: Duration) -> Arc<IdleTracker> {
        Arc::new(IdleTracker { clock, connections_max, timeout, waiting: Mutex::default() })
    }

    /// Registers a new connection, which is idle until its first request.
    pub(super) fn register_connection(self: &Arc<Self>) -> Arc<ConnectionSlot> {
        let end = StopToken::new();
        let state =
            Mutex::new(ConnectionSlotState { requests: 0, idle: Some(self.mark_idle(&end)) });
        Arc::new(ConnectionSlot {
            idle: self.clone(),
            end,
            state,
            activity_count: AtomicU64::new(0),
        })
    }

    fn mark_idle(&self, end: &StopToken) -> (u64, Duration) {
        let mut waiting = self.waiting.lock();
        let number = waiting.next;
        waiting.next += 1;
        waiting.connections.insert(number, end.clone());
        if waiting.connections.len() > self.connections_max
            && let Some((_, longest)) = waiting.connections.pop_first()
        {
            longest.stop();
        }
        (number, self.clock.monotonic())
    }

    fn unmark_idle(&self, number: u64) {
        self.waiting.lock().connections.remove(&number);
    }
}

impl ConnectionSlot {
    /// Marks the connection as busy until the guard is dropped.
    pub(super) fn begin_request(self: &Arc<Self>) -> InFlightGuard {
        let mut state = self.state.lock();
        state.requests += 1;
        if let Some((number, _)) = state.idle.take() {
            self.idle.unmark_idle(number);
        }
        self.activity_count.fetch_add(1, Ordering::Relaxed);
        InFlightGuard(self.clone())
    }

    /// Counts starts and ends of requests. With HTTP/1, it is odd while a request is in flight.
    pub(super) fn activity_count(&self) -> u64 {
        self.activity_count.load(Ordering::Relaxed)
    }

    /// Completes when the connection has to make room for others.
    pub(super) async fn evicted(&self) {
        self.end.stopped().await;
    }

    /// Completes when the connection was idle for too long.
    pub(super) async fn timed_out(&self) {
        loop {
            let now = self.idle.clock.monotonic();
            let since = self.state.lock().idle.map_or(now, |(_, since)| since);
            let left = self.idle.timeout.saturating_sub(now.saturating_sub(since));
            if left.is_zero() {
                return;
            }
            self.idle.clock.sleep(left).await;
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        if let Some((number, _)) = self.state.get_mut().idle {
            self.idle.unmark_idle(number);
        }
    }
}

/// Keeps a connection busy while a request is in flight.
pub(super) struct InFlightGuard(Arc<ConnectionSlot>);

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        let slot = &self.0;
        let mut state = slot.state.lock();
        state.requests -= 1;
        if state.requests == 0 && !slot.end.is_stopped() {
            state.idle = Some(slot.idle.mark_idle(&slot.end));
        }
        slot.activity_count.fetch_add(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use clew_runtime::clock::ManualTime;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(100);

    #[tokio::test]
    async fn the_connection_that_is_idle_for_longest_makes_room() {
        let idle = IdleTracker::new(ManualTime::default().clock(), 2, TIMEOUT);
        let [first, second] = [idle.register_connection(), idle.register_connection()];
        let (request, other) = (first.begin_request(), first.begin_request());
        let third = idle.register_connection();
        drop(request);
        assert!(!second.end.is_stopped(), "the first is still busy");
        drop(other);
        second.evicted().await;
        drop(third);
        let _fourth = idle.register_connection();
        assert!(!first.end.is_stopped());
    }

    #[tokio::test]
    async fn idle_time_begins_anew_with_each_request() {
        let time = ManualTime::default();
        let slot = IdleTracker::new(time.clock(), 2, TIMEOUT).register_connection();
        let over = slot.timed_out();
        tokio::pin!(over);
        assert!(futures::poll!(&mut over).is_pending());
        time.advance(TIMEOUT - Duration::from_secs(1));
        let request = slot.begin_request();
        time.advance(TIMEOUT);
        assert!(futures::poll!(&mut over).is_pending());
        drop(request);
        time.advance(TIMEOUT - Duration::from_secs(1));
        assert!(futures::poll!(&mut over).is_pending());
        time.advance(Duration::from_secs(1));
        over.await;
    }
}

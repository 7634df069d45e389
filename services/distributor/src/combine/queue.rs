//! Decides when the waiting requests of a tenant are sent. All times are on the monotonic clock.
//!
//! Senders usually keep a fixed number of requests in flight. So a group waits until it has as many
//! requests as were recently active at the same time. A sender that is alone never waits, and
//! neither do senders that are all in the group. A group is sent earlier if it is large enough, if
//! no more requests arrive, or if it has lingered for as long as it may.
//!
//! Senders on a timer raise that number by waiting, until every group lingers to the end. That
//! would throttle a sender with a backlog, so [`ConnectionTracker`] can make a group due as well.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_net::http_server::ConnectionId;
use clew_ring::ShardId;

use super::connections::ConnectionTracker;

/// A request with this many spans or bytes per shard gains too little from waiting.
const LARGE_REQUEST_SPANS: usize = 128;
const LARGE_REQUEST_BYTES: usize = 128 << 10;

/// A group is full at this multiple of a large request.
const FULL_GROUP_FACTOR: usize = 4;

/// A group is also full at this size, as one thread packs it while all its requests wait.
pub(crate) const GROUP_BYTES_MAX: usize = 32 << 20;

/// The more shards a group has spans for, the more waiting saves, and the longer it may wait.
const LINGER_PER_SHARD: Duration = Duration::from_millis(10);

/// No more requests are expected after a pause of the linger time divided by this.
const PAUSE_DIVISOR: u32 = 4;

/// The size of a request or a group before compression, and the shards that it goes to.
#[derive(Debug, Default)]
pub(super) struct RequestSize {
    pub(super) shards: BTreeSet<ShardId>,
    pub(super) spans: usize,
    pub(super) bytes: usize,
}

impl RequestSize {
    /// Whether a request is better sent alone.
    pub(super) fn is_large(&self) -> bool {
        self.reaches(1) || self.bytes >= GROUP_BYTES_MAX / FULL_GROUP_FACTOR
    }

    fn fills_group(&self) -> bool {
        self.reaches(FULL_GROUP_FACTOR) || self.bytes >= GROUP_BYTES_MAX
    }

    fn reaches(&self, large_requests: usize) -> bool {
        let factor = large_requests * self.shards.len();
        self.spans >= factor * LARGE_REQUEST_SPANS || self.bytes >= factor * LARGE_REQUEST_BYTES
    }

    fn linger(&self, linger_max: Duration) -> Duration {
        let shards = u32::try_from(self.shards.len()).unwrap_or(u32::MAX);
        LINGER_PER_SHARD.saturating_mul(shards).min(linger_max)
    }
}

/// Requests that wait to be sent together.
struct RequestGroup<R> {
    requests: Vec<R>,
    size: RequestSize,
    opened_at: Duration,
    /// The latest time that leaves all clients enough of their deadlines.
    send_by: Duration,
}

/// The waiting requests of a tenant, and what is known about its senders.
pub(super) struct TenantQueue<R> {
    linger_max: Duration,
    group: Option<RequestGroup<R>>,
    /// Requests that are waiting or in flight.
    active: usize,
    /// The most requests that were active at once since the last group was sent.
    concurrency: usize,
    connections: ConnectionTracker,
    /// When a request last arrived or finished.
    last_event_at: Duration,
    /// Whether a task waits for [`TenantQueue::due_at`].
    pub(super) has_timer: bool,
}

impl<R> TenantQueue<R> {
    pub(super) fn new(linger_max: Duration) -> TenantQueue<R> {
        TenantQueue {
            linger_max,
            group: None,
            active: 0,
            concurrency: 0,
            connections: ConnectionTracker::new(linger_max / PAUSE_DIVISOR),
            last_event_at: Duration::ZERO,
            has_timer: false,
        }
    }

    /// Whether nothing has happened for so long that earlier requests say nothing about later ones.
    pub(super) fn is_idle(&self, now: Duration) -> bool {
        let pause = now.saturating_sub(self.last_event_at);
        self.active == 0 && self.group.is_none() && pause >= self.linger_max / PAUSE_DIVISOR
    }

    /// Adds a request, which is active until [`TenantQueue::finish_request`].
    pub(super) fn push(
        &mut self,
        request: R,
        size: &RequestSize,
        connection: Option<ConnectionId>,
        deadline: Option<Duration>,
        now: Duration,
    ) {
        if self.is_idle(now) {
            self.concurrency = 0;
        }
        if let Some(connection) = connection {
            self.connections.start_request(connection, now);
        }
        self.active += 1;
        self.concurrency = self.concurrency.max(self.active);
        self.last_event_at = now;
        let group = self.group.get_or_insert_with(|| RequestGroup {
            requests: Vec::new(),
            size: RequestSize::default(),
            opened_at: now,
            send_by: Duration::MAX,
        });
        group.requests.push(request);
        group.size.shards.extend(&size.shards);
        group.size.spans += size.spans;
        group.size.bytes += size.bytes;
        if let Some(deadline) = deadline {
            // Nine tenths of the client's time are left for the shards.
            group.send_by = group.send_by.min(now + deadline.saturating_sub(now) / 10);
        }
    }

    pub(super) fn finish_request(&mut self, connection: Option<ConnectionId>, now: Duration) {
        if let Some(connection) = connection {
            self.connections.finish_request(connection, now);
        }
        self.active -= 1;
        self.last_event_at = now;
    }

    /// When the waiting requests are to be sent, unless more arrive or finish; `None` without any.
    pub(super) fn due_at(&self) -> Option<Duration> {
        let group = self.group.as_ref()?;
        let waiting = group.requests.len();
        if waiting >= self.concurrency || group.size.fills_group() {
            return Some(Duration::ZERO);
        }
        let linger = group.size.linger(self.linger_max);
        let latest = group.send_by.min(group.opened_at.saturating_add(linger));
        let latest = self.connections.due_at().map_or(latest, |due_at| due_at.min(latest));
        // A pause says nothing while requests are in flight: their senders are yet to come back.
        let after_pause = self.last_event_at.saturating_add(linger / PAUSE_DIVISOR);
        Some(if self.active > waiting { latest } else { latest.min(after_pause) })
    }

    /// Removes the waiting requests if they are to be sent now.
    pub(super) fn take_due(&mut self, now: Duration) -> Option<Vec<R>> {
        if self.due_at()? > now {
            return None;
        }
        self.concurrency = self.active;
        self.connections.close_group(now);
        self.group.take().map(|group| group.requests)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn size(shards: u32, spans: usize) -> RequestSize {
        RequestSize { shards: (0..shards).map(ShardId).collect(), spans, bytes: 500 * spans }
    }

    /// Adds a request for 50 shards, and returns the size of the group if it is sent.
    fn push(queue: &mut TenantQueue<()>, now: u64) -> Option<usize> {
        queue.push((), &size(50, 300), None, None, millis(now));
        queue.take_due(millis(now)).map(|group| group.len())
    }

    fn queue_with_one_in_flight() -> TenantQueue<()> {
        let mut queue = TenantQueue::new(millis(200));
        assert_eq!(push(&mut queue, 0), Some(1));
        queue
    }

    #[test]
    fn a_single_sender_never_waits() {
        let mut queue = queue_with_one_in_flight();
        for now in 1..5 {
            queue.finish_request(None, millis(now));
            assert_eq!(push(&mut queue, now), Some(1));
        }
    }

    #[test]
    fn concurrent_senders_are_sent_as_soon_as_all_are_waiting() {
        let mut queue = queue_with_one_in_flight();
        assert_eq!([push(&mut queue, 1), push(&mut queue, 1)], [None, None]);
        queue.finish_request(None, millis(2));
        assert_eq!(push(&mut queue, 3), Some(3));
        (0..3).for_each(|_| queue.finish_request(None, millis(4)));
        assert_eq!([5, 5, 5].map(|now| push(&mut queue, now)), [None, None, Some(3)]);
        (0..3).for_each(|_| queue.finish_request(None, millis(6)));
        assert_eq!(push(&mut queue, 56), Some(1), "the queue was idle");
    }

    #[test]
    fn a_sender_that_stops_delays_the_others_once() {
        let mut queue = queue_with_one_in_flight();
        assert_eq!(push(&mut queue, 1), None);
        queue.finish_request(None, millis(10));
        assert_eq!(queue.take_due(millis(59)), None);
        assert_eq!(queue.take_due(millis(60)), Some(vec![()]));
        queue.finish_request(None, millis(61));
        assert_eq!(push(&mut queue, 61), Some(1));
    }

    #[test]
    fn waiting_is_limited_by_the_shards_the_setting_and_the_deadline() {
        for (shards, deadline, due_at) in [(3, None, 30), (50, None, 200), (50, Some(500), 50)] {
            let mut queue = queue_with_one_in_flight();
            queue.push((), &size(shards, 10), None, deadline.map(millis), millis(0));
            assert_eq!(queue.due_at(), Some(millis(due_at)));
        }
    }

    #[test]
    fn large_requests_and_full_groups_do_not_wait() {
        assert!(size(1, 200).is_large() && !size(12, 500).is_large());
        assert!(RequestSize { bytes: 8 << 20, ..size(96, 100) }.is_large());
        let mut queue = queue_with_one_in_flight();
        let sent = (0..100).find_map(|_| push(&mut queue, 1));
        assert_eq!(sent, Some((50 * 512usize).div_ceil(300)));
    }

    /// Sends one request at a time. Times are in milliseconds.
    struct Worker {
        port: u16,
        /// The shortest time between two of its requests.
        period: u64,
        /// The shortest time from a response to its next request.
        reaction: u64,
        next_at: u64,
    }

    /// A hundred connections that each send twice a second.
    fn timers() -> impl Iterator<Item = Worker> {
        (0..100).map(|n| Worker {
            port: 1_000 + n,
            period: 500,
            reaction: 1,
            next_at: 5 * u64::from(n),
        })
    }

    /// Ten workers with a backlog, which share some connections.
    fn consumers(connections: u16) -> impl Iterator<Item = Worker> {
        (0..10).map(move |n| Worker {
            port: n % connections,
            period: 0,
            reaction: 1 + u64::from(n),
            next_at: 0,
        })
    }

    /// Runs for 5 s with appends of 10 ms. Returns the groups of the last second, as the positions
    /// of their workers.
    fn simulate(workers: impl Iterator<Item = Worker>) -> Vec<Vec<usize>> {
        let mut workers = Vec::from_iter(workers.map(|worker| (worker, None)));
        let (mut queue, mut groups) = (TenantQueue::new(millis(200)), Vec::new());
        for now in 0..5_000 {
            for (position, (worker, response_at)) in workers.iter_mut().enumerate() {
                let connection = Some(ConnectionId(([127, 0, 0, 1], worker.port).into()));
                if *response_at == Some(now) {
                    queue.finish_request(connection, millis(now));
                    worker.next_at = worker.next_at.max(now + worker.reaction);
                    *response_at = None;
                } else if response_at.is_none() && worker.next_at <= now {
                    queue.push(position, &size(48, 50), connection, None, millis(now));
                    worker.next_at = now + worker.period;
                    *response_at = Some(u64::MAX);
                }
            }
            let Some(group) = queue.take_due(millis(now)) else { continue };
            for position in &group {
                workers[*position].1 = Some(now + 10);
            }
            if now >= 4_000 {
                groups.push(group);
            }
        }
        groups
    }

    #[test]
    fn senders_on_a_timer_do_not_throttle_senders_with_a_backlog() {
        for connections in [1, 2, 10] {
            let alone = simulate(consumers(connections));
            assert_eq!(Vec::from_iter(alone.iter().map(Vec::len)), [10; 50]);
            let mixed = simulate(consumers(connections).chain(timers()));
            assert_eq!(mixed.iter().flatten().filter(|position| **position < 10).count(), 500);
            assert_eq!(mixed.len(), alone.len());
        }
    }

    #[test]
    fn senders_on_a_timer_share_large_groups_even_behind_a_proxy() {
        assert!(simulate(timers()).len() <= 5);
        assert!(simulate(timers().map(|worker| Worker { port: 1, ..worker })).len() <= 5);
    }
}

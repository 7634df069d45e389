//! Recognises connections whose senders are slowed down by waiting in a group.
//!
//! A sender on a timer loses nothing if its request waits. A sender with a backlog, such as a
//! collector with a fixed number of consumers, only sends a request for each response that it gets.
//! Its connection is *saturated*: soon after a response, it has as many requests waiting as it ever
//! had active at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clew_net::http_server::ConnectionId;

#[derive(Default)]
struct ConnectionLoad {
    /// Requests that are waiting or in flight.
    active: usize,
    active_max: usize,
    waiting: usize,
    /// Requests that arrive before this time count as a reaction to the last response.
    reacts_until: Duration,
}

/// The connections over which a tenant has sent recently.
#[derive(Default)]
pub(super) struct ConnectionTracker {
    /// How long a sender with a backlog may take from a response to its next requests.
    reaction_max: Duration,
    connections: BTreeMap<ConnectionId, ConnectionLoad>,
    /// The connections that are saturated in the waiting group.
    saturated: BTreeSet<ConnectionId>,
    /// Those that were saturated in the previous group, and are not yet in this one.
    expected: BTreeSet<ConnectionId>,
    /// The number of their requests in flight.
    expected_in_flight: usize,
    /// When the last of them stops being expected, once none is in flight.
    expected_until: Duration,
}

impl ConnectionTracker {
    pub(super) fn new(reaction_max: Duration) -> ConnectionTracker {
        ConnectionTracker { reaction_max, ..ConnectionTracker::default() }
    }

    /// Notes that a request has joined the waiting group.
    pub(super) fn start_request(&mut self, connection: ConnectionId, now: Duration) {
        let load = self.connections.entry(connection).or_default();
        load.active += 1;
        load.waiting += 1;
        load.active_max = load.active_max.max(load.active);
        if load.waiting >= load.active_max && now < load.reacts_until {
            self.saturated.insert(connection);
            self.expected.remove(&connection);
        }
    }

    pub(super) fn finish_request(&mut self, connection: ConnectionId, now: Duration) {
        let Some(load) = self.connections.get_mut(&connection) else { return };
        load.active -= 1;
        load.reacts_until = now.saturating_add(self.reaction_max);
        if self.expected.contains(&connection) {
            // A request that times out may not have been in flight.
            self.expected_in_flight = self.expected_in_flight.saturating_sub(1);
            self.expected_until = load.reacts_until;
        }
    }

    /// When the waiting group is due for the sake of its saturated connections. These wait for each
    /// other, because senders that all have a backlog gain most from shared batches.
    pub(super) fn due_at(&self) -> Option<Duration> {
        if self.saturated.is_empty() {
            None
        } else if self.expected.is_empty() {
            Some(Duration::ZERO)
        } else {
            (self.expected_in_flight == 0).then_some(self.expected_until)
        }
    }

    /// Notes that the waiting group is sent, and forgets idle connections.
    pub(super) fn close_group(&mut self, now: Duration) {
        self.connections.retain(|_, load| {
            load.waiting = 0;
            load.active > 0 || now < load.reacts_until
        });
        self.expected = std::mem::take(&mut self.saturated);
        let loads = self.expected.iter().filter_map(|connection| self.connections.get(connection));
        self.expected_in_flight = loads.map(|load| load.active).sum();
    }
}

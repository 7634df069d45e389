//! Generates the shape of a trace: its spans with their parents, times and failures. Their content
//! is added by `attributes`.

use super::rng::WorkloadRng;
use super::topology::ServiceTopology;

/// The most spans of a trace.
pub const TRACE_SPANS_MAX: usize = 2000;
/// The maximum depth of the span tree.
const DEPTH_MAX: u8 = 14;
/// The median number of spans per trace.
const SIZE_MEDIAN: f64 = 8.0;
/// Standard deviation of the logarithm of sizes; gives a mean of 20 for a median of 8.
const SIZE_SPREAD: f64 = 1.354;

/// The operation that a span represents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpanRole {
    /// A service handles a call.
    Server,
    /// A service calls another one.
    Client,
    /// A service calls an uninstrumented one.
    External,
    /// A statement sent to a database.
    Database,
    /// A lookup in a cache.
    Cache,
    /// An instrumented function.
    Internal,
    /// A message is sent.
    Producer,
    /// A message is processed.
    Consumer,
}

impl SpanRole {
    const fn can_have_children(self) -> bool {
        matches!(self, SpanRole::Server | SpanRole::Internal | SpanRole::Consumer)
    }
}

/// A span without its attributes.
#[derive(Debug, Clone)]
pub(crate) struct PlannedSpan {
    pub(crate) role: SpanRole,
    /// The index of its parent; `None` for the root.
    pub(crate) parent: Option<usize>,
    /// The index of the service that reports it.
    pub(crate) service: usize,
    /// The service on the other side of a call or message; otherwise equal to `service`.
    pub(crate) peer: usize,
    /// Which route of the called service, or which statement.
    pub(crate) choice: usize,
    depth: u8,
    /// Nanoseconds since the epoch.
    pub(crate) start: u64,
    /// Nanoseconds since the epoch.
    pub(crate) end: u64,
    pub(crate) failed: bool,
}

/// How many spans the next trace has.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "rounded and kept in range"
)]
pub(crate) fn draw_size(rng: &mut WorkloadRng) -> usize {
    let size = SIZE_MEDIAN * (SIZE_SPREAD * rng.normal()).exp();
    (size.round().clamp(1.0, TRACE_SPANS_MAX as f64)) as usize
}

/// A trace of `size` spans whose root starts at `start`, parents before children. With
/// `queue_wait`, it has a few more spans, which follow after so many nanoseconds.
pub(crate) fn draw(
    topology: &ServiceTopology,
    rng: &mut WorkloadRng,
    size: usize,
    start: u64,
    queue_wait: Option<u64>,
) -> Vec<PlannedSpan> {
    let service = topology.entries[rng.skewed(topology.entries.len())];
    let route = rng.skewed(topology.services[service].routes.len());
    let mut shape =
        TraceShapeBuilder { topology, rng, nodes: Vec::with_capacity(size), hosts: Vec::new() };
    shape.add_root(service, route, start, size);
    while shape.nodes.len() < size {
        shape.grow(size - shape.nodes.len());
    }
    if let Some(wait) = queue_wait {
        shape.add_continuation(wait);
    }
    shape.add_failures();
    shape.nodes
}

/// A request to one route of a service, which calls the selected ones of its dependencies. These are
/// numbered from zero: its database, its cache, its topic, and then its callees.
pub(crate) fn draw_visit(
    topology: &ServiceTopology,
    rng: &mut WorkloadRng,
    service: usize,
    route: usize,
    start: u64,
    is_called: impl Fn(u64) -> bool,
) -> Vec<PlannedSpan> {
    let mut shape = TraceShapeBuilder { topology, rng, nodes: Vec::new(), hosts: Vec::new() };
    shape.add_root(service, route, start, 1);
    if is_called(0) {
        shape.add_query(0, 1);
    }
    if is_called(1) {
        shape.add_child(0, SpanRole::Cache, 0);
    }
    if is_called(2) {
        shape.add_message(0);
    }
    for (dependency, &callee) in (3..).zip(&topology.services[service].callees) {
        if is_called(dependency) {
            shape.add_call(0, callee);
        }
    }
    shape.add_failures();
    shape.nodes
}

struct TraceShapeBuilder<'a> {
    topology: &'a ServiceTopology,
    rng: &'a mut WorkloadRng,
    nodes: Vec<PlannedSpan>,
    /// Indexes of the spans that can have children.
    hosts: Vec<usize>,
}

impl TraceShapeBuilder<'_> {
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "seconds in nanoseconds"
    )]
    fn add_root(&mut self, service: usize, choice: usize, start: u64, size: usize) {
        let millis = 40.0 * (0.9 * self.rng.normal()).exp() * (1.0 + size as f64 / 40.0);
        let duration = (millis.clamp(0.2, 120_000.0) * 1e6) as u64;
        self.nodes.push(PlannedSpan {
            role: SpanRole::Server,
            parent: None,
            service,
            peer: service,
            choice,
            depth: 0,
            start,
            end: start + duration,
            failed: false,
        });
        self.hosts.push(0);
    }

    /// Adds one span, a client/server or producer/consumer pair, or a series of database queries.
    fn grow(&mut self, spans_left: usize) {
        let host = self.hosts[self.rng.index(self.hosts.len())];
        let service = &self.topology.services[self.nodes[host].service];
        let deep = self.nodes[host].depth >= DEPTH_MAX;
        match self.rng.below(100) {
            0..45 if spans_left >= 2 && !deep && !service.callees.is_empty() => {
                let callee = service.callees[self.rng.skewed(service.callees.len())];
                self.add_call(host, callee);
            }
            45..70 if service.database.is_some() => self.add_query(host, spans_left),
            70..78 if service.cache => self.add_child(host, SpanRole::Cache, 0),
            78..84 if spans_left >= 2 && !deep && service.topic.is_some() => self.add_message(host),
            84..86 => self.add_child(host, SpanRole::External, 0),
            _ if spans_left > 40 && service.database.is_some() => self.add_query(host, spans_left),
            _ if deep => self.add_child(host, SpanRole::External, 0),
            _ => self.add_child(host, SpanRole::Internal, 0),
        }
    }

    /// Adds a client span and its server span.
    fn add_call(&mut self, host: usize, peer: usize) {
        let choice = self.rng.skewed(self.topology.services[peer].routes.len());
        self.add_child(host, SpanRole::Client, choice);
        let client = self.nodes.len() - 1;
        self.nodes[client].peer = peer;
        let caller = self.nodes[client].clone();
        let network_time =
            WorkloadRng::scale_nanos(caller.end - caller.start, self.rng.unit() * 0.1);
        self.push(PlannedSpan {
            role: SpanRole::Server,
            parent: Some(client),
            service: peer,
            peer: caller.service,
            start: caller.start + network_time,
            end: caller.end - network_time,
            ..caller
        });
    }

    /// Adds a producer span and its consumer span, which may outlast the producer's parent.
    fn add_message(&mut self, host: usize) {
        let service = self.nodes[host].service;
        let Some(topic) = &self.topology.services[service].topic else { return };
        self.add_child(host, SpanRole::Producer, 0);
        let producer = self.nodes.len() - 1;
        self.nodes[producer].peer = topic.consumer;
        let sender = self.nodes[producer].clone();
        let start = sender.end + self.rng.between(200_000, 80_000_000);
        let end = start + self.rng.between(500_000, 150_000_000);
        self.push(PlannedSpan {
            role: SpanRole::Consumer,
            parent: Some(producer),
            service: topic.consumer,
            peer: service,
            start,
            end,
            ..sender
        });
    }

    /// Adds a message from the root that waits in its queue, and the work of its consumer.
    fn add_continuation(&mut self, wait: u64) {
        self.hosts.clear();
        self.add_message(0);
        let Some(&consumer) = self.hosts.first() else { return };
        self.nodes[consumer].start += wait;
        self.nodes[consumer].end += wait;
        for _ in 0..self.rng.between(1, 3) {
            self.grow(2);
        }
    }

    /// Adds a database query. In large traces it is often repeated, as in an N+1 pattern.
    fn add_query(&mut self, host: usize, spans_left: usize) {
        let service = &self.topology.services[self.nodes[host].service];
        let Some(database) = &service.database else { return };
        let choice = self.rng.skewed(database.statements.len());
        let runs =
            if spans_left > 40 && self.rng.chance(400) { self.rng.between(5, 30) } else { 1 };
        for _ in 0..runs {
            self.add_child(host, SpanRole::Database, choice);
        }
    }

    /// Adds a child span within the time range of `host`.
    fn add_child(&mut self, host: usize, role: SpanRole, choice: usize) {
        let parent = &self.nodes[host];
        let duration = parent.end - parent.start;
        let offset = WorkloadRng::scale_nanos(duration, self.rng.unit() * 0.7);
        let unit = self.rng.unit();
        let length = WorkloadRng::scale_nanos(duration - offset, 0.02 + 0.95 * unit * unit);
        let node = PlannedSpan {
            role,
            parent: Some(host),
            service: parent.service,
            peer: parent.service,
            choice,
            depth: parent.depth + 1,
            start: parent.start + offset,
            end: parent.start + offset + length,
            failed: false,
        };
        self.push(node);
    }

    fn push(&mut self, node: PlannedSpan) {
        if node.role.can_have_children() {
            self.hosts.push(self.nodes.len());
        }
        self.nodes.push(node);
    }

    /// Marks random spans as failed, and propagates failures to their parents.
    fn add_failures(&mut self) {
        for index in (0..self.nodes.len()).rev() {
            let own = self.rng.chance(5);
            let node = &mut self.nodes[index];
            node.failed |= own;
            let (failed, role) = (node.failed, node.role);
            let Some(parent) = node.parent.filter(|_| failed) else { continue };
            let spreads = match role {
                SpanRole::Consumer => false,
                SpanRole::Server => true,
                _ => self.rng.chance(950),
            };
            self.nodes[parent].failed |= spreads;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn children_follow_their_parents_and_sizes_are_exact() {
        let topology = ServiceTopology::new(3, 20);
        let mut rng = WorkloadRng::new(3, 0);
        for size in [1, 2, 3, 8, 50, 2000] {
            let nodes = draw(&topology, &mut rng, size, 1_000_000_000, None);
            assert_eq!(nodes.len(), size);
            for (index, node) in nodes.iter().enumerate() {
                assert!(node.end >= node.start);
                assert_eq!(node.parent.is_none(), index == 0);
                assert!(node.parent.is_none_or(|parent| parent < index));
                if node.role == SpanRole::Server && index > 0 {
                    let client = &nodes[node.parent.unwrap()];
                    assert_eq!(client.role, SpanRole::Client);
                    assert_eq!((client.peer, node.peer), (node.service, client.service));
                    assert!(node.start >= client.start && node.end <= client.end);
                }
            }
        }
    }

    #[test]
    fn sizes_are_skewed_as_stated() {
        let mut rng = WorkloadRng::new(11, 0);
        let mut sizes: Vec<usize> = (0..50_000).map(|_| draw_size(&mut rng)).collect();
        sizes.sort_unstable();
        let mean = sizes.iter().sum::<usize>() as f64 / sizes.len() as f64;
        assert!((18.0..22.0).contains(&mean), "{mean}");
        assert!((7..=9).contains(&sizes[25_000]));
        assert!(sizes[49_999] > 700 && sizes[49_999] <= TRACE_SPANS_MAX);
    }
}

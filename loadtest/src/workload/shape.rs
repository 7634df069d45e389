//! The shape of one trace: which spans there are, who caused whom, when they ran and what failed.
//! What is written on the spans is decided in `attributes`.

use super::rng::WorkloadRng;
use super::topology::ServiceTopology;

/// The most spans of a trace.
pub const TRACE_SPANS_MAX: usize = 2000;
/// How deep calls go.
const DEPTH_MAX: u8 = 14;
/// Of sizes below this many spans one half, above the other.
const SIZE_MEDIAN: f64 = 8.0;
/// Standard deviation of the logarithm of sizes; gives a mean of 20 for a median of 8.
const SIZE_SPREAD: f64 = 1.354;

/// What a span stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpanRole {
    /// A service answers a call.
    Server,
    /// A service calls another one.
    Client,
    /// A service calls somebody who is not traced.
    External,
    /// A statement sent to a database.
    Database,
    /// A look-up in a cache.
    Cache,
    /// A function worth a span.
    Internal,
    /// A message is sent.
    Producer,
    /// A message is worked on.
    Consumer,
}

impl SpanRole {
    /// Whether it can cause other spans.
    const fn hosts(self) -> bool {
        matches!(self, SpanRole::Server | SpanRole::Internal | SpanRole::Consumer)
    }
}

/// A span to be.
#[derive(Debug, Clone)]
pub(crate) struct PlannedSpan {
    pub(crate) work: SpanRole,
    /// Position of its cause in the list; none for the root.
    pub(crate) parent: Option<usize>,
    /// Who reports it.
    pub(crate) service: usize,
    /// The other side of a call or message; itself otherwise.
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

/// A trace of `size` spans whose root starts at `start`, parents before children.
pub(crate) fn draw(
    world: &ServiceTopology,
    rng: &mut WorkloadRng,
    size: usize,
    start: u64,
) -> Vec<PlannedSpan> {
    let mut shape =
        TraceShapeBuilder { world, rng, nodes: Vec::with_capacity(size), hosts: Vec::new() };
    shape.root(start, size);
    while shape.nodes.len() < size {
        shape.grow(size - shape.nodes.len());
    }
    shape.fail();
    shape.nodes
}

struct TraceShapeBuilder<'a> {
    world: &'a ServiceTopology,
    rng: &'a mut WorkloadRng,
    nodes: Vec<PlannedSpan>,
    /// Positions of the spans that may cause others.
    hosts: Vec<usize>,
}

impl TraceShapeBuilder<'_> {
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "seconds in nanoseconds"
    )]
    fn root(&mut self, start: u64, size: usize) {
        let entries = &self.world.entries;
        let service = entries[self.rng.skewed(entries.len())];
        let choice = self.rng.skewed(self.world.services[service].routes.len());
        let millis = 40.0 * (0.9 * self.rng.normal()).exp() * (1.0 + size as f64 / 40.0);
        let duration = (millis.clamp(0.2, 120_000.0) * 1e6) as u64;
        self.nodes.push(PlannedSpan {
            work: SpanRole::Server,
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

    /// Adds one span, two that belong together, or a run of like ones.
    fn grow(&mut self, room: usize) {
        let host = self.hosts[self.rng.index(self.hosts.len())];
        let service = &self.world.services[self.nodes[host].service];
        let deep = self.nodes[host].depth >= DEPTH_MAX;
        match self.rng.below(100) {
            0..45 if room >= 2 && !deep && !service.callees.is_empty() => self.call(host),
            45..70 if service.database.is_some() => self.query(host, room),
            70..78 if service.cache => self.leaf(host, SpanRole::Cache, 0),
            78..84 if room >= 2 && !deep && service.topic.is_some() => self.publish(host),
            84..86 => self.leaf(host, SpanRole::External, 0),
            _ if room > 40 && service.database.is_some() => self.query(host, room),
            _ if deep => self.leaf(host, SpanRole::External, 0),
            _ => self.leaf(host, SpanRole::Internal, 0),
        }
    }

    /// A call and its answer: a client and a server span.
    fn call(&mut self, host: usize) {
        let callees = &self.world.services[self.nodes[host].service].callees;
        let peer = callees[self.rng.skewed(callees.len())];
        let choice = self.rng.skewed(self.world.services[peer].routes.len());
        self.leaf(host, SpanRole::Client, choice);
        let client = self.nodes.len() - 1;
        self.nodes[client].peer = peer;
        let caller = self.nodes[client].clone();
        let way = WorkloadRng::random_fraction(caller.end - caller.start, self.rng.unit() * 0.1);
        self.push(PlannedSpan {
            work: SpanRole::Server,
            parent: Some(client),
            service: peer,
            peer: caller.service,
            start: caller.start + way,
            end: caller.end - way,
            ..caller
        });
    }

    /// A message and the work it causes, which may outlast the sender.
    fn publish(&mut self, host: usize) {
        let service = self.nodes[host].service;
        let Some(topic) = &self.world.services[service].topic else { return };
        self.leaf(host, SpanRole::Producer, 0);
        let producer = self.nodes.len() - 1;
        self.nodes[producer].peer = topic.consumer;
        let sender = self.nodes[producer].clone();
        let start = sender.end + self.rng.between(200_000, 80_000_000);
        let end = start + self.rng.between(500_000, 150_000_000);
        self.push(PlannedSpan {
            work: SpanRole::Consumer,
            parent: Some(producer),
            service: topic.consumer,
            peer: service,
            start,
            end,
            ..sender
        });
    }

    /// A statement; in large traces often the same one for every row of a list.
    fn query(&mut self, host: usize, room: usize) {
        let service = &self.world.services[self.nodes[host].service];
        let Some(database) = &service.database else { return };
        let choice = self.rng.skewed(database.statements.len());
        let runs = if room > 40 && self.rng.chance(400) { self.rng.between(5, 30) } else { 1 };
        for _ in 0..runs {
            self.leaf(host, SpanRole::Database, choice);
        }
    }

    /// A span within the time of `host`.
    fn leaf(&mut self, host: usize, work: SpanRole, choice: usize) {
        let parent = &self.nodes[host];
        let duration = parent.end - parent.start;
        let offset = WorkloadRng::random_fraction(duration, self.rng.unit() * 0.7);
        let unit = self.rng.unit();
        let length = WorkloadRng::random_fraction(duration - offset, 0.02 + 0.95 * unit * unit);
        let node = PlannedSpan {
            work,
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
        if node.work.hosts() {
            self.hosts.push(self.nodes.len());
        }
        self.nodes.push(node);
    }

    /// Lets some spans fail, and what failed make its cause fail.
    fn fail(&mut self) {
        for at in (0..self.nodes.len()).rev() {
            let own = self.rng.chance(5);
            let node = &mut self.nodes[at];
            node.failed |= own;
            let (failed, work) = (node.failed, node.work);
            let Some(parent) = node.parent.filter(|_| failed) else { continue };
            let spreads = match work {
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
        let world = ServiceTopology::new(3, 20);
        let mut rng = WorkloadRng::new(3, 0);
        for size in [1, 2, 3, 8, 50, 2000] {
            let nodes = draw(&world, &mut rng, size, 1_000_000_000);
            assert_eq!(nodes.len(), size);
            for (at, node) in nodes.iter().enumerate() {
                assert!(node.end >= node.start);
                assert_eq!(node.parent.is_none(), at == 0);
                assert!(node.parent.is_none_or(|parent| parent < at));
                if node.work == SpanRole::Server && at > 0 {
                    let client = &nodes[node.parent.unwrap()];
                    assert_eq!(client.work, SpanRole::Client);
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

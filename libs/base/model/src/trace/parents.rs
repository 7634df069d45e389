//! Finds the parent of each span among the spans of its trace.
//!
//! Zipkin reports both sides of a call under one ID, and a proxy that retries the call gives it
//! several servers. Each server span is then a child of the client span. Children of the shared ID
//! belong to a server span, where the work is done, unless only the client's resource reported them.

use crate::otlp::view::kind;

/// A child is compared with this many servers on either side, so that the work stays linear.
const SERVERS_MAX: usize = 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpanParent {
    /// The span has no parent.
    Root,
    /// The parent is not among the spans.
    Missing,
    /// The position of the parent.
    Span(u32),
}

/// The fields of a span that determine its parent.
#[derive(Debug, Clone, Copy)]
pub struct ParentLink {
    pub id: [u8; 8],
    /// All zero for a root.
    pub parent: [u8; 8],
    pub kind: i32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CallRole {
    Client,
    Server,
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SpanPosition {
    id: u64,
    role: CallRole,
    at: u32,
}

/// The spans of one trace by ID. It can be reused for many traces.
#[derive(Debug, Default)]
pub struct ParentResolver {
    sorted: Vec<SpanPosition>,
}

impl ParentResolver {
    /// Reads a trace whose spans are ordered by their start.
    pub fn read(&mut self, links: impl Iterator<Item = ParentLink>) {
        self.sorted.clear();
        self.sorted.extend((0..).zip(links).map(|(at, link)| {
            let role = match link.kind {
                kind::CLIENT => CallRole::Client,
                kind::SERVER => CallRole::Server,
                _ => CallRole::Other,
            };
            SpanPosition { id: u64::from_be_bytes(link.id), role, at }
        }));
        self.sorted.sort_unstable();
    }

    /// The spans with an ID, and all after them.
    #[inline]
    fn seek(&self, id: u64) -> &[SpanPosition] {
        &self.sorted[self.sorted.partition_point(|span| span.id < id)..]
    }

    /// The position of the client span whose ID a server span shares.
    #[inline]
    pub(super) fn shared_client(&self, link: ParentLink) -> Option<u32> {
        let id = (link.kind == kind::SERVER).then_some(u64::from_be_bytes(link.id))?;
        let first = self.seek(id).first()?;
        (first.id == id && first.role == CallRole::Client).then_some(first.at)
    }

    /// The parent of the span at a position. `same_resource` compares the spans at two positions.
    pub fn resolve(
        &self,
        at: usize,
        link: ParentLink,
        same_resource: impl Fn(usize, usize) -> bool,
    ) -> SpanParent {
        if let Some(client) = self.shared_client(link) {
            return SpanParent::Span(client);
        }
        if link.parent == [0; 8] {
            return SpanParent::Root;
        }
        let id = u64::from_be_bytes(link.parent);
        let parent = match self.seek(id) {
            _ if link.parent == link.id => None,
            rest @ [_, second, ..] if second.id == id => {
                let with_id = &rest[..rest.partition_point(|span| span.id == id)];
                choose_parent(with_id, at, |span| same_resource(span.at as usize, at))
            }
            rest => rest.first().filter(|span| span.id == id),
        };
        parent.map_or(SpanParent::Missing, |parent| SpanParent::Span(parent.at))
    }
}

/// Which of several spans with one ID is the parent of the span at `child`.
fn choose_parent(
    spans: &[SpanPosition],
    child: usize,
    has_its_resource: impl Fn(&SpanPosition) -> bool,
) -> Option<&SpanPosition> {
    let (clients, rest) =
        spans.split_at(spans.partition_point(|span| span.role == CallRole::Client));
    let (servers, others) =
        rest.split_at(rest.partition_point(|span| span.role == CallRole::Server));
    if servers.is_empty() || clients.len() + servers.len() == 1 {
        let firsts = [clients, servers, others].into_iter().filter_map(<[_]>::first);
        return firsts.min_by_key(|span| span.at);
    }
    // Instances of a service have the same resource. The last one to start before the child wins.
    let (earlier, later) =
        servers.split_at(servers.partition_point(|span| (span.at as usize) < child));
    let nearest = earlier.iter().rev().take(SERVERS_MAX).chain(later.iter().take(SERVERS_MAX));
    nearest.chain(clients.first()).find(|span| has_its_resource(span)).or(servers.first())
}

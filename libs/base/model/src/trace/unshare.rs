//! Zipkin reports both sides of a call with the same span ID. In OTLP, an ID belongs to a single
//! span, so the server side gets an ID of its own before a trace is shown.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::{ParentLink, ParentResolver, SpanParent, SpanRecord, Trace};
use crate::SpanId;
use crate::hash::{GOLDEN_GAMMA, splitmix64};
use crate::otlp::view::{SpanView, kind};
use crate::wire::{ProtobufReader, put_bytes_field};

const SPAN_ID: u32 = 2;
const PARENT_SPAN_ID: u32 = 4;

impl Trace {
    /// Gives a server span that shares its ID with a client span a new ID, derived from the old
    /// one, and makes the client span its parent.
    ///
    /// Children of the shared ID become children of the server span, where the work is done, unless
    /// they were reported by the resource of the client and not by that of the server. The order
    /// and the number of spans do not change. Doing this twice has the same result as doing it
    /// once.
    pub fn unshare_span_ids(&mut self) {
        let links: Vec<ParentLink> = self.spans.iter().map(parent_link).collect();
        let mut resolver = ParentResolver::default();
        resolver.read(links.iter().copied());
        let is_shared = |link: &ParentLink| resolver.shared_client(*link).is_some();
        if !links.iter().any(is_shared) {
            return;
        }
        let mut used: BTreeSet<SpanId> = links.iter().map(|link| SpanId(link.id)).collect();
        let mut sequences = BTreeMap::new();
        let assign_id = |link: &ParentLink| {
            let id = SpanId(link.id);
            if !is_shared(link) {
                return id;
            }
            let sequence = sequences.entry(id).or_insert_with(|| unshared_ids(id));
            sequence.find(|candidate| used.insert(*candidate)).unwrap_or(id)
        };
        let ids: Vec<SpanId> = links.iter().map(assign_id).collect();
        for (at, link) in links.iter().enumerate() {
            let same_resource =
                |a: usize, b: usize| self.spans[a].resource == self.spans[b].resource;
            let SpanParent::Span(parent) = resolver.resolve(at, *link, same_resource) else {
                continue;
            };
            let (id, parent) = (ids[at], ids[parent as usize]);
            if (id.0, parent.0) != (link.id, link.parent) {
                self.spans[at].bytes = with_ids(&self.spans[at].bytes, id, parent);
            }
        }
    }
}

/// A damaged span is a root that no other refers to.
fn parent_link(record: &SpanRecord) -> ParentLink {
    let link = SpanView::parse(&record.bytes).ok().and_then(|view| {
        let parent = view.parent().map_or([0; 8], |parent| parent.0);
        Some(ParentLink { id: view.span()?.0, parent, kind: view.kind })
    });
    link.unwrap_or(ParentLink { id: [0; 8], parent: [0; 8], kind: kind::UNSPECIFIED })
}

/// The endless sequence of IDs from which the server spans that share `id` get theirs.
pub fn unshared_ids(id: SpanId) -> impl Iterator<Item = SpanId> {
    let seed = u64::from_be_bytes(id.0) ^ u64::from(kind::SERVER.unsigned_abs());
    // SplitMix64 reaches every ID before it repeats one.
    let states = std::iter::successors(Some(seed), |state| Some(state.wrapping_add(GOLDEN_GAMMA)));
    let numbers = states.map(splitmix64);
    numbers.filter(|number| *number != 0).map(|number| SpanId(number.to_be_bytes()))
}

/// The encoded span with other IDs; every other field as it was.
fn with_ids(raw: &[u8], id: SpanId, parent: SpanId) -> Bytes {
    let mut out = Vec::with_capacity(raw.len() + 10);
    let mut reader = ProtobufReader::new(raw);
    let mut before = reader.rest();
    let mut placed = false;
    while let Ok(Some(field)) = reader.next_field() {
        let taken = &before[..before.len() - reader.rest().len()];
        before = reader.rest();
        if !placed && field.number > SPAN_ID {
            put_ids(&mut out, id, parent);
            placed = true;
        }
        if field.number != SPAN_ID && field.number != PARENT_SPAN_ID {
            out.extend_from_slice(taken);
        }
    }
    if !placed {
        put_ids(&mut out, id, parent);
    }
    Bytes::from(out)
}

fn put_ids(out: &mut Vec<u8>, id: SpanId, parent: SpanId) {
    put_bytes_field(out, SPAN_ID, &id.0);
    put_bytes_field(out, PARENT_SPAN_ID, &parent.0);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::TraceId;
    use crate::otlp::writer::SpanWriter;
    use crate::trace::ResourceRecord;

    fn resource(tag: &'static [u8]) -> Arc<ResourceRecord> {
        Arc::new(ResourceRecord { bytes: Bytes::from_static(tag), ..Default::default() })
    }

    fn span(id: u8, parent: u8, kind: i32, resource: &Arc<ResourceRecord>) -> SpanRecord {
        let mut span = SpanWriter::new([1; 16], [id; 8]);
        let bytes = span.parent([parent; 8]).name("name").kind(kind).finish();
        SpanRecord { resource: Arc::clone(resource), ..SpanRecord::bare(bytes) }
    }

    fn ids(trace: &Trace) -> Vec<(SpanId, Option<SpanId>)> {
        trace
            .spans
            .iter()
            .map(|record| {
                let view = SpanView::parse(&record.bytes).unwrap();
                assert_eq!(view.name, "name");
                assert_eq!(view.trace(), Some(TraceId([1; 16])));
                (view.span().unwrap(), view.parent())
            })
            .collect()
    }

    fn plain(n: u8) -> SpanId {
        SpanId([n; 8])
    }

    #[test]
    fn the_server_gets_an_id_and_the_client_as_parent() {
        let (c, s, third) = (resource(b"\x10\x01"), resource(b"\x10\x02"), resource(b"\x10\x03"));
        let mut trace = Trace {
            id: TraceId([1; 16]),
            spans: vec![
                span(1, 0, kind::INTERNAL, &c),
                span(2, 1, kind::CLIENT, &c),
                span(2, 1, kind::SERVER, &s),
                span(3, 2, kind::INTERNAL, &s),
                span(4, 2, kind::INTERNAL, &c),
                span(5, 2, kind::INTERNAL, &third),
            ],
        };
        trace.unshare_span_ids();
        let after = ids(&trace);
        let server = after[2].0;
        assert_ne!(server, plain(2));
        assert_eq!(
            after,
            [
                (plain(1), None),
                (plain(2), Some(plain(1))),
                (server, Some(plain(2))),
                (plain(3), Some(server)),
                (plain(4), Some(plain(2))),
                (plain(5), Some(server)),
            ]
        );
        let once = trace.clone();
        trace.unshare_span_ids();
        assert_eq!(trace, once);
    }

    #[test]
    fn two_shared_ids_in_a_row() {
        let one = resource(b"\x10\x01");
        let mut trace = Trace {
            id: TraceId([1; 16]),
            spans: vec![
                span(2, 0, kind::CLIENT, &one),
                span(2, 0, kind::SERVER, &one),
                span(3, 2, kind::CLIENT, &one),
                span(3, 2, kind::SERVER, &one),
            ],
        };
        trace.unshare_span_ids();
        let after = ids(&trace);
        let (outer, inner) = (after[1].0, after[3].0);
        assert_eq!(
            after,
            [
                (plain(2), None),
                (outer, Some(plain(2))),
                (plain(3), Some(outer)),
                (inner, Some(plain(3))),
            ]
        );
    }

    #[test]
    fn traces_without_shared_ids_stay_as_they_are() {
        let one = resource(b"");
        let mut trace = Trace {
            id: TraceId([1; 16]),
            spans: vec![span(2, 0, kind::CLIENT, &one), span(3, 2, kind::SERVER, &one)],
        };
        let before = trace.clone();
        trace.unshare_span_ids();
        assert_eq!(trace, before);
    }

    #[test]
    fn a_taken_id_is_not_given_out() {
        let one = resource(b"");
        let taken = unshared_ids(plain(2)).next().unwrap();
        let mut other = span(3, 1, kind::INTERNAL, &one);
        other.bytes = with_ids(&other.bytes, taken, plain(1));
        let spans = vec![span(2, 0, kind::CLIENT, &one), span(2, 0, kind::SERVER, &one), other];
        let mut trace = Trace { id: TraceId([1; 16]), spans };
        trace.unshare_span_ids();
        assert_eq!(Some(ids(&trace)[1].0), unshared_ids(plain(2)).nth(1));
    }
}

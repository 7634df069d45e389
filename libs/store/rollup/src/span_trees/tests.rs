//! What can be joined, and what cannot. The query engine compares random traces with a model.

use proptest::prelude::*;

use super::*;
use crate::{CallSide, ConnectionType, Rollup, RollupSelection, RollupSeries};

const TRACE: TraceId = TraceId([7; 16]);
const SERVER: u8 = 2;
const CLIENT: u8 = 3;

/// Spans of one service, given by ID, parent ID, kind and duration. Later IDs start later.
fn span_trees(service: &str, spans: &[(u64, u64, u8, u64)]) -> Arc<SpanTrees> {
    let mut names = RollupBuilder::new(RollupSelection::ALL);
    let linked = |&(id, parent_id, kind, nanos): &(u64, u64, u8, u64)| {
        let span = RollupSpan {
            service: names.service(service, ""),
            name: names.operation("get"),
            kind,
            status: 0,
            start: 100 + id,
            nanos,
            bytes: 1,
            traits: Default::default(),
            dimensions: Some(names.intern_text("")),
            parent: if parent_id == 0 { RollupParent::Root } else { RollupParent::Missing },
            peer: Some(UninstrumentedPeer {
                connection: ConnectionType::Virtual,
                name: names.intern_text("host"),
            }),
        };
        LinkedSpan { span, id, parent_id, may_be_part: service == "zipkin" }
    };
    let spans = spans.iter().map(linked).collect();
    Arc::new(SpanTrees::new(names, vec![(TRACE, spans)]))
}

fn count(sources: &[Arc<SpanTrees>]) -> (Vec<TraceId>, Rollup) {
    let mut builder = RollupBuilder::new(RollupSelection::ALL);
    (builder.add_span_trees(sources, |_| true), builder.take())
}

#[test]
fn a_call_between_two_sources_is_found() {
    let sources =
        [span_trees("cart", &[(2, 1, SERVER, 5)]), span_trees("shop", &[(1, 0, CLIENT, 9)])];
    let (unjoined, rollup) = count(&sources);
    assert_eq!(unjoined, []);
    let calls = rollup.series().iter().filter_map(|series| match series {
        RollupSeries::Call { client, server, side: CallSide::Client, .. } => {
            Some((&*client.name, &*server.name))
        }
        _ => None,
    });
    assert_eq!(calls.collect::<Vec<_>>(), [("shop", "cart")]);
}

#[test]
fn a_retry_counts_once() {
    let spans = [(1, 0, SERVER, 9), (2, 1, CLIENT, 7), (3, 2, SERVER, 5)];
    let sent = |parts: [&[_]; 3]| count(&parts.map(|part| span_trees("shop", part)));
    let (_, once) = sent([&spans[..1], &spans[1..2], &spans[2..]]);
    assert_eq!(once.count(crate::SeriesFamily::Operations), 3);
    assert_eq!(sent([&spans[..2], &spans[1..], &spans]), (vec![], once));
}

#[test]
fn ambiguous_traces_are_returned_and_not_counted() {
    let root = (1, 0, CLIENT, 9);
    let other_version = [span_trees("shop", &[root]), span_trees("shop", &[(1, 0, CLIENT, 8)])];
    let other_parent = [1, 7].map(|parent| span_trees("shop", &[root, (2, parent, CLIENT, 3)]));
    let stored_part = Arc::new(SpanTrees::decode(&span_trees("zipkin", &[root]).encode()).unwrap());
    let parts = [Arc::clone(&stored_part), stored_part];
    let shared_parent =
        [span_trees("shop", &[root, (1, 0, SERVER, 8)]), span_trees("cart", &[(2, 1, SERVER, 5)])];
    let without_time = [span_trees("shop", &[root]), span_trees("cart", &[(2, 1, SERVER, 0)])];
    for sources in [other_version, other_parent, parts, shared_parent, without_time] {
        assert_eq!(count(&sources), (vec![TRACE], Rollup::default()));
    }
}

proptest! {
    #[test]
    fn a_damaged_message_is_refused_or_can_be_counted(at: prop::sample::Index, byte: u8) {
        let sound = span_trees("shop", &[(1, 0, CLIENT, 9), (2, 1, SERVER, 5)]);
        let mut bytes = sound.encode();
        prop_assert_eq!(&SpanTrees::decode(&bytes).unwrap(), &*sound);
        prop_assert!(SpanTrees::decode(&bytes[..at.index(bytes.len())]).is_err());
        *at.get_mut(&mut bytes) = byte;
        if let Ok(damaged) = SpanTrees::decode(&bytes) {
            count(&[Arc::new(damaged), span_trees("cart", &[(3, 2, SERVER, 1)])]);
        }
    }
}

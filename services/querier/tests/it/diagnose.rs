//! The cost of a diagnosis with a filter, which samples traces from each part of its range.

use crate::cluster::{NOW, TestCluster};
use crate::spans::{SECOND, SpanDraft, root, span_id, trace_id};

const LARGE: u64 = 1_000_000;

#[tokio::test]
async fn a_large_split_trace_is_not_read_again_for_each_part_of_the_range() {
    let now = NOW.as_seconds();
    // The spans of the large trace start within a second, or over the whole hour.
    for distance in [SECOND / 2_000, SECOND * 3 / 2] {
        let cluster = TestCluster::new(1);
        let first = root(LARGE, now - 3_300);
        let child = |number: u64| {
            let (id, start) = (span_id(LARGE, 1 + number), first.start + number * distance);
            SpanDraft { id, parent: first.id, start, nanos: 1, ..first.clone() }
        };
        cluster.append_block(0, &Vec::from_iter((1..2_000).map(child))).await;
        cluster.append(0, std::slice::from_ref(&first));
        // More traces than one search samples.
        cluster.append(0, &Vec::from_iter((1..=1_200).map(|trace| root(trace, now - 3 * trace))));

        let path = format!("/api/diagnose?q=%7B%7D&start={}&end={now}", now - 1_200);
        let response = cluster.get(&path).await;
        assert!(response.status.is_success(), "{}", response.text());
        // Once to learn that it is large, once for the part that it starts in, and once to count
        // it.
        let fetches = cluster.shards[0].fetches.lock()[&trace_id(LARGE)];
        assert!(fetches <= 3, "{fetches} fetches");
    }
}

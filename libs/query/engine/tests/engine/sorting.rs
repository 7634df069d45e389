//! Sorted searches, page by page.

use clew_engine::{SearchPage, SortField, SortOrder};
use clew_proto::query::v1::{FoundTrace, SearchRequest};
use clew_test_features::sampled_cases;
use proptest::prelude::*;

use super::filters::filters;
use super::run;
use super::search::{limits, requests};
use super::spans::TraceModel;
use super::world::{World, layouts};

fn orders() -> impl Strategy<Value = SortOrder> {
    let fields =
        vec![SortField::Start, SortField::Duration, SortField::Spans, SortField::SpanDuration];
    (prop::sample::select(fields), any::<bool>())
        .prop_map(|(field, ascending)| SortOrder { field, ascending })
}

fn sort_key(order: SortOrder, trace: &TraceModel, found: &FoundTrace) -> (i128, u8) {
    let value = i128::from(match order.field {
        SortField::Start => trace.start(),
        SortField::Duration => trace.end() - trace.start(),
        SortField::Spans => trace.spans.len() as u64,
        SortField::SpanDuration => {
            let spans =
                found.metadata.iter().flat_map(|it| &it.span_sets).flat_map(|set| &set.spans);
            let durations = spans.map(|span| span.duration_nanos);
            if order.ascending { durations.min() } else { durations.max() }.unwrap()
        }
    });
    (if order.ascending { value } else { -value }, trace.id)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(256)))]

    /// Other tests show that an unsorted search finds the right traces.
    #[test]
    fn pages_add_up_to_all_matches_in_order(
        layout in layouts(),
        filter in prop::option::of(filters()),
        stage in prop::sample::select(vec!["", "| count() > 0", "| count() > 1", "| by(name)"]),
        request in requests(),
        limit in 1u32..4,
        order in orders(),
        small_steps: bool,
    ) {
        let query = format!("{{ {} }} {stage}", filter.map(|f| f.text()).unwrap_or_default());
        let spans_per_spanset = if order.sorts_spans() { 1_000 } else { request.spans_per_spanset };
        let request = SearchRequest { query, spans_per_spanset, ..request };
        let (mut all, mut pages) = run(async {
            let world = World::build(&layout, limits(small_steps)).await;
            let all = world.search(&SearchRequest { limit: 1_000, ..request.clone() }).await;
            let (mut pages, mut after) = (Vec::new(), None);
            for _ in 0..=layout.traces.len() {
                let page = Some(SearchPage { order, after }.to_message());
                let request = SearchRequest { limit, page, ..request.clone() };
                let found = world.search(&request).await.unwrap().traces;
                let Some(last) = found.last() else { break };
                after = order.position(last);
                pages.push(found);
            }
            (all.unwrap().traces, pages)
        });
        all.sort_by_key(|found| {
            let trace = layout.traces.iter().find(|trace| trace.id == found.trace_id[0]);
            sort_key(order, trace.unwrap(), found)
        });
        if order.sorts_spans() {
            let sign = if order.ascending { 1 } else { -1 };
            for set in all.iter_mut().flat_map(|it| &mut it.metadata).flat_map(|it| &mut it.span_sets) {
                set.spans.sort_by_key(|span| sign * i128::from(span.duration_nanos));
            }
        }
        // It depends on the capacity of lists, and so on how an entry was built.
        all.iter_mut().chain(pages.iter_mut().flatten()).for_each(|found| found.memory_bytes = 0);
        prop_assert_eq!(pages, all.chunks(limit as usize).collect::<Vec<_>>(), "{}", request.query);
    }
}

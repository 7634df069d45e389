//! Merges the responses of several leaves.

use std::collections::BTreeMap;

use clew_model::{Trace, TraceId};
use clew_proto::query::v1::{Inspected, SearchResponse};
use hashbrown::HashSet;

use crate::engine::add_inspected;
use crate::plan::SearchPlan;
use crate::split::split_set::{SplitSet, decode_ids, encode_ids};

/// The first traces of all responses in the order of the plan, up to its limit. If two leaves found
/// a trace, the entry that comes first is kept. This only happens for traces of two tenants,
/// because traces in two sources are in the split set and evaluated once.
pub fn merge_search(
    responses: impl IntoIterator<Item = SearchResponse>,
    plan: &SearchPlan,
) -> SearchResponse {
    let responses: Vec<SearchResponse> = responses.into_iter().collect();
    let mut traces = Vec::with_capacity(responses.iter().map(|part| part.traces.len()).sum());
    let mut split = Vec::new();
    let mut split_extents = Vec::new();
    let mut inspected = Inspected::default();
    let searched_after = responses.iter().map(|part| part.searched_after_unix_nanos).max();
    let mut late = responses.iter().filter(|part| part.searched_after_unix_nanos != 0).peekable();
    let lacks_only_slow_blocks = late.peek().is_some() && late.all(|it| it.lacks_only_slow_blocks);
    for mut response in responses {
        traces.append(&mut response.traces);
        split_extents.append(&mut response.split_extents);
        // A leaf that sends an incomplete ID runs another release. The complete ones still count.
        let whole = response.split_candidates.len() / 16 * 16;
        split.extend(decode_ids(&response.split_candidates[..whole]).unwrap_or_default());
        if let Some(part) = &response.inspected {
            add_inspected(&mut inspected, part);
        }
    }
    // The traces of each response are in order, so a stable sort only merges them.
    let (order, limit) = (plan.page().order, plan.limit());
    traces.sort_by(|a, b| order.compare(a, b));
    let mut seen = HashSet::with_capacity(traces.len().min(limit));
    traces.retain(|found| {
        seen.len() < limit && TraceId::from_wire(&found.trace_id).is_some_and(|id| seen.insert(id))
    });
    let split: SplitSet = split.into_iter().collect();
    SearchResponse {
        traces,
        split_candidates: encode_ids(split.ids()).into(),
        inspected: Some(inspected),
        split_extents,
        searched_after_unix_nanos: searched_after.unwrap_or(0),
        lacks_only_slow_blocks,
    }
}

/// Merges fragments from several sources into whole traces, in ascending order of their IDs.
pub fn merge_traces(fragments: impl IntoIterator<Item = Trace>) -> Vec<Trace> {
    let mut by_id: BTreeMap<TraceId, Vec<Trace>> = BTreeMap::new();
    for fragment in fragments {
        by_id.entry(fragment.id).or_default().push(fragment);
    }
    by_id.into_values().filter_map(Trace::merge).collect()
}

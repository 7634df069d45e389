//! Finds the newest traces that have a row in a set, without going through the whole set. The
//! traces of a head are numbered in the order of arrival, so the newest ones are near the end.

use std::collections::BTreeMap;

use clew_block::{RowSet, TRACES_PER_START_BOUND};

use super::candidate_trace::CandidateTrace;
use super::candidates::TraceSelection;
use super::index::RowIndex;
use super::rows::may_match;
use crate::search::order::{SortOrder, TraceRank};

/// If the set has fewer rows per requested trace, it is simply searched as a whole.
const ROWS_PER_TRACE: u64 = 64;

/// The traces that may be among the newest, and whether any were left out. `None` if `selection`
/// asks for another order, or if it is no slower to go through all rows.
pub(super) fn newest_traces(
    index: &impl RowIndex,
    selection: &TraceSelection,
    rows: &RowSet,
) -> Option<(Vec<CandidateTrace>, bool)> {
    let order = selection.page.order;
    if order != SortOrder::NEWEST_FIRST {
        return None;
    }
    let starts = index.newest_starts();
    let least = (selection.limit as u64).saturating_mul(ROWS_PER_TRACE);
    if starts.is_empty() || selection.limit == 0 || rows.len() < least {
        return None;
    }
    let mut latest = 0;
    let bounds: Vec<u64> = starts
        .iter()
        .map(|start| {
            latest = latest.max(*start);
            latest
        })
        .collect();
    let mut best: BTreeMap<TraceRank, CandidateTrace> = BTreeMap::new();
    let mut left_out = false;
    // Checking a row costs more here, so give up after as many rows as the set has.
    let mut row_budget = rows.len();
    for (step, bound) in bounds.iter().enumerate().rev() {
        let threshold = best.last_key_value().map(|(rank, _)| *rank);
        let threshold = threshold.filter(|_| best.len() >= selection.limit);
        if threshold.is_some_and(|(key, _)| key < order.key(*bound)) {
            left_out = true;
            break;
        }
        let first = u32::try_from(step).ok()?.checked_mul(TRACES_PER_START_BOUND)?;
        let end = first.saturating_add(TRACES_PER_START_BOUND).min(index.trace_count());
        for ordinal in (first..end).rev() {
            let Some(candidate) = index.candidate(ordinal).filter(|trace| !trace.has_duplicates)
            else {
                continue;
            };
            let rank = order.candidate_bounds(&candidate).best;
            if !may_match(selection, &candidate)
                || threshold.is_some_and(|threshold| rank > threshold)
            {
                // A trace that ranks too low may match, so count it as left out.
                left_out |= threshold.is_some();
                continue;
            }
            row_budget = row_budget.checked_sub(u64::from(candidate.spans))?;
            if index.has_row(ordinal, rows) {
                best.insert(rank, candidate);
                if best.len() > selection.limit {
                    best.pop_last();
                    left_out = true;
                }
            }
        }
    }
    // A later copy of a span can make a trace of any ordinal the newest.
    let threshold = best.keys().nth(selection.limit - 1).copied();
    let mut newest = Vec::from_iter(best.into_values());
    for candidate in index.repeated().iter().filter_map(|ordinal| index.candidate(*ordinal)) {
        if threshold.is_some_and(|threshold| order.candidate_bounds(&candidate).best > threshold) {
            left_out = true;
        } else if may_match(selection, &candidate) && index.has_row(candidate.ordinal, rows) {
            newest.push(candidate);
        }
    }
    Some((newest, left_out))
}

#[cfg(test)]
mod tests {
    use std::cmp::Reverse;

    use proptest::prelude::*;

    use super::*;
    use crate::select::fake_index::{FakeIndex, selection};

    proptest! {
        /// Starts roughly follow the ordinals, as they do if traces arrive when they happen.
        #[test]
        fn early_termination_finds_the_newest_traces(
            jitters in prop::collection::vec((0u64..3_000, prop::bool::weighted(0.8)), 1..1_500),
            limit in 1usize..6,
        ) {
            let traces: Vec<(u64, bool)> = (0u64..)
                .zip(jitters)
                .map(|(at, (jitter, matches))| (at * 10 + jitter / 10 * 10, matches))
                .collect();
            let (index, rows) = FakeIndex::new(&traces);
            let all = (0..index.trace_count()).filter(|ordinal| index.has_row(*ordinal, &rows));
            let mut all: Vec<CandidateTrace> = all.filter_map(|o| index.candidate(o)).collect();
            all.sort_by_key(|candidate| (Reverse(candidate.start), candidate.id));
            if let Some((found, left_out)) = newest_traces(&index, &selection(limit), &rows) {
                prop_assert!(left_out || all.len() <= limit);
                all.truncate(limit);
                prop_assert_eq!(found, all);
            }
        }
    }
}

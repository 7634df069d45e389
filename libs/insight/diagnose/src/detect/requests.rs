//! Finds the endpoints that got slower for their users. Requests are independent of each other, so
//! this notices delays that cannot be proven in a site whose samples come in groups.

use super::tail_counts::{TailCounts, typical_ms};
use crate::account::AccountedRequests;
use crate::parallel::{REQUEST_GROUPS_PER_TASK, search_all};
use crate::stats::{FaultPeriod, ratio, score_needed};
use crate::table::{DiagnosisTable, sample_weight};
use crate::thresholds::{SIGNIFICANCE, TRACES_MIN, VISIBLE_GROWTH};

/// Maximum number of slowdowns of endpoints that are accounted for.
const SLOWDOWNS_MAX: usize = 8;

/// Steps in which some requests took longer.
pub(crate) struct RequestSlowdown<'a> {
    pub(crate) requests: AccountedRequests<'a>,
    pub(crate) period: FaultPeriod,
    pub(super) score: f64,
    /// The number of requests that were slower.
    pub(super) count: f64,
}

/// The significant ones, the clearest first. Those of the same requests do not overlap.
pub(crate) fn find_request_slowdowns<'a>(
    table: &DiagnosisTable<'_>,
    groups: &[AccountedRequests<'a>],
) -> Vec<RequestSlowdown<'a>> {
    let timeline = &table.timeline;
    // The sites are searched for the same faults, and share the error rate.
    let search = timeline.search(score_needed(groups.len() + table.sites.len(), SIGNIFICANCE));
    let mut found = search_all(groups, REQUEST_GROUPS_PER_TASK, |requests| {
        let cells = requests.cells.iter().filter(|cell| cell.step >= timeline.baseline_start);
        let (cells, mut found) = (Vec::from_iter(cells.copied()), Vec::new());
        let totals = timeline.by_step(&cells);
        let counts = TailCounts::new(&cells, timeline.len(), sample_weight(&totals));
        let mut changes = counts.search(&search, cells.iter(), &totals, &counts);
        changes.sort_by(|a, b| b.score.total_cmp(&a.score));
        for change in changes {
            let is_known = |of: &RequestSlowdown<'_>| of.period.overlaps(&change.period);
            let Some(level) = counts.level(change.level) else { continue };
            if found.iter().any(is_known) {
                continue;
            }
            let [before, now] = change.period.split(level);
            let count = now.excess_over(before);
            let (from, to) = typical_ms(&cells, &change.period, ratio(count, now.trials));
            if count >= TRACES_MIN && to >= VISIBLE_GROWTH * from {
                let (requests, period, score) = (requests.clone(), change.period, change.score);
                found.push(RequestSlowdown { requests, period, score, count });
            }
        }
        found
    });
    found.sort_by(|a, b| b.score.total_cmp(&a.score));
    found.truncate(SLOWDOWNS_MAX);
    found
}

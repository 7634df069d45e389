//! The third stage: orders causes by their harm to users, and leaves out what hardly matters.

use std::cmp::Reverse;

use crate::detect::CauseCandidate;
use crate::harm::HarmSortKey;
use crate::stats::largest;
use crate::table::DiagnosisTable;

/// A cause that is over counts with at most this share of its harm.
const PAST_HARM_WEIGHT: f64 = 0.02;

/// A delay is plain to see if it makes an endpoint slower by this factor.
const PLAIN_GROWTH: f64 = 1.5;

/// Such a delay is left out if it does less than this share of the worst one's harm.
const PLAIN_DELAY_SHARE_MIN: f64 = 0.02;

/// Any other delay is left out below this share.
const DELAY_SHARE_MIN: f64 = 0.25;

/// Maximum number of causes in a result.
const CAUSES_MAX: usize = 6;

/// The harm per minute. What is over only comes before what is negligible beside it, and counts the
/// less, the less of the window it filled.
pub(crate) fn urgency(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> f64 {
    let (timeline, steps) = (&table.timeline, cause.period.steps.clone());
    let per_minute = cause.harm / timeline.count_minutes(steps.clone());
    if !timeline.is_over(&cause.period) {
        return per_minute;
    }
    let within = timeline.count_minutes(steps.start.max(timeline.window_start)..steps.end);
    PAST_HARM_WEIGHT * per_minute * within / timeline.count_minutes(timeline.window().steps)
}

/// The causes that are reported: the most urgent, and those of the query's culprits. Also returns the
/// number of those for which there is no room.
pub(crate) fn rank(
    table: &DiagnosisTable<'_>,
    causes: Vec<CauseCandidate>,
) -> (Vec<CauseCandidate>, usize) {
    let is_culprit = |cause: &CauseCandidate| {
        let ends = [cause.culprit, cause.site.service];
        ends.iter().any(|end| table.query.culprits.contains(&table.identity(*end).name))
    };
    let mut causes = rank_all(table, causes);
    causes.retain(|cause| is_culprit(cause) || !cause.is_overshadowed);
    let count = causes.len();
    let mut room = CAUSES_MAX.saturating_sub(causes.iter().filter(|of| is_culprit(of)).count());
    causes.retain(|cause| {
        let takes_room = !is_culprit(cause) && room > 0;
        room -= usize::from(takes_room);
        takes_room || is_culprit(cause)
    });
    let left_out = count - causes.len();
    (causes, left_out)
}

/// Orders the causes, and marks those that are overshadowed.
pub(crate) fn rank_all(
    table: &DiagnosisTable<'_>,
    mut causes: Vec<CauseCandidate>,
) -> Vec<CauseCandidate> {
    causes.sort_by_key(|cause| Reverse(HarmSortKey::new(urgency(table, cause))));
    let environment = |of: &CauseCandidate| &table.identity(of.culprit).environment;
    // A fault loads its neighbours, so there are nearly always some lesser delays beside it.
    let is_overshadowed = |cause: &CauseCandidate| {
        let rivals = causes.iter().filter(|of| {
            of.delays_requests()
                && environment(of) == environment(cause)
                && of.period.overlaps(&cause.period)
        });
        let share = if 1.0 + cause.impact >= PLAIN_GROWTH {
            PLAIN_DELAY_SHARE_MIN
        } else {
            DELAY_SHARE_MIN
        };
        largest(rivals, |of| urgency(table, of)).is_some_and(|worst| {
            cause.delays_requests() && urgency(table, cause) < share * urgency(table, worst)
        })
    };
    let mark = |cause| CauseCandidate { is_overshadowed: is_overshadowed(cause), ..cause.clone() };
    causes.iter().map(mark).collect()
}

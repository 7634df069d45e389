//! Decides which rollups to read: minutes at the edges of a time range, and whole hours and days in
//! between.

use std::ops::Range;

use clew_model::time::MINUTE_MILLIS;
use clew_rollup::{Minute, RollupSelection, ServiceSet};

/// Rollups are available in steps of this many minutes.
const STEPS: [u32; 3] = [24 * 60, 60, 1];

/// If there are more parts than this, the short ones are read together, as minutes.
const PARTS_MAX: usize = 32;

/// Maximum number of steps of each series that are in memory at a time.
const STEPS_AT_ONCE: u32 = 6 * 60;

/// A selection with at most this many services has few series.
const FEW_SERVICES: usize = 16;

/// A selection is not halved into parts with less than this range of the hashes of services.
const HASHES_MIN: u32 = 1 << 26;

/// The parts of `detail` that are needed to know what happened between any two of `edges`, which are
/// in milliseconds since 1970. Nothing after `now` is read.
pub(crate) fn rollups_between(
    edges: &[i64],
    now: i64,
    detail: &RollupSelection,
) -> Vec<RollupSelection> {
    // Clients whose clocks are slightly ahead may have sent spans for the next minutes.
    let latest = minute(now).saturating_add(2);
    let mut marks: Vec<Minute> = Vec::new();
    for edge in edges {
        // The minute that contains an edge is read separately.
        marks.extend([minute(*edge), minute(edge.saturating_add(MINUTE_MILLIS - 1))]);
    }
    marks.iter_mut().for_each(|mark| *mark = (*mark).min(latest));
    marks.sort_unstable();
    marks.dedup();
    let mut parts = Vec::new();
    for pair in marks.windows(2) {
        divide(pair[0]..pair[1], &STEPS, &mut parts);
    }
    if parts.len() > PARTS_MAX {
        for (minutes, step) in &mut parts {
            if minutes.end - minutes.start < STEPS_AT_ONCE {
                *step = 1;
            }
        }
        parts.dedup_by(|(next, next_step), (minutes, step)| {
            minutes.end = if step == next_step { next.end } else { minutes.end };
            step == next_step
        });
    }
    let separated = separate_stretches(&parts, &marks, stretch_steps_min(detail));
    if separated.len() <= PARTS_MAX {
        parts = separated;
    }
    let mut selections = Vec::new();
    for (minutes, step) in parts {
        let inner = marks_within(&marks, &minutes);
        if inner.is_empty() && minutes.end - minutes.start > step {
            let step = RollupSelection::WHOLE_RANGE;
            selections.push(RollupSelection { minutes, step, ..detail.clone() });
            continue;
        }
        let step = match inner {
            [] => step,
            _ => inner.iter().copied().fold(gcd(minutes.start, minutes.end), gcd),
        };
        let length = step.saturating_mul(STEPS_AT_ONCE);
        for start in minutes.clone().step_by(length as usize) {
            let minutes = start..minutes.end.min(start.saturating_add(length));
            selections.push(RollupSelection { minutes, step, ..detail.clone() });
        }
    }
    selections
}

/// From how many steps on the time between two edges is worth a read of its own, which adds them up.
/// That depends on the number of series.
fn stretch_steps_min(detail: &RollupSelection) -> u32 {
    let is_few =
        |set: &ServiceSet| matches!(set, ServiceSet::Named(names) if names.len() <= FEW_SERVICES);
    match detail.names {
        _ if is_few(&detail.services) || is_few(&detail.servers) => STEPS_AT_ONCE,
        true => 3,
        false => 10,
    }
}

/// Makes every stretch of at least `steps_min` steps without a mark a part of its own.
fn separate_stretches(
    parts: &[(Range<Minute>, u32)],
    marks: &[Minute],
    steps_min: u32,
) -> Vec<(Range<Minute>, u32)> {
    let mut separated: Vec<(Range<Minute>, u32)> = Vec::new();
    for (minutes, step) in parts {
        let (mut start, mut follows_short) = (minutes.start, false);
        for end in marks_within(marks, minutes).iter().copied().chain([minutes.end]) {
            let is_short = (end - start) / step < steps_min;
            match separated.last_mut() {
                Some((known, _)) if is_short && follows_short => known.end = end,
                _ => separated.push((start..end, *step)),
            }
            (start, follows_short) = (end, is_short);
        }
    }
    separated
}

fn marks_within<'a>(marks: &'a [Minute], minutes: &Range<Minute>) -> &'a [Minute] {
    let first = marks.partition_point(|mark| *mark <= minutes.start);
    &marks[first..marks.partition_point(|mark| *mark < minutes.end)]
}

const fn gcd(a: u32, b: u32) -> u32 {
    if b == 0 { a } else { gcd(b, a % b) }
}

/// The number of stats that each series of a selection can have.
fn selection_steps(selection: &RollupSelection) -> u32 {
    (selection.minutes.end - selection.minutes.start).div_ceil(selection.step.max(1))
}

/// Two selections that need less memory each, and together have the same stats: with half of the
/// steps, or else of the services. `None` if it cannot be divided further.
pub fn halve_selection(selection: &RollupSelection) -> Option<[RollupSelection; 2]> {
    let Range { start, end } = selection.minutes;
    if let steps @ 2.. = selection_steps(selection) {
        let middle = start + steps / 2 * selection.step;
        let halves = [start..middle, middle..end];
        return Some(halves.map(|minutes| RollupSelection { minutes, ..selection.clone() }));
    }
    let (first, last) = match &selection.services {
        ServiceSet::All => (0, u32::MAX),
        ServiceSet::Hashes(range) if range.end() - range.start() > HASHES_MIN => {
            (*range.start(), *range.end())
        }
        // Each list of names would get the sums that belong to no single service.
        ServiceSet::Hashes(_) | ServiceSet::Named(_) => return None,
    };
    let middle = first.midpoint(last);
    let halves = [first..=middle, middle + 1..=last].map(ServiceSet::Hashes);
    Some(halves.map(|services| RollupSelection { services, ..selection.clone() }))
}

fn minute(time: i64) -> Minute {
    Minute::try_from(time.div_euclid(MINUTE_MILLIS).max(0)).unwrap_or(Minute::MAX)
}

/// Divides `minutes` into parts with the longest steps that fit.
fn divide(minutes: Range<Minute>, steps: &[u32], parts: &mut Vec<(Range<Minute>, u32)>) {
    let Some((step, shorter)) = steps.split_first() else { return };
    let first = minutes.start.checked_next_multiple_of(*step).unwrap_or(Minute::MAX);
    let last = minutes.end - minutes.end % step;
    if first >= last {
        return divide(minutes, shorter, parts);
    }
    divide(minutes.start..first, shorter, parts);
    match parts.last_mut() {
        Some((known, same)) if known.end == first && same == step => known.end = last,
        _ => parts.push((first..last, *step)),
    }
    divide(last..minutes.end, shorter, parts);
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: u32 = RollupSelection::WHOLE_RANGE;

    fn parts(edges: &[i64], now: i64) -> Vec<(Range<Minute>, u32)> {
        let edges: Vec<i64> = edges.iter().map(|minutes| minutes * MINUTE_MILLIS).collect();
        let wanted = rollups_between(&edges, now * MINUTE_MILLIS, &RollupSelection::ALL);
        wanted.into_iter().map(|wanted| (wanted.minutes, wanted.step)).collect()
    }

    #[test]
    fn whole_hours_and_days_are_read_as_one() {
        assert_eq!(parts(&[90, 190], 999), [(90..120, WHOLE), (120..180, 60), (180..190, WHOLE)]);
        let week =
            [(1430..1440, WHOLE), (1440..14400, WHOLE), (14400..14460, 60), (14460..14461, 1)];
        assert_eq!(parts(&[1430, 14461], 99999), week);
        assert_eq!(parts(&[0, 60, 120, 180], 999), [(0..180, 60)]);
    }

    #[test]
    fn only_the_minutes_at_edges_are_read_separately() {
        let read = |services| {
            let detail = RollupSelection { services, ..RollupSelection::ALL };
            let wanted = rollups_between(&[90_000, 1_290_000], 1 << 40, &detail).into_iter();
            wanted.map(|part| (part.minutes, part.step)).collect::<Vec<_>>()
        };
        assert_eq!(read(ServiceSet::All), [(1..2, 1), (2..21, WHOLE), (21..22, 1)]);
        assert_eq!(read(ServiceSet::Named(vec!["shop".into()])), [(1..22, 1)]);
    }

    #[test]
    fn many_parts_are_read_in_the_longest_steps_that_fit() {
        let edges: Vec<i64> = (0..41).map(|at| at * 15 + 5).collect();
        assert_eq!(parts(&edges, 9999), [(5..605, 5)]);
        let edges: Vec<i64> = (0..41).map(|at| at * 18 + 1).collect();
        assert_eq!(parts(&edges, 9999), [(1..361, 1), (361..721, 1)]);
    }

    #[test]
    fn the_time_between_two_distant_ranges_is_not_read_as_minutes() {
        let edges = [0, 14_400].map(|start| (0..11).map(move |at| start + at * 120 + 30));
        let parts = parts(&edges.into_iter().flatten().collect::<Vec<_>>(), 99_999);
        assert!(parts.contains(&(1_440..14_400, WHOLE)), "{parts:?}");
        assert!(parts.windows(2).all(|pair| pair[0].0.end == pair[1].0.start), "{parts:?}");
        assert_eq!((parts[0].0.start, parts[parts.len() - 1].0.end), (30, 15_630));
    }

    #[test]
    fn the_future_is_not_read() {
        assert_eq!(parts(&[0, 50], 10), [(0..12, WHOLE)]);
        assert_eq!(parts(&[100, 200], 10), []);
        assert_eq!(parts(&[-500, -100], 10), []);
    }

    #[test]
    fn selections_are_halved_by_time_and_then_by_services() {
        let mut selection = RollupSelection { minutes: 60..240, step: 60, ..RollupSelection::ALL };
        let mut halvings = 0;
        while let Some([_, second]) = halve_selection(&selection) {
            (selection, halvings) = (second, halvings + 1);
        }
        let last = ServiceSet::partition(63, 64);
        assert_eq!((halvings, selection.minutes, selection.services), (2 + 6, 180..240, last));
    }
}

//! Decides which rollups to read: minutes at the edges of a time range, and whole hours and days in
//! between.

use std::ops::Range;

use clew_rollup::{FamilySet, Minute, RollupSelection};

use crate::plan::MINUTE;

/// Rollups are available in steps of this many minutes.
const STEPS: [u32; 3] = [24 * 60, 60, 1];

/// If there are more parts than this, the short ones are read together, as minutes.
const PARTS_MAX: usize = 32;

/// Maximum number of steps of each series that are in memory at a time.
const STEPS_AT_ONCE: u32 = 6 * 60;

/// The rollups needed to know what happened between any two of `edges`, which are in milliseconds
/// since 1970. Nothing after `now` is read.
pub(crate) fn rollups_between(
    edges: &[i64],
    now: i64,
    families: FamilySet,
) -> Vec<RollupSelection> {
    // Clients whose clocks are slightly ahead may have sent spans for the next minutes.
    let latest = minute(now).saturating_add(2);
    let mut marks: Vec<Minute> = Vec::new();
    for edge in edges {
        // The minute that contains an edge is read separately.
        marks.extend([minute(*edge), minute(edge.saturating_add(MINUTE - 1))]);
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
    if families == FamilySet::from_slice(&[]) {
        return Vec::new();
    }
    let in_memory = parts.into_iter().flat_map(|(minutes, step)| {
        let length = step * STEPS_AT_ONCE;
        let starts = minutes.clone().step_by(length as usize);
        starts.map(move |start| (start..minutes.end.min(start.saturating_add(length)), step))
    });
    in_memory
        .map(|(minutes, step)| RollupSelection { minutes, step, families, histograms: families })
        .collect()
}

fn minute(time: i64) -> Minute {
    Minute::try_from(time.div_euclid(MINUTE).max(0)).unwrap_or(Minute::MAX)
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

    fn parts(edges: &[i64], now: i64) -> Vec<(Range<Minute>, u32)> {
        let edges: Vec<i64> = edges.iter().map(|minutes| minutes * MINUTE).collect();
        let wanted = rollups_between(&edges, now * MINUTE, FamilySet::ALL);
        wanted.into_iter().map(|wanted| (wanted.minutes, wanted.step)).collect()
    }

    #[test]
    fn whole_hours_and_days_are_read_as_one() {
        assert_eq!(parts(&[90, 190], 999), [(90..120, 1), (120..180, 60), (180..190, 1)]);
        let week =
            [(1430..1440, 1), (1440..10 * 1440, 1440), (14400..14460, 60), (14460..14461, 1)];
        assert_eq!(parts(&[1430, 14461], 99999), week);
        assert_eq!(parts(&[0, 60, 120, 180], 999), [(0..180, 60)]);
        assert_eq!(parts(&[0, 30, 60], 999), [(0..60, 1)]);
    }

    #[test]
    fn many_parts_are_read_as_minutes_that_fit_in_memory() {
        let edges: Vec<i64> = (0..22).map(|at| at * 120 + 30).collect();
        let minutes: Vec<_> = (0..7).map(|at| (30 + at * 360..30 + (at + 1) * 360, 1)).collect();
        assert_eq!(parts(&edges, 9999), minutes);
    }

    #[test]
    fn the_time_between_two_distant_ranges_is_not_read_as_minutes() {
        let edges = [0, 14_400].map(|start| (0..11).map(move |at| start + at * 120 + 30));
        let parts = parts(&edges.into_iter().flatten().collect::<Vec<_>>(), 99_999);
        assert!(parts.contains(&(1_440..14_400, 1_440)), "{parts:?}");
        assert!(parts.windows(2).all(|pair| pair[0].0.end == pair[1].0.start), "{parts:?}");
        assert_eq!((parts[0].0.start, parts[parts.len() - 1].0.end), (30, 15_630));
    }

    #[test]
    fn the_future_is_not_read() {
        assert_eq!(parts(&[0, 50], 10), [(0..12, 1)]);
        assert_eq!(parts(&[100, 200], 10), []);
        assert_eq!(parts(&[-500, -100], 10), []);
        assert_eq!(rollups_between(&[30_000, 90_000], 1 << 40, FamilySet::from_slice(&[])), []);
        let half = rollups_between(&[30_000, 90_000], 1 << 40, FamilySet::ALL);
        assert_eq!(half.len(), 1);
        assert_eq!(half[0].minutes, 0..2);
    }
}

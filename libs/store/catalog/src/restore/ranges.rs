//! Operations on log ranges. A pair stands for the entries in (from, through].

use super::listing::DiscoveredObject;

/// Sorts ranges, joins those that touch or overlap, and drops empty ones.
pub(super) fn coalesce(mut ranges: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
    ranges.retain(|(from, through)| from < through);
    ranges.sort_unstable();
    let mut joined: Vec<(u64, u64)> = Vec::with_capacity(ranges.len());
    for (from, through) in ranges {
        match joined.last_mut() {
            Some((_, end)) if from <= *end => *end = (*end).max(through),
            _ => joined.push((from, through)),
        }
    }
    joined
}

/// Whether `covered`, which must be coalesced, contains all of `range`.
pub(super) fn covers_range(covered: &[(u64, u64)], range: (u64, u64)) -> bool {
    covered.iter().any(|(from, through)| *from <= range.0 && range.1 <= *through)
}

/// The holes between `start` and the end of `covered`, which must be coalesced.
pub(super) fn uncovered_ranges(start: u64, covered: &[(u64, u64)]) -> Vec<(u64, u64)> {
    let mut border = start;
    let mut holes = Vec::new();
    for (from, through) in covered {
        if *from > border {
            holes.push((border, *from));
        }
        border = border.max(*through);
    }
    holes
}

/// Selects the flushes of one log to read. None overlaps another or `fixed` (joined), and together
/// they contain as many log entries as possible.
///
/// A committed entry is the same everywhere, so a flush contains exactly the spans of its entries,
/// whoever wrote it. If several leaders flushed with different limits, any selection without
/// overlaps and gaps is right. This is weighted interval scheduling.
pub(super) fn choose_flushes<'a>(
    flushes: Vec<&'a DiscoveredObject>,
    fixed: &[(u64, u64)],
) -> Vec<&'a DiscoveredObject> {
    let range = |found: &DiscoveredObject| (found.object.from, found.object.through.index);
    let overlaps = |(from, through): (u64, u64)| {
        let next = fixed.partition_point(|(_, end)| *end <= from);
        fixed.get(next).is_some_and(|(begin, _)| *begin < through)
    };
    let mut flushes: Vec<_> = flushes.into_iter().filter(|f| !overlaps(range(f))).collect();
    flushes.sort_by_key(|found| (range(found).1, range(found).0, found.object.key));
    // `best[n]` is the highest number of entries that a selection of the first `n` flushes covers.
    let mut best: Vec<u64> = vec![0];
    let before = |at: usize| {
        let (from, _) = range(flushes[at]);
        flushes[..at].partition_point(|found| range(found).1 <= from)
    };
    for at in 0..flushes.len() {
        let (from, through) = range(flushes[at]);
        let with = best[before(at)].saturating_add(through - from);
        best.push(with.max(best[at]));
    }
    let mut chosen = Vec::new();
    let mut at = flushes.len();
    while at > 0 {
        if best[at] > best[at - 1] {
            chosen.push(flushes[at - 1]);
            at = before(at - 1);
        } else {
            at -= 1;
        }
    }
    chosen.reverse();
    chosen
}

#[cfg(test)]
mod tests {
    use clew_model::UnixNanos;
    use clew_ring::ShardId;
    use proptest::prelude::*;

    use super::*;
    use crate::ids::{Incarnation, LogPosition};
    use crate::key::ObjectKey;
    use crate::object::ObjectMeta;

    fn flush(from: u64, through: u64, random: u64) -> DiscoveredObject {
        let object = ObjectMeta {
            key: ObjectKey::flush(ShardId(0), Incarnation(1), through, random),
            size: 1,
            from,
            through: LogPosition { index: through, ..LogPosition::default() },
            level: 0,
            created_at: UnixNanos(0),
            data_at: UnixNanos(0),
            revision: 0,
            tenants: vec![],
        };
        let (replaces, covers) = Default::default();
        DiscoveredObject { object, replaces, covers, merge_output_count: 0 }
    }

    fn chosen(flushes: &[DiscoveredObject], fixed: &[(u64, u64)]) -> Vec<(u64, u64)> {
        let chosen = choose_flushes(flushes.iter().collect(), fixed);
        chosen.iter().map(|f| (f.object.from, f.object.through.index)).collect()
    }

    #[test]
    fn overlapping_flushes_resolve_to_a_disjoint_selection() {
        let flushes = [flush(0, 10, 1), flush(0, 12, 2), flush(10, 20, 3), flush(12, 15, 4)];
        assert_eq!(chosen(&flushes, &[]), [(0, 10), (10, 20)]);
        assert_eq!(chosen(&flushes, &[(0, 12)]), [(12, 15)]);
        assert_eq!(chosen(&flushes, &[(0, 10)]), [(10, 20)]);
        assert_eq!(chosen(&flushes, &[(0, 30)]), []);
        assert_eq!(uncovered_ranges(0, &[(0, 12), (15, 20)]), [(12, 15)]);
        assert_eq!(uncovered_ranges(0, &[(5, 12)]), [(0, 5)]);
        assert_eq!(uncovered_ranges(7, &[]), []);
    }

    proptest! {
        #[test]
        fn the_selection_covers_the_most_entries(
            ranges in prop::collection::vec((0..20u64, 1..8u64), 0..9),
            fixed in prop::collection::vec((0..20u64, 1..4u64), 0..3),
        ) {
            let flushes: Vec<_> =
                ranges.iter().zip(0..).map(|((f, n), at)| flush(*f, f + n, at)).collect();
            let fixed = coalesce(fixed.into_iter().map(|(f, n)| (f, f + n)).collect());
            let entries = |ranges: &[(u64, u64)]| ranges.iter().map(|(f, t)| t - f).sum::<u64>();
            let apart = |ranges: &[(u64, u64)]| {
                let all: Vec<_> = ranges.iter().chain(&fixed).copied().collect();
                entries(&coalesce(all.clone())) == entries(&all)
            };
            let chosen = chosen(&flushes, &fixed);
            prop_assert!(apart(&chosen));
            for choice in 0..1u32 << flushes.len() {
                let other = flushes.iter().enumerate().filter(|(at, _)| choice & (1 << at) != 0);
                let other: Vec<_> =
                    other.map(|(_, f)| (f.object.from, f.object.through.index)).collect();
                prop_assert!(!apart(&other) || entries(&other) <= entries(&chosen));
            }
        }
    }
}

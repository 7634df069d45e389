//! Protects rare requests: some traces of every [`TraceClass`] are kept, whatever their keep ratio.
//!
//! IDs in names can make every request a rare one, so there is a cap for each service. Name
//! patterns fill it round-robin, so that a pattern with IDs does not crowd out the others.
//!
//! The floor keeps a trace by raising its keep ratio to the highest hash with which it would still
//! have been chosen. This does not depend on the trace's own hash, so weights stay unbiased.

use crate::classes::TraceClass;
use crate::keep_ratio::{KeepRatio, TraceHash};

/// The cap of a service grows by one for this many of its traces.
const TRACES_PER_EXTRA: f64 = 100.0;

/// The minimum number of traces that are kept regardless of their keep ratio.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SamplingFloor {
    /// The number of traces kept of each class.
    pub traces_per_class: usize,
    /// For each service and hour, the floor adds at most as many traces as it would for this many
    /// classes, plus one in a hundred.
    pub classes_per_service: usize,
}

/// A trace that the floor may keep.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct FloorCandidate {
    /// Identifies the trace for the caller.
    pub index: usize,
    pub class: TraceClass,
    pub hash: TraceHash,
    /// The keep ratio of its rule, until the floor raises it.
    pub keep_ratio: KeepRatio,
    /// How many traces it stands for so far.
    pub weight: f32,
}

impl SamplingFloor {
    /// Raises the keep ratios of rare requests. Each trace must be listed once. Reorders the list.
    pub fn raise_keep_ratios(&self, traces: &mut [FloorCandidate]) {
        traces.sort_unstable_by_key(|trace| (trace.class, trace.hash));
        for service in traces.chunk_by_mut(|a, b| a.class.service == b.class.service) {
            let cutoff = self.find_cutoff(service);
            for pattern in service.chunk_by_mut(has_same_pattern) {
                let cap =
                    cutoff.map_or(KeepRatio::ALL, |at| cap_ratio(&self.extra_hashes(pattern), at));
                for class in pattern.chunk_by_mut(has_same_class) {
                    let next = class.get(self.traces_per_class);
                    let keep_ratio =
                        next.map_or(KeepRatio::ALL, |next| KeepRatio::below(next.hash)).min(cap);
                    for trace in class.iter_mut().take(self.traces_per_class) {
                        trace.keep_ratio = trace.keep_ratio.max(keep_ratio);
                    }
                }
            }
        }
    }

    /// The hashes of the traces of a pattern that only the floor would keep, ascending.
    fn extra_hashes(&self, pattern: &[FloorCandidate]) -> Vec<TraceHash> {
        let classes = pattern.chunk_by(has_same_class);
        let lowest = classes.flat_map(|class| class.iter().take(self.traces_per_class));
        let added = lowest.filter(|trace| !trace.keep_ratio.keeps(trace.hash));
        let mut hashes: Vec<TraceHash> = added.map(|trace| trace.hash).collect();
        hashes.sort_unstable();
        hashes
    }

    /// The first trace that exceeds the cap of a service: its rank in its pattern, and its hash.
    fn find_cutoff(&self, service: &[FloorCandidate]) -> Option<(usize, TraceHash)> {
        let traces: f64 = service.iter().map(|trace| f64::from(trace.weight)).sum();
        #[allow(clippy::cast_possible_truncation, reason = "a part of a number of traces")]
        let extra = (traces / TRACES_PER_EXTRA) as usize;
        let cap = self.classes_per_service.saturating_mul(self.traces_per_class);
        let patterns = service.chunk_by(has_same_pattern);
        let mut ranked: Vec<(usize, TraceHash)> = patterns
            .flat_map(|pattern| self.extra_hashes(pattern).into_iter().enumerate())
            .collect();
        ranked.sort_unstable();
        ranked.get(cap.saturating_add(extra)).copied()
    }
}

/// The ratio that keeps those `hashes` of a pattern that come before the cutoff.
fn cap_ratio(hashes: &[TraceHash], (rank, cutoff): (usize, TraceHash)) -> KeepRatio {
    match hashes.get(rank) {
        None => KeepRatio::ALL,
        Some(hash) if *hash >= cutoff => KeepRatio::below(*hash),
        Some(_) => KeepRatio::below(hashes.get(rank + 1).map_or(cutoff, |next| cutoff.min(*next))),
    }
}

fn has_same_pattern(a: &FloorCandidate, b: &FloorCandidate) -> bool {
    a.class.pattern == b.class.pattern
}

fn has_same_class(a: &FloorCandidate, b: &FloorCandidate) -> bool {
    a.class == b.class
}

#[cfg(test)]
mod tests {
    use clew_model::TraceId;
    use proptest::prelude::*;

    use super::*;
    use crate::WholeTraceFacts;

    /// A word of letters, which is not recognised as an ID.
    fn word(number: usize) -> String {
        number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'g')).collect()
    }

    /// The weight of each trace, by its index in `names`; `None` if it is dropped.
    fn sample(floor: SamplingFloor, names: &[String], percent: f64, seed: u64) -> Vec<Option<f32>> {
        let candidate = |(index, name): (usize, &String)| {
            let facts = WholeTraceFacts {
                start: 1,
                duration: 1,
                errors: false,
                root: Some(("shop", name)),
            };
            let id = TraceId((u128::from(seed) << 64 | index as u128).to_be_bytes());
            let (class, keep_ratio) =
                (TraceClass::from_trace(&facts).unwrap(), KeepRatio::percent(percent).unwrap());
            FloorCandidate {
                index,
                class,
                hash: TraceHash::from_trace_id(&id),
                keep_ratio,
                weight: 1.0,
            }
        };
        let mut traces: Vec<_> = names.iter().enumerate().map(candidate).collect();
        floor.raise_keep_ratios(&mut traces);
        traces.sort_by_key(|trace| trace.index);
        let weight =
            |t: &FloorCandidate| t.keep_ratio.keeps(t.hash).then(|| t.keep_ratio.weight(t.hash));
        traces.iter().map(weight).collect()
    }

    proptest! {
        #[test]
        fn each_class_keeps_its_minimum(
            counts in prop::collection::vec(0usize..40, 1..5),
            least in 0usize..12,
            seed in any::<u64>(),
        ) {
            let class_names = |(class, count): (usize, &usize)| vec![word(class); *count];
            let names: Vec<String> = counts.iter().enumerate().flat_map(class_names).collect();
            let floor = SamplingFloor { traces_per_class: least, classes_per_service: 4 };
            let mut weights = sample(floor, &names, 1e-12, seed).into_iter();
            for count in counts {
                let kept = weights.by_ref().take(count).flatten().count();
                prop_assert_eq!(kept, count.min(least));
            }
        }
    }

    #[test]
    fn names_with_ids_reach_the_cap_and_leave_room_for_rare_requests() {
        let rare = (0..20).map(|number| format!("POST /admin/{}", word(number)));
        let users = (0..2_980).map(|number| format!("GET /user/{}", word(number)));
        let names: Vec<String> = rare.chain(users).collect();
        let floor = SamplingFloor { traces_per_class: 1, classes_per_service: 50 };
        let weights = sample(floor, &names, 1e-12, 1);
        assert_eq!(weights[..20], [Some(1.0); 20]);
        assert_eq!(weights.iter().flatten().count(), 50 + 30);
    }

    /// For rare and for frequent requests, below the cap and above it.
    #[test]
    fn weights_sum_to_the_original_count() {
        const ROUNDS: u32 = 1_000;
        let floor = SamplingFloor { traces_per_class: 5, classes_per_service: 3 };
        for (count, classes) in [(3u32, 1), (30, 1), (150, 1), (90, 90), (90, 30)] {
            let name =
                |at: usize| format!("GET /{}/{}", word(at % classes % 2), word(at % classes));
            let names: Vec<String> = (0..count as usize).map(name).collect();
            let weights = (0..ROUNDS).flat_map(|seed| sample(floor, &names, 5.0, seed.into()));
            let mean = weights.flatten().map(f64::from).sum::<f64>() / f64::from(ROUNDS);
            assert!((mean / f64::from(count) - 1.0).abs() < 0.04, "{mean} instead of {count}");
        }
    }
}

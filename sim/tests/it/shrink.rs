//! Shrinks the faults of a failed run.

use std::collections::BTreeSet;

use clew_sim::minimize_faults;
use proptest::prelude::*;

proptest! {
    /// What is left fails, and would not without any one of it.
    #[test]
    fn nothing_more_can_be_left_out(
        all in proptest::collection::btree_set(0u64..80, 0..60),
        needed in proptest::collection::vec(0u64..80, 0..5),
        either in (0u64..80, 0u64..80),
    ) {
        let needed: BTreeSet<u64> = needed.into_iter().filter(|at| all.contains(at)).collect();
        let has_either = |kept: &[u64]| kept.contains(&either.0) || kept.contains(&either.1);
        let needs_either = all.contains(&either.0) || all.contains(&either.1);
        let fails = |kept: &[u64]| {
            needed.iter().all(|at| kept.contains(at)) && (!needs_either || has_either(kept))
        };
        let left = minimize_faults(all.into_iter().collect(), fails);
        prop_assert!(fails(&left));
        for at in 0..left.len() {
            let mut fewer = left.clone();
            fewer.remove(at);
            prop_assert!(!fails(&fewer));
        }
    }
}

//! Removes faults from a failing run until no more can be left out.

/// The smallest part of `faults` for which `fails` is still true, as far as removing parts finds
/// it: first large ones, then single ones, until no single fault can be removed (delta debugging:
/// Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002). `fails` must
/// be true for all of them.
pub fn minimize_faults(faults: Vec<u64>, mut fails: impl FnMut(&[u64]) -> bool) -> Vec<u64> {
    let mut kept = faults;
    let mut chunk_len = kept.len();
    while chunk_len > 0 {
        let mut at = 0;
        let mut is_smaller = false;
        while at < kept.len() {
            let end = kept.len().min(at + chunk_len);
            let without = [&kept[..at], &kept[end..]].concat();
            if fails(&without) {
                kept = without;
                is_smaller = true;
            } else {
                at = end;
            }
        }
        // A fault that was needed before may be removable now.
        if chunk_len > 1 || !is_smaller {
            chunk_len = (chunk_len / 2).min(kept.len());
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::minimize_faults;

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
}

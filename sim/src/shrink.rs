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

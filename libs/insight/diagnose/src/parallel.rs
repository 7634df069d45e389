//! Spreads the search of many series over all cores. Results keep their order, so they do not depend on
//! the number of threads.

use rayon::prelude::*;

/// Up to twice as many sites are searched on the calling thread, because handing them over costs more.
pub(crate) const SITES_PER_TASK: usize = 64;

/// The same for groups of requests, which have far more samples.
pub(crate) const REQUEST_GROUPS_PER_TASK: usize = 16;

/// The cells of this many series are sorted into a table together.
pub(crate) const SERIES_PER_TASK: usize = 8_192;

/// A table is built on several threads if one of its rollups has this many cells.
pub(crate) const LARGE_ROLLUP_CELLS: usize = 50_000;

/// Runs both tasks, at the same time if the system `is_large`.
pub(crate) fn join<A: Send, B: Send>(
    is_large: bool,
    one: impl FnOnce() -> A + Send,
    other: impl FnOnce() -> B + Send,
) -> (A, B) {
    if is_large { rayon::join(one, other) } else { (one(), other()) }
}

/// Like [`search_all`], for a few items that are each worth a thread if the system `is_large`.
pub(crate) fn search_each<T: Sync, R: Send>(
    items: &[T],
    is_large: bool,
    search: impl Fn(&T) -> Vec<R> + Sync + Send,
) -> Vec<R> {
    search_all(items, if is_large { 1 } else { items.len().max(1) }, search)
}

/// All that `search` finds, in the order of the items.
pub(crate) fn search_all<T: Sync, R: Send>(
    items: &[T],
    items_per_task: usize,
    search: impl Fn(&T) -> Vec<R> + Sync + Send,
) -> Vec<R> {
    // This also keeps small systems from starting the threads.
    if items.len() < 2 * items_per_task {
        return items.iter().flat_map(search).collect();
    }
    items.par_iter().with_min_len(items_per_task).flat_map_iter(search).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_their_order() {
        let items = Vec::from_iter(0..10_000);
        let search = |item: &usize| vec![*item; item % 3];
        assert_eq!(search_all(&items, 4, search), Vec::from_iter(items.iter().flat_map(search)));
    }
}

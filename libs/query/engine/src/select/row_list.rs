//! A list of rows. Many queries select all rows of a source, and materializing that list would take
//! up to a tenth of the query's time. So all such lists are prefixes of a shared one.

use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;

/// Longer lists are not kept.
const SHARED_MAX: u32 = 1 << 21;

/// The list 0, 1, 2 and so on. It grows to fit the largest source.
static SHARED: Mutex<Option<Arc<[u32]>>> = Mutex::new(None);

/// Rows in ascending order.
#[derive(Debug)]
pub(crate) enum RowList {
    Own(Vec<u32>),
    /// A prefix of this length of the shared list.
    First(usize, Arc<[u32]>),
}

impl RowList {
    /// The rows from zero to `count`.
    pub(crate) fn all(count: u32) -> RowList {
        if count > SHARED_MAX {
            return RowList::Own((0..count).collect());
        }
        let mut shared = SHARED.lock();
        shared.take_if(|shared| shared.len() < count as usize);
        let shared = shared.get_or_insert_with(|| (0..count.next_power_of_two()).collect());
        RowList::First(count as usize, Arc::clone(shared))
    }
}

impl Default for RowList {
    fn default() -> RowList {
        RowList::Own(Vec::new())
    }
}

impl Deref for RowList {
    type Target = [u32];

    fn deref(&self) -> &[u32] {
        match self {
            RowList::Own(rows) => rows,
            RowList::First(count, shared) => &shared[..*count],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_of_every_length_have_all_rows() {
        let counts = [5, 0, 9, 3, SHARED_MAX + 1];
        for (list, count) in counts.map(RowList::all).into_iter().zip(counts) {
            assert!(list.iter().copied().eq(0..count));
        }
    }
}

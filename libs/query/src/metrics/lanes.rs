//! Counters for many rows. Adjacent rows are mostly in the same cell of a table. If they take turns
//! among several counts, an increment does not have to wait for the previous one.

/// Number of rows in a turn.
pub(super) const LANES: usize = 4;

/// The counts of a cell, which have to be added up.
pub(super) type LaneCounts = [u32; LANES];

/// Pads a list to whole turns.
pub(super) fn pad_to_lanes<T: Clone>(mut list: Vec<T>, padding: T) -> Vec<T> {
    let length = list.len().next_multiple_of(LANES);
    list.reserve_exact(length - list.len());
    list.resize(length, padding);
    list
}

/// Counts each item in its cell. Cells outside of the table are ignored.
#[inline(always)]
pub(super) fn add_each<T: Copy>(items: &[T], cell: impl Fn(T) -> usize, table: &mut [LaneCounts]) {
    let (turns, rest) = items.as_chunks::<LANES>();
    turns.iter().for_each(|turn| add_turn(table, turn.map(&cell)));
    let last = |lane: usize| rest.get(lane).map_or(usize::MAX, |item| cell(*item));
    add_turn(table, std::array::from_fn(last));
}

#[inline(always)]
fn add_turn(table: &mut [LaneCounts], cells: [usize; LANES]) {
    for lane in 0..LANES {
        if let Some(counts) = table.get_mut(cells[lane]) {
            counts[lane] = counts[lane].wrapping_add(1);
        }
    }
}

//! Interleaved counters. Adjacent rows mostly fall into the same cell of a table. Spreading them
//! over several lanes means that an increment does not wait for the previous one.

/// Number of counters per cell.
pub(super) const LANES: usize = 4;

/// The lanes of a cell. Its count is their sum.
pub(super) type LaneCounts = [u32; LANES];

/// Pads a list to a multiple of [`LANES`].
pub(super) fn pad_to_lanes<T: Clone>(mut list: Vec<T>, padding: T) -> Vec<T> {
    let length = list.len().next_multiple_of(LANES);
    list.reserve_exact(length - list.len());
    list.resize(length, padding);
    list
}

/// Counts each item in its cell. Cells outside of the table are ignored.
#[inline(always)]
pub(super) fn add_each<T: Copy>(items: &[T], cell: impl Fn(T) -> usize, table: &mut [LaneCounts]) {
    let (chunks, rest) = items.as_chunks::<LANES>();
    chunks.iter().for_each(|chunk| add_chunk(table, chunk.map(&cell)));
    let last = |lane: usize| rest.get(lane).map_or(usize::MAX, |item| cell(*item));
    add_chunk(table, std::array::from_fn(last));
}

#[inline(always)]
fn add_chunk(table: &mut [LaneCounts], cells: [usize; LANES]) {
    for lane in 0..LANES {
        if let Some(counts) = table.get_mut(cells[lane]) {
            counts[lane] = counts[lane].wrapping_add(1);
        }
    }
}

//! Grows the long columns of a span table in few steps.
//!
//! A vector needs its memory twice while it is copied. If columns only doubled, the last and largest
//! copies of a table would coincide with the flush of the previous one.

/// Shorter columns double as usual, because their spare capacity shares pages with other data. That of
/// longer ones is mostly untouched, and then takes no memory.
const LONG_COLUMN_ROWS: usize = 1 << 15;

/// Like [`Vec::push`], but a long column grows fourfold.
#[inline]
pub(crate) fn push_to_column<T>(column: &mut Vec<T>, value: T) {
    if column.len() == column.capacity() && column.len() >= LONG_COLUMN_ROWS {
        column.reserve_exact(3 * column.len());
    }
    column.push(value);
}

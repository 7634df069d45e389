//! Sets of rows, as Roaring bitmaps and as plain bitmaps.

pub(crate) mod bitmap;
pub(crate) mod row_set;
pub(crate) mod segments;
pub(crate) mod union;

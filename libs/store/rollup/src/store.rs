//! The format of stored rollups: a [directory], followed by [chunks](chunk) that are read on their
//! own.
//!
//! A chunk has the cells of one table, for some services and one period. A query about one service
//! therefore reads a few chunks, however many services there are.

pub(crate) mod chunk;
pub(crate) mod directory;
pub(crate) mod table;
pub(crate) mod writer;

#[cfg(test)]
mod tests;

//! Sums of rollups in the bucket, so that a query need not add up those of all blocks. The catalog does
//! not know them. If one is missing or damaged, the query reads the blocks, and the response is the same.
//!
//! There are two kinds, because a manifest cannot list the blocks of 100 days, and a fingerprint cannot
//! follow each flush: [`merged`] rollups of hours and days, and [`checkpoints`] of the last hours.

mod checkpoints;
mod encode;
mod merged;
mod object;
mod plan;
mod reader;
mod store;
mod subtotals;
mod tasks;
mod writer;

pub(crate) use self::checkpoints::runs::RunWriter;
pub(crate) use self::reader::RollupReader;
pub(crate) use self::store::RollupStore;
pub use self::writer::RollupCacheWriter;

//! Compactions with a catalog in memory.
#![allow(clippy::unwrap_used, reason = "a test stops at what it did not expect")]

mod faulty_bucket;
mod retries;
mod sampling;

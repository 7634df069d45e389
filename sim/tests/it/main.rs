//! Integration tests of simulated clusters.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod injected_bugs;
mod promises;
mod shrink;
mod weeks;

// The allocator of production. Allocation takes a sixth of the time.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

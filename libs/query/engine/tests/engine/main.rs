//! Compares the engine, over heads and blocks, with a simple evaluation of the same queries on
//! whole traces. The results must not depend on where the spans are.

#![allow(clippy::unwrap_used, unreachable_pub, reason = "tests fail by panicking")]

mod cold_reads;
mod counting_source;
mod disk;
mod failures;
mod filters;
mod fixture;
mod high_cardinality;
mod large;
mod metrics;
mod pipelines;
mod projections;
mod resources;
mod responses;
mod rollups;
mod scans;
mod search;
mod settled_rollups;
mod sorting;
mod spans;
mod spellings;
mod tags;
mod world;

fn run<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

//! Tests of the engine through its public interface.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test that meets the unexpected has failed"
)]

mod budget;
mod functions;
mod pushdown;
mod queries;
mod support;

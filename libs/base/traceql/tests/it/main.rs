//! Integration tests of TraceQL.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod language;
mod laws;

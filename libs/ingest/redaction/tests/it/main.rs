//! Integration tests of redaction.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod presets;
mod redaction;

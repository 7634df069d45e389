//! Integration tests of the bucket.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod conformance;
mod encryption;
mod faults;
mod s3;

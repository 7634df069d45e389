//! Integration tests of the metastore.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod lost;
mod member;
mod members;
mod restart;

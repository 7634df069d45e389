//! Integration tests of access control.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access;
mod jwt;

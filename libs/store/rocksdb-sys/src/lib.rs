//! RocksDB's C interface, for the crate `rocksdb` alone.

#![allow(clippy::all, non_camel_case_types, non_upper_case_globals)]

mod bindings;

pub use bindings::*;

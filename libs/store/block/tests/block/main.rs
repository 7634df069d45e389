//! Properties of tables and blocks, checked against a naive model on random traces.

#![allow(clippy::unwrap_used, clippy::cast_possible_truncation, reason = "tests may fail")]

mod conditions;
mod damage;
mod golden;
mod interned;
mod merge;
mod naive;
mod parts;
mod rare;
mod resources;
mod round_trip;
mod spans;
mod text;
mod typed_batch;
mod types;
mod value_index;

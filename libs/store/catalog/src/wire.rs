//! The encodings of catalog data on disk and between nodes: protobuf, written straight from the
//! types of the catalog.
//!
//! [`messages!`] gives each field of a type its number. The type of the field decides how it is
//! encoded ([`WireField`]), unless `with` names a module that has its own `put` and `get`.
//!
//! Field numbers are never reused. If a new field is missing, the message must mean the same as
//! before. Golden files in `tests/golden` pin the bytes.

pub(crate) mod adapters;
mod codec;
mod command;
mod compaction;
mod document;
mod evidence;
mod incident;
mod object;
mod outcome;
mod scalars;
mod slo_record;
mod snapshot;
mod stamp;
mod tenant;
mod topology;
pub(crate) mod view;

pub(crate) use self::codec::{
    MessageFields, MessageWriter, Result, WireField, WireMessage, decode, encode, ensure, get,
    messages, put,
};

//! The distributor from outside: OTLP goes in over its routers, spans come out at fake shards that
//! keep the contract of the real ones.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "test code fails by panicking")]

mod cluster;
mod combining;
#[path = "../../src/compression/tests/encoders.rs"]
mod encoders;
mod faults;
mod formats;
mod grpc;
mod hostile;
mod http;
mod limits;
mod otlp;
mod payloads;
mod redaction;
mod routing;
mod types;

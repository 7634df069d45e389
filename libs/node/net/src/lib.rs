//! Networking for every process: the HTTP server, RPC channels between nodes, and TLS.

pub mod http_server;
pub mod rpc;
pub mod tls;

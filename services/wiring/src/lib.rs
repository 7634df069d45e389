//! Makes one process of the roles: its settings, how the roles are connected, and the order in
//! which they start and stop. The binary and the simulation both call [`build`], each with its own
//! [`Platform`].
//!
//! Log lines have targets below `clew::`, because operators filter by them.

mod beat;
mod config;
mod error;
mod horizon;
mod inside;
mod ownership;
mod roles;
mod router;
mod server;
mod stage;
mod topology;

pub use config::{AccessConfig, Config, NodeConfig, Role, RpcConfig, ServerConfig};
pub use error::Error;
pub use inside::is_grpc;
pub use roles::Started;
pub use router::ClusterRouter;
pub use server::{Platform, Server, build};
pub use stage::{Stage, Stages};

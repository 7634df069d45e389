//! Makes one process of the roles: its settings, how the roles are connected, and the order in
//! which they start and stop. The binary and the simulation both call [`build`], each with its own
//! [`Platform`].
//!
//! Log lines have targets below `clew::`, because operators filter by them.

pub mod access_file;
mod admin_token;
mod config;
mod data_dir;
mod disk_check;
mod error;
mod heartbeat;
mod internal_router;
mod listen;
mod ownership;
mod protocol_config;
mod roles;
mod router;
mod server;
mod span_metrics;
mod stage;
mod survey;
pub mod telemetry;
mod topology;
mod write_gate;
mod zone_traffic;

pub use admin_token::generate_token;
pub use config::{AccessConfig, Config, NodeConfig, Role, RpcConfig, ServerConfig, SignInConfig};
pub use data_dir::create_private_dir;
pub use error::StartupError;
pub use internal_router::{ZIPKIN_PREFIX, is_grpc};
pub use listen::is_exposed;
pub use protocol_config::{JaegerConfig, ZipkinConfig};
pub use roles::PublicServices;
pub use router::ClusterRouter;
pub use server::{Platform, Server, build};
pub use span_metrics::{BucketBound, SpanMetricsConfig};
pub use stage::{ShutdownStage, ShutdownStages};
pub use survey::Surveyor;
pub use write_gate::WriteGate;

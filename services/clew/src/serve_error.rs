//! Why a server does not start, or ends.

use clew_config::ConfigError;
use clew_raft::RaftGroupError;
use clew_wiring::telemetry::TelemetryError;

/// Why a process could not start, or had to exit.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServeError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Telemetry(#[from] TelemetryError),
    #[error("cannot start the async runtime: {0}")]
    Runtime(std::io::Error),
    #[error("config key {key}: cannot listen on {addr}: {source}")]
    Listen { key: &'static str, addr: String, source: std::io::Error },
    #[error("config key jaeger.ui_dir: {0}")]
    JaegerUi(clew_querier::JaegerUiError),
    #[error("config key data_dir: cannot create {path}: {source}")]
    DataDir { path: String, source: std::io::Error },
    #[error(
        "the log in {path} is missing, but the file disk-id next to it shows that there was one. \
         Restore the log, or delete disk-id to start with an empty node. In a cluster, the other \
         nodes fill it again. A single node loses all data that was not flushed, and needs `clew \
         catalog restore`"
    )]
    LogLost { path: String },
    #[error(
        "the log: {source}. A power cut can cause this. On a single node, `clew log repair \
         --data-dir {data_dir}` drops the damaged end; with --dry-run, it only says what that is. In \
         a cluster, run `clew log reset --data-dir {data_dir}`: the node then recovers from the \
         other replicas before it votes"
    )]
    LogDamaged { data_dir: String, source: RaftGroupError },
    #[error("cannot record what `clew log repair` has dropped: {0}")]
    RepairedLog(std::io::Error),
    #[error("the log: {0}")]
    Log(#[from] RaftGroupError),
    #[error(transparent)]
    Roles(#[from] clew_wiring::StartupError),
    #[error("cannot wait for signals: {0}")]
    Signal(std::io::Error),
    #[error("{0}")]
    Demo(String),
}

impl ServeError {
    /// Whether the cause is an invalid setting.
    pub(crate) fn is_config_error(&self) -> bool {
        match self {
            ServeError::Config(_) | ServeError::JaegerUi(_) => true,
            ServeError::Roles(error) => error.is_config_error(),
            _ => false,
        }
    }
}

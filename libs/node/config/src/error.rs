//! The error type for invalid configuration.

use crate::yaml::YamlError;

/// What is wrong with the configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file could not be read.
    #[error("cannot read the config file {path}: {source}")]
    Read {
        /// The file.
        path: String,
        /// The cause.
        source: std::io::Error,
    },
    /// The file is not YAML.
    #[error("config file {path}, {source}")]
    Yaml {
        /// The file.
        path: String,
        /// Where and why.
        source: YamlError,
    },
    /// A key is unknown or its value is invalid.
    #[error("config key {key}: {message}")]
    Key {
        /// The key's full path.
        key: String,
        /// What was given and what is allowed.
        message: String,
    },
    /// A `--set` that is not `key=value`.
    #[error("--set takes key=value, not {0:?}")]
    Set(String),
}

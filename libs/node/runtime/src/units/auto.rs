//! Sizes that depend on the memory of the process unless they are given.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::ByteSize;

/// A size, or `auto` for one that is worked out from the memory of the process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AutoBytes {
    /// Derived from the memory limit.
    #[default]
    Auto,
    /// An explicit size.
    Bytes(u64),
}

const AUTO: &str = "auto";

impl AutoBytes {
    /// The size given, or `auto`.
    pub const fn bytes_or(self, auto: u64) -> u64 {
        match self {
            AutoBytes::Auto => auto,
            AutoBytes::Bytes(bytes) => bytes,
        }
    }
}

impl std::fmt::Display for AutoBytes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            AutoBytes::Auto => f.write_str(AUTO),
            AutoBytes::Bytes(bytes) => ByteSize(*bytes).fmt(f),
        }
    }
}

impl<'de> Deserialize<'de> for AutoBytes {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let given = Value::deserialize(deserializer)?;
        if given.as_str().is_some_and(|text| text.trim() == AUTO) {
            return Ok(AutoBytes::Auto);
        }
        let bytes = ByteSize::deserialize(given)
            .map_err(|error| serde::de::Error::custom(format!("{error}, or {AUTO}")))?;
        Ok(AutoBytes::Bytes(bytes.0))
    }
}

impl Serialize for AutoBytes {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

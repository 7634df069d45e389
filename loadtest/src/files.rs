//! Reads and writes ledgers and reports. Every error is a [`LoadtestError::File`].

use std::path::Path;

use serde::de::DeserializeOwned;

use crate::error::LoadtestError;

pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, LoadtestError> {
    let text = std::fs::read(path).map_err(|error| LoadtestError::file(path, error))?;
    serde_json::from_slice(&text).map_err(|error| LoadtestError::file(path, error))
}

pub fn write(path: &Path, content: impl AsRef<[u8]>) -> Result<(), LoadtestError> {
    std::fs::write(path, content).map_err(|error| LoadtestError::file(path, error))
}

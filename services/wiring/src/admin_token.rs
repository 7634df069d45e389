//! The file with the admin token, for the server and for `clew token admin`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clew_access::{ApiToken, TokenHash};
use clew_config::ConfigError;
use clew_config::watched_file::{WatchedFile, read_small_file};
use clew_runtime::Rng;
use clew_runtime::disk::write_synced;
use prometheus::IntGauge;

use crate::config::{Config, config_error};

const SETTING: &str = "access.admin_token_file";

/// A new token.
pub fn generate_token(rng: &Rng) -> ApiToken {
    let mut random = [0; 32];
    for bytes in random.as_chunks_mut().0 {
        *bytes = rng.next_u64().to_le_bytes();
    }
    ApiToken::from_random(random)
}

impl Config {
    pub fn admin_token_path(&self) -> PathBuf {
        match &*self.access.admin_token_file {
            "" => Path::new(&self.data_dir).join("admin-token"),
            given => given.into(),
        }
    }

    /// The admin token.
    ///
    /// # Errors
    /// [`ConfigError`] if its file cannot be read, or is empty.
    pub fn admin_token(&self) -> Result<String, ConfigError> {
        let text = read_small_file(&self.admin_token_path().to_string_lossy());
        text.and_then(|text| parse_admin_token(&text).map(str::to_owned))
            .map_err(|problem| self.admin_token_error(&problem))
    }

    /// The hash of the admin token, which follows the file. `failed` is 1 while that cannot be used.
    ///
    /// # Errors
    /// [`ConfigError`] if its file cannot be read, or is empty.
    pub fn watch_admin_token(
        &self,
        failed: IntGauge,
    ) -> Result<WatchedFile<TokenHash>, ConfigError> {
        let parse = |text: &str| parse_admin_token(text).map(TokenHash::from_token);
        WatchedFile::open(SETTING, &self.admin_token_path().to_string_lossy(), failed, parse)
    }

    /// Creates the admin token in `data_dir`, unless it exists or the settings name a file.
    ///
    /// # Errors
    /// [`ConfigError`] if it cannot be written.
    pub fn create_admin_token(&self, rng: &Rng) -> Result<(), ConfigError> {
        let path = self.admin_token_path();
        let is_missing = path.metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
        if !is_missing || !self.access.admin_token_file.is_empty() {
            return Ok(());
        }
        let written = write_synced(&path, format!("{}\n", generate_token(rng).reveal()).as_bytes());
        written.map_err(|error| self.admin_token_error(&format!("cannot write it: {error}")))
    }

    fn admin_token_error(&self, problem: &str) -> ConfigError {
        let message = format!("{}: {problem}", self.admin_token_path().display());
        config_error(SETTING, &message)
    }
}

fn parse_admin_token(text: &str) -> Result<&str, String> {
    Some(text.trim()).filter(|token| !token.is_empty()).ok_or_else(|| "it is empty".to_owned())
}

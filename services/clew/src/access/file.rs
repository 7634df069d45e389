//! The file of credentials, which is read again when it changes.

use clew_access::Credentials;
use clew_config::ConfigError;
use clew_config::watched_file::WatchedFile;
use clew_runtime::MetricsRegistry;
use clew_wiring::access_file::parse_entries;
use prometheus::IntGauge;

/// The last valid credentials of the access file.
pub(super) type AccessFile = WatchedFile<Credentials>;

/// # Errors
/// [`ConfigError`] if the file cannot be read or is wrong.
pub(super) fn open(
    path: &str,
    multitenancy: bool,
    metrics: &MetricsRegistry,
) -> Result<AccessFile, ConfigError> {
    let parse = move |text: &str| {
        Credentials::new(&parse_entries(text)?, multitenancy).map_err(|error| error.to_string())
    };
    let file = WatchedFile::open("access.file", path, failure_gauge(metrics), parse)?;
    if file.current().is_empty() {
        tracing::warn!(path, "nobody has access: `clew token new` adds credentials to the file");
    }
    Ok(file)
}

/// For the access file or the file of the admin token. A process never has both.
pub(super) fn failure_gauge(metrics: &MetricsRegistry) -> IntGauge {
    metrics.gauge(
        "clew_access_file_failed",
        "Whether the changed file of credentials cannot be used, so that the old ones still count.",
    )
}

//! The copies of a damaged log that a repair leaves in the data directory.

use std::io;
use std::path::Path;

use crate::error::RaftGroupError;
use crate::runtime;

/// How the names of their directories begin.
pub const DAMAGED_COPY_PREFIX: &str = "damaged-log-";

/// Deletes them. They cannot be rewritten without the values of a deletion.
///
/// # Errors
/// [`RaftGroupError::Database`] if one cannot be deleted.
pub async fn remove_damaged_copies(data_dir: &Path) -> Result<(), RaftGroupError> {
    let data_dir = data_dir.to_owned();
    let remove = move || -> io::Result<()> {
        for entry in std::fs::read_dir(data_dir)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(DAMAGED_COPY_PREFIX)
                && entry.file_type()?.is_dir()
            {
                std::fs::remove_dir_all(entry.path())?;
                tracing::info!(path = %entry.path().display(), "deleted the copy of a damaged log");
            }
        }
        Ok(())
    };
    runtime::blocking(move || {
        remove().map_err(|error| {
            RaftGroupError::Database(format!("cannot delete the copy of a damaged log: {error}"))
        })
    })
    .await
}

//! What a node records about its cluster in its data directory, so that it notices settings that
//! would separate it from its data.

use std::io;
use std::path::{Path, PathBuf};

use clew_catalog::{BucketMarker, ClusterId};
use clew_runtime::disk::write_synced;
use rustix::fs::Mode;

/// A copy of the bucket's marker.
pub(crate) const MARKER_FILE: &str = "bucket-owner";

/// Where the bucket was when it last passed its check.
const LOCATION_FILE: &str = "bucket-location";

/// The revision of a catalog elsewhere that this node has used instead of the one on its own disk.
const REVISION_FILE: &str = "catalog-revision";

/// Creates the data directory, and keeps other users of the machine out of it and of all files that
/// this process creates. They could otherwise read the spans, whatever the ports require.
///
/// # Errors
/// Those of the file system.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    let others = Mode::RWXG | Mode::RWXO;
    rustix::process::umask(others);
    std::fs::create_dir_all(path)?;
    let found = rustix::fs::stat(path)?;
    let mode = Mode::from_raw_mode(found.st_mode);
    // A volume may belong to another user, and a sticky directory such as /tmp to everybody.
    let is_own = found.st_uid == rustix::process::geteuid().as_raw() && !mode.contains(Mode::SVTX);
    if is_own
        && mode.intersects(others)
        && let Err(error) = rustix::fs::chmod(path, mode - others)
    {
        tracing::warn!(target: "clew::serve", %error, "other users can read {}", path.display());
    }
    Ok(())
}

/// The records in a data directory. One that is missing or unreadable proves nothing.
#[derive(Clone)]
pub(crate) struct DataDir(PathBuf);

impl DataDir {
    pub(crate) fn new(path: impl Into<PathBuf>) -> DataDir {
        DataDir(path.into())
    }

    /// The cluster whose bucket this node has used.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        BucketMarker::decode(self.read(MARKER_FILE)?.as_bytes()).map(|marker| marker.cluster)
    }

    pub(crate) fn bucket_location(&self) -> Option<String> {
        self.read(LOCATION_FILE)
    }

    /// Records the bucket that this node uses.
    pub(crate) fn set_bucket(&self, cluster: ClusterId, location: &str) -> io::Result<()> {
        if self.cluster() != Some(cluster) {
            write_synced(&self.0.join(MARKER_FILE), &BucketMarker { cluster }.encode())?;
        }
        if self.bucket_location().as_deref() != Some(location) {
            write_synced(&self.0.join(LOCATION_FILE), location.as_bytes())?;
        }
        Ok(())
    }

    pub(crate) fn remote_revision(&self) -> Option<u64> {
        self.read(REVISION_FILE)?.parse().ok()
    }

    pub(crate) fn set_remote_revision(&self, revision: u64) -> io::Result<()> {
        write_synced(&self.0.join(REVISION_FILE), revision.to_string().as_bytes())
    }

    pub(crate) fn clear_remote_revision(&self) -> io::Result<()> {
        match std::fs::remove_file(self.0.join(REVISION_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    fn read(&self, file: &str) -> Option<String> {
        std::fs::read_to_string(self.0.join(file)).ok()
    }
}

//! A bucket in a local directory that keeps its objects after a power failure.
//!
//! Single reads, listings and deletions use `object_store`. Writing is done here, because
//! durability needs more than that crate does: it syncs every directory on the way, even if another
//! writer or an earlier process created it, and it syncs a file that already exists before
//! reporting it, because its writer may have stopped between linking and syncing. Unfinished files
//! are in a staging directory, apart from all keys, and are removed when the bucket is opened.

use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use clew_runtime::{Deps, Rng, TaskSpawner};
use object_store::local::LocalFileSystem;
use rustix::buffer::spare_capacity;

use crate::backend::{CreateOutcome, ListingPage, ObjectBytes, ReadRange, StorageBackend};
use crate::config::BucketConfigError;
use crate::error::{BucketError, BucketOperation};
use crate::remote::RemoteBackend;

const STAGING: &str = ".staging";

/// Maximum number of concurrent reads.
const READS_MAX: usize = 64;

/// A local directory as a bucket.
pub(crate) struct DiskBackend {
    root: PathBuf,
    files: RemoteBackend,
    tasks: TaskSpawner,
    /// A separate pool, so that waiting for the disk does not use up the permits of queries.
    readers: TaskSpawner,
    rng: Rng,
}

impl DiskBackend {
    /// Opens the directory, and creates it when it is missing.
    pub(crate) fn open(root: &Path, deps: &Deps) -> Result<DiskBackend, BucketConfigError> {
        let prepared = prepare(root);
        prepared.map_err(|error| unusable_directory_error(root, "a writable directory", &error))?;
        DiskBackend::open_existing(root, deps)
    }

    /// Opens the directory of another process, and leaves everything in it as it is.
    pub(crate) fn open_existing(
        root: &Path,
        deps: &Deps,
    ) -> Result<DiskBackend, BucketConfigError> {
        let missing =
            |error: &dyn Display| unusable_directory_error(root, "a directory that exists", error);
        let root = fs::canonicalize(root).map_err(|error| missing(&error))?;
        let files = LocalFileSystem::new_with_prefix(&root).map_err(|error| missing(&error))?;
        let files = RemoteBackend::new(Arc::new(files));
        Ok(DiskBackend {
            root,
            files,
            tasks: deps.tasks.clone(),
            readers: deps.tasks.limited(READS_MAX),
            rng: deps.rng.clone(),
        })
    }
}

#[async_trait]
impl StorageBackend for DiskBackend {
    fn is_local(&self) -> bool {
        true
    }

    /// Unlike `object_store`, this switches threads only once, and does not zero buffers first.
    /// After an error, the caller falls back to single reads, which classify it.
    async fn read_all(&self, key: &str, ranges: &[Range<u64>]) -> Option<Vec<Bytes>> {
        let (path, ranges) = (self.root.join(key), ranges.to_vec());
        let read = move || {
            let file = File::open(path).ok()?;
            ranges.iter().map(|range| read_range(&file, range)).collect()
        };
        self.readers.compute(read).await.ok()?
    }

    async fn create(&self, key: &str, body: Bytes) -> Result<CreateOutcome, BucketError> {
        let staged = self.root.join(STAGING).join(format!("{:016x}", self.rng.next_u64()));
        let (root, path) = (self.root.clone(), self.root.join(key));
        // Once started, this runs to its end, even if the caller goes away, so that nothing is left
        // half done.
        let created = self.tasks.compute(move || create(&root, &staged, &path, &body)).await;
        match created {
            Ok(Ok(creation)) => Ok(creation),
            Ok(Err(error))
                if matches!(
                    error.kind(),
                    io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
                ) =>
            {
                Err(BucketError::Full { key: key.to_owned(), message: error.to_string() })
            }
            Ok(Err(error)) => Err(BucketError::unavailable(BucketOperation::Put, key, error)),
            Err(error) => Err(BucketError::Task { message: error.to_string() }),
        }
    }

    async fn read(&self, key: &str, extent: ReadRange) -> Result<ObjectBytes, BucketError> {
        self.files.read(key, extent).await
    }

    async fn size(&self, key: &str) -> Result<u64, BucketError> {
        self.files.size(key).await
    }

    async fn list(&self, prefix: &str, next: Option<String>) -> Result<ListingPage, BucketError> {
        let mut page = self.files.list(prefix, next).await?;
        page.objects.retain(|object| !object.key.starts_with(STAGING));
        Ok(page)
    }

    async fn delete(&self, key: &str) -> Result<(), BucketError> {
        self.files.delete(key).await
    }
}

fn read_range(file: &File, range: &Range<u64>) -> Option<Bytes> {
    let length = usize::try_from(range.end - range.start).ok()?;
    let mut bytes = Vec::with_capacity(length);
    let read = rustix::io::pread(file, spare_capacity(&mut bytes), range.start).ok()?;
    (read == length).then(|| bytes.into())
}

fn unusable_directory_error(root: &Path, allowed: &str, error: &dyn Display) -> BucketConfigError {
    BucketConfigError::Value {
        key: "url",
        value: root.display().to_string(),
        allowed: format!("{allowed} ({error})"),
    }
}

/// Durably creates the directory and its staging directory, and deletes files left by crashes.
fn prepare(root: &Path) -> io::Result<()> {
    let staging = root.join(STAGING);
    fs::create_dir_all(&staging)?;
    sync_directories(&fs::canonicalize(&staging)?, None)?;
    for entry in fs::read_dir(&staging)? {
        let path = entry?.path();
        // Other processes may share the directory. Each locks the file that it is writing.
        let is_abandoned = |file: File| !matches!(file.try_lock(), Err(TryLockError::WouldBlock));
        if File::options().write(true).open(&path).is_ok_and(is_abandoned) {
            match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
    }
    Ok(())
}

fn create(root: &Path, staged: &Path, path: &Path, body: &[u8]) -> io::Result<CreateOutcome> {
    let linked = write_staged(staged, body).and_then(|_locked| link(root, staged, path));
    // If this fails, the next start deletes the staged file.
    let _ = fs::remove_file(staged);
    linked
}

fn write_staged(staged: &Path, body: &[u8]) -> io::Result<File> {
    let create = || File::options().write(true).create_new(true).open(staged);
    let mut file = match create() {
        // The volume of the bucket may have been mounted after this process started. If the
        // directory itself is missing, it is not created.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            staged.parent().map_or(Ok(()), fs::create_dir)?;
            create()?
        }
        created => created?,
    };
    // Without the lock, a process that starts now makes this upload fail, and it is repeated.
    let _ = file.try_lock();
    file.write_all(body)?;
    file.sync_all()?;
    Ok(file)
}

/// Publishes the staged file under `path`, unless that exists: a hard link never replaces a file.
fn link(root: &Path, staged: &Path, path: &Path) -> io::Result<CreateOutcome> {
    let parent = path.parent().unwrap_or(root);
    fs::create_dir_all(parent)?;
    let creation = match fs::hard_link(staged, path) {
        Ok(()) => CreateOutcome::Created,
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            File::open(path)?.sync_all()?;
            CreateOutcome::Existed
        }
        Err(error) => return Err(error),
    };
    sync_directories(parent, Some(root))?;
    Ok(creation)
}

/// Syncs a directory and its ancestors up to `root`. Without a root, stops at the first one that
/// cannot be synced for lack of permission or support, since Clew did not create it.
fn sync_directories(directory: &Path, root: Option<&Path>) -> io::Result<()> {
    for directory in directory.ancestors() {
        let synced = File::open(directory).and_then(|opened| opened.sync_all());
        match synced {
            Ok(()) if root == Some(directory) => break,
            Ok(()) => {}
            Err(error) if root.is_none() && is_not_allowed(&error) => break,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn is_not_allowed(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    matches!(error.kind(), InvalidInput | PermissionDenied | ReadOnlyFilesystem | Unsupported)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn staged_files(root: &Path) -> Vec<PathBuf> {
        let entries = fs::read_dir(root.join(STAGING)).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    }

    #[tokio::test]
    async fn a_put_leaves_only_its_object() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("deep/bucket");
        let disk = DiskBackend::open(&root, &Deps::system(1)).unwrap();
        let body = Bytes::from_static(b"spans");
        assert_eq!(disk.create("a/b/c", body.clone()).await.unwrap(), CreateOutcome::Created);
        assert_eq!(disk.create("a/b/c", Bytes::new()).await.unwrap(), CreateOutcome::Existed);
        assert_eq!(fs::read(root.join("a/b/c")).unwrap(), body);
        assert_eq!(staged_files(&root), Vec::<PathBuf>::new());
        let listed = disk.list("", None).await.unwrap().objects;
        let keys: Vec<_> = listed.into_iter().map(|object| object.key).collect();
        assert_eq!(keys, ["a/b/c"]);
    }

    #[tokio::test]
    async fn a_put_that_fails_leaves_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let disk = DiskBackend::open(directory.path(), &Deps::system(1)).unwrap();
        disk.create("a", Bytes::from_static(b"a file")).await.unwrap();
        let error = disk.create("a/b", Bytes::from_static(b"below a file")).await.unwrap_err();
        assert_eq!(error.kind(), clew_model::ErrorKind::Unavailable);
        assert_eq!(staged_files(directory.path()), Vec::<PathBuf>::new());
    }

    #[tokio::test]
    async fn a_replaced_directory_is_used_but_a_missing_one_is_not_created() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("bucket");
        let disk = DiskBackend::open(&root, &Deps::system(1)).unwrap();
        let body = Bytes::from_static(b"spans");
        fs::remove_dir_all(&root).unwrap();
        assert!(disk.create("a", body.clone()).await.is_err());
        assert!(!root.exists());
        fs::create_dir(&root).unwrap();
        assert_eq!(disk.create("a", body).await.unwrap(), CreateOutcome::Created);
    }

    #[test]
    fn a_staged_file_is_swept_once_its_writer_is_gone() {
        let directory = tempfile::tempdir().unwrap();
        let staged = directory.path().join(STAGING).join("0123");
        let writer = write_staged(&staged, b"half").unwrap();
        prepare(directory.path()).unwrap();
        assert!(staged.exists());
        drop(writer);
        prepare(directory.path()).unwrap();
        assert!(!staged.exists());
    }

    #[test]
    fn a_file_is_no_bucket() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        fs::write(&file, b"").unwrap();
        let error = DiskBackend::open(&file, &Deps::system(1)).err().unwrap().to_string();
        assert!(error.contains("url") && error.contains("a writable directory"), "{error}");
    }
}

//! The files of the cache: one per section, named after it, with a checksum of its name and bytes.
//!
//! A file is written under a temporary name and then renamed. Files are not synced: after a crash,
//! a file is either intact or fails its checksum, which counts as a miss.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Write as _};
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use clew_model::UnixNanos;

/// The first bytes of every file. They change with the format.
const MAGIC: [u8; 8] = *b"CLEWSEC1";

/// The magic, the checksum, and the length of the bytes.
const HEADER_BYTES: usize = 8 + 4 + 8;

/// Sections with longer names are not cached. File systems allow 255 bytes, and temporary names
/// need some of them.
const NAME_BYTES_MAX: usize = 220;

/// The process locks this file while it uses the directory.
const LOCK: &str = "lock";

/// Occurs only in the names of files that are being written.
const UNFINISHED: char = '~';

/// Why a section could not be read.
#[derive(Debug)]
pub(super) enum CacheReadError {
    Gone,
    /// The checksum is wrong.
    Damaged,
    Failed(io::Error),
}

/// A file from before the restart.
pub(super) struct RecoveredFile {
    pub(super) name: Arc<str>,
    pub(super) written_at: UnixNanos,
}

/// The cache directory, locked against other processes for the lifetime of this value.
pub(super) struct CacheDirectory {
    root: PathBuf,
    unfinished: AtomicU64,
    _lock: File,
}

/// The file name of a section, or `None` if it is too long. Names are unique, because object keys
/// contain neither `+` nor `@`.
pub(super) fn file_name(object: &str, range: &Range<u64>) -> Option<Arc<str>> {
    let name = format!("{}@{}-{}", object.replace('/', "+"), range.start, range.end);
    (name.len() <= NAME_BYTES_MAX).then(|| Arc::from(name))
}

/// The key of the object whose section has this file name.
pub(super) fn object_key(name: &str) -> String {
    name.split('@').next().unwrap_or(name).replace('+', "/")
}

/// The length of the section with this file name.
fn section_length(name: &str) -> Option<u64> {
    let (_, range) = name.rsplit_once('@')?;
    let (start, end) = range.split_once('-')?;
    end.parse::<u64>().ok()?.checked_sub(start.parse().ok()?)
}

/// The size of a section's file.
pub(super) fn file_bytes(name: &str) -> u64 {
    section_length(name).unwrap_or(0).saturating_add(HEADER_BYTES as u64)
}

fn checksum(name: &str, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(name.as_bytes()), bytes)
}

impl CacheDirectory {
    /// Opens the directory, which is created if necessary. Only the user of the process may read
    /// it.
    pub(super) fn open(root: &Path) -> io::Result<CacheDirectory> {
        DirBuilder::new().recursive(true).mode(0o700).create(root)?;
        let lock =
            File::options().create(true).truncate(false).write(true).open(root.join(LOCK))?;
        lock.try_lock().map_err(|error| match error {
            fs::TryLockError::WouldBlock => io::Error::other("another process is using it"),
            fs::TryLockError::Error(error) => error,
        })?;
        Ok(CacheDirectory { root: root.to_owned(), unfinished: AtomicU64::new(0), _lock: lock })
    }

    /// Files are spread over 256 subdirectories.
    fn subdirectory(&self, name: &str) -> PathBuf {
        self.root.join(format!("{:02x}", crc32c::crc32c(name.as_bytes()) & 0xff))
    }

    /// Lists the existing files, and removes unfinished ones. Files that do not belong to the cache
    /// are left alone.
    pub(super) fn scan(&self, found: &mut dyn FnMut(RecoveredFile)) -> io::Result<()> {
        for number in 0..=0xff_u8 {
            let directory = self.root.join(format!("{number:02x}"));
            let entries = match fs::read_dir(&directory) {
                Ok(entries) => entries,
                Err(error) if is_missing(&error) => continue,
                Err(error) => return Err(error),
            };
            for entry in entries {
                let entry = entry?;
                let name = entry.file_name();
                let Some(name) = name.to_str() else { continue };
                let section = name.split(UNFINISHED).next().unwrap_or(name);
                if section_length(section).is_none() || self.subdirectory(section) != directory {
                    continue;
                }
                let metadata = entry.metadata()?;
                if section != name || metadata.len() != file_bytes(name) {
                    fs::remove_file(entry.path())?;
                    continue;
                }
                let age = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
                let written_at = UnixNanos(u64::try_from(age.as_nanos()).unwrap_or(0));
                found(RecoveredFile { name: Arc::from(name), written_at });
            }
        }
        Ok(())
    }

    pub(super) fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let directory = self.subdirectory(name);
        let count = self.unfinished.fetch_add(1, Ordering::Relaxed);
        let unfinished = directory.join(format!("{name}{UNFINISHED}{count:x}"));
        let written = write_new(&directory, &unfinished, name, bytes)
            .and_then(|()| fs::rename(&unfinished, directory.join(name)));
        if written.is_err() {
            // On a full disk, every byte counts. If this fails, the next start removes the file.
            let _ = fs::remove_file(&unfinished);
        }
        written
    }

    pub(super) fn read(&self, name: &str) -> Result<Bytes, CacheReadError> {
        let unread = |error: io::Error| match is_missing(&error) {
            true => CacheReadError::Gone,
            false => CacheReadError::Failed(error),
        };
        let file = File::open(self.subdirectory(name).join(name)).map_err(unread)?;
        let size = file_bytes(name);
        if file.metadata().map_err(unread)?.len() != size {
            return Err(CacheReadError::Damaged);
        }
        let mut whole =
            Vec::with_capacity(usize::try_from(size).map_err(|_| CacheReadError::Damaged)?);
        file.take(size).read_to_end(&mut whole).map_err(unread)?;
        let whole = Bytes::from(whole);
        let (head, bytes) = whole.split_at_checked(HEADER_BYTES).ok_or(CacheReadError::Damaged)?;
        if head != header(name, bytes) || whole.len() as u64 != size {
            return Err(CacheReadError::Damaged);
        }
        Ok(whole.slice(HEADER_BYTES..))
    }

    /// Removes a section's file, if it exists.
    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.subdirectory(name).join(name)) {
            Err(error) if !is_missing(&error) => Err(error),
            _ => Ok(()),
        }
    }
}

fn header(name: &str, bytes: &[u8]) -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    header[..8].copy_from_slice(&MAGIC);
    header[8..12].copy_from_slice(&checksum(name, bytes).to_le_bytes());
    header[12..].copy_from_slice(&(bytes.len() as u64).to_le_bytes());
    header
}

fn write_new(directory: &Path, path: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let open = || File::options().write(true).create_new(true).open(path);
    let mut file = match open() {
        Err(error) if is_missing(&error) => {
            DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
            open()?
        }
        opened => opened?,
    };
    file.write_all(&header(name, bytes))?;
    file.write_all(bytes)
}

fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OBJECT: &str = "compacted/00001/7-00ff.clew";

    fn found(files: &CacheDirectory) -> Vec<String> {
        let mut names = Vec::new();
        files.scan(&mut |found| names.push(found.name.to_string())).unwrap();
        names
    }

    #[test]
    fn what_is_written_is_read_back() {
        let directory = tempfile::tempdir().unwrap();
        let files = CacheDirectory::open(&directory.path().join("deep/cache")).unwrap();
        let name = file_name(OBJECT, &(10..15)).unwrap();
        assert_eq!(&*name, "compacted+00001+7-00ff.clew@10-15");
        assert!(matches!(files.read(&name), Err(CacheReadError::Gone)));
        files.write(&name, b"spans").unwrap();
        files.write(&name, b"spans").unwrap();
        assert_eq!(files.read(&name).unwrap(), "spans");
        assert_eq!(found(&files), [name.to_string()]);
        files.remove(&name).unwrap();
        files.remove(&name).unwrap();
        assert!(matches!(files.read(&name), Err(CacheReadError::Gone)));
        assert_eq!(file_name(&"k".repeat(220), &(0..1)), None);
    }

    #[test]
    fn every_changed_byte_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let files = CacheDirectory::open(directory.path()).unwrap();
        let (name, other) = (file_name(OBJECT, &(0..5)), file_name(OBJECT, &(5..10)));
        let (name, other) = (name.unwrap(), other.unwrap());
        files.write(&name, b"spans").unwrap();
        let path = files.subdirectory(&name).join(&*name);
        let whole = fs::read(&path).unwrap();
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            fs::write(&path, &damaged).unwrap();
            assert!(matches!(files.read(&name), Err(CacheReadError::Damaged)), "{at}");
        }
        for length in 0..whole.len() {
            fs::write(&path, &whole[..length]).unwrap();
            assert!(matches!(files.read(&name), Err(CacheReadError::Damaged)), "{length}");
        }
        // The content of another section under this name.
        files.write(&other, b"other").unwrap();
        fs::rename(files.subdirectory(&other).join(&*other), &path).unwrap();
        assert!(matches!(files.read(&name), Err(CacheReadError::Damaged)));
    }

    #[test]
    fn a_scan_removes_unfinished_files_and_keeps_foreign_ones() {
        let directory = tempfile::tempdir().unwrap();
        let files = CacheDirectory::open(directory.path()).unwrap();
        let [whole, short] = [0..5, 5..10].map(|range| file_name(OBJECT, &range).unwrap());
        files.write(&whole, b"spans").unwrap();
        files.write(&short, b"spans").unwrap();
        fs::write(files.subdirectory(&short).join(&*short), b"sp").unwrap();
        let unfinished = files.subdirectory(&whole).join(format!("{whole}~7"));
        let foreign =
            [directory.path().join("notes"), files.subdirectory(&whole).join("holiday.jpg")];
        for path in foreign.iter().chain([&unfinished]) {
            fs::write(path, b"x").unwrap();
        }
        assert_eq!(found(&files), [whole.to_string()]);
        assert!(!unfinished.exists() && !files.subdirectory(&short).join(&*short).exists());
        assert!(foreign.iter().all(|path| path.exists()));
    }

    #[test]
    fn a_directory_is_locked_by_one_process() {
        let directory = tempfile::tempdir().unwrap();
        let files = CacheDirectory::open(directory.path()).unwrap();
        let error = CacheDirectory::open(directory.path()).err().unwrap();
        assert_eq!(error.to_string(), "another process is using it");
        drop(files);
        assert!(CacheDirectory::open(directory.path()).is_ok());
    }
}

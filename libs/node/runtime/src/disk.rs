//! The local disk: how full it is, and small files that survive a power cut.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use crate::MetricsRegistry;

/// Writes a small file so that it is complete or unchanged after a power cut.
///
/// # Errors
/// Those of the file system.
pub fn write_synced(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let new = path.with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    std::fs::rename(&new, path)?;
    path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
}

/// Registers size and free space of the file system that `directory` is on.
#[allow(clippy::cast_precision_loss, reason = "metrics are doubles")]
pub fn register_disk_metrics(metrics: &MetricsRegistry, directory: &Path) {
    let size = metrics.float_gauge("clew_disk_size_bytes", "Size of the disk that holds data_dir.");
    let available = metrics.float_gauge(
        "clew_disk_available_bytes",
        "Free space that this process may use on the disk that holds data_dir.",
    );
    let directory = directory.to_owned();
    metrics.on_scrape(move || {
        if let Some(disk) = DiskSpace::for_directory(&directory) {
            size.set(disk.size as f64);
            available.set(disk.available as f64);
        }
    });
}

/// How large a disk is, and how much of it this process may still use, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    pub size: u64,
    pub available: u64,
}

impl DiskSpace {
    /// The space of the file system that `directory` is on; `None` if the directory cannot be read.
    pub fn for_directory(directory: &Path) -> Option<DiskSpace> {
        let disk = rustix::fs::statvfs(directory).ok()?;
        let unit = if disk.f_frsize == 0 { disk.f_bsize } else { disk.f_frsize };
        let bytes = |blocks: u64| blocks.saturating_mul(unit);
        Some(DiskSpace { size: bytes(disk.f_blocks), available: bytes(disk.f_bavail) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disk_of_a_directory_is_measured() {
        let dir = tempfile::tempdir().unwrap();
        let metrics = MetricsRegistry::new();
        register_disk_metrics(&metrics, dir.path());
        let text = metrics.render().unwrap();
        let value = |name: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(name)).unwrap();
            line.trim().parse::<f64>().unwrap()
        };
        let (size, available) =
            (value("clew_disk_size_bytes "), value("clew_disk_available_bytes "));
        assert!(size > 0.0 && (0.0..=size).contains(&available), "{text}");
    }
}

//! The local disk: how full it is, and small files that survive a power cut.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{Gauge, Opts};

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
pub fn register_disk_metrics(metrics: &MetricsRegistry, directory: &Path) {
    if let Err(error) = metrics.registry().register(Box::new(DiskCollector::new(directory))) {
        tracing::error!(%error, "cannot register disk metrics");
    }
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

struct DiskCollector {
    directory: PathBuf,
    size: Gauge,
    available: Gauge,
}

impl DiskCollector {
    #[allow(clippy::expect_used, reason = "metric names are constants of the code")]
    fn new(directory: &Path) -> DiskCollector {
        let gauge = |name: &str, help: &str| {
            Gauge::with_opts(Opts::new(name, help)).expect("a metric's name is valid")
        };
        DiskCollector {
            directory: directory.to_owned(),
            size: gauge("clew_disk_size_bytes", "Size of the disk that holds data_dir."),
            available: gauge(
                "clew_disk_available_bytes",
                "Free space that this process may use on the disk that holds data_dir.",
            ),
        }
    }

    #[allow(clippy::cast_precision_loss, reason = "metrics are doubles")]
    fn read(&self) {
        let Some(disk) = DiskSpace::for_directory(&self.directory) else { return };
        self.size.set(disk.size as f64);
        self.available.set(disk.available as f64);
    }
}

impl Collector for DiskCollector {
    fn desc(&self) -> Vec<&Desc> {
        let mut desc = self.size.desc();
        desc.extend(self.available.desc());
        desc
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.read();
        let mut families = self.size.collect();
        families.extend(self.available.collect());
        families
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

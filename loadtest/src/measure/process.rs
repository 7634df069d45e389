//! CPU time and memory of a process on this machine, from `/proc`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use procfs_core::FromRead;
use procfs_core::process::{Io, Schedstat, Stat, Status};

use crate::error::LoadtestError;

/// Clock ticks per second in `/proc/PID/stat`, which the Linux ABI fixes at 100.
const TICKS_PER_SECOND: u64 = 100;

/// Reads the resource usage of a process. Clones monitor the same process.
#[derive(Debug, Clone)]
pub struct ProcessMonitor {
    pid: Arc<AtomicU32>,
}

/// The resources that a process has used so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ResourceUsage {
    /// User and system time of all threads, in steps of 10 ms.
    pub cpu: Duration,
    pub rss_bytes: u64,
    pub peak_rss_bytes: u64,
}

/// The CPU time of each thread of a process, by thread ID, to the nanosecond.
#[derive(Debug, Clone)]
pub struct ThreadCpuTimes(BTreeMap<OsString, Duration>);

impl ThreadCpuTimes {
    /// The time used since `earlier`, without that of threads that have ended in between.
    pub fn since(&self, earlier: &ThreadCpuTimes) -> Duration {
        let before = |id| earlier.0.get(id).copied().unwrap_or_default();
        self.0.iter().map(|(id, time)| time.saturating_sub(before(id))).sum()
    }
}

impl ProcessMonitor {
    pub fn new(pid: u32) -> ProcessMonitor {
        ProcessMonitor { pid: Arc::new(AtomicU32::new(pid)) }
    }

    /// Switches this monitor and its clones to `pid`, after a restart.
    pub fn set_pid(&self, pid: u32) {
        self.pid.store(pid, Ordering::Relaxed);
    }

    fn directory(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}", self.pid.load(Ordering::Relaxed)))
    }

    /// The resources that the process has used so far.
    ///
    /// # Errors
    /// [`LoadtestError::File`] when there is no such process or `/proc` is not Linux's.
    pub fn usage(&self) -> Result<ResourceUsage, LoadtestError> {
        let directory = self.directory();
        let (stat, status): (Stat, Status) =
            (read(&directory.join("stat"))?, read(&directory.join("status"))?);
        // A process that is ending has no memory left.
        let bytes = |kibibytes: Option<u64>| kibibytes.unwrap_or(0) * 1024;
        Ok(ResourceUsage {
            cpu: cpu_time(&stat),
            rss_bytes: bytes(status.vmrss),
            peak_rss_bytes: bytes(status.vmhwm),
        })
    }

    /// The bytes read so far from files and sockets, including those from the page cache.
    ///
    /// # Errors
    /// [`LoadtestError::File`] as for [`ProcessMonitor::usage`].
    pub fn read_bytes(&self) -> Result<u64, LoadtestError> {
        read(&self.directory().join("io")).map(|io: Io| io.rchar)
    }

    /// CPU time of the threads that are alive, added up by name.
    ///
    /// # Errors
    /// [`LoadtestError::File`] as for [`ProcessMonitor::usage`].
    pub fn threads(&self) -> Result<BTreeMap<String, Duration>, LoadtestError> {
        let mut found = BTreeMap::new();
        for stat in self.read_threads::<Stat>("stat")?.into_values() {
            let cpu = cpu_time(&stat);
            *found.entry(stat.comm).or_default() += cpu;
        }
        Ok(found)
    }

    /// CPU time of the threads that are alive, precise enough to measure a single request.
    ///
    /// # Errors
    /// [`LoadtestError::File`] as for [`ProcessMonitor::usage`], or if the kernel has no `schedstat`.
    pub fn thread_times(&self) -> Result<ThreadCpuTimes, LoadtestError> {
        let threads = self.read_threads::<Schedstat>("schedstat")?;
        if threads.values().all(|stat| stat.sum_exec_runtime == 0) {
            return Err(LoadtestError::file(&self.directory(), "no schedstat"));
        }
        let times =
            threads.into_iter().map(|(id, stat)| (id, Duration::from_nanos(stat.sum_exec_runtime)));
        Ok(ThreadCpuTimes(times.collect()))
    }

    /// The file `name` of each thread, by thread ID.
    fn read_threads<T: FromRead>(
        &self,
        name: &str,
    ) -> Result<BTreeMap<OsString, T>, LoadtestError> {
        let directory = self.directory().join("task");
        let threads = std::fs::read_dir(&directory)
            .map_err(|error| LoadtestError::file(&directory, error))?;
        // A thread may end meanwhile.
        let files = threads.flatten().filter_map(|thread| {
            Some((thread.file_name(), T::from_file(thread.path().join(name)).ok()?))
        });
        Ok(files.collect())
    }
}

fn read<T: FromRead>(path: &Path) -> Result<T, LoadtestError> {
    T::from_file(path).map_err(|error| LoadtestError::file(path, error))
}

fn cpu_time(stat: &Stat) -> Duration {
    Duration::from_millis((stat.utime + stat.stime) * 1000 / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_that_of_user_and_system() {
        let stat =
            format!("77 (a) b (c) S 1 77 77 0 -1 4194560 900 0 0 0 150 50{}", " 0".repeat(37));
        assert_eq!(cpu_time(&Stat::from_read(stat.as_bytes()).unwrap()), Duration::from_secs(2));
    }

    #[test]
    fn memory_is_in_bytes() {
        let touched = std::hint::black_box(vec![1_u8; 16 << 20]);
        let usage = ProcessMonitor::new(std::process::id()).usage().unwrap();
        assert!(usage.rss_bytes.min(usage.peak_rss_bytes) >= touched.len() as u64 / 2, "{usage:?}");
    }

    #[test]
    fn threads_that_end_do_not_reduce_the_time_of_the_others() {
        let times = |threads: [(&str, u64); 2]| {
            ThreadCpuTimes(threads.map(|(id, n)| (id.into(), Duration::from_nanos(n))).into())
        };
        let (before, after) = (times([("1", 10), ("2", 900)]), times([("1", 15), ("3", 7)]));
        assert_eq!(after.since(&before), Duration::from_nanos(12));
    }

    #[test]
    fn a_missing_process_is_an_error() {
        assert!(ProcessMonitor::new(u32::MAX).usage().is_err());
    }

    #[test]
    fn threads_have_names() {
        let threads = ProcessMonitor::new(std::process::id()).threads().unwrap();
        assert!(threads.keys().any(|name| name.starts_with("measure::")), "{threads:?}");
    }
}

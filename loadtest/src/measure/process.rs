//! CPU time and memory of a process on this machine, from `/proc`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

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
        let (stat, status) = (read(&directory.join("stat"))?, read(&directory.join("status"))?);
        let file_error = || LoadtestError::File {
            path: directory.display().to_string(),
            reason: "unexpected format".to_owned(),
        };
        let cpu = parse_stat(&stat).ok_or_else(file_error)?;
        // A process that is ending has no memory left.
        let rss_bytes = parse_status(&status, "VmRSS:").unwrap_or(0);
        let peak_rss_bytes = parse_status(&status, "VmHWM:").unwrap_or(0);
        Ok(ResourceUsage { cpu, rss_bytes, peak_rss_bytes })
    }

    /// CPU time of the threads that are alive, added up by name.
    ///
    /// # Errors
    /// [`LoadtestError::File`] as for [`ProcessMonitor::usage`].
    pub fn threads(&self) -> Result<BTreeMap<String, Duration>, LoadtestError> {
        let directory = self.directory().join("task");
        let threads =
            std::fs::read_dir(&directory).map_err(|error| file_error(&directory, &error))?;
        let mut found = BTreeMap::new();
        for thread in threads.flatten() {
            // A thread may end meanwhile.
            let Ok(stat) = read(&thread.path().join("stat")) else { continue };
            if let Some((name, cpu)) = parse_name(&stat).zip(parse_stat(&stat)) {
                *found.entry(name.to_owned()).or_default() += cpu;
            }
        }
        Ok(found)
    }

    /// CPU time of the threads that are alive, precise enough to measure a single request.
    ///
    /// # Errors
    /// [`LoadtestError::File`] as for [`ProcessMonitor::usage`], or if the kernel has no `schedstat`.
    pub fn thread_times(&self) -> Result<ThreadCpuTimes, LoadtestError> {
        let directory = self.directory().join("task");
        let threads =
            std::fs::read_dir(&directory).map_err(|error| file_error(&directory, &error))?;
        // A thread may end meanwhile.
        let times = threads.flatten().filter_map(|thread| {
            let schedstat = read(&thread.path().join("schedstat")).ok()?;
            let nanos = schedstat.split(' ').next()?.parse().ok()?;
            Some((thread.file_name(), Duration::from_nanos(nanos)))
        });
        let times: BTreeMap<_, _> = times.collect();
        if times.values().all(Duration::is_zero) {
            let (path, reason) = (directory.display().to_string(), "no schedstat".to_owned());
            return Err(LoadtestError::File { path, reason });
        }
        Ok(ThreadCpuTimes(times))
    }
}

fn read(path: &Path) -> Result<String, LoadtestError> {
    std::fs::read_to_string(path).map_err(|error| file_error(path, &error))
}

fn file_error(path: &Path, error: &std::io::Error) -> LoadtestError {
    LoadtestError::File { path: path.display().to_string(), reason: error.to_string() }
}

/// The name of a thread or program from its `stat`.
fn parse_name(stat: &str) -> Option<&str> {
    let (_, rest) = stat.split_once('(')?;
    rest.rsplit_once(')').map(|(name, _)| name)
}

/// User and system time from `/proc/PID/stat`.
fn parse_stat(stat: &str) -> Option<Duration> {
    // The program's name is in parentheses, and may itself contain parentheses.
    let (_, rest) = stat.rsplit_once(')')?;
    let mut fields = rest.split_ascii_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(Duration::from_millis((user + system) * 1000 / TICKS_PER_SECOND))
}

/// A line of `/proc/PID/status` that gives kilobytes, in bytes.
fn parse_status(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    let kilobytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kilobytes * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_and_status_are_read() {
        let stat = "77 (a) b (c) S 1 77 77 0 -1 4194560 900 0 0 0 150 50 0 0 20 0 9 0 12345 0 0";
        assert_eq!(parse_stat(stat), Some(Duration::from_secs(2)));
        assert_eq!(parse_stat("77 (a) S 1"), None);
        assert_eq!(parse_name(stat), Some("a) b (c"));
        let status = "Name:\ta\nVmHWM:\t  2048 kB\nVmRSS:\t    12 kB\n";
        assert_eq!(parse_status(status, "VmHWM:"), Some(2 << 20));
        assert_eq!(parse_status(status, "VmRSS:"), Some(12 << 10));
        assert_eq!(parse_status(status, "VmSwap:"), None);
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

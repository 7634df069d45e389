//! How much memory this process may have: the limit of its container, or what the machine has.

use std::path::Path;

/// What is assumed where neither can be read.
const UNKNOWN: u64 = 2 << 30;

/// Memory that this process may have, in bytes.
pub fn memory_limit() -> u64 {
    memory_limit_under(Path::new("/"))
}

/// The same for a file system that begins at `root`.
fn memory_limit_under(root: &Path) -> u64 {
    let read = |path: &str| std::fs::read_to_string(root.join(path)).ok();
    let machine = read("proc/meminfo").and_then(|text| parse_mem_total(&text));
    let groups = read("proc/self/cgroup").unwrap_or_default();
    let limits = groups.lines().flat_map(limit_files).filter_map(|path| {
        // "max" where there is no limit.
        read(&path)?.trim().parse::<u64>().ok()
    });
    limits.chain(machine).filter(|bytes| *bytes > 0).min().unwrap_or(UNKNOWN)
}

/// The total that /proc/meminfo names, in bytes.
fn parse_mem_total(text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

/// The files that may hold a limit for the control group on a line of /proc/self/cgroup: its own
/// and those of all groups around it. A container often sees its own group as the outermost one,
/// whatever the line says.
fn limit_files(line: &str) -> Vec<String> {
    let mut parts = line.splitn(3, ':').skip(1);
    let (Some(controllers), Some(group)) = (parts.next(), parts.next()) else { return Vec::new() };
    let (directory, names): (&str, &[&str]) = match controllers {
        "" => ("sys/fs/cgroup", &["memory.max", "memory.high"]),
        _ if controllers.split(',').any(|name| name == "memory") => {
            ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"])
        }
        _ => return Vec::new(),
    };
    let groups = Path::new(group.trim_start_matches('/')).ancestors();
    let files = groups.flat_map(|group| {
        names
            .iter()
            .map(move |name| Path::new(directory).join(group).join(name).display().to_string())
    });
    files.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_with_files(files: &[(&str, &str)]) -> u64 {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        memory_limit_under(root.path())
    }

    const MACHINE: (&str, &str) = ("proc/meminfo", "MemTotal:       1000 kB\nMemFree:  1 kB\n");

    #[test]
    fn without_a_limit_it_is_what_the_machine_has() {
        assert_eq!(limit_with_files(&[]), UNKNOWN);
        assert_eq!(limit_with_files(&[MACHINE]), 1_024_000);
        let unlimited = [
            MACHINE,
            ("proc/self/cgroup", "0::/a.slice/b\n"),
            ("sys/fs/cgroup/a.slice/b/memory.max", "max\n"),
        ];
        assert_eq!(limit_with_files(&unlimited), 1_024_000);
    }

    #[test]
    fn the_smallest_limit_around_the_process_counts() {
        let second = [
            MACHINE,
            ("proc/self/cgroup", "0::/a.slice/b\n"),
            ("sys/fs/cgroup/a.slice/b/memory.max", "9000\n"),
            ("sys/fs/cgroup/a.slice/b/memory.high", "max\n"),
            ("sys/fs/cgroup/a.slice/memory.max", "8000\n"),
        ];
        assert_eq!(limit_with_files(&second), 8_000);
        let first = [
            MACHINE,
            ("proc/self/cgroup", "5:cpu,cpuacct:/x\n4:memory:/docker/abc\n"),
            // Seen from within a container.
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "7000\n"),
            ("sys/fs/cgroup/cpu/memory.limit_in_bytes", "1\n"),
        ];
        assert_eq!(limit_with_files(&first), 7_000);
        let huge = [
            MACHINE,
            ("proc/self/cgroup", "4:memory:/\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
        ];
        assert_eq!(limit_with_files(&huge), 1_024_000);
    }
}

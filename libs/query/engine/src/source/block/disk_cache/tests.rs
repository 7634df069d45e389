//! A section is returned as it was written or not at all, within the size limit, whatever the disk
//! does.

use std::path::Path;

use clew_runtime::clock::ManualTime;

use super::*;

const OBJECT: &str = "compacted/00001/7-00ff.clew";

struct Fixture {
    directory: tempfile::TempDir,
    time: ManualTime,
}

/// A cache in the directory of a [`Fixture`].
struct OpenedCache {
    deps: Deps,
    cache: DiskCache,
}

impl Fixture {
    fn new() -> Fixture {
        let time = ManualTime::at(UnixNanos::from_seconds(1));
        Fixture { directory: tempfile::tempdir().unwrap(), time }
    }

    /// Opens the cache like a process that has just started.
    fn open(&self, bytes_max: u64) -> OpenedCache {
        let deps = Deps { clock: self.time.clock(), ..Deps::system(2) };
        let options = DiskCacheOptions {
            directory: self.directory.path().join("cache"),
            bytes_max,
            age_max: Duration::from_secs(3_600),
        };
        let cache = DiskCache::open(options, &deps).unwrap();
        OpenedCache { deps, cache }
    }

    /// The files of sections with their sizes.
    fn files(&self) -> Vec<(std::path::PathBuf, u64)> {
        let mut files = Vec::new();
        for directory in std::fs::read_dir(self.directory.path().join("cache")).unwrap() {
            let directory = directory.unwrap().path();
            if !directory.is_dir() {
                continue;
            }
            for file in std::fs::read_dir(directory).unwrap() {
                let file = file.unwrap();
                match file.metadata() {
                    Ok(metadata) => files.push((file.path(), metadata.len())),
                    // Another thread may have just removed it.
                    Err(error) => assert_eq!(error.kind(), io::ErrorKind::NotFound),
                }
            }
        }
        files
    }
}

impl OpenedCache {
    /// Caches a section and waits until it is written.
    async fn put(&self, range: Range<u64>, bytes: Bytes) {
        self.cache.put(OBJECT, &range, bytes);
        self.deps.tasks.finish().await;
    }

    fn has_metric(&self, line: &str) -> bool {
        let line = format!("clew_querier_disk_cache_{line}");
        self.deps.metrics.render().unwrap().lines().any(|l| l == line)
    }
}

fn body(length: usize) -> Bytes {
    (0..length).map(|at| u8::try_from(at * 7 % 251).unwrap()).collect()
}

#[tokio::test]
async fn sections_outlive_the_process() {
    let fixture = Fixture::new();
    let first = fixture.open(1 << 20);
    assert_eq!(first.cache.get(OBJECT, &(10..15)).await, None);
    first.put(10..15, Bytes::from_static(b"spans")).await;
    assert_eq!(first.cache.get(OBJECT, &(10..15)).await.unwrap(), "spans");
    assert!(first.has_metric("reads_total{outcome=\"hit\"} 1"));
    assert!(first.has_metric("reads_total{outcome=\"miss\"} 1"));
    assert!(first.has_metric("read_bytes_total 5") && first.has_metric("written_bytes_total 5"));
    drop(first);
    let second = fixture.open(1 << 20);
    assert!(second.has_metric("bytes 4096") && second.has_metric("files 1"));
    assert_eq!(second.cache.get(OBJECT, &(10..15)).await.unwrap(), "spans");
    assert_eq!(second.cache.get(OBJECT, &(10..14)).await, None);
    assert_eq!(second.cache.get("compacted/00001/8-00ff.clew", &(10..15)).await, None);
}

#[tokio::test]
async fn a_corrupt_file_is_a_miss_and_is_removed() {
    let fixture = Fixture::new();
    let opened = fixture.open(1 << 20);
    opened.put(0..5, Bytes::from_static(b"spans")).await;
    let path = fixture.files()[0].0.clone();
    let mut whole = std::fs::read(&path).unwrap();
    *whole.last_mut().unwrap() ^= 1;
    std::fs::write(&path, whole).unwrap();
    assert_eq!(opened.cache.get(OBJECT, &(0..5)).await, None);
    assert!(opened.has_metric("reads_total{outcome=\"damaged\"} 1"));
    assert!(!path.exists() && opened.has_metric("files 0"));
    opened.put(0..5, Bytes::from_static(b"spans")).await;
    assert_eq!(opened.cache.get(OBJECT, &(0..5)).await.unwrap(), "spans");
    // Somebody removed the file.
    std::fs::remove_file(&path).unwrap();
    assert_eq!(opened.cache.get(OBJECT, &(0..5)).await, None);
    assert!(opened.has_metric("files 0"));
}

#[tokio::test]
async fn eviction_keeps_the_size_limit_and_hot_sections() {
    let fixture = Fixture::new();
    let bytes_max = 16 * 8_192;
    let opened = fixture.open(bytes_max);
    let range = |at: u64| at * 8_000..(at + 1) * 8_000;
    opened.put(range(0), body(8_000)).await;
    for at in 1..100 {
        for _ in 0..3 {
            assert_eq!(opened.cache.get(OBJECT, &range(0)).await, Some(body(8_000)), "{at}");
        }
        opened.put(range(at), body(8_000)).await;
        let files = fixture.files();
        let taken: u64 = files.iter().map(|(_, length)| length.div_ceil(4_096) * 4_096).sum();
        assert!(taken <= bytes_max && files.len() <= 16, "{taken} bytes in {} files", files.len());
    }
    assert!(opened.has_metric("files 16") && opened.has_metric("bytes 131072"));
    drop(opened);
    // Reopen it with a lower limit.
    let opened = fixture.open(bytes_max / 2);
    assert_eq!(fixture.files().len(), 8);
    assert!(opened.has_metric("files 8"));
}

#[tokio::test]
async fn a_section_must_leave_room_for_others() {
    let fixture = Fixture::new();
    let opened = fixture.open(1 << 20);
    opened.put(0..200_000, body(200_000)).await;
    assert_eq!(fixture.files(), []);
    assert!(opened.has_metric("unwritten_total{reason=\"large\"} 1"));
}

/// Simulates a full disk: no file can be created in any directory.
fn refuse_writes(root: &Path) {
    for number in 0..=0xff {
        std::fs::write(root.join(format!("{number:02x}")), b"no folder").unwrap();
    }
}

#[tokio::test]
async fn a_failed_write_pauses_the_cache() {
    let fixture = Fixture::new();
    let opened = fixture.open(1 << 20);
    refuse_writes(&fixture.directory.path().join("cache"));
    opened.put(0..5, Bytes::from_static(b"spans")).await;
    assert!(
        opened.has_metric("unwritten_total{reason=\"failed\"} 1") && opened.has_metric("files 0")
    );
    assert_eq!(opened.cache.get(OBJECT, &(0..5)).await, None);
    assert!(opened.has_metric("reads_total{outcome=\"paused\"} 1"));
    opened.put(0..5, Bytes::from_static(b"spans")).await;
    assert!(opened.has_metric("unwritten_total{reason=\"paused\"} 1"));
    for number in 0..=0xff {
        std::fs::remove_file(fixture.directory.path().join(format!("cache/{number:02x}"))).unwrap();
    }
    fixture.time.advance(PAUSE);
    opened.put(0..5, Bytes::from_static(b"spans")).await;
    assert_eq!(opened.cache.get(OBJECT, &(0..5)).await.unwrap(), "spans");
}

#[tokio::test]
async fn a_disk_that_hangs_is_not_waited_for() {
    let fixture = Fixture::new();
    let opened = fixture.open(1 << 20);
    opened.put(0..5, Bytes::from_static(b"spans")).await;
    // Opening the file blocks until somebody writes to it.
    let path = fixture.files()[0].0.clone();
    std::fs::remove_file(&path).unwrap();
    assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
    let mut read = Box::pin(opened.cache.get(OBJECT, &(0..5)));
    for _ in 0..10 {
        assert!(futures::poll!(&mut read).is_pending());
        tokio::task::yield_now().await;
    }
    fixture.time.advance(READ_TIME_MAX);
    assert_eq!(read.await, None);
    assert!(opened.has_metric("reads_total{outcome=\"slow\"} 1"));
    assert_eq!(opened.cache.get(OBJECT, &(0..5)).await, None);
    assert!(opened.has_metric("reads_total{outcome=\"paused\"} 1"));
    drop(std::fs::File::options().write(true).open(&path).unwrap());
    opened.deps.tasks.finish().await;
    fixture.time.advance(PAUSE);
    opened.put(0..5, Bytes::from_static(b"spans")).await;
    assert_eq!(opened.cache.get(OBJECT, &(0..5)).await.unwrap(), "spans");
}

#[tokio::test]
async fn old_sections_are_removed() {
    let fixture = Fixture::new();
    let opened = fixture.open(1 << 20);
    opened.put(0..5, Bytes::from_static(b"spans")).await;
    fixture.time.advance(Duration::from_secs(3_000));
    opened.put(5..10, Bytes::from_static(b"newer")).await;
    fixture.time.advance(Duration::from_secs(601));
    assert_eq!(opened.cache.get(OBJECT, &(0..5)).await, None);
    assert_eq!(opened.cache.get(OBJECT, &(5..10)).await.unwrap(), "newer");
    let stop = StopToken::new();
    let mut upkeep = {
        let (cache, stop) = (opened.cache.clone(), stop.clone());
        Box::pin(async move { cache.run(stop).await })
    };
    assert!(futures::poll!(&mut upkeep).is_pending());
    assert_eq!(fixture.files().len(), 2);
    fixture.time.advance(UPKEEP_INTERVAL);
    while fixture.files().len() > 1 {
        assert!(futures::poll!(&mut upkeep).is_pending());
        tokio::task::yield_now().await;
    }
    stop.stop();
    upkeep.await;
    drop(opened);
    // The files have the time of writing, which is decades after this clock's time.
    let later = Fixture { time: ManualTime::at(UnixNanos(u64::MAX)), ..fixture };
    later.open(1 << 20);
    assert_eq!(later.files(), []);
}

#[tokio::test]
async fn the_write_queue_is_bounded() {
    let fixture = Fixture::new();
    let opened = fixture.open(1 << 40);
    // Nothing is written yet, because this test has one thread and does not wait.
    let section = body(1 << 20);
    for at in 0..40_u64 {
        opened.cache.put(OBJECT, &(at << 20..(at + 1) << 20), section.clone());
    }
    assert!(opened.has_metric("unwritten_total{reason=\"busy\"} 7"));
    opened.deps.tasks.finish().await;
    assert_eq!(fixture.files().len(), 33);
}

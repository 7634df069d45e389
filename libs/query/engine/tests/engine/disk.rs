//! The disk cache as seen by a block reader, across restarts and with corruption.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clew_block::SpanTable;
use clew_bucket::faults::{FaultPlan, StorageFault};
use clew_bucket::{Bucket, BucketOperation};
use clew_engine::{
    BlockCache, BlockLocation, BlockReader, DiskCache, DiskCacheOptions, QueryEngine, QueryLimits,
    SpanSource, encode_ids,
};
use clew_model::{Trace, TraceId};
use clew_proto::query::v1::FetchRequest;
use clew_runtime::Deps;

use super::failures::{ids, table};
use super::fixture::{complete, plan, put_block};

struct DiskFixture {
    directory: tempfile::TempDir,
    deps: Deps,
    faults: FaultPlan,
    bucket: Bucket,
    block: BlockLocation,
}

/// The results of a process, and how much it read from the bucket.
#[derive(Debug, PartialEq, Eq)]
struct QueryResults {
    found: Vec<u8>,
    traces: usize,
    reads: u64,
}

impl DiskFixture {
    async fn with(table: &SpanTable) -> DiskFixture {
        let deps = Deps::system(2);
        let faults = FaultPlan::new();
        let bucket = Bucket::memory(&deps).with_faults(&faults, &deps.clock);
        let block = put_block(&bucket, "block", table).await;
        DiskFixture { directory: tempfile::tempdir().unwrap(), deps, faults, bucket, block }
    }

    /// Opens the source like a process that has just started.
    fn start(&self) -> Arc<dyn SpanSource> {
        let options = DiskCacheOptions {
            directory: self.directory.path().to_owned(),
            bytes_max: 1 << 20,
            age_max: Duration::from_secs(3_600),
        };
        let deps = Deps { tasks: self.deps.tasks.clone(), ..Deps::system(2) };
        let disk = DiskCache::open(options, &deps).unwrap();
        let cache = BlockCache::new(1 << 20);
        let reader = BlockReader::new(self.bucket.clone(), cache, deps.tasks);
        Arc::new(reader.with_disk_cache(Some(disk)).source(self.block.clone()))
    }

    /// Runs a search and a look-up by ID in a new process, which then ends.
    async fn run_queries(&self) -> QueryResults {
        let engine = QueryEngine::new(self.deps.tasks.clone(), QueryLimits::default());
        let sources = [self.start()];
        let found = complete(engine.search(&sources, &plan("{ !(name = ``) }", 5)).await.unwrap());
        let wanted = FetchRequest {
            trace_ids: encode_ids(&[TraceId([7; 16])]).into(),
            ..Default::default()
        };
        let fetched = complete(engine.fetch(&sources, &wanted).await.unwrap());
        self.deps.tasks.finish().await;
        QueryResults {
            found: ids(&found),
            traces: Trace::decode(&fetched.traces).unwrap().len(),
            reads: sources[0].reads(),
        }
    }
}

fn files(directory: &Path) -> Vec<std::path::PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(std::fs::read_dir(path).unwrap().map(|file| file.unwrap().path()));
        }
    }
    files
}

#[tokio::test]
async fn a_restarted_process_reads_from_the_disk_cache() {
    let fixture = DiskFixture::with(&table(1..120, false)).await;
    let first = fixture.run_queries().await;
    assert_eq!(first.found, [119, 118, 117, 116, 115]);
    assert_eq!(first.traces, 1);
    assert!(first.reads > 0, "{first:?}");
    let second = fixture.run_queries().await;
    assert_eq!(second, QueryResults { reads: 0, ..first });
}

#[tokio::test]
async fn a_corrupt_disk_cache_costs_reads_but_changes_no_result() {
    let fixture = DiskFixture::with(&table(1..120, false)).await;
    let first = fixture.run_queries().await;
    for file in files(fixture.directory.path()) {
        let mut bytes = std::fs::read(&file).unwrap();
        let last = bytes.len() - 1;
        bytes[last] ^= 0x55;
        std::fs::write(&file, bytes).unwrap();
    }
    assert_eq!(fixture.run_queries().await, first);
    assert_eq!(fixture.run_queries().await, QueryResults { reads: 0, ..first });
}

#[tokio::test]
async fn corrupt_reads_are_not_cached() {
    // The tail is read first, then the trace table, and then all parts of the index together.
    for sound in 0..3 {
        let fixture = DiskFixture::with(&table(1..120, false)).await;
        for _ in 0..sound {
            fixture.faults.inject(BucketOperation::Get, StorageFault::Stall(Duration::ZERO));
        }
        fixture.faults.inject(BucketOperation::Get, StorageFault::Garble);
        let engine = QueryEngine::new(fixture.deps.tasks.clone(), QueryLimits::default());
        let sources = [fixture.start()];
        let found = engine.search(&sources, &plan("{ !(name = ``) }", 5)).await.unwrap();
        // It is read again immediately.
        assert!(found.failed.is_empty(), "{sound}: {:?}", found.failed);
        assert_eq!(found.response.traces.len(), 5);
        assert_eq!(fixture.faults.pending(), 0);
        fixture.deps.tasks.finish().await;
        drop(sources);
        assert_eq!(fixture.run_queries().await.found, [119, 118, 117, 116, 115]);
    }
}

//! Measures the CPU time of metrics queries alone, on the workload of `make bench`, both as heads
//! and as blocks. It takes a minute, so it quickly shows the effect of a change.
//!
//! Arguments are the number of traces and a substring of the query names:
//!
//! `cargo run --release -p clew-loadtest --example metrics -- 50000 rate`

#![allow(clippy::cast_precision_loss, reason = "measured times are for reading")]

use std::fs;
use std::io::Write;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{
    BlockFooter, BlockMeta, BlockOptions, BlockOrigin, CompactionMeta, SpanTable, TablePrefix,
    write_block,
};
use clew_loadtest::expect::SeriesClass;
use clew_model::TenantId;
use clew_proto::query::v1::MetricsRequest;
use clew_query::{
    BlockCache, BlockLocation, BlockReader, MetricsPlan, QueryEngine, QueryLimits, SpanSource,
    TableSource,
};
use clew_runtime::Deps;
use clew_storage::Bucket;
use clew_workload::{DataSet, GENERATOR_VERSION, TraceWave};

/// The server's allocator, because allocation is a large part of a query's cost.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

type Sources = Vec<Arc<dyn SpanSource>>;

const PARTS: u64 = 8;
const SECOND: u64 = 1_000_000_000;
const BASE: u64 = 1_750_000_000 * SECOND;
const REPEATS: u32 = 10;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let traces = std::env::args().nth(1).map_or(Ok(50_000), |text| text.parse())?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(measure(traces))
}

async fn measure(traces: u64) -> Result<(), Box<dyn std::error::Error>> {
    let data_set = DataSet {
        generator: GENERATOR_VERSION,
        seed: 42,
        base_unix_nanos: BASE,
        interval_nanos: 12_000_000,
        services: 20,
        concurrent_traces: 64,
        traces,
        tenants: 1,
        faults: Vec::new(),
        long_texts: false,
        production: None,
    };
    let deps = Deps::system(1);
    let (heads, blocks) = sources(&data_set, &deps).await?;
    let engine = QueryEngine::new(deps.tasks.clone(), QueryLimits::default());
    let mut out = std::io::stdout();
    writeln!(out, "{:34} {:>8} {:>8}", "CPU ms per query", "heads", "blocks")?;
    let wanted = std::env::args().nth(2).unwrap_or_default();
    let classes = SeriesClass::all(&data_set.topology()).into_iter();
    for class in classes.filter(|class| class.name.contains(&wanted)) {
        let step = SECOND * 15;
        let request = MetricsRequest {
            query: class.to_traceql(),
            after_unix_nanos: BASE - BASE % step - step,
            step_nanos: step,
            steps: u32::try_from(traces * 12_000_000 / step)? + 4,
            exemplars: 100,
            series_max: 10_000,
            ..MetricsRequest::default()
        };
        let plan = MetricsPlan::from_request(&request, 10_000_000)?;
        let mut times = [0.0; 2];
        for (sources, time) in [&heads, &blocks].into_iter().zip(&mut times) {
            engine.metrics(sources, &plan).await?;
            let before = processor_nanos()?;
            for _ in 0..REPEATS {
                engine.metrics(sources, &plan).await?;
            }
            *time = (processor_nanos()? - before) as f64 / 1e6 / f64::from(REPEATS);
        }
        writeln!(out, "{:34} {:8.1} {:8.1}", class.name, times[0], times[1])?;
    }
    Ok(())
}

async fn sources(
    data_set: &DataSet,
    deps: &Deps,
) -> Result<(Sources, Sources), Box<dyn std::error::Error>> {
    let (topology, waves) = (data_set.topology(), data_set.waves());
    let bucket = Bucket::memory(deps);
    let reader = BlockReader::new(bucket.clone(), BlockCache::new(4 << 30), deps.tasks.clone());
    let (mut heads, mut blocks) = (Sources::new(), Sources::new());
    for part in 0..PARTS {
        let mut table = SpanTable::new(part);
        for number in waves * part / PARTS..waves * (part + 1) / PARTS {
            let wave = TraceWave::new(&topology, data_set, number);
            for request in 0..wave.requests.len() {
                table.push(&Bytes::from(wave.encode_request(&topology, request)))?;
            }
        }
        let name = format!("part-{part}");
        let block = put_block(&bucket, &name, &table).await?;
        blocks.push(Arc::new(reader.source(block)));
        let rows = table.row_count();
        let tasks = deps.tasks.clone();
        heads.push(Arc::new(TableSource::sealed(&name, Arc::new(table), rows, tasks)));
    }
    Ok((heads, blocks))
}

async fn put_block(
    bucket: &Bucket,
    key: &str,
    table: &SpanTable,
) -> Result<BlockLocation, Box<dyn std::error::Error>> {
    let meta = BlockMeta {
        tenant: TenantId::single(),
        origin: BlockOrigin::default(),
        lineage: vec![],
        compaction_meta: CompactionMeta::default(),
    };
    let rows = [TablePrefix { table, rows_max: u32::MAX }];
    let block = write_block(&rows, &BlockOptions::default(), meta)?;
    let (footer, length) = (BlockFooter::parse(&block)?, block.len() as u64);
    bucket.put_new(key, block.into()).await?;
    Ok(BlockLocation {
        object: Arc::from(key),
        place: footer.block_range(length).ok_or("the block is cut off")?,
        shard: footer.origin.shard,
        flush: None,
        deleted: Arc::from([]),
        deleted_names: clew_query::DeletedNames::default(),
    })
}

/// CPU time of all threads.
fn processor_nanos() -> Result<u64, Box<dyn std::error::Error>> {
    let mut sum = 0;
    for task in fs::read_dir("/proc/self/task")? {
        let text = fs::read_to_string(task?.path().join("schedstat"))?;
        sum += text.split(' ').next().unwrap_or_default().parse::<u64>()?;
    }
    Ok(sum)
}

//! An engine with a bucket in memory, and what puts spans there as blocks.

use std::sync::Arc;

use clew_block::{
    BlockFooter, BlockMeta, BlockOptions, BlockOrigin, CompactionMeta, SpanTable, TablePrefix,
    write_block,
};
use clew_bucket::Bucket;
use clew_engine::{
    BlockCache, BlockLocation, BlockReader, LeafOutcome, QueryEngine, QueryLimits, SearchPlan,
    SpanSource, TableSource,
};
use clew_model::TenantId;
use clew_proto::query::v1::SearchRequest;
use clew_rollup::RollupOptions;
use clew_runtime::Deps;

pub struct Fixture {
    pub deps: Deps,
    pub bucket: Bucket,
    pub reader: BlockReader,
    pub engine: QueryEngine,
}

impl Fixture {
    pub fn new() -> Fixture {
        Fixture::with(&BlockCache::new(1 << 20), QueryLimits::default())
    }

    pub fn with(cache: &BlockCache, limits: QueryLimits) -> Fixture {
        let deps = Deps::system(2);
        let bucket = Bucket::memory(&deps);
        let reader = BlockReader::new(bucket.clone(), cache.clone(), deps.tasks.clone());
        Fixture { engine: QueryEngine::new(deps.tasks.clone(), limits), deps, bucket, reader }
    }

    pub fn head(&self, table: impl Into<Arc<SpanTable>>) -> Arc<dyn SpanSource> {
        Arc::new(TableSource::sealed("head", table.into(), u32::MAX, self.deps.tasks.clone()))
    }

    /// [Writes](put_block) a table as a block, and opens that.
    pub async fn block(&self, key: &str, table: &SpanTable) -> Arc<dyn SpanSource> {
        self.open(put_block(&self.bucket, key, table).await)
    }

    pub fn open(&self, block: BlockLocation) -> Arc<dyn SpanSource> {
        Arc::new(self.reader.source(block))
    }

    /// Opens a block whose index is read in parts, however small it is.
    pub fn open_in_parts(&self, block: BlockLocation) -> Arc<dyn SpanSource> {
        Arc::new(self.reader.clone().with_parts_above(0).source(block))
    }
}

/// The response of a leaf, none of whose sources may have failed.
#[track_caller]
pub fn complete<T>(outcome: LeafOutcome<T>) -> T {
    assert!(outcome.failed.is_empty(), "{:?}", outcome.failed);
    outcome.response
}

pub fn plan(query: &str, limit: u32) -> SearchPlan {
    let request = SearchRequest { query: query.to_owned(), limit, ..SearchRequest::default() };
    SearchPlan::from_request(&request).unwrap()
}

/// Small pages, so that there are several.
pub fn options(rollup: bool) -> BlockOptions {
    BlockOptions {
        page_bytes: 150,
        rollup: rollup.then_some(RollupOptions::DEFAULT),
        ..BlockOptions::default()
    }
}

pub fn meta() -> BlockMeta {
    BlockMeta {
        tenant: TenantId::single(),
        origin: BlockOrigin::default(),
        lineage: Vec::new(),
        compaction_meta: CompactionMeta::default(),
    }
}

pub fn encode_block(table: &SpanTable, options: &BlockOptions) -> Vec<u8> {
    write_block(&[TablePrefix { table, rows_max: u32::MAX }], options, meta()).unwrap()
}

/// Writes a table as a block, in an object with several. It has no rollup if the key ends with
/// "old".
pub async fn put_block(bucket: &Bucket, key: &str, table: &SpanTable) -> BlockLocation {
    let mut options = options(!key.ends_with("old"));
    if let Some(rollup) = &mut options.rollup {
        rollup.replace_ids = key.ends_with("plain");
    }
    put_bytes(bucket, key, &encode_block(table, &options)).await
}

pub async fn put_bytes(bucket: &Bucket, key: &str, block: &[u8]) -> BlockLocation {
    let footer = BlockFooter::parse(block).unwrap();
    let mut object = b"another tenant's block".to_vec();
    let offset = object.len() as u64;
    object.extend_from_slice(block);
    object.extend_from_slice(b"and one more");
    bucket.put_new(key, object.into()).await.unwrap();
    BlockLocation {
        object: Arc::from(key),
        place: footer.block_range(offset + block.len() as u64).unwrap(),
        shard: footer.origin.shard,
        flush: None,
        deleted: Arc::from([]),
        deleted_names: clew_engine::DeletedNames::default(),
    }
}

//! Blocks that this process reads, as sources of a query.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::{ErrorKind, TraceId};
use clew_node::{Deps, Problem, Tasks};
use clew_query::{
    BlockCache, BlockReader, DiskCache, Engine, Outcome, QueryError, QueryLimits, SourceFailure,
    SpanSource,
};
use clew_storage::Bucket;

use super::filters::Filters;
use super::question::Question;
use super::snapshot::BlockRef;
use crate::Config;

/// By default, the cache uses one part in this many of the process's memory.
const CACHE_SHARE: u64 = 8;

/// The default is at least this many bytes.
const CACHE_LEAST: u64 = 128 << 20;

/// The blocks of the bucket, and the engine that reads them.
pub(super) struct Blocks {
    reader: BlockReader,
    cache: BlockCache,
    filters: Filters,
    engine: Engine,
    tasks: Tasks,
}

impl Blocks {
    pub(super) fn new(
        bucket: Bucket,
        disk: Option<DiskCache>,
        deps: &Deps,
        config: &Config,
    ) -> Blocks {
        let query = &config.query;
        let limits = QueryLimits {
            inspected_bytes_max: query.inspected_bytes_max.0,
            inspected_spans_max: query.inspected_spans_max,
            fetched_bytes_max: query.fetched_bytes_max.0,
            sources_at_once: config.concurrent_reads_max,
            tags_bytes_max: query.tag_values_bytes_max.0,
            samples_max: query.samples_max,
            ..QueryLimits::default()
        };
        let share = (deps.memory / CACHE_SHARE).max(CACHE_LEAST);
        let cache = BlockCache::new(config.cache_bytes.or(share));
        let tasks = deps.tasks.clone();
        let reader = BlockReader::new(bucket, cache.clone(), tasks.clone()).with_disk_cache(disk);
        let engine = Engine::new(tasks.clone(), limits);
        let filters = Filters::new(config.filter_cache_bytes.0);
        Blocks { reader, cache, filters, engine, tasks }
    }

    /// Answers a question from blocks that this process reads itself.
    pub(super) async fn answer<Q: Question>(
        &self,
        blocks: &[BlockRef],
        question: &Q,
    ) -> Result<BlockAnswer<Q::Answer>, Problem> {
        let possible = question.traces().map(|traces| self.possible(blocks, traces));
        let sources = self.sources(possible.as_deref().unwrap_or(blocks));
        let outcome = question.answer(&self.engine, &sources).await;
        if let Some(possible) = &possible {
            self.remember(possible);
        }
        let Outcome { response, failed } = outcome.map_err(problem_of)?;
        Ok(BlockAnswer { value: response, failed: failures_of(failed, blocks) })
    }

    pub(super) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Runs CPU-heavy work outside of the async threads.
    pub(super) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        self.tasks.compute(work).await.map_err(|error| problem_of(QueryError::from(error)))
    }

    /// The blocks as sources. This does not read anything yet.
    pub(super) fn sources(&self, blocks: &[BlockRef]) -> Vec<Arc<dyn SpanSource>> {
        let sources = self.reader.sources(blocks.iter().map(place_of));
        sources.map(|source| Arc::new(source) as Arc<dyn SpanSource>).collect()
    }

    /// The blocks that may contain one of the traces, as far as that is known without reading.
    pub(super) fn possible(&self, blocks: &[BlockRef], ids: &[TraceId]) -> Vec<BlockRef> {
        let may_hold = |block: &&BlockRef| {
            ids.iter().any(|id| block.block.may_hold(id)) && self.filters.may_hold(block, ids)
        };
        blocks.iter().filter(may_hold).cloned().collect()
    }

    /// Caches the filters of blocks that were just opened.
    pub(super) fn remember(&self, blocks: &[BlockRef]) {
        for block in blocks.iter().filter(|block| !self.filters.is_known(block)) {
            if let Some(filter) = self.reader.source(place_of(block)).known_filter() {
                self.filters.keep(block, filter);
            }
        }
    }

    /// Size of the block cache in memory.
    pub(super) fn cached_bytes(&self) -> u64 {
        self.cache.bytes()
    }
}

/// The result from some blocks.
#[derive(Debug)]
pub(super) struct BlockAnswer<T> {
    pub(super) value: T,
    /// The blocks that could not be read.
    pub(super) failed: Vec<Failure>,
}

/// A block that could not be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    /// The index of the block in the request.
    pub(super) block: usize,
    pub(super) kind: ErrorKind,
    pub(super) why: String,
}

/// The blocks that failed, and why.
pub(super) fn failures_of(failed: Vec<SourceFailure>, blocks: &[BlockRef]) -> Vec<Failure> {
    if failed.is_empty() {
        return Vec::new();
    }
    let names = blocks.iter().enumerate().map(|(at, block)| (name_of(block), at));
    let by_name: BTreeMap<String, usize> = names.collect();
    let failure = |SourceFailure { source, error }| {
        let block = by_name.get(source.as_ref()).copied().unwrap_or(usize::MAX);
        Failure { block, kind: error.kind(), why: error.to_string() }
    };
    failed.into_iter().map(failure).collect()
}

/// The name that the engine uses for a block.
fn name_of(block: &BlockRef) -> String {
    format!("{}@{}", block.object, block.block.offset)
}

fn place_of(block: &BlockRef) -> clew_query::BlockRef {
    clew_query::BlockRef {
        object: Arc::from(block.object.to_string()),
        place: block.block.clone(),
        shard: u64::from(block.object.shard().0),
        flush: block.object.flushed().map(|(incarnation, through)| (incarnation.0, through)),
        deleted: Arc::clone(&block.deleted),
        deleted_names: block.deleted_names.clone(),
    }
}

/// Converts an error of the engine for other processes.
pub(super) fn problem_of(error: QueryError) -> Problem {
    match error {
        QueryError::Memory(refused) => refused.into(),
        _ => Problem::new(error.kind(), error.reason(), error.to_string()),
    }
}

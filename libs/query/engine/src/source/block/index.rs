//! The index of a block. A small one is read as a whole, a larger one in parts as queries need
//! them. Each part is cached separately: dictionaries, which many queries need, stay in the cache
//! while other parts come and go.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{
    Block, BlockError, BlockSearcher, IndexPart, OpenIndexPart, PartCache, SearchSections,
    SectionKind, TraceTable,
};
use futures::future::try_join_all;

use super::cache::{BlockCache, BlockCacheKey, CachedPartKind};
use super::reader::BlockSource;
use super::reads::{ReadPath, UnverifiedBytes};
use super::resources::BlockWithResources;
use crate::QueryError;

/// An index for one operation. The parts that it loaded are released with it.
pub(super) struct BorrowedIndex {
    pub(super) search: Arc<BlockSearcher>,
    pub(super) block: Arc<Block>,
    /// Whether all parts are in memory.
    pub(super) is_whole: bool,
}

/// The cached parts of a block's index.
struct CachedParts {
    cache: BlockCache,
    object: Arc<str>,
    offset: u64,
}

impl PartCache for CachedParts {
    fn find(&self, part: IndexPart) -> Option<OpenIndexPart> {
        let (object, offset) = (Arc::clone(&self.object), self.offset);
        let key = BlockCacheKey { object, offset, part: CachedPartKind::Index(part) };
        self.cache.get(&key)?.downcast_ref().cloned()
    }
}

impl BlockSource {
    pub(super) fn part_cache(&self) -> Arc<dyn PartCache> {
        Arc::new(CachedParts {
            cache: self.reader.cache.clone(),
            object: Arc::clone(&self.block.object),
            offset: self.block.place.offset,
        })
    }

    pub(super) async fn borrow_index(&self) -> Result<BorrowedIndex, QueryError> {
        let BlockWithResources { block, resource_bytes } = self.open_with_resources().await?;
        let is_large = index_length(&block) > self.reader.whole_max;
        let lazy = is_large.then(|| block.search_lazily(self.part_cache())).flatten();
        let is_whole = lazy.is_none();
        let search = match lazy {
            Some(search) => Arc::new(search),
            None => self.whole_index(&block, resource_bytes).await?,
        };
        Ok(BorrowedIndex { search, block, is_whole })
    }

    /// An index of which only the trace table may be used. That needs no resources, which are most of a
    /// large tail, and take longer to decode than the table.
    pub(super) async fn borrow_trace_table(&self) -> Result<BorrowedIndex, QueryError> {
        if self.tail_parts().is_some() {
            let block = self.open_around_resources().await?;
            let is_large = index_length(&block) > self.reader.whole_max;
            if let Some(search) =
                block.search_span_attributes(self.part_cache()).filter(|_| is_large)
            {
                return Ok(BorrowedIndex { search: Arc::new(search), block, is_whole: false });
            }
        }
        self.borrow_index().await
    }

    /// Runs `work` on the index. If parts were missing, they are read, and `work` runs again.
    pub(super) async fn look_up<R: Send + 'static>(
        &self,
        index: &BorrowedIndex,
        work: impl Fn(&BlockSearcher) -> Result<R, BlockError> + Send + Sync + 'static,
    ) -> Result<R, QueryError> {
        let work = Arc::new(work);
        loop {
            let (search, job) = (Arc::clone(&index.search), Arc::clone(&work));
            let done = move || {
                let output = job(&search);
                (search.check_columns().and(output), search.take_missing_parts())
            };
            let (output, absent) = self.reader.tasks.compute(done).await?;
            if absent.is_empty() {
                return output.map_err(QueryError::block(&self.info.name));
            }
            self.load_parts(index, absent).await?;
        }
    }

    /// Reads parts of the index and adds them to it.
    pub(super) async fn load_parts(
        &self,
        index: &BorrowedIndex,
        absent: BTreeSet<IndexPart>,
    ) -> Result<(), QueryError> {
        // These are quick to open, and adjacent ones are read together.
        let is_small = |part: &IndexPart| {
            use IndexPart::{
                Columns, Postings, QuantizedDurations, RowResources, RowTypes, Seconds, Slots,
                TextChunk,
            };
            matches!(
                part,
                Slots(_)
                    | Postings(_)
                    | TextChunk(_)
                    | Columns(_)
                    | Seconds
                    | RowResources
                    | RowTypes
                    | QuantizedDurations
            )
        };
        let (small, large): (Vec<_>, Vec<_>) = absent.into_iter().partition(is_small);
        let block = &index.block;
        let large = try_join_all(large.into_iter().map(|part| async move {
            let make = self.retry_if_corrupt(|via| self.read_part(block, part, via));
            let opened = self.get_or_load_part(CachedPartKind::Index(part), make).await?;
            Ok((part, Arc::unwrap_or_clone(opened)))
        }));
        let small = self.retry_if_corrupt(|via| self.read_parts(block, &small, via));
        let (large, small) = futures::try_join!(large, small)?;
        for (part, opened) in large.into_iter().chain(small) {
            index.search.supply(part, opened);
        }
        Ok(())
    }

    async fn read_part(
        &self,
        block: &Arc<Block>,
        part: IndexPart,
        via: ReadPath,
    ) -> Result<(OpenIndexPart, usize), QueryError> {
        let range = block.part_range(part).map_err(QueryError::block(&self.info.name))?;
        let section = self.read(range, via).await?;
        let (block, bytes) = (Arc::clone(block), section.bytes.clone());
        let opened = self.compute(move || block.open_part(part, &bytes)).await?;
        self.write_disk_cache([section]);
        let bytes = opened.memory_bytes();
        Ok((opened, bytes))
    }

    /// Reads and verifies small parts, and caches as many as the query's share of the cache allows.
    async fn read_parts(
        &self,
        block: &Arc<Block>,
        parts: &[IndexPart],
        via: ReadPath,
    ) -> Result<Vec<(IndexPart, OpenIndexPart)>, QueryError> {
        if parts.is_empty() {
            return Ok(Vec::new());
        }
        let ranges: Result<Vec<_>, _> = parts.iter().map(|part| block.part_range(*part)).collect();
        let sections =
            self.read_all(&ranges.map_err(QueryError::block(&self.info.name))?, via).await?;
        if sections.len() != parts.len() {
            return Err(self.wrong_part_error());
        }
        let stays = |(part, section): (&IndexPart, &UnverifiedBytes)| {
            let stays = matches!(part, IndexPart::Slots(_)) || self.admits(section.bytes.len());
            (*part, section.bytes.clone(), stays)
        };
        let (read, block) =
            (Vec::from_iter(parts.iter().zip(&sections).map(stays)), Arc::clone(block));
        let open = move |(part, bytes, stays): (IndexPart, Bytes, bool)| {
            // Parts that were read together share a buffer. Without a copy, a small cached part
            // would keep all of it in memory.
            let bytes = if stays { Bytes::copy_from_slice(&bytes) } else { bytes };
            Ok((part, block.open_part(part, &bytes)?, stays))
        };
        let opened: Vec<_> = self.compute(move || read.into_iter().map(open).collect()).await?;
        self.write_disk_cache(sections);
        for (part, opened, _) in opened.iter().filter(|(.., stays)| *stays) {
            self.cache_index_part(*part, opened.clone());
        }
        Ok(opened.into_iter().map(|(part, opened, _)| (part, opened)).collect())
    }

    pub(super) fn cache_index_part(&self, part: IndexPart, opened: OpenIndexPart) {
        let bytes = opened.memory_bytes();
        self.cache_part(CachedPartKind::Index(part), Arc::new(opened), bytes);
    }

    async fn read_traces(
        &self,
        block: &Arc<Block>,
        via: ReadPath,
    ) -> Result<(TraceTable, usize), QueryError> {
        let ranges = block.search_ranges().map_err(QueryError::block(&self.info.name))?;
        let section = self.read(ranges.traces, via).await?;
        let (block, bytes) = (Arc::clone(block), section.bytes.clone());
        let table = self.compute(move || block.trace_table(&bytes)).await?;
        self.write_disk_cache([section]);
        let bytes = table.memory_bytes();
        Ok((table, bytes))
    }

    /// Reads the whole index at once. It keeps the resources in memory, so they count for it, too.
    async fn whole_index(
        &self,
        block: &Arc<Block>,
        resource_bytes: usize,
    ) -> Result<Arc<BlockSearcher>, QueryError> {
        let make = self.retry_if_corrupt(|via| self.read_traces(block, via));
        let traces = self.get_or_load_part(CachedPartKind::Traces, make).await?;
        let make =
            self.retry_if_corrupt(|via| self.read_index(block, &traces, resource_bytes, via));
        self.get_or_load_part(CachedPartKind::Search, make).await
    }

    async fn read_index(
        &self,
        block: &Arc<Block>,
        traces: &Arc<TraceTable>,
        resource_bytes: usize,
        via: ReadPath,
    ) -> Result<(BlockSearcher, usize), QueryError> {
        let ranges = block.search_ranges().map_err(QueryError::block(&self.info.name))?;
        let wanted = [
            block.text_index_range(),
            ranges.dictionary,
            ranges.postings,
            ranges.locator,
            ranges.numbers,
            ranges.columns,
            ranges.links,
        ];
        let sections = self.read_all(&wanted, via).await?;
        let Ok([text, dictionary, postings, locator, numbers, columns, links]) =
            <[UnverifiedBytes; 7]>::try_from(sections)
        else {
            return Err(self.wrong_part_error());
        };
        let bytes = usize::try_from(index_length(block)).unwrap_or(usize::MAX);
        let (block, traces) = (Arc::clone(block), Arc::clone(traces));
        let sections = SearchSections {
            // Traces are looked up only in the table that was parsed before.
            traces: Bytes::new(),
            dictionary: dictionary.bytes.clone(),
            postings: postings.bytes.clone(),
            locator: locator.bytes.clone(),
            numbers: numbers.bytes.clone(),
            columns: columns.bytes.clone(),
            links: links.bytes.clone(),
        };
        let text_index = text.bytes.clone();
        let open = move || {
            let mut search = block.search_with(traces, &sections)?;
            let text_bytes = block.add_text_index(&mut search, &text_index)?;
            Ok((search, text_bytes))
        };
        let (search, text_bytes) = self.compute(open).await?;
        self.write_disk_cache([text, dictionary, postings, locator, numbers, columns, links]);
        let bytes = bytes
            .saturating_add(search.postings_bytes())
            .saturating_add(text_bytes + resource_bytes);
        Ok((search, bytes))
    }
}

/// Size of a block's index in bytes, without the trace table.
fn index_length(block: &Block) -> u64 {
    let kinds = [
        SectionKind::TextLists,
        SectionKind::TextTerms,
        SectionKind::Dictionary,
        SectionKind::Postings,
        SectionKind::Locator,
        SectionKind::Numbers,
        SectionKind::Links,
        SectionKind::Columns,
    ];
    let lengths = kinds.iter().filter_map(|kind| block.footer().section(*kind).ok());
    lengths.fold(0, |sum, section| sum.saturating_add(section.raw_length))
}

//! Looks up trace IDs and values in the pages of skip indexes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_block::{SkipIndexLayout, SkipIndexPage, ValueClause};
use clew_catalog::{
    ListedSkipIndex, ObjectKey, ShardId, SkipIndexKey, SkipIndexKind, SkipIndexPart,
};
use clew_model::{TraceId, inject_bug};
use futures::stream::{self, StreamExt};

use super::{IndexFailure, SHARDS_AT_ONCE, ShardBlocks, SkipIndexReader};
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

/// An index is not read for a long list of values if that takes more pages than this for each block.
const PAGES_PER_BLOCK_MAX: usize = 4;

/// Number of pages of one index that are read concurrently.
const PAGES_AT_ONCE: usize = 4;

/// What value indexes have left of some blocks.
#[derive(Debug, Default)]
pub(crate) struct ValueCandidates {
    pub(crate) blocks: Vec<BlockRef>,
    /// The blocks that were ruled out, but that sampling has thinned.
    pub(crate) thinned: Vec<ObjectKey>,
}

/// What one index says about some hashes.
struct IndexMatches {
    /// The blocks that it may cover.
    range: Range<usize>,
    /// Any of its pages, for the list of its blocks.
    page: Arc<SkipIndexPage>,
    /// By the ordinals of these.
    has_hash: Vec<bool>,
}

fn layout(key: SkipIndexKey) -> SkipIndexLayout {
    match key.kind {
        SkipIndexKind::Traces => SkipIndexLayout::of_traces(key.seed, key.pages),
        SkipIndexKind::Values => SkipIndexLayout::of_values(key.seed, key.pages, key.parts),
    }
}

impl SkipIndexReader {
    /// Those of `blocks` that no trace index rules out. `ids` has the traces to look for in a shard.
    pub(crate) async fn look_up_traces<'a>(
        &self,
        snapshot: &TenantSnapshot,
        blocks: Vec<BlockRef>,
        ids: impl Fn(ShardId) -> &'a [TraceId],
    ) -> Vec<BlockRef> {
        let mut shards = Vec::new();
        for mut shard in ShardBlocks::divide(snapshot, SkipIndexKind::Traces, blocks) {
            let ids = shard.blocks.first().map_or(&[][..], |block| ids(block.object.shard()));
            shards.push(async move {
                let hashes =
                    |layout: SkipIndexLayout| ids.iter().map(|id| layout.hash_id(id)).collect();
                self.rule_out(&mut shard, hashes, false).await;
                shard.blocks
            });
        }
        stream::iter(shards).buffered(SHARDS_AT_ONCE).concat().await
    }

    /// Returns the blocks that may match all clauses, including those that no index covers.
    pub(crate) async fn look_up_values(
        &self,
        snapshot: &TenantSnapshot,
        blocks: Vec<BlockRef>,
        clauses: &[ValueClause],
    ) -> ValueCandidates {
        let mut shards = Vec::new();
        for mut shard in ShardBlocks::divide(snapshot, SkipIndexKind::Values, blocks) {
            shards.push(async move {
                let mut thinned = Vec::new();
                for ValueClause { terms, has_grams } in clauses {
                    let hashes = |layout: SkipIndexLayout| {
                        terms.iter().map(|term| layout.hash_term(*term)).collect()
                    };
                    thinned.extend(self.rule_out(&mut shard, hashes, *has_grams).await);
                }
                ValueCandidates { blocks: shard.blocks, thinned }
            });
        }
        let (mut all, mut shards) =
            (ValueCandidates::default(), stream::iter(shards).buffered(SHARDS_AT_ONCE));
        while let Some(ValueCandidates { blocks, thinned }) = shards.next().await {
            all.blocks.extend(blocks);
            all.thinned.extend(thinned);
        }
        all
    }

    /// Removes the blocks that have none of the hashes. Returns the thinned ones among them.
    async fn rule_out(
        &self,
        shard: &mut ShardBlocks,
        hashes: impl Fn(SkipIndexLayout) -> Vec<u64>,
        needs_grams: bool,
    ) -> Vec<ObjectKey> {
        let look_up = |index: Arc<ListedSkipIndex>, range| {
            let hashes = hashes(layout(index.key));
            self.look_up(index, range, hashes)
        };
        let found = self.read_indexes(shard, look_up).await;
        let (mut is_ruled_out, mut thinned) = (vec![false; shard.blocks.len()], Vec::new());
        for IndexMatches { range, page, has_hash } in found.into_iter().flatten() {
            for at in range {
                let BlockRef { object, block, .. } = &shard.blocks[at];
                let ordinal = page.ordinal_of(SkipIndexKey::block_digest(*object, block));
                inject_bug!("bug::index_covers_all", is_ruled_out[at] |= ordinal.is_none());
                let absent =
                    ordinal.filter(|ordinal| !has_hash[*ordinal]).map(|it| page.blocks()[it]);
                if let Some(indexed) = absent.filter(|it| !(needs_grams && it.lacks_grams)) {
                    is_ruled_out[at] = true;
                    thinned.extend(indexed.is_thinned.then_some(*object));
                }
            }
        }
        shard.remove(is_ruled_out);
        thinned
    }

    /// `None` if the index is not worth reading.
    async fn look_up(
        &self,
        index: Arc<ListedSkipIndex>,
        range: Range<usize>,
        mut hashes: Vec<u64>,
    ) -> Result<Option<IndexMatches>, IndexFailure> {
        hashes.sort_unstable();
        let mut by_page = BTreeMap::<_, Vec<_>>::new();
        for hash in hashes {
            by_page.entry(layout(index.key).page_for_hash(hash)).or_default().push(hash);
        }
        if by_page.len() > PAGES_PER_BLOCK_MAX * range.len() {
            return Ok(None);
        }
        let (index, mut reads) = (&*index, Vec::new());
        for (number, hashes) in by_page {
            reads.push(async move { (self.page(index, number).await, hashes) });
        }
        let (mut reads, mut matches) = (stream::iter(reads).buffered(PAGES_AT_ONCE), None);
        while let Some((page, hashes)) = reads.next().await {
            let page = page?;
            let all = matches.get_or_insert_with(|| IndexMatches {
                range: range.clone(),
                page: Arc::clone(&page),
                has_hash: vec![false; page.blocks().len()],
            });
            if all.page.blocks() != page.blocks() {
                return Err(IndexFailure::Damaged);
            }
            page.look_up(&hashes)?.into_iter().for_each(|ordinal| all.has_hash[ordinal] = true);
        }
        Ok(matches)
    }

    async fn page(
        &self,
        index: &ListedSkipIndex,
        number: u32,
    ) -> Result<Arc<SkipIndexPage>, IndexFailure> {
        if let Some(page) = self.pages.get(&(index.key, number)) {
            return Ok(page);
        }
        let layout = layout(index.key);
        let part = SkipIndexPart::Pages(layout.part_of(number));
        let parse = |bytes: bytes::Bytes| SkipIndexPage::parse(layout, number, &bytes);
        let range = layout.page_range(number, index.size(part));
        let page = Arc::new(self.read((index.key, part), range, parse).await?);
        self.pages.insert((index.key, number), Arc::clone(&page), page.memory_bytes() as u64);
        Ok(page)
    }
}

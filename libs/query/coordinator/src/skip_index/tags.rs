//! Reads the names and values of attributes from the tag summaries of value indexes.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{SummarisedValues, TagDirectory};
use clew_catalog::{ListedSkipIndex, SkipIndexKey, SkipIndexKind, SkipIndexPart};
use clew_traceql::{AttributeScope, ScopedField, Static};
use futures::stream::{self, Stream, StreamExt};

use super::{IndexFailure, SHARDS_AT_ONCE, ShardBlocks, SkipIndexReader};
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

/// The first read of a summary, which nearly always has its directory.
const DIRECTORY_READ_BYTES: u64 = 32 << 10;

/// What to read of summaries.
#[derive(Debug, Clone)]
pub(crate) enum TagSelection {
    Names,
    Values(Vec<ScopedField>),
}

/// The names or the values of some blocks. They may repeat.
#[derive(Debug, Default)]
pub(crate) struct SummarisedTags {
    pub(crate) names: Vec<(AttributeScope, String)>,
    pub(crate) values: Vec<Static>,
}

fn digest(block: &BlockRef) -> u64 {
    SkipIndexKey::block_digest(block.object, &block.block)
}

impl SkipIndexReader {
    /// For each shard, the tags that summaries have of `blocks`, and the blocks that still have to be read.
    pub(crate) fn summarised_tags<'a>(
        &'a self,
        snapshot: &TenantSnapshot,
        blocks: Vec<BlockRef>,
        selection: &'a TagSelection,
    ) -> impl Stream<Item = (SummarisedTags, Vec<BlockRef>)> + Send + use<'a> {
        let mut shards = Vec::new();
        for shard in ShardBlocks::divide(snapshot, SkipIndexKind::Values, blocks) {
            shards.push(self.tags_of_shard(shard, selection));
        }
        // A shard has up to 10,000 values for each day.
        let at_once = if matches!(selection, TagSelection::Names) { SHARDS_AT_ONCE } else { 4 };
        stream::iter(shards).buffered(at_once)
    }

    async fn tags_of_shard(
        &self,
        mut shard: ShardBlocks,
        selection: &TagSelection,
    ) -> (SummarisedTags, Vec<BlockRef>) {
        let read = |index, range: Range<usize>| {
            // A summary cannot tell what only the deleted traces of a block have.
            let whole = shard.blocks[range].iter().filter(|block| block.deleted.is_empty());
            self.read_tags(index, whole.map(digest).collect(), selection)
        };
        let (mut all, mut summarised) = (SummarisedTags::default(), BTreeSet::new());
        for (tags, mut blocks) in self.read_indexes(&shard, read).await {
            all.names.extend(tags.names);
            all.values.extend(tags.values);
            summarised.append(&mut blocks);
        }
        shard.blocks.retain(|block| !summarised.contains(&digest(block)));
        (all, shard.blocks)
    }

    /// The tags of some of the `wanted` blocks, and the digests of these.
    async fn read_tags(
        &self,
        index: Arc<ListedSkipIndex>,
        wanted: BTreeSet<u64>,
        selection: &TagSelection,
    ) -> Result<(SummarisedTags, BTreeSet<u64>), IndexFailure> {
        let (directory, mut tags) = (self.tag_directory(&index).await?, SummarisedTags::default());
        let is_wanted = |digest| wanted.contains(&digest);
        let fields = match selection {
            TagSelection::Values(fields) => fields.as_slice(),
            TagSelection::Names => {
                tags.names = directory.names(is_wanted);
                &[]
            }
        };
        for field in fields {
            match directory.find(field, is_wanted) {
                SummarisedValues::Absent => {}
                SummarisedValues::Unlisted => return Ok(Default::default()),
                SummarisedValues::Listed(frame) => {
                    let parse = |bytes: Bytes| directory.values(&bytes, is_wanted);
                    tags.values
                        .extend(self.read((index.key, SkipIndexPart::Tags), frame, parse).await?);
                }
            }
        }
        Ok((tags, directory.blocks().iter().copied().filter(|digest| is_wanted(*digest)).collect()))
    }

    async fn tag_directory(
        &self,
        index: &ListedSkipIndex,
    ) -> Result<Arc<TagDirectory>, IndexFailure> {
        if let Some(directory) = self.directories.get(&index.key) {
            return Ok(directory);
        }
        let (object, size) = ((index.key, SkipIndexPart::Tags), index.size(SkipIndexPart::Tags));
        let parse_start = |start: Bytes| {
            let length = TagDirectory::length(&start).map(|length| length as u64);
            match length.filter(|length| (start.len() as u64 + 1..=size).contains(length)) {
                Some(length) => Ok(Err(length)),
                None => TagDirectory::parse(&start).map(Ok),
            }
        };
        let directory =
            match self.read(object, 0..size.min(DIRECTORY_READ_BYTES), parse_start).await? {
                Ok(directory) => directory,
                Err(length) => {
                    self.read(object, 0..length, |start| TagDirectory::parse(&start)).await?
                }
            };
        let directory = Arc::new(directory);
        self.directories.insert(index.key, Arc::clone(&directory), directory.memory_bytes() as u64);
        Ok(directory)
    }
}

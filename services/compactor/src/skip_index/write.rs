//! Builds a skip index from blocks and from other indexes. These are read a few pages at a time, so the
//! memory is that of the new blocks and of one part of the output.

use std::collections::BTreeSet;

use clew_block::{SkipIndexWriter, TagSummary};
use clew_catalog::{ListedSkipIndex, ShardId, SkipIndexKey, SkipIndexKind, SkipIndexPart};

use super::plan::{IndexJob, NeededSkipIndex};
use super::store::{IndexStore, layout, layout_of};
use crate::CompactorError;

/// Number of pages that one step writes.
const PAGES_AT_ONCE: u32 = 16;

/// An input, and the number of its next page.
type IndexCursor<'a> = (&'a ListedSkipIndex, u32);

impl NeededSkipIndex<'_> {
    /// About how many entries it has for its live blocks.
    fn live_entries(&self) -> u64 {
        let all = self.stored.entries.saturating_mul(self.own.len() as u64);
        all / self.stored.blocks.len().max(1) as u64
    }
}

impl IndexStore {
    /// Writes the index, and deletes those that it replaces. Returns whether anything has changed.
    pub(super) async fn build(
        &self,
        (kind, shard, seed): (SkipIndexKind, ShardId, u64),
        IndexJob { blocks, mut indexes }: IndexJob<'_>,
    ) -> Result<bool, CompactorError> {
        let unsized_layout = layout(kind, seed, (1, 1));
        let mut new = self.read_blocks((kind, unsized_layout), &blocks).await?;
        // If no block could be read, an index would only be copied, again and again.
        let has_replaced =
            |index: &NeededSkipIndex<'_>| index.own.len() < index.stored.blocks.len();
        if new.live.is_empty() && indexes.len() < 2 && !indexes.iter().any(has_replaced) {
            return Ok(false);
        }
        // The largest first, which keeps the blocks of the tag summary in the order of their age.
        indexes.reverse();
        let mut entries = new.hash_count() as u64;
        for index in &indexes {
            entries = entries.saturating_add(index.live_entries());
            new.live.extend(index.own.iter().map(|(_, live)| live));
            new.hashes.extend(index.own.iter().map(|(block, _)| (*block, Vec::new())));
        }
        let layout = unsized_layout.sized_for(entries, new.live.len());
        let positions = || new.live.iter().map(|live| kind.position(live.object.key, &live.block));
        let key = SkipIndexKey {
            kind,
            shard,
            seed,
            first: positions().min().unwrap_or(0),
            last: positions().max().unwrap_or(0),
            pages: layout.pages(),
            random: self.deps.rng.next_u64(),
            written: match kind {
                SkipIndexKind::Traces => 0,
                SkipIndexKind::Values => self.deps.clock.now_unix().as_seconds(),
            },
            parts: layout.parts(),
        };
        let covered = new.hashes;
        let writer = self.throttle.compute(move || SkipIndexWriter::new(layout, covered)).await??;
        // If an input is gone, the next round deletes what was written.
        if self.write_pages(key, writer, &indexes).await?.is_none()
            || kind == SkipIndexKind::Values
                && self.write_tags(key, new.tags, &indexes).await?.is_none()
        {
            return Ok(true);
        }
        self.count(kind, "written");
        for index in &indexes {
            self.delete(index.stored.key(), "replaced").await?;
        }
        Ok(true)
    }

    /// `None` if an input is gone.
    async fn write_pages(
        &self,
        key: SkipIndexKey,
        mut writer: SkipIndexWriter,
        inputs: &[NeededSkipIndex<'_>],
    ) -> Result<Option<()>, CompactorError> {
        let (layout, mut next) = (layout_of(key), 0);
        let mut cursors = Vec::from_iter(inputs.iter().map(|input| (&input.stored.listed, 0)));
        while next < layout.pages() {
            let part = layout.part_of(next);
            let end = layout.pages_of(part).end.min(next + PAGES_AT_ONCE);
            for cursor in &mut cursors {
                let last_hash = layout.hashes_of(next..end).end - 1;
                let Some(filled) = self.add_pages(writer, cursor, last_hash).await? else {
                    return Ok(None);
                };
                writer = filled;
            }
            let body;
            (body, writer) =
                self.throttle.compute(move || (writer.write_pages(end), writer)).await?;
            if let Some(body) = body? {
                self.bucket.put_new(&key.object(SkipIndexPart::Pages(part)), body.into()).await?;
            }
            next = end;
        }
        Ok(Some(()))
    }

    /// Adds the pages of an input up to that of `last_hash`. `None` if it is gone.
    async fn add_pages(
        &self,
        mut writer: SkipIndexWriter,
        (index, next): &mut IndexCursor<'_>,
        last_hash: u64,
    ) -> Result<Option<SkipIndexWriter>, CompactorError> {
        let layout = layout_of(index.key);
        while *next <= layout.page_for_hash(last_hash) {
            let end = layout.pages_of(layout.part_of(*next)).end.min(*next + PAGES_AT_ONCE);
            let Some(pages) = self.read_pages(index, *next..end).await? else { return Ok(None) };
            let add =
                move || pages.iter().try_for_each(|page| writer.add_page(page)).map(|()| writer);
            let Some(filled) =
                self.unless_damaged(index.key, self.throttle.compute(add).await?).await?
            else {
                return Ok(None);
            };
            (writer, *next) = (filled, end);
        }
        Ok(Some(writer))
    }

    /// `None` if an input is gone.
    async fn write_tags(
        &self,
        key: SkipIndexKey,
        of_blocks: TagSummary,
        inputs: &[NeededSkipIndex<'_>],
    ) -> Result<Option<()>, CompactorError> {
        let mut sum = TagSummary::default();
        for input in inputs {
            let Some(tags) = self.read_tags(&input.stored.listed).await? else { return Ok(None) };
            let own = BTreeSet::from_iter(input.own.iter().map(|(block, _)| block.digest));
            let add = move || {
                sum.append(tags, |digest| own.contains(&digest));
                sum
            };
            sum = self.throttle.compute(add).await?;
        }
        let encode = move || {
            sum.append(of_blocks, |_| true);
            sum.encode()
        };
        let body = self.throttle.compute(encode).await??;
        self.bucket.put_new(&key.object(SkipIndexPart::Tags), body.into()).await?;
        Ok(Some(()))
    }
}

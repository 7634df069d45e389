//! Reconstructs the metadata of objects from their block footers, without a catalog.

use std::collections::BTreeSet;

use bytes::Bytes;
use clew_block::{BlockError, BlockFooter, CompactionMeta};
use clew_bucket::{Bucket, ListedObject};
use clew_catalog::{
    DiscoveredObject, Incarnation, LEVEL_MAX, LogPosition, LogRange, ObjectKey, ObjectMeta,
    ROLLUP_LEVEL, TenantBlock,
};
use clew_model::UnixNanos;

/// An object up to this size is read whole: its footers are not far apart.
const WHOLE_BYTES: u64 = 4 << 20;

/// How much of a larger block's end is read at first.
const TAIL_BYTES: u64 = 64 << 10;

/// Reads ranges of an object, from memory or from the bucket.
struct ObjectSource<'a> {
    bucket: &'a Bucket,
    name: &'a str,
    whole: Option<Bytes>,
}

impl ObjectSource<'_> {
    async fn read(&self, start: u64, end: u64) -> Result<Bytes, String> {
        let Some(whole) = &self.whole else {
            let read = self.bucket.get_range(self.name, start..end).await;
            return read.map_err(|error| error.to_string());
        };
        let at = |index: u64| usize::try_from(index).unwrap_or(usize::MAX).min(whole.len());
        Ok(whole.slice(at(start)..at(end)))
    }

    /// The footer of the block that ends at `stop`.
    async fn footer(&self, end: u64) -> Result<BlockFooter, String> {
        let mut length = TAIL_BYTES.min(end);
        loop {
            let tail = self.read(end - length, end).await?;
            match BlockFooter::parse(&tail) {
                Ok(footer) => return Ok(footer),
                Err(BlockError::TailTooShort { needed }) if needed > length && needed <= end => {
                    length = needed;
                }
                Err(error) => return Err(error.to_string()),
            }
        }
    }
}

/// Reads the footers of an object, and reconstructs its metadata.
///
/// # Errors
/// A message for the operator if the object is damaged or cannot be fetched.
pub(crate) async fn read(
    bucket: &Bucket,
    key: ObjectKey,
    listed: &ListedObject,
) -> Result<DiscoveredObject, String> {
    let name = key.to_string();
    let mut source = ObjectSource { bucket, name: &name, whole: None };
    if listed.size <= WHOLE_BYTES {
        source.whole = Some(source.read(0, listed.size).await?);
    }
    let mut footers = Vec::new();
    let mut end = listed.size;
    while end > 0 {
        let footer = source.footer(end).await?;
        let entry = footer.block_range(end).ok_or("a block starts before its object")?;
        end = entry.offset;
        footers.push((footer, entry));
    }
    footers.reverse();
    describe(key, listed, &footers)
}

fn describe(
    key: ObjectKey,
    listed: &ListedObject,
    footers: &[(BlockFooter, TenantBlock)],
) -> Result<DiscoveredObject, String> {
    let (first, _) = footers.first().ok_or("it is empty")?;
    let (mut from, mut through) = (0, LogPosition::default());
    let mut replaces = BTreeSet::new();
    for (footer, _) in footers {
        if footer.origin.shard != u64::from(key.shard().0) {
            return Err("a block belongs to another shard than its name says".to_owned());
        }
        for lineage in &footer.lineage {
            replaces.insert(ObjectKey::parse(lineage).map_err(|error| error.to_string())?);
        }
    }
    if let ObjectKey::Flush(flush) = key {
        let origin = first.origin;
        let named = (flush.incarnation.0, flush.through);
        let is_same = |footer: &BlockFooter| footer.origin == origin && footer.lineage.is_empty();
        if (origin.incarnation, origin.through) != named
            || !footers.iter().all(|(footer, _)| is_same(footer))
        {
            return Err("a block belongs to another flush than its name says".to_owned());
        }
        from = origin.from;
        through.index = origin.through;
    }
    let compaction_meta = &first.compaction_meta;
    // The times in a flush come from the clock of one node, and those in a merged object from the
    // catalog.
    let arrived = match footers.iter().map(|(footer, _)| footer.compaction_meta.arrived).max() {
        Some(arrived) if arrived > 0 && !matches!(key, ObjectKey::Flush(_)) => UnixNanos(arrived),
        _ => listed.modified,
    };
    let object = ObjectMeta {
        key,
        size: listed.size,
        from,
        through,
        level: level(key, compaction_meta, &replaces),
        created_at: arrived,
        data_at: arrived,
        revision: 0,
        tenants: footers.iter().map(|(_, block)| block.clone()).collect(),
    };
    object.validate().map_err(|error| error.to_string())?;
    let cover = |cover: &clew_block::ShardLogRange| LogRange {
        incarnation: Incarnation(cover.incarnation),
        from: cover.from,
        through: cover.through,
    };
    Ok(DiscoveredObject {
        object,
        replaces,
        covers: compaction_meta.covers.iter().map(cover).collect(),
        merge_output_count: compaction_meta.objects,
    })
}

/// The level of an object. If its footer has none, the lowest that its inputs allow.
fn level(key: ObjectKey, compaction_meta: &CompactionMeta, replaces: &BTreeSet<ObjectKey>) -> u32 {
    let is_flush = |key: &ObjectKey| matches!(key, ObjectKey::Flush(_));
    match compaction_meta.level {
        _ if is_flush(&key) => 0,
        0 if replaces.iter().all(is_flush) => 1,
        0 => 2,
        ROLLUP_LEVEL => ROLLUP_LEVEL,
        level => level.min(LEVEL_MAX),
    }
}

//! The keys of skip indexes, and how these refer to blocks. The catalog does not list them.

use std::collections::BTreeMap;

use clew_model::TenantId;
use clew_model::hash::hash;
use clew_ring::ShardId;

use crate::ids::ClusterId;
use crate::key::ObjectKey;
use crate::object::TenantBlock;

/// What a skip index finds blocks by.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SkipIndexKind {
    Traces,
    Values,
}

/// One of the objects of a skip index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SkipIndexPart {
    Pages(u32),
    /// The tag summary, which only value indexes have.
    Tags,
}

/// The name of a skip index. Its objects are:
///
/// - `trace-index/<shard>/<seed>/<first>-<last>-<pages>-<random>`
/// - `trace-index/values/<shard>/<seed>/<first>-<last>-<pages>-<random>-<written>-<parts>-<part>`
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SkipIndexKey {
    pub kind: SkipIndexKind,
    pub shard: ShardId,
    /// The seed of its hashes, which also stands for the tenant.
    pub seed: u64,
    /// The range of the [positions](SkipIndexKind::position) of its blocks. It only tells whether the
    /// index is worth reading.
    pub first: u64,
    pub last: u64,
    /// A multiple of `parts`.
    pub pages: u32,
    pub random: u64,
    /// In Unix seconds, and 0 for a trace index.
    pub written: u64,
    /// The number of objects with pages, and 1 for a trace index.
    pub parts: u32,
}

/// An index of which the bucket has all objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedSkipIndex {
    pub key: SkipIndexKey,
    sizes: BTreeMap<SkipIndexPart, u64>,
}

/// The skip indexes in a listing of the bucket.
#[derive(Debug, Default)]
pub struct SkipIndexListing {
    pub complete: Vec<ListedSkipIndex>,
    /// Those that are being written or deleted, or whose writer has stopped.
    pub incomplete: Vec<SkipIndexKey>,
}

impl SkipIndexKind {
    pub const ALL: [SkipIndexKind; 2] = [SkipIndexKind::Traces, SkipIndexKind::Values];

    /// The directory with the indexes of all tenants in a shard.
    pub fn shard_directory(self, shard: ShardId) -> String {
        let kind = if self == SkipIndexKind::Values { "values/" } else { "" };
        format!("{}{kind}{:05}", SkipIndexKey::PREFIX, shard.0)
    }

    /// The directory with the indexes of one tenant in a shard.
    pub fn tenant_directory(self, shard: ShardId, seed: u64) -> String {
        format!("{}/{seed:016x}", self.shard_directory(shard))
    }

    /// A number that is similar for the blocks of one index: the job that wrote a block (0 for a flush),
    /// or the second in which it ends.
    pub fn position(self, object: ObjectKey, block: &TenantBlock) -> u64 {
        match (self, object) {
            (SkipIndexKind::Traces, ObjectKey::Flush(_)) => 0,
            (SkipIndexKind::Traces, ObjectKey::Compacted(key)) => key.job.0,
            (SkipIndexKind::Values, _) => block.max_time.as_seconds(),
        }
    }
}

impl SkipIndexKey {
    /// Value indexes are below the prefix of trace indexes, which the policies of buckets already allow.
    pub const PREFIX: &'static str = "trace-index/";

    /// The hash seed of a tenant's indexes. It depends on the cluster ID, so that senders cannot choose
    /// values that all land on one page.
    pub fn tenant_seed(cluster: ClusterId, tenant: &TenantId) -> u64 {
        hash(hash(0, &cluster.0), tenant.as_str().as_bytes())
    }

    /// The name of a block in an index. Keys are never reused, so it always means the same spans.
    pub fn block_digest(object: ObjectKey, block: &TenantBlock) -> u64 {
        let words = match object {
            ObjectKey::Flush(key) => [0, key.incarnation.0, key.through, key.random],
            ObjectKey::Compacted(key) => [1, 0, key.job.0, key.random],
        };
        hash(block.offset, words.map(u64::to_le_bytes).as_flattened())
    }

    pub fn all_parts(&self) -> impl Iterator<Item = SkipIndexPart> + use<> {
        let tags = (self.kind == SkipIndexKind::Values).then_some(SkipIndexPart::Tags);
        (0..self.parts).map(SkipIndexPart::Pages).chain(tags)
    }

    /// The key of one of its objects.
    pub fn object(&self, part: SkipIndexPart) -> String {
        match (self.kind, part) {
            (SkipIndexKind::Traces, _) => self.to_string(),
            (SkipIndexKind::Values, SkipIndexPart::Pages(part)) => format!("{self}-{part}"),
            (SkipIndexKind::Values, SkipIndexPart::Tags) => format!("{self}-tags"),
        }
    }

    /// Parses exactly what [`SkipIndexKey::object`] returns.
    pub fn parse(object: &str) -> Option<(SkipIndexKey, SkipIndexPart)> {
        let words = Vec::from_iter(object.strip_prefix(SkipIndexKey::PREFIX)?.split(['/', '-']));
        let (kind, common, [written, parts, part]) = match *words {
            ["values", ref common @ .., written, parts, part] => {
                (SkipIndexKind::Values, common, [written, parts, part])
            }
            ref common => (SkipIndexKind::Traces, common, ["0", "1", "0"]),
        };
        let [shard, seed, first, last, pages, random] = *common else { return None };
        let parts = u32::from(parts.parse::<u16>().ok().filter(|parts| *parts > 0)?);
        let key = SkipIndexKey {
            kind,
            shard: ShardId(shard.parse().ok()?),
            seed: u64::from_str_radix(seed, 16).ok()?,
            first: first.parse().ok()?,
            last: last.parse().ok()?,
            pages: pages
                .parse()
                .ok()
                .filter(|pages: &u32| *pages > 0 && pages.is_multiple_of(parts))?,
            random: u64::from_str_radix(random, 16).ok()?,
            written: written.parse().ok()?,
            parts,
        };
        let part = match part {
            "tags" => SkipIndexPart::Tags,
            number => SkipIndexPart::Pages(number.parse().ok().filter(|number| *number < parts)?),
        };
        (key.object(part) == object).then_some((key, part))
    }
}

impl std::fmt::Display for SkipIndexKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let SkipIndexKey { kind, shard, seed, first, last, pages, random, written, parts } = self;
        let directory = kind.tenant_directory(*shard, *seed);
        write!(f, "{directory}/{first}-{last}-{pages}-{random:016x}")?;
        match kind {
            SkipIndexKind::Traces => Ok(()),
            SkipIndexKind::Values => write!(f, "-{written}-{parts}"),
        }
    }
}

impl ListedSkipIndex {
    pub fn size(&self, part: SkipIndexPart) -> u64 {
        self.sizes.get(&part).copied().unwrap_or(0)
    }
}

impl SkipIndexListing {
    /// Takes the keys and sizes of objects, and ignores those of other things.
    pub fn new<'a>(objects: impl IntoIterator<Item = (&'a str, u64)>) -> SkipIndexListing {
        let mut indexes = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (object, size) in objects {
            if let Some((key, part)) = SkipIndexKey::parse(object) {
                indexes.entry(key).or_default().insert(part, size);
            }
        }
        let mut listing = SkipIndexListing::default();
        for (key, sizes) in indexes {
            match sizes.keys().copied().eq(key.all_parts()) {
                true => listing.complete.push(ListedSkipIndex { key, sizes }),
                false => listing.incomplete.push(key),
            }
        }
        listing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_is_listed_once_it_has_all_its_objects() {
        let traces = "trace-index/00003/00000000000000ff/0-17-4-00000000000000aa";
        let values =
            "trace-index/values/00003/00000000000000ff/5-9-4-00000000000000aa-1700000000-2";
        let parts = ["0", "tags", "2", "01", "1"].map(|part| format!("{values}-{part}"));
        let list = |count: usize| {
            SkipIndexListing::new(parts[..count].iter().map(|it| (&**it, 7)).chain([(traces, 8)]))
        };
        let names =
            |all: Vec<ListedSkipIndex>| Vec::from_iter(all.iter().map(|it| it.key.to_string()));
        assert_eq!(list(4).incomplete[0].to_string(), values);
        assert_eq!(names(list(4).complete), [traces]);
        assert_eq!(names(list(5).complete), [traces, values]);
        assert_eq!(list(5).complete[1].size(SkipIndexPart::Pages(1)), 7);
    }
}

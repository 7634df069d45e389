//! Object keys. A key shows who wrote the object, and whether the catalog may ever refer to it.

use clew_ring::{SHARDS_MAX, ShardId};

use crate::ids::{Incarnation, JobId};

const FLUSH_PREFIX: &str = "flush/";
const COMPACTED_PREFIX: &str = "compacted/";
const SUFFIX: &str = ".clew";
const SHARD_DIGITS: usize = 5;
const INDEX_DIGITS: usize = 20;
const RANDOM_DIGITS: usize = 16;

/// A text that is not the key of an object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not an object key: '{}'", key.escape_debug())]
pub struct ObjectKeyError {
    /// The text, truncated.
    pub key: String,
}

/// The key of an object that a shard leader flushed: the spans of its log up to an index.
///
/// Keys order by shard, incarnation and index, as their texts do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FlushKey {
    pub shard: ShardId,
    /// The incarnation of its log.
    pub incarnation: Incarnation,
    /// The last log index whose spans it holds.
    pub through: u64,
    /// Distinguishes the objects of several leaders or attempts.
    pub random: u64,
}

/// The key of an object that a compaction made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct CompactedKey {
    /// The shard whose objects were merged.
    pub shard: ShardId,
    /// The job, which is the only one that can ever register it.
    pub job: JobId,
    /// Distinguishes the outputs of one job.
    pub random: u64,
}

/// The key of an object in the bucket, below the prefix of the bucket. Keys are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ObjectKey {
    /// `flush/<shard>/<incarnation>/<through>-<random>.clew`
    Flush(FlushKey),
    /// `compacted/<shard>/<job>-<random>.clew`
    Compacted(CompactedKey),
}

impl ObjectKey {
    /// The prefix of all flushed objects, for listing.
    pub const FLUSH_PREFIX: &'static str = FLUSH_PREFIX;

    /// The prefix of all objects that compactions made, for listing.
    pub const COMPACTED_PREFIX: &'static str = COMPACTED_PREFIX;

    /// The prefix of the merged rollups that queriers cache. These are not in the catalog.
    pub const MERGED_ROLLUPS_PREFIX: &'static str = "merged-rollups/";

    /// Checkpoints are below it, because the credentials of queriers may be limited to it.
    pub const ROLLUP_CHECKPOINTS_PREFIX: &'static str = "merged-rollups/checkpoints/";

    pub(crate) const LOWEST: ObjectKey = ObjectKey::Flush(FlushKey {
        shard: ShardId(0),
        incarnation: Incarnation(0),
        through: 0,
        random: 0,
    });

    /// The key of a flush of `shard` through log index `through`; `random` must be fresh.
    pub fn flush(shard: ShardId, incarnation: Incarnation, through: u64, random: u64) -> ObjectKey {
        ObjectKey::Flush(FlushKey { shard, incarnation, through, random })
    }

    /// The key of an object that `job` makes of objects of `shard`; `random` must be fresh.
    pub fn compacted(shard: ShardId, job: JobId, random: u64) -> ObjectKey {
        ObjectKey::Compacted(CompactedKey { shard, job, random })
    }

    /// Parses exactly what [`std::fmt::Display`] prints, so every key has a single spelling.
    ///
    /// # Errors
    /// [`ObjectKeyError`] for any other text, for instance one with missing digits or a `..`.
    pub fn parse(key: &str) -> Result<ObjectKey, ObjectKeyError> {
        parse_parts(key)
            .filter(|parsed| parsed.shard().0 < SHARDS_MAX && parsed.to_string() == key)
            .ok_or_else(|| ObjectKeyError { key: key.chars().take(128).collect() })
    }

    /// The shard whose spans the object holds.
    pub fn shard(&self) -> ShardId {
        match self {
            ObjectKey::Flush(flush) => flush.shard,
            ObjectKey::Compacted(compacted) => compacted.shard,
        }
    }

    /// The part of the key that is drawn at random, so that the rest need not be hashed.
    pub fn random(&self) -> u64 {
        match self {
            ObjectKey::Flush(flush) => flush.random,
            ObjectKey::Compacted(compacted) => compacted.random,
        }
    }

    /// The incarnation of the log that the object was flushed from; `None` for a compacted one.
    pub fn incarnation(&self) -> Option<Incarnation> {
        self.flushed().map(|(incarnation, _)| incarnation)
    }

    /// The incarnation and the last entry of the log that the object was flushed from; `None` for a
    /// compacted one.
    pub fn flushed(&self) -> Option<(Incarnation, u64)> {
        match self {
            ObjectKey::Flush(flush) => Some((flush.incarnation, flush.through)),
            ObjectKey::Compacted(_) => None,
        }
    }
}

/// Also accepts other spellings of the numbers.
fn parse_parts(key: &str) -> Option<ObjectKey> {
    let (rest, random) = key.strip_suffix(SUFFIX)?.split_once('-')?;
    let random = u64::from_str_radix(random, 16).ok()?;
    if let Some(rest) = rest.strip_prefix(COMPACTED_PREFIX) {
        let (shard, job) = rest.split_once('/')?;
        let (shard, job) = (ShardId(shard.parse().ok()?), JobId(job.parse().ok()?));
        return Some(ObjectKey::compacted(shard, job, random));
    }
    let (shard, rest) = rest.strip_prefix(FLUSH_PREFIX)?.split_once('/')?;
    let (incarnation, through) = rest.split_once('/')?;
    let (shard, incarnation) =
        (ShardId(shard.parse().ok()?), Incarnation(incarnation.parse().ok()?));
    Some(ObjectKey::flush(shard, incarnation, through.parse().ok()?, random))
}

impl std::fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ObjectKey::Flush(FlushKey { shard, incarnation, through, random }) => write!(
                f,
                "{FLUSH_PREFIX}{:0SHARD_DIGITS$}/{incarnation}/{through:0INDEX_DIGITS$}-\
                 {random:0RANDOM_DIGITS$x}{SUFFIX}",
                shard.0
            ),
            ObjectKey::Compacted(CompactedKey { shard, job, random }) => write!(
                f,
                "{COMPACTED_PREFIX}{:0SHARD_DIGITS$}/{:0INDEX_DIGITS$}-\
                 {random:0RANDOM_DIGITS$x}{SUFFIX}",
                shard.0, job.0
            ),
        }
    }
}

impl std::str::FromStr for ObjectKey {
    type Err = ObjectKeyError;

    fn from_str(key: &str) -> Result<ObjectKey, ObjectKeyError> {
        ObjectKey::parse(key)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn keys_have_one_spelling() {
        let key = ObjectKey::flush(ShardId(7), Incarnation(12), 4_711, 0xbeef);
        let text = "flush/00007/12/00000000000000004711-000000000000beef.clew";
        assert_eq!(key.to_string(), text);
        assert_eq!(ObjectKey::parse(text), Ok(key));
        let key = ObjectKey::compacted(ShardId(7), JobId(4_711), 0xbeef);
        let text = "compacted/00007/00000000000000004711-000000000000beef.clew";
        assert_eq!(key.to_string(), text);
        assert_eq!(ObjectKey::parse(text), Ok(key));
    }

    #[test]
    fn hostile_keys_are_refused() {
        for text in [
            "",
            "flush/",
            "flush/7/12/00000000000000004711-000000000000beef.clew",
            "flush/+0007/12/00000000000000004711-000000000000beef.clew",
            "flush/99999/12/00000000000000004711-000000000000beef.clew",
            "flush/00007/012/00000000000000004711-000000000000beef.clew",
            "flush/00007/-1/00000000000000004711-000000000000beef.clew",
            "flush/00007/12/99999999999999999999-000000000000beef.clew",
            "flush/00007/12/00000000000000004711-000000000000BEEF.clew",
            "flush/00007/12/00000000000000004711-+00000000000beef.clew",
            "flush/00007/12/00000000000000004711-000000000000beef.clew/",
            "flush/00007/12/../00000000000000004711-000000000000beef.clew",
            "flush/00007//00000000000000004711-000000000000beef.clew",
            "flush/00007/12/0000000000000000471é-000000000000beef.clew",
            "/flush/00007/12/00000000000000004711-000000000000beef.clew",
            "compacted/7/00000000000000004711-000000000000beef.clew",
            "compacted/00007/4711-000000000000beef.clew",
            "compacted/00007/12/00000000000000004711-000000000000beef.clew",
            "compacted/00007/../00000000000000004711-000000000000beef.clew",
            "compacted/00007/99999999999999999999-000000000000beef.clew",
        ] {
            assert!(ObjectKey::parse(text).is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn keys_round_trip_and_order(
            a in (0..SHARDS_MAX, 0..100u64, any::<u64>(), any::<u64>()),
            b in (0..SHARDS_MAX, 0..100u64, any::<u64>(), any::<u64>()),
        ) {
            let key = |(s, i, t, r)| ObjectKey::flush(ShardId(s), Incarnation(i), t, r);
            let (a, b) = (key(a), key(b));
            prop_assert_eq!(ObjectKey::parse(&a.to_string()), Ok(a));
            if a.incarnation() == b.incarnation() {
                prop_assert_eq!(a.cmp(&b), a.to_string().cmp(&b.to_string()));
            }
        }

        #[test]
        fn any_text_is_parsed_or_refused(text in ".{0,80}") {
            if let Ok(key) = ObjectKey::parse(&text) {
                prop_assert_eq!(key.to_string(), text);
            }
        }
    }
}

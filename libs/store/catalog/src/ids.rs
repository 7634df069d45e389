//! The identifiers in the catalog, and positions in the log of a shard.

use clew_model::id::{from_hex, to_hex};

use crate::feature::FeatureLevel;

/// The ID of a cluster, chosen at random when it is created.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ClusterId(pub [u8; 16]);

impl ClusterId {
    /// Comes before the feature level, which is the last byte.
    const LEVEL_TAG: [u8; 4] = *b"clew";

    /// A new ID that records the highest feature level of its creator, as a UUID records its
    /// version. Defaults that only new installations get depend on it. Unlike a field of the
    /// catalog, it exists before the level is raised, and survives the loss of the catalog.
    pub fn generate(mut random: [u8; 16], level: FeatureLevel) -> ClusterId {
        random[11..15].copy_from_slice(&ClusterId::LEVEL_TAG);
        random[15] = u8::try_from(level.0).unwrap_or(u8::MAX);
        ClusterId(random)
    }

    /// The level for which the cluster was created. Releases before level 6 did not record it.
    pub fn initial_level(self) -> Option<FeatureLevel> {
        (self.0[11..15] == ClusterId::LEVEL_TAG).then_some(FeatureLevel(self.0[15].into()))
    }
}

/// The ID of a data directory: random, and stored in the directory on first use.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct DiskId(pub [u8; 16]);

/// An idempotency key: a random ID that stays the same across retries.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RequestId(pub [u8; 16]);

macro_rules! id_text {
    ($($id:ident),*) => {$(
        impl $id {
            /// Parses 32 hexadecimal digits.
            pub fn parse(text: &str) -> Option<$id> {
                from_hex(text)?.try_into().ok().map($id)
            }
        }
        impl std::fmt::Display for $id {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&to_hex(&self.0))
            }
        }
        impl std::fmt::Debug for $id {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}({})", stringify!($id), to_hex(&self.0))
            }
        }
    )*};
}
id_text!(ClusterId, DiskId, RequestId);

/// One log of a shard. A shard gets a new incarnation when its log is given up; the first is 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Incarnation(pub u64);

/// A raft replica, bound to one disk; the first is 1. An emptied disk gets a new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct ReplicaId(pub u64);

/// An attempt at a compaction. A later attempt with the same objects is another job.
///
/// The ID is the revision at which the attempt began. So it is never reused, and everything that
/// was in the catalog at that time has a lower revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct JobId(pub u64);

/// The revision at which a deletion was requested. It covers what was registered before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct DeletionId(pub u64);

macro_rules! number_text {
    ($($id:ident),*) => {$(
        impl std::fmt::Display for $id {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}", self.0)
            }
        }
    )*};
}
number_text!(Incarnation, ReplicaId, JobId, DeletionId);

/// A position in the log of a shard as a full raft log ID. All zero is before the first entry.
///
/// Within one incarnation, the index alone identifies a committed entry. Term and leader are stored
/// because purging a log needs the full ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct LogPosition {
    /// The term of the leader that wrote the entry.
    pub term: u64,
    /// The replica that was leader in that term.
    pub leader: u64,
    /// The index of the entry.
    pub index: u64,
}

impl std::fmt::Display for LogPosition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}/{}", self.index, self.term, self.leader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_print_and_parse() {
        let id = ClusterId(std::array::from_fn(|at| u8::try_from(at).unwrap()));
        assert_eq!(id.to_string(), "000102030405060708090a0b0c0d0e0f");
        assert_eq!(ClusterId::parse(&id.to_string()), Some(id));
        assert_eq!(ClusterId::parse("00"), None);
        assert_eq!(ClusterId::parse("zz0102030405060708090a0b0c0d0e0f"), None);
    }
}

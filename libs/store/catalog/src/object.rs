//! Object metadata: the log range that an object covers, and the directory of its tenant blocks.

pub use clew_model::TenantBlock;
use clew_model::{OrphanCheck, TenantId, UnixNanos};
use clew_ring::ShardId;

use crate::ids::{Incarnation, LogPosition};
use crate::key::ObjectKey;

/// Maximum number of tenants that one object may pack.
pub const OBJECT_TENANTS_MAX: usize = 65_536;

/// The largest object, in bytes.
pub const OBJECT_BYTES_MAX: u64 = 1 << 40;

/// The highest compaction level.
pub const LEVEL_MAX: u32 = 8;

/// The level of objects that contain only the rollups of expired spans.
pub const ROLLUP_LEVEL: u32 = LEVEL_MAX + 1;

/// A flush in which more than one in this many traces is split is merged even if it is large.
const SPLIT_DIVISOR: u64 = 10;

/// The metadata of an object in the bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectMeta {
    /// Its name in the bucket.
    pub key: ObjectKey,
    /// Its size in bytes.
    pub size: u64,
    /// A flushed object contains the log entries after this index.
    pub from: u64,
    /// Log index of the last entry whose spans a flushed object contains.
    pub through: LogPosition,
    /// 0 for a flushed object; compaction makes higher ones.
    pub level: u32,
    /// When it was registered. The catalog replaces the value of the proposer by its own time.
    pub created_at: UnixNanos,
    /// When the latest flush in it was registered. The catalog decides this.
    pub data_at: UnixNanos,
    /// The revision at which a flushed object was registered, or at which the job of a merged
    /// object began. Later deletions apply to the object. Set by the catalog.
    pub revision: u64,
    /// Its blocks, sorted by tenant, one for each.
    pub tenants: Vec<TenantBlock>,
}

/// Why the metadata of an object is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ObjectError {
    /// A flush that claims to be a compaction, or the reverse.
    #[error("the level of the object does not match its key: {level}")]
    Level { level: u32 },
    /// The key's index is not the one it is registered for.
    #[error("the key of the object is for another log index: {index}")]
    OtherIndex {
        /// The index of the registration.
        index: u64,
    },
    /// The range of log indices is empty.
    #[error("the object contains no log entries: from {from} through {through}")]
    EmptyRange {
        /// The index before the first.
        from: u64,
        /// The last index.
        through: u64,
    },
    /// No bytes, or more than [`OBJECT_BYTES_MAX`].
    #[error("the size of the object is out of range: {size}")]
    Size {
        /// Its size in bytes.
        size: u64,
    },
    /// More than [`OBJECT_TENANTS_MAX`] tenants.
    #[error("the object has {count} tenants, but at most {OBJECT_TENANTS_MAX} are allowed")]
    TooManyTenants { count: usize },
    /// Tenants out of order or listed twice.
    #[error("the tenants of the object are not sorted and unique: '{tenant}'")]
    Unsorted {
        /// The first tenant that is out of order.
        tenant: TenantId,
    },
    /// A block outside the object or a tail outside its block.
    #[error("a block is outside the object: tenant '{tenant}'")]
    BlockRange {
        /// The block's tenant.
        tenant: TenantId,
    },
}

impl ObjectMeta {
    /// The shard whose spans it holds.
    pub fn shard(&self) -> ShardId {
        self.key.shard()
    }

    /// The incarnation of the log it was flushed from; `None` for a compacted one.
    pub fn incarnation(&self) -> Option<Incarnation> {
        self.key.incarnation()
    }

    /// The block of `tenant`, if it has one.
    pub fn block(&self, tenant: &TenantId) -> Option<&TenantBlock> {
        let at = self.tenants.binary_search_by(|block| block.tenant.cmp(tenant)).ok()?;
        self.tenants.get(at)
    }

    /// Checks that the metadata is self-consistent.
    ///
    /// # Errors
    /// The first [`ObjectError`] found.
    pub fn validate(&self) -> Result<(), ObjectError> {
        self.validate_log_range()?;
        if self.size == 0 || self.size > OBJECT_BYTES_MAX {
            return Err(ObjectError::Size { size: self.size });
        }
        if self.tenants.len() > OBJECT_TENANTS_MAX {
            return Err(ObjectError::TooManyTenants { count: self.tenants.len() });
        }
        if let Some(pair) = self.tenants.windows(2).find(|pair| pair[0].tenant >= pair[1].tenant) {
            return Err(ObjectError::Unsorted { tenant: pair[1].tenant.clone() });
        }
        let fits = |block: &TenantBlock| {
            block.offset.checked_add(block.length).is_some_and(|end| end <= self.size)
                && u64::from(block.tail_length) <= block.length
                && block.logs.as_ref().is_none_or(|logs| logs.fits_into(block.length))
        };
        match self.tenants.iter().find(|block| !fits(block)) {
            Some(block) => Err(ObjectError::BlockRange { tenant: block.tenant.clone() }),
            None => Ok(()),
        }
    }

    /// How many spans its blocks hold.
    pub fn spans(&self) -> u64 {
        self.tenants.iter().fold(0, |sum, block| sum.saturating_add(block.spans))
    }

    /// Whether it contains only the rollups of expired spans.
    pub const fn is_rollup_only(&self) -> bool {
        self.level == ROLLUP_LEVEL
    }

    /// Records a search for the spans of its detached log records, if there was one.
    pub(crate) fn record_orphan_check(&mut self, check: Option<OrphanCheck>) {
        for logs in self.tenants.iter_mut().filter_map(|block| block.logs.as_mut()) {
            logs.orphan_check = check.or(logs.orphan_check);
        }
    }

    /// The size that decides whether merging it is worthwhile. For a flush, it is that of its smallest
    /// block, or 0 if a merge would join many of its traces.
    pub(crate) fn merge_size(&self) -> u64 {
        let size = |block: &TenantBlock| match block.splits > block.traces / SPLIT_DIVISOR {
            true => 0,
            false => block.length,
        };
        match self.level {
            0 => self.tenants.iter().map(size).min().unwrap_or(0),
            _ => self.size,
        }
    }

    /// Bytes that belong to no block any more.
    pub fn dead_bytes(&self) -> u64 {
        let held = self.tenants.iter().fold(0u64, |sum, block| sum.saturating_add(block.length));
        self.size.saturating_sub(held)
    }

    fn validate_log_range(&self) -> Result<(), ObjectError> {
        let ObjectKey::Flush(key) = self.key else {
            return match self.level {
                0 => Err(ObjectError::Level { level: 0 }),
                _ => Ok(()),
            };
        };
        let (from, through) = (self.from, self.through.index);
        if self.level != 0 {
            return Err(ObjectError::Level { level: self.level });
        }
        if key.through != through {
            return Err(ObjectError::OtherIndex { index: through });
        }
        if from >= through {
            return Err(ObjectError::EmptyRange { from, through });
        }
        Ok(())
    }
}

/// A damaged block. It is listed, but queries leave it out and say so.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuarantinedBlock {
    pub object: ObjectKey,
    pub tenant: TenantId,
    pub reason: String,
    /// When it was reported.
    pub at: UnixNanos,
    /// The earliest start of a span in it: queries of other times miss nothing.
    pub min_time: UnixNanos,
    /// The latest end of a span in it.
    pub max_time: UnixNanos,
}

#[cfg(test)]
mod tests {
    use clew_model::TraceId;

    use super::*;

    fn object() -> ObjectMeta {
        let block = |tenant: &str, offset| TenantBlock {
            tenant: TenantId::parse(tenant).unwrap(),
            offset,
            length: 50,
            tail_length: 10,
            min_time: UnixNanos(5),
            max_time: UnixNanos(5),
            spans: 1,
            traces: 1,
            splits: 0,
            ids: Some((TraceId([1; 16]), TraceId([2; 16]))),
            logs: None,
        };
        ObjectMeta {
            key: ObjectKey::flush(ShardId(0), Incarnation(1), 9, 1),
            size: 100,
            from: 3,
            through: LogPosition { term: 1, leader: 1, index: 9 },
            level: 0,
            created_at: UnixNanos(0),
            data_at: UnixNanos(7),
            revision: 8,
            tenants: vec![block("a", 0), block("b", 50)],
        }
    }

    #[test]
    fn an_object_survives_its_encoding() {
        assert_eq!(ObjectMeta::decode(&object().encode()).unwrap(), object());
        let mut impossible = object();
        impossible.size = 0;
        assert!(ObjectMeta::decode(&impossible.encode()).is_err());
        assert!(ObjectMeta::decode(b"").is_err());
    }

    #[test]
    fn a_consistent_object_is_accepted() {
        assert_eq!(object().validate(), Ok(()));
        assert_eq!(object().block(&TenantId::parse("b").unwrap()).unwrap().offset, 50);
        assert_eq!(object().block(&TenantId::parse("c").unwrap()), None);
    }

    #[test]
    fn inconsistent_objects_are_refused() {
        type Change = fn(&mut ObjectMeta);
        let cases: [(Change, &str); 9] = [
            (|o| o.level = 1, "the level of the object does not match its key: 1"),
            (|o| o.through.index = 10, "the key of the object is for another log index: 10"),
            (|o| o.from = 9, "the object contains no log entries: from 9 through 9"),
            (|o| o.size = 0, "the size of the object is out of range: 0"),
            (|o| o.size = u64::MAX, "the size of the object is out of range: 18446744073709551615"),
            (|o| o.size = 99, "a block is outside the object: tenant 'b'"),
            (|o| o.tenants[0].offset = u64::MAX, "a block is outside the object: tenant 'a'"),
            (|o| o.tenants[0].tail_length = 51, "a block is outside the object: tenant 'a'"),
            (|o| o.tenants.swap(0, 1), "the tenants of the object are not sorted and unique: 'a'"),
        ];
        for (change, message) in cases {
            let mut object = object();
            change(&mut object);
            assert_eq!(object.validate().unwrap_err().to_string(), message);
        }
    }
}

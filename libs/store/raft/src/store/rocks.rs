//! The real disk: RocksDB, with one write-ahead log for all column families.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use rocksdb::{
    BlockBasedOptions, BottommostLevelCompaction, Cache, ColumnFamily, ColumnFamilyDescriptor,
    CompactOptions, DB, Options, ReadOptions, WriteBatch, WriteOptions,
};

use super::disk::{KeyValueStore, KeyValueVisitor};
use super::keys;
use super::options::LogOptions;
use super::write_op::WriteOp;
use crate::error::RaftGroupError;

/// The share of the blob files, oldest first, whose live values a compaction moves to new ones.
const BLOB_GC_AGE_CUTOFF: f64 = 0.25;

/// What opening does about a damaged record in the write-ahead log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OpenMode {
    /// It fails.
    Strict,
    /// It reads up to that record, and changes nothing.
    Preview,
    /// It drops that record and all later ones.
    Truncate,
}

/// An open database.
pub(crate) struct RocksDbStore(DB);

impl RocksDbStore {
    /// Opens the database in `path`, or makes it.
    pub(crate) fn open(path: &Path, options: &LogOptions) -> Result<RocksDbStore, RaftGroupError> {
        RocksDbStore::open_as(path, options, OpenMode::Strict)
    }

    pub(crate) fn open_as(
        path: &Path,
        options: &LogOptions,
        mode: OpenMode,
    ) -> Result<RocksDbStore, RaftGroupError> {
        let cache = Cache::new_lru_cache(options.cache_bytes);
        let families = keys::FAMILIES
            .map(|family| ColumnFamilyDescriptor::new(family, family_options(options, &cache)));
        let mut database = database_options(options);
        if mode != OpenMode::Strict {
            database.set_wal_recovery_mode(rocksdb::DBRecoveryMode::PointInTime);
        }
        let opened = match mode {
            OpenMode::Preview => {
                DB::open_cf_descriptors_read_only(&database, path, families, false)
            }
            OpenMode::Strict | OpenMode::Truncate => {
                DB::open_cf_descriptors(&database, path, families)
            }
        };
        opened.map(RocksDbStore).map_err(|error| match is_locked(&error) {
            true => RaftGroupError::Unable(format!(
                "another process is using {}: stop it, or choose another data_dir",
                path.parent().unwrap_or(path).display()
            )),
            false => error.into(),
        })
    }

    fn family(&self, name: &'static str) -> Result<&ColumnFamily, RaftGroupError> {
        self.0
            .cf_handle(name)
            .ok_or_else(|| RaftGroupError::Database(format!("column family {name} is missing")))
    }

    /// The write-ahead logs, tables and blob files that are not empty.
    fn data_files(&self) -> std::io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for entry in std::fs::read_dir(self.0.path())? {
            let path = entry?.path();
            let has_values =
                path.extension().is_some_and(|end| end == "log" || end == "sst" || end == "blob");
            if has_values && path.metadata().is_ok_and(|file| file.len() > 0) {
                files.push(path);
            }
        }
        Ok(files)
    }

    /// Writes the live values of a family to new files.
    fn rewrite(&self, family: &ColumnFamily) -> Result<(), rocksdb::Error> {
        const CUTOFF: &str = "blob_garbage_collection_age_cutoff";
        // The C interface has no such option for a single compaction.
        self.0.set_options_cf(family, &[(CUTOFF, "1.0")])?;
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        self.0.compact_range_cf_opt(family, None::<&[u8]>, None::<&[u8]>, &options);
        self.0.set_options_cf(family, &[(CUTOFF, &BLOB_GC_AGE_CUTOFF.to_string())])
    }
}

/// Whether another process has the database open.
fn is_locked(error: &rocksdb::Error) -> bool {
    error.kind() == rocksdb::ErrorKind::IOError && error.as_ref().contains("lock")
}

impl KeyValueStore for RocksDbStore {
    fn get(&self, family: &'static str, key: &[u8]) -> Result<Option<Bytes>, RaftGroupError> {
        let value = self.0.get_pinned_cf(self.family(family)?, key)?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn scan(
        &self,
        family: &'static str,
        start: &[u8],
        end: &[u8],
        visit: &mut KeyValueVisitor<'_>,
    ) -> Result<(), RaftGroupError> {
        if start >= end {
            return Ok(());
        }
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(end);
        let mut iter = self.0.raw_iterator_cf_opt(self.family(family)?, options);
        iter.seek(start);
        while let Some((key, value)) = iter.item() {
            if !visit(key, value)? {
                return Ok(());
            }
            iter.next();
        }
        Ok(iter.status()?)
    }

    fn last(
        &self,
        family: &'static str,
        start: &[u8],
        end: &[u8],
    ) -> Result<Option<(Bytes, Bytes)>, RaftGroupError> {
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(end);
        let mut iter = self.0.raw_iterator_cf_opt(self.family(family)?, options);
        iter.seek_to_last();
        iter.status()?;
        Ok(match iter.item() {
            Some((key, value)) if key >= start => {
                Some((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)))
            }
            _ => None,
        })
    }

    fn write(
        &self,
        ops: &mut dyn Iterator<Item = &WriteOp>,
        sync: bool,
    ) -> Result<(), RaftGroupError> {
        let mut batch = WriteBatch::default();
        for op in ops {
            match op {
                WriteOp::Put { family, key, value } => {
                    batch.put_cf(self.family(family)?, key, value)
                }
                WriteOp::Delete { family, key } => batch.delete_cf(self.family(family)?, key),
                WriteOp::DeleteRange { family, start, end } => {
                    batch.delete_range_cf(self.family(family)?, start, end);
                }
            }
        }
        let mut options = WriteOptions::default();
        options.set_sync(sync);
        self.0.write_opt(batch, &options)?;
        // A failed flush or compaction leaves writes working until the memory is full.
        match self.0.property_int_value(rocksdb::properties::BACKGROUND_ERRORS)? {
            Some(0) | None => Ok(()),
            Some(errors) => Err(RaftGroupError::Database(format!("background errors: {errors}"))),
        }
    }

    fn drop_files(
        &self,
        family: &'static str,
        start: &[u8],
        last: &[u8],
    ) -> Result<(), RaftGroupError> {
        Ok(self.0.delete_file_in_range_cf(self.family(family)?, start, last)?)
    }

    fn erase_deleted(&self) -> Result<(), RaftGroupError> {
        let earlier = self.data_files();
        let earlier = earlier.map_err(|error| RaftGroupError::Database(error.to_string()))?;
        // A write-ahead log is only deleted once every family has flushed its part.
        for family in keys::FAMILIES {
            self.0.flush_cf(self.family(family)?)?;
        }
        for family in keys::FAMILIES {
            self.rewrite(self.family(family)?)?;
        }
        // A compaction reports no errors, and a reader keeps its files.
        match earlier.iter().find(|file| file.exists()) {
            Some(file) => Err(RaftGroupError::Database(format!("{} is in use", file.display()))),
            None => Ok(()),
        }
    }
}

fn database_options(options: &LogOptions) -> Options {
    let mut database = Options::default();
    database.create_if_missing(true);
    database.create_missing_column_families(true);
    // The default mode may silently drop synced records that follow a damaged one.
    database.set_wal_recovery_mode(rocksdb::DBRecoveryMode::TolerateCorruptedTailRecords);
    database.set_track_and_verify_wals_in_manifest(true);
    database.set_paranoid_checks(true);
    database.set_db_write_buffer_size(options.write_buffers_bytes_max);
    database.set_max_total_wal_size(options.wal_bytes_max);
    database.set_max_open_files(options.open_files_max);
    database.set_max_background_jobs(options.background_jobs_max);
    database.set_manifest_preallocation_size(64 << 10);
    database.set_keep_log_file_num(2);
    database.set_max_log_file_size(1 << 20);
    database.set_log_level(rocksdb::LogLevel::Warn);
    database.set_stats_dump_period_sec(0);
    database
}

fn family_options(options: &LogOptions, cache: &Cache) -> Options {
    let mut family = Options::default();
    family.set_write_buffer_size(options.write_buffer_bytes);
    family.set_max_write_buffer_number(3);
    family.set_arena_block_size(64 << 10);
    family.set_target_file_size_base(8 << 20);
    // Payloads arrive compressed.
    family.set_compression_type(rocksdb::DBCompressionType::None);
    // Values live beside the tree, so that a compaction moves keys only and purged payloads are
    // unlinked with their file instead of being rewritten.
    family.set_enable_blob_files(true);
    family.set_min_blob_size(1 << 10);
    family.set_blob_file_size(32 << 20);
    family.set_blob_compression_type(rocksdb::DBCompressionType::None);
    family.set_enable_blob_gc(true);
    family.set_blob_gc_age_cutoff(BLOB_GC_AGE_CUTOFF);
    family.set_blob_gc_force_threshold(0.8);
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    family.set_block_based_table_factory(&table);
    family
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rocksdb_passes_the_conformance_suite() {
        let dir = tempfile::tempdir().unwrap();
        let rocks = RocksDbStore::open(dir.path(), &LogOptions::default()).unwrap();
        crate::store::disk::conformance::check(&rocks);
    }

    #[test]
    fn deleted_values_leave_all_files_and_others_stay() {
        let dir = tempfile::tempdir().unwrap();
        let rocks = RocksDbStore::open(dir.path(), &LogOptions::default()).unwrap();
        let is_on_disk = |text: &str| {
            let files = std::fs::read_dir(dir.path()).unwrap();
            let mut contents = files.filter_map(|file| std::fs::read(file.unwrap().path()).ok());
            contents.any(|bytes| String::from_utf8_lossy(&bytes).contains(text))
        };
        // Small values are in tables, and large ones in blob files.
        for (repeats, is_flushed, keeps_one) in (0..8).map(|n| (1 + n % 2 * 999, n & 2 > 0, n > 3))
        {
            for family in keys::FAMILIES {
                let put = |key: u8, text: &str| WriteOp::Put {
                    family,
                    key: vec![key],
                    value: text.repeat(repeats).into(),
                };
                rocks
                    .write(&mut [put(1, "jo@example"), put(2, "kim@example")].iter(), true)
                    .unwrap();
                if is_flushed {
                    rocks.0.flush_cf(rocks.family(family).unwrap()).unwrap();
                }
                let end = vec![if keeps_one { 2 } else { 3 }];
                let purge = WriteOp::DeleteRange { family, start: vec![0], end };
                rocks.write(&mut [purge].iter(), true).unwrap();
            }
            assert!(is_on_disk("jo@example"));
            rocks.erase_deleted().unwrap();
            assert_eq!([is_on_disk("jo@example"), is_on_disk("kim@example")], [false, keeps_one]);
            assert_eq!(rocks.get(keys::LOG, &[2]).unwrap().is_some(), keeps_one);
        }
    }
}

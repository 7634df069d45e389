//! Interns resources and instrumentation scopes, each with the rows that refer to it.

use std::sync::Arc;

use bytes::Bytes;
use clew_model::trace::{ResourceRecord, ScopeRecord};
use hashbrown::HashTable;

use crate::encoding::codec::to_u32;
use crate::encoding::compare::bytes_equal;
use crate::encoding::hash::table_hash;

/// A message with a schema URL: what resources and scopes have in common.
pub(crate) trait SchemaRecord {
    fn new(message: Bytes, schema_url: Arc<str>) -> Self;
    fn message(&self) -> &[u8];
    fn schema_url(&self) -> &str;
}

impl SchemaRecord for ResourceRecord {
    fn new(bytes: Bytes, schema_url: Arc<str>) -> ResourceRecord {
        ResourceRecord { bytes, schema_url }
    }
    fn message(&self) -> &[u8] {
        &self.bytes
    }
    fn schema_url(&self) -> &str {
        &self.schema_url
    }
}

impl SchemaRecord for ScopeRecord {
    fn new(bytes: Bytes, schema_url: Arc<str>) -> ScopeRecord {
        ScopeRecord { bytes, schema_url }
    }
    fn message(&self) -> &[u8] {
        &self.bytes
    }
    fn schema_url(&self) -> &str {
        &self.schema_url
    }
}

/// One distinct record.
#[derive(Debug)]
pub(crate) struct InternedRecord<R> {
    pub(crate) record: Arc<R>,
    rows: Vec<u32>,
}

impl<R> InternedRecord<R> {
    /// Its rows below `rows_max`, ascending.
    pub(crate) fn rows(&self, rows_max: u32) -> &[u32] {
        &self.rows[..self.rows.partition_point(|row| *row < rows_max)]
    }
}

#[derive(Debug)]
pub(crate) struct RecordInterner<R> {
    seed: u64,
    entries: Vec<InternedRecord<R>>,
    index: HashTable<(u64, u32)>,
    last: u32,
    bytes: usize,
    rows: usize,
}

impl<R: SchemaRecord> RecordInterner<R> {
    pub(crate) fn new(seed: u64) -> RecordInterner<R> {
        RecordInterner {
            seed,
            entries: Vec::new(),
            index: HashTable::new(),
            last: u32::MAX,
            bytes: 0,
            rows: 0,
        }
    }

    /// Returns the ordinal of a record, and adds it if it is new. A new record is copied, so that
    /// it does not keep its request buffer alive.
    pub(crate) fn intern(&mut self, message: &[u8], schema_url: &str) -> u32 {
        if self.is_record(self.last, message, schema_url) {
            return self.last;
        }
        let hash = table_hash(table_hash(self.seed, schema_url.as_bytes()), message);
        let existing = self.index.find(hash, |(stored_hash, record)| {
            *stored_hash == hash && self.is_record(*record, message, schema_url)
        });
        self.last = match existing {
            Some((_, record)) => *record,
            None => {
                let ordinal = to_u32(self.entries.len());
                let record = R::new(Bytes::copy_from_slice(message), Arc::from(schema_url));
                self.entries.push(InternedRecord { record: Arc::new(record), rows: Vec::new() });
                self.index.insert_unique(hash, (hash, ordinal), |(hash, _)| *hash);
                self.bytes += message.len() + schema_url.len();
                ordinal
            }
        };
        self.last
    }

    fn is_record(&self, ordinal: u32, message: &[u8], schema_url: &str) -> bool {
        self.entries.get(ordinal as usize).is_some_and(|entry| {
            bytes_equal(entry.record.schema_url().as_bytes(), schema_url.as_bytes())
                && bytes_equal(entry.record.message(), message)
        })
    }

    /// Notes that a row has the record. Rows come in ascending order.
    pub(crate) fn add_row(&mut self, ordinal: u32, row: u32) {
        self.entries[ordinal as usize].rows.push(row);
        self.rows += 1;
    }

    pub(crate) fn entries(&self) -> &[InternedRecord<R>] {
        &self.entries
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes
            + self.rows * 6
            + self.entries.capacity() * (size_of::<InternedRecord<R>>() + size_of::<R>() + 64)
            + self.index.capacity() * 17
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_interned_by_message_and_schema_url() {
        let mut records: RecordInterner<ScopeRecord> = RecordInterner::new(3);
        let a = records.intern(b"m", "u");
        let b = records.intern(b"m", "v");
        assert_ne!(a, b);
        assert_eq!(records.intern(b"m", "u"), a);
        records.add_row(a, 2);
        records.add_row(a, 5);
        assert_eq!(records.entries()[a as usize].rows(5), [2]);
    }
}

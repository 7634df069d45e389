//! The tuning options of the log database.

/// The sizes of the log database. The defaults keep an idle process small.
#[derive(Debug, Clone)]
pub struct LogOptions {
    /// The size of the memtable of each column family.
    pub write_buffer_bytes: usize,
    /// The write buffers of all column families together, in bytes.
    pub write_buffers_bytes_max: usize,
    /// The write-ahead log, in bytes, before the oldest unflushed data is written out.
    pub wal_bytes_max: u64,
    /// The cache of blocks read from files, in bytes.
    pub cache_bytes: usize,
    pub open_files_max: i32,
    /// Flushes and compactions at the same time.
    pub background_jobs_max: i32,
}

impl Default for LogOptions {
    fn default() -> Self {
        const MIB: usize = 1 << 20;
        LogOptions {
            write_buffer_bytes: 8 * MIB,
            write_buffers_bytes_max: 16 * MIB,
            wal_bytes_max: 64 << 20,
            cache_bytes: 4 * MIB,
            open_files_max: 128,
            background_jobs_max: 2,
        }
    }
}

//! The compression of OTLP requests.

use clap::ValueEnum;

/// How requests are compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Compression {
    /// No compression, which costs the client least.
    None,
    /// gzip.
    Gzip,
    /// zstd.
    Zstd,
}

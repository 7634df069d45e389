//! Reads files of traces and their logs, and turns them into OTLP requests of a moderate size.
//!
//! Compression and format are recognised by content. A file is read as a stream, so the memory that
//! is needed depends on its largest record, and not on its size. What cannot be read is skipped,
//! as narrowly as possible, and reported with its position.

mod batch;
mod collector;
mod container;
mod error;
mod grafana;
mod json;
mod problems;
mod protobuf;
mod shift;
mod signature;
mod summary;
mod table;

use std::io::Read;
use std::ops::ControlFlow;

pub use self::batch::SpanBatch;
use self::collector::SpanCollector;
pub use self::problems::{ImportProblem, ImportProblems};
pub use self::shift::TimeShift;
pub use self::summary::{ImportSummary, ImportedTrace};

/// Limits on reading one file.
#[derive(Debug, Clone, Copy)]
pub struct ImportLimits {
    /// Bytes of what has to be in memory at once: a span, a trace of Jaeger, a data frame, or a
    /// resource with its spans in protobuf.
    pub record_bytes_max: usize,
    /// Bytes that decompression may produce.
    pub decompressed_bytes_max: u64,
    /// Nothing limits the memory that a Parquet file takes, so a server must not read one.
    pub allows_parquet: bool,
}

/// What a file contained, apart from its spans.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FileReport {
    /// The names of the formats in which spans or log records were found.
    pub formats: Vec<&'static str>,
    /// What is lost.
    pub skipped: ImportProblems,
    /// What the user should know, although no span is lost. That includes lost log records.
    pub warnings: ImportProblems,
}

/// Reads a file, and passes its spans to `send` until that breaks. A file may go on for long
/// without a span, so reading also ends once `is_cancelled`.
pub fn read_trace_file(
    input: &mut dyn Read,
    limits: ImportLimits,
    shift: TimeShift,
    is_cancelled: &dyn Fn() -> bool,
    send: &mut dyn FnMut(SpanBatch) -> ControlFlow<()>,
) -> FileReport {
    let mut collector = SpanCollector::new(limits, shift, is_cancelled, send);
    let result = container::read_file(input, &mut collector);
    collector.finish(result)
}

#[cfg(test)]
mod tests;

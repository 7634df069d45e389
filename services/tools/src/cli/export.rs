//! The options of `clew export`.

use std::path::PathBuf;

use clap::Args;

use super::api::{ApiArgs, timestamp};

/// What to export, and where to.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// The TraceQL query; fields in select() become columns
    pub(crate) query: String,
    /// The file to write; default: standard output
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    /// parquet, jsonl, csv, otlp-json or otlp-proto; default: by the file's extension, or jsonl
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<clew_export::ExportFormat>,
    /// Only spans that started this long ago or later, such as 1h; default: all
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["start", "end"])]
    #[arg(value_parser = super::duration)]
    pub(crate) since: Option<std::time::Duration>,
    /// Only spans that start at or after this time, in Unix seconds or RFC 3339
    #[arg(long, value_name = "TIME", value_parser = timestamp)]
    pub(crate) start: Option<String>,
    /// With --start: only spans that start before this time; default: now
    #[arg(long, value_name = "TIME", requires = "start", value_parser = timestamp)]
    pub(crate) end: Option<String>,
    /// Export all spans of the matching traces, and not only the matching spans
    #[arg(long)]
    pub(crate) whole_traces: bool,
    /// The precision of the column start: ns (default), us or ms. Spark needs us
    #[arg(long, value_name = "UNIT")]
    pub(crate) timestamp_unit: Option<String>,
    /// Begin CSV with a byte order mark, so that Excel reads it as UTF-8
    #[arg(long)]
    pub(crate) bom: bool,
    /// Fix the type of one selected field, or of all: string, int, double, bool or json; repeatable
    #[arg(long, value_name = "[FIELD=]TYPE")]
    pub(crate) column_type: Vec<String>,
    /// Print JSON: a summary with --output, and otherwise the spans
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

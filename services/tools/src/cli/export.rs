//! The options of `clew export`.

use std::path::PathBuf;

use clap::Args;

use super::{ApiArgs, ScopeArgs, TimeRangeArgs};

/// What to export, and where to.
#[derive(Debug, Args)]
#[command(after_help = "A time range selects the spans that start in it, and excludes its end.")]
pub struct ExportArgs {
    /// TraceQL, or words and conditions; fields in select() become columns
    pub(crate) query: String,
    /// The file to write; default: standard output
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    /// parquet, jsonl, csv, otlp-json or otlp-proto; default: by the file's extension, or jsonl
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<clew_export::ExportFormat>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    #[command(flatten)]
    pub(crate) range: TimeRangeArgs,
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

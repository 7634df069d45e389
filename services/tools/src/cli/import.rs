//! The options of `clew import`.

use std::path::PathBuf;

use clap::Args;

use super::ApiArgs;

/// What to import, and where to.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 if everything was imported, 3 if something was skipped, 1 if \
                        nothing was imported or the import failed."
)]
pub struct ImportArgs {
    /// Files, also compressed with gzip or zstd; - or none: standard input
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Move all timestamps by the same amount, so that the latest span ends now
    #[arg(long)]
    pub(crate) shift_to_now: bool,
    /// Send the spans to this address, which accepts OTLP over HTTP, instead of the query API
    #[arg(long, value_name = "URL")]
    pub(crate) otlp_url: Option<String>,
    /// Print the summary as JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

//! The options of `clew document`, `clew alerts` and `clew mark`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use clew_api::documents::DocumentKind;

use super::{ApiArgs, ScopeArgs};

#[derive(Debug, Args)]
pub struct DocumentArgs {
    #[command(subcommand)]
    pub(crate) command: DocumentCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DocumentCommand {
    /// Store the documents in some files. Nothing is stored unless all are valid
    Apply(ApplyArgs),
    /// List the documents with their authors
    List {
        /// slo, alert-rule, board, marker or failure-rule; default: all
        #[arg(value_parser = DocumentKind::parse)]
        kind: Option<DocumentKind>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Print documents as a file for `clew document apply`
    Get {
        /// slo, alert-rule, board, marker or failure-rule; default: all
        #[arg(value_parser = DocumentKind::parse)]
        kind: Option<DocumentKind>,
        /// Only the one with this name
        name: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Show the earlier versions of a document, and who wrote them
    History(NamedDocumentArgs),
    /// Remove a document with its earlier versions
    Remove(NamedDocumentArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// YAML or JSON with any of the lists slos, alert_rules, boards, markers and failure_rules, or
    /// OpenSLO; - for standard input
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// Check the files and show what would change, without changing it
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) author: AuthorArgs,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Debug, Args)]
pub(crate) struct NamedDocumentArgs {
    /// slo, alert-rule, board, marker or failure-rule
    #[arg(value_parser = DocumentKind::parse)]
    pub(crate) kind: DocumentKind,
    /// The name of the document
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AuthorArgs {
    /// Who you are. With access control, the server knows that
    #[arg(long, value_name = "NAME", env = "USER", hide_env_values = true)]
    author: Option<String>,
}

impl AuthorArgs {
    pub(crate) fn parameters(&self) -> Vec<(&'static str, &str)> {
        Vec::from_iter(self.author.as_deref().map(|name| ("author", name)))
    }
}

#[derive(Debug, Args)]
pub struct AlertsArgs {
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Debug, Args)]
pub struct MarkArgs {
    /// What happened
    pub(crate) text: String,
    /// Default: note with --incident, and otherwise deploy
    #[arg(long = "type", value_name = "TYPE", value_parser = ["deploy", "flag", "note"])]
    pub(crate) marker_type: Option<String>,
    /// The service that it concerns; default: all
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    /// Add it to the timeline of this incident
    #[arg(long, value_name = "ID")]
    pub(crate) incident: Option<String>,
    /// When it happened, such as now-5m or 2026-01-31T12:00:00Z; default: now
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) at: Option<String>,
    /// Its name, so that a job that runs again adds no second marker; default: a random one
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) author: AuthorArgs,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

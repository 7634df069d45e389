//! The options of `clew pin`.

use clap::{Args, Subcommand};

use super::ApiArgs;

#[derive(Debug, Args)]
pub struct PinArgs {
    #[command(subcommand)]
    pub(crate) command: PinCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PinCommand {
    /// Keep a trace, or an incident with its example traces, beyond retention
    Add(PinTargetArgs),
    /// Remove a pin. What is older than retention is then deleted
    Remove(PinTargetArgs),
    /// List the pins, and how much of the quota they take
    List {
        /// Print the response of the API
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        api: ApiArgs,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PinTargetArgs {
    /// The ID of the trace or the incident
    #[arg(value_parser = hex_id)]
    pub(crate) id: String,
    /// The ID is that of an incident
    #[arg(long)]
    pub(crate) incident: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

/// The ID becomes a part of a path, so anything else could lead to another route.
fn hex_id(text: &str) -> Result<String, &'static str> {
    let is_hex = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_hex.then(|| text.to_owned()).ok_or("an ID consists of hexadecimal digits")
}

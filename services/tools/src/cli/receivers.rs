//! The options of `clew receivers`.

use clap::{Args, Subcommand};

use super::ApiArgs;

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct ReceiversArgs {
    #[command(subcommand)]
    pub(crate) command: Option<ReceiversCommand>,
    /// Print the response of the API
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReceiversCommand {
    /// Send a test notification, which may page somebody. The exit code is 1 if one is not accepted
    Test {
        /// The receiver [default: all receivers of the tenant]
        name: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
}

//! The command line.

use clap::{Args, Parser, Subcommand};
use clew_tools::cli::{
    Analyse, Blocks, Catalog, Cluster, Delete, Diagnose, Explain, Fsck, Health, MigrateConfig,
    Options, Probe, Sampling, Tenant, Token,
};

/// A horizontally scaled trace store and query cluster: OTLP in, the Tempo API out.
#[derive(Debug, Parser)]
#[command(name = "clew", version, about)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Start Clew: all roles in one process, or only some
    Serve(Options),
    /// Check the settings and print them as YAML, with secrets hidden
    Config(Options),
    /// Show the state of a cluster, or change it
    Cluster(Cluster),
    /// Run a query, and show its plan and what each step cost
    Explain(Explain),
    /// Find out why requests are slow, or fail
    Diagnose(Diagnose),
    /// Back up the catalog, or restore it after the metastore has lost most or all of its disks
    Catalog(Catalog),
    /// Delete traces by ID or by a TraceQL query, or series of metrics by name
    Delete(Delete),
    /// List tenants, change their retention and limits, or delete all their data
    Tenant(Tenant),
    /// Create credentials for the query API and the OTLP ports (setting access.file)
    Token(Token),
    /// Show which traces sampling rules keep
    Sampling(Sampling),
    /// Inspect, check and export the blocks in the bucket
    Block(Blocks),
    /// Show which sections and attributes take up space in the bucket
    Analyse(Analyse),
    /// Check that the catalog and the bucket agree
    Fsck(Fsck),
    /// Monitor a cluster from outside: send test traces, read them back, and export the results as
    /// metrics
    Probe(Probe),
    /// Check whether a process is ready; exits with 0 if it is
    Health(Health),
    /// Convert the configuration of Grafana Tempo 2 or 3, with a report on every key on standard
    /// error
    MigrateConfig(MigrateConfig),
    /// Print a script that completes commands and options in your shell
    Completion(Completion),
    /// Print the version
    Version,
}

/// Which shell to write a completion script for.
#[derive(Debug, Args)]
#[command(after_help = "For bash, add this line to ~/.bashrc: source <(clew completion bash)")]
pub(crate) struct Completion {
    /// The shell
    pub(crate) shell: clap_complete::Shell,
}

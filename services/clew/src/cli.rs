//! The command line.

use std::fmt::Write as _;

use clap::builder::StyledStr;
use clap::{Args, Command, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clew_tools::cli::{
    AnalyseArgs, BlockArgs, CatalogArgs, CheckRollbackArgs, ClusterArgs, ConfigArgs, DeleteArgs,
    DiagnoseArgs, ExplainArgs, FsckArgs, HealthArgs, MetricsArgs, MigrateConfigArgs, PinArgs,
    ProbeArgs, SamplingArgs, SearchArgs, SloArgs, TenantArgs, TokenArgs, TraceArgs,
};

/// A horizontally scaled trace store and query cluster: OTLP in, the Tempo API out.
#[derive(Debug, Parser)]
#[command(name = "clew", version, about)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: ClewCommand,
}

/// The sections of `--help`.
const COMMAND_GROUPS: [(&str, &[&str]); 8] = [
    ("Run a server", &["serve", "demo", "config", "migrate-config", "token"]),
    ("Query traces", &["search", "trace", "metrics", "explain"]),
    (
        "Investigate",
        &[
            "incidents",
            "mute",
            "receivers",
            "diagnose",
            "operations",
            "errors",
            "changes",
            "llm-usage",
            "slo",
        ],
    ),
    ("Keep your own questions", &["document", "alerts", "mark"]),
    ("Manage data", &["usage", "import", "export", "pin", "delete", "tenant", "sampling"]),
    ("Operate a cluster", &["cluster", "health", "probe", "check-rollback"]),
    ("Inspect and repair storage", &["block", "analyse", "fsck", "catalog", "log"]),
    ("Other", &["login", "logout", "completion", "version", "help"]),
];

const ENVIRONMENT_HELP: &str =
    "CLEW_URL, CLEW_TENANT and CLEW_TOKEN are the defaults of --url, --tenant and --token.";

impl Cli {
    /// Parses the arguments, or exits with an error or the help.
    pub(crate) fn from_process_args() -> Cli {
        let command = Cli::command().after_help(ENVIRONMENT_HELP);
        let template = grouped_help_template(command.clone());
        let matches = command.help_template(template).get_matches();
        Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

/// clap has headings for options, but not for commands.
fn grouped_help_template(mut command: Command) -> StyledStr {
    // This adds the command `help`.
    command.build();
    let (header, literal) = (command.get_styles().get_header(), command.get_styles().get_literal());
    let width = command.get_subcommands().map(|each| each.get_name().len()).max().unwrap_or(0);
    let mut template = StyledStr::from("{about-with-newline}\n{usage-heading} {usage}\n");
    // Writing into a string does not fail.
    for (title, names) in COMMAND_GROUPS {
        let _ = writeln!(template, "\n{header}{title}:{header:#}");
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            let about = about.cloned().unwrap_or_default();
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    template
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClewCommand {
    /// Start Clew: all roles in one process, or only some
    Serve(ConfigArgs),
    /// Try Clew on a simulated web shop with an hour of history, logs, SLOs and incidents
    Demo(clew_tools::cli::DemoArgs),
    /// Check the settings and print them as YAML, with secrets hidden
    Config(ConfigArgs),
    /// Show the state of a cluster, or change it
    Cluster(ClusterArgs),
    /// Find the traces that match a TraceQL query
    Search(SearchArgs),
    /// Show a trace as a waterfall
    Trace(TraceArgs),
    /// Compute metrics from spans with a TraceQL query
    Metrics(MetricsArgs),
    /// Run a query, and show its plan and what each step cost
    Explain(ExplainArgs),
    /// List releases, and the services, dependencies and operations that appeared or vanished
    Changes(Box<clew_tools::cli::ChangesArgs>),
    /// Apply SLOs, alert rules, boards, markers and failure rules from files, or list and remove them
    Document(clew_tools::cli::DocumentArgs),
    /// List the alert rules, and the alerts that fire
    Alerts(clew_tools::cli::AlertsArgs),
    /// Record a deploy or a flag, or add a note to an incident
    Mark(clew_tools::cli::MarkArgs),
    /// List the incidents that Clew has noticed, show one, or accept it as the new normal
    Incidents(clew_tools::cli::IncidentsArgs),
    /// Notify nobody of an incident, an error group or a service
    Mute(clew_tools::cli::MuteArgs),
    /// List the receivers of notifications, or send them a test
    Receivers(clew_tools::cli::ReceiversArgs),
    /// Find out why requests are slow, or fail
    Diagnose(DiagnoseArgs),
    /// Show where the requests to an endpoint spend their time
    Operations(clew_tools::cli::OperationsArgs),
    /// Show the tokens and the cost of calls to language models
    LlmUsage(clew_tools::cli::LlmUsageArgs),
    /// Show what is failing, and which failures are new
    Errors(clew_tools::cli::ErrorsArgs),
    /// Show who sends the most bytes, and whose instrumentation is broken
    Usage(clew_tools::cli::UsageArgs),
    /// Write the spans that match a query as Parquet, JSON lines, CSV or OTLP
    Export(clew_tools::cli::ExportArgs),
    /// Load files of traces: OTLP, or downloads from Tempo, Grafana, Jaeger and Zipkin
    Import(clew_tools::cli::ImportArgs),
    /// List SLOs, or check the error budget of one
    Slo(SloArgs),
    /// Back up the catalog, or restore it after the metastore has lost most or all of its disks
    Catalog(CatalogArgs),
    /// Keep traces and incidents beyond retention
    Pin(PinArgs),
    /// Delete traces by ID or by a TraceQL query, or series of metrics by name
    Delete(DeleteArgs),
    /// List tenants, change their retention and limits, or delete all their data
    Tenant(TenantArgs),
    /// Create credentials for the query API and the OTLP ports (setting access.file)
    Token(TokenArgs),
    /// Sign in to a server with your browser, so that other commands need no token
    Login(clew_tools::cli::SignInArgs),
    /// Forget the sign-in to a server
    Logout(clew_tools::cli::SignOutArgs),
    /// Show which traces sampling rules keep
    Sampling(SamplingArgs),
    /// Inspect, check and export the blocks in the bucket
    Block(BlockArgs),
    /// Show which sections and attributes take up space in the bucket
    Analyse(AnalyseArgs),
    /// Check that the catalog and the bucket agree
    Fsck(FsckArgs),
    /// Bring back a node that does not start because its log is damaged
    Log(crate::log_repair::LogArgs),
    /// Monitor a cluster from outside: send test traces, read them back, and export the results as
    /// metrics
    Probe(ProbeArgs),
    /// Check whether a process is ready, or with --cluster, whether the cluster is healthy
    Health(HealthArgs),
    /// Check that a Helm rollback keeps a release with its data; a hook of the chart runs this
    CheckRollback(CheckRollbackArgs),
    /// Convert the configuration of Grafana Tempo 2 or 3, with a report on every key on standard
    /// error
    MigrateConfig(MigrateConfigArgs),
    /// Print a script that completes commands and options in your shell
    Completion(CompletionArgs),
    /// Print the version
    Version,
}

/// Which shell to write a completion script for.
#[derive(Debug, Args)]
#[command(after_help = "For bash, add this line to ~/.bashrc: source <(clew completion bash)")]
pub(crate) struct CompletionArgs {
    /// The shell
    pub(crate) shell: clap_complete::Shell,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let mut command = Cli::command();
        command.build();
        let mut commands = Vec::from_iter(command.get_subcommands().map(Command::get_name));
        let mut grouped = COMMAND_GROUPS.map(|(_, names)| names).concat();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }
}

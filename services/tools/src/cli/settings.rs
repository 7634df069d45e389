//! The options of commands that read settings.

use std::path::PathBuf;

use clap::Args;
use clew_config::{ConfigError, LoadedConfig};
use clew_runtime::Clock;
use clew_wiring::{Config, Role};

use super::connection::CLIENT_VARIABLES;

/// What to convert.
#[derive(Debug, Args)]
pub struct MigrateConfigArgs {
    /// Tempo's configuration, a ConfigMap that holds it, or values of its Helm charts; `-` for
    /// standard input
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
}

/// Settings. CLEW_… variables override the file, and these options override both.
#[derive(Debug, Clone, Args)]
pub struct ConfigArgs {
    /// Role to run; repeat for several (default: all)
    #[arg(long = "role", value_name = "ROLE", value_enum)]
    roles: Vec<Role>,
    /// YAML file with settings
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Directory for the data of this node
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Address to serve the query API on
    #[arg(long, value_name = "ADDR")]
    http_addr: Option<String>,
    /// Address to accept OTLP over gRPC on
    #[arg(long, value_name = "ADDR")]
    otlp_grpc_addr: Option<String>,
    /// Address to accept OTLP over HTTP on
    #[arg(long, value_name = "ADDR")]
    otlp_http_addr: Option<String>,
    /// Address to serve the other nodes of the cluster on
    #[arg(long, value_name = "ADDR")]
    rpc_addr: Option<String>,
    /// Any setting, such as ingester.flush.age_max=30s; repeat for several
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
}

impl ConfigArgs {
    /// The effective settings. Warnings go to standard error.
    pub fn settings(self) -> Result<Config, String> {
        let LoadedConfig { config, warnings } = self.load().map_err(|error| error.to_string())?;
        for warning in warnings {
            eprintln!("clew: warning: {warning}");
        }
        Ok(config)
    }

    /// The effective settings, and the warnings about them.
    pub fn load(self) -> Result<LoadedConfig<Config>, ConfigError> {
        #[allow(clippy::disallowed_methods, reason = "the one place that reads the environment")]
        let variables = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        let variables = variables.filter(|(name, _)| !CLIENT_VARIABLES.contains(&name.as_str()));
        let LoadedConfig { mut config, mut warnings }: LoadedConfig<Config> =
            clew_config::load(self.config.as_deref(), variables, &self.settings)?;
        if !self.roles.is_empty() {
            config.roles = self.roles;
        }
        let flags = [
            (self.data_dir, &mut config.data_dir),
            (self.http_addr, &mut config.http_addr),
            (self.otlp_grpc_addr, &mut config.otlp_grpc_addr),
            (self.otlp_http_addr, &mut config.otlp_http_addr),
            (self.rpc_addr, &mut config.rpc_addr),
        ];
        for (flag, setting) in flags {
            if let Some(value) = flag {
                *setting = value;
            }
        }
        config.resolve_listen_host();
        config.check()?;
        warnings.extend(config.telemetry.warning());
        warnings.extend(config.compactor.warnings());
        warnings.extend(config.querier.warnings(Clock::system().now_unix()));
        if config.runs(Role::Querier) {
            warnings.extend(config.querier.incidents.file_warnings());
        }
        Ok(LoadedConfig { config, warnings })
    }
}

//! The options of `clew demo`.

use clap::{ArgGroup, Args};

use super::CallerArgs;

/// Where the demo's traffic goes.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("server").multiple(true).conflicts_with_all(["http_addr", "otlp_grpc_addr", "otlp_http_addr", "rpc_addr", "settings"]))]
#[command(
    after_help = "Without --url or --otlp-url, this starts a server whose data is removed at the \
                        end. It ignores CLEW_URL and the settings in CLEW_… variables."
)]
pub struct DemoArgs {
    /// Send to the running server with this query API, and add two SLOs there
    #[arg(long, value_name = "URL", group = "server")]
    pub url: Option<String>,
    /// Send to this address, which accepts OTLP over HTTP, instead of the query API
    #[arg(long, value_name = "URL", group = "server")]
    pub(crate) otlp_url: Option<String>,
    /// Exit after the hour of history, instead of going on with live traffic
    #[arg(long, requires = "server")]
    pub(crate) once: bool,
    /// Another number gives other requests, with the same faults
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub(crate) seed: u64,
    /// Address of the demo's own server (default: port 3200, or else a free one)
    #[arg(long, value_name = "ADDR")]
    http_addr: Option<String>,
    /// Its address for OTLP over gRPC (default: on loopback, if --http-addr is)
    #[arg(long, value_name = "ADDR")]
    otlp_grpc_addr: Option<String>,
    /// Its address for OTLP over HTTP (default: on loopback, if --http-addr is)
    #[arg(long, value_name = "ADDR")]
    otlp_http_addr: Option<String>,
    /// Its address for internal requests
    #[arg(long, value_name = "ADDR")]
    rpc_addr: Option<String>,
    /// Any setting of the demo's own server; repeat for several
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    #[command(flatten)]
    pub(crate) caller: CallerArgs,
}

impl DemoArgs {
    /// Whether they name a running server.
    pub const fn has_server(&self) -> bool {
        self.url.is_some() || self.otlp_url.is_some()
    }

    /// The settings of the demo's own server, as `KEY=VALUE`.
    pub fn server_settings(&self) -> Vec<String> {
        let flags = [
            ("http_addr", &self.http_addr),
            ("otlp_grpc_addr", &self.otlp_grpc_addr),
            ("otlp_http_addr", &self.otlp_http_addr),
            ("rpc_addr", &self.rpc_addr),
        ];
        let flags =
            flags.into_iter().filter_map(|(key, addr)| Some(format!("{key}={}", addr.as_ref()?)));
        flags.chain(self.settings.iter().cloned()).collect()
    }
}

//! The server that `clew demo` starts for itself.

use std::net::TcpListener;
use std::path::Path;

use clew_config::LoadedConfig;
use clew_wiring::Config;

use crate::serve;
use crate::serve_error::ServeError;

/// Runs the server and the shop until a signal arrives, and then removes the data. `run_shop` gets the
/// server's URL.
pub(crate) async fn run_with_server(
    mut settings: Vec<String>,
    run_shop: impl AsyncFnOnce(String) -> Result<(), String>,
) -> Result<(), ServeError> {
    let create = |parent: &Path| tempfile::Builder::new().prefix("clew-demo-").tempdir_in(parent);
    // The container image has no /tmp.
    let directory =
        create(&std::env::temp_dir()).or_else(|_| create(Path::new("."))).map_err(|error| {
            ServeError::Demo(format!("cannot create a temporary directory (set TMPDIR): {error}"))
        })?;
    settings.insert(0, "telemetry.log_level=warn".to_owned());
    // The environment may name the bucket and the receivers of a real cluster, so it is left out.
    let LoadedConfig::<Config> { mut config, warnings } = clew_config::load(None, [], &settings)?;
    config.data_dir = directory.path().display().to_string();
    let is_chosen = |key: &str| settings.iter().any(|setting| setting.starts_with(key));
    config.resolve_listen_host();
    for (key, addr) in [
        ("http_addr", &mut config.http_addr),
        ("otlp_grpc_addr", &mut config.otlp_grpc_addr),
        ("otlp_http_addr", &mut config.otlp_http_addr),
        ("rpc_addr", &mut config.rpc_addr),
    ] {
        if (!is_chosen(key) || addr.ends_with(":0"))
            && let Some(free) = free_address(addr)
        {
            *addr = free;
        }
    }
    config.check()?;
    let shop = run_shop(format!("http://{}", config.http_addr.replace("0.0.0.0:", "127.0.0.1:")));
    // Otherwise the shop would hold up the shutdown, and complain about it.
    let shop = async {
        tokio::select! {
            failed = shop => failed,
            _ = serve::wait_for_signal() => std::future::pending().await,
        }
    };
    tokio::select! {
        // The server binds its ports first, so that the shop never reaches another one.
        biased;
        ended = serve::run(config, &warnings) => ended,
        failed = shop => failed.map_err(ServeError::Demo),
    }
}

/// The address, or else one with another port of the same host, on which nobody listens.
fn free_address(preferred: &str) -> Option<String> {
    let (host, _) = preferred.rsplit_once(':')?;
    let listener = TcpListener::bind(preferred).or_else(|_| TcpListener::bind(format!("{host}:0")));
    Some(listener.ok()?.local_addr().ok()?.to_string())
}

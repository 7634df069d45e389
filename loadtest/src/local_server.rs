//! A local server process on free ports with a temporary directory. It can be killed and restarted
//! on the same data, and is removed when dropped.

use std::fs::OpenOptions;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use clew_runtime::Clock;
use http::{Method, StatusCode};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::error::LoadtestError;
use crate::measure::ProcessMonitor;
use crate::target::{Compression, OtlpExporter, Protocol, RequestOptions, TempoClient};

/// How long a server may take to be ready.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a flush may take.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(600);
/// How often a flush is attempted, and the pause between attempts.
const FLUSH_TRIES: u32 = 60;
const FLUSH_PAUSE: Duration = Duration::from_secs(1);
/// How long a killed server may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval between readiness checks.
const READY_POLL: Duration = Duration::from_millis(50);

/// How to start a server.
#[derive(Debug, Clone)]
pub struct ServerSetup {
    pub program: PathBuf,
    /// The core to pin it to, if any.
    pub core: Option<usize>,
    /// Settings as `key=value`.
    pub settings: Vec<String>,
}

impl ServerSetup {
    /// A copy with additional settings.
    pub(crate) fn with(&self, settings: &[&str]) -> ServerSetup {
        let more = settings.iter().map(|setting| (*setting).to_owned());
        ServerSetup {
            settings: self.settings.iter().cloned().chain(more).collect(),
            ..self.clone()
        }
    }
}

/// A running server process.
pub(crate) struct LocalServer {
    child: Child,
    process: ProcessMonitor,
    setup: ServerSetup,
    admin: TempoClient,
    clock: Clock,
    addresses: ServerAddresses,
    /// Holds the data and the log, and is removed with the server.
    directory: TempDir,
}

/// Where a server listens, as `host:port`.
pub(crate) struct ServerAddresses {
    http: String,
    grpc: String,
    otlp_http: String,
    /// The address for other nodes.
    pub(crate) rpc: String,
}

impl LocalServer {
    /// Starts a server in a new directory and waits until it is ready.
    pub(crate) async fn start(
        setup: ServerSetup,
        clock: &Clock,
    ) -> Result<LocalServer, LoadtestError> {
        let directory = temporary_directory()?;
        let addresses = ServerAddresses::free(1)?.remove(0);
        let mut server = LocalServer::spawn(setup, addresses, directory, clock)?;
        server.wait_until_ready().await?;
        Ok(server)
    }

    /// Starts a server that keeps its data in `directory`, without waiting for it.
    pub(crate) fn spawn(
        setup: ServerSetup,
        addresses: ServerAddresses,
        directory: TempDir,
        clock: &Clock,
    ) -> Result<LocalServer, LoadtestError> {
        let (child, pid) = spawn(&setup, &addresses, directory.path())?;
        let process = ProcessMonitor::new(pid);
        let admin_options = RequestOptions::new(FLUSH_TIMEOUT);
        let admin =
            TempoClient::new(&format!("http://{}", addresses.http), admin_options, clock.clone())?;
        let clock = clock.clone();
        Ok(LocalServer { child, process, setup, admin, clock, addresses, directory })
    }

    /// Kills the process and restarts it on the same data.
    pub(crate) async fn crash_and_restart(&mut self) -> Result<(), LoadtestError> {
        self.kill().await;
        let (child, pid) = spawn(&self.setup, &self.addresses, self.directory.path())?;
        self.child = child;
        self.process.set_pid(pid);
        self.wait_until_ready().await
    }

    /// Kills the process and restarts it with additional settings.
    pub(crate) async fn restart_with(&mut self, settings: &[&str]) -> Result<(), LoadtestError> {
        self.setup = self.setup.with(settings);
        self.crash_and_restart().await
    }

    /// Waits until `/ready` succeeds.
    pub(crate) async fn wait_until_ready(&mut self) -> Result<(), LoadtestError> {
        let until = self.clock.monotonic() + READY_TIMEOUT;
        while self.clock.monotonic() < until {
            if let Ok(response) = self.admin.admin(Method::GET, "/ready").await
                && response.status == StatusCode::OK
            {
                return Ok(());
            }
            self.check_alive()?;
            self.clock.sleep(READY_POLL).await;
        }
        Err(self.error_with_log("it did not become ready in time"))
    }

    /// Fails if the process has exited.
    pub(crate) fn check_alive(&mut self) -> Result<(), LoadtestError> {
        match self.child.try_wait() {
            Ok(None) => Ok(()),
            Ok(Some(status)) => Err(self.error_with_log(&format!("it exited: {status}"))),
            Err(error) => Err(self.error_with_log(&error.to_string())),
        }
    }

    /// An error with the reason and the tail of the server's log.
    fn error_with_log(&self, reason: &str) -> LoadtestError {
        let log = std::fs::read_to_string(log_path(self.directory.path())).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        let last = &lines[lines.len().saturating_sub(10)..];
        LoadtestError::Server(format!("{reason}\n{}", last.join("\n")))
    }

    /// The base URL of the query API.
    pub(crate) fn query_url(&self) -> String {
        format!("http://{}", self.addresses.http)
    }

    pub(crate) fn tempo(&self, options: RequestOptions) -> Result<TempoClient, LoadtestError> {
        TempoClient::new(&self.query_url(), options, self.clock.clone())
    }

    /// An exporter to this server, over uncompressed gRPC.
    pub(crate) fn otlp(
        &self,
        connections: usize,
        options: RequestOptions,
    ) -> Result<OtlpExporter, LoadtestError> {
        let (address, clock) = (format!("http://{}", self.addresses.grpc), self.clock.clone());
        OtlpExporter::new(&address, Protocol::Grpc, Compression::None, connections, options, clock)
    }

    /// Monitors the process, also across restarts.
    pub(crate) const fn process(&self) -> &ProcessMonitor {
        &self.process
    }

    /// Flushes all spans to blocks, retrying if the leader of a shard changes.
    pub(crate) async fn flush(&self) -> Result<(), LoadtestError> {
        let mut tries_left = FLUSH_TRIES;
        loop {
            let response = self.admin.admin(Method::POST, "/flush").await?;
            tries_left -= 1;
            match response.status {
                status if status.is_success() => return Ok(()),
                StatusCode::SERVICE_UNAVAILABLE if tries_left > 0 => {
                    self.clock.sleep(FLUSH_PAUSE).await;
                }
                status => {
                    let message = String::from_utf8_lossy(&response.body);
                    let what = format!("a flush returned HTTP status {status}: {}", message.trim());
                    return Err(self.error_with_log(&what));
                }
            }
        }
    }

    /// Increases the number of shards of the cluster, as an operator does.
    pub(crate) async fn set_shards(&self, count: usize) -> Result<(), LoadtestError> {
        let mut command = Command::new(&self.setup.program);
        command.args(["cluster", "shards", &count.to_string(), "--addr", &self.addresses.rpc]);
        let reason = match command.kill_on_drop(true).output().await {
            Ok(output) if output.status.success() => return Ok(()),
            Ok(output) => String::from_utf8_lossy(&output.stderr).into_owned(),
            Err(error) => error.to_string(),
        };
        Err(self.error_with_log(&format!("cannot add shards: {}", reason.trim())))
    }

    /// The text of `/metrics`.
    pub(crate) async fn metrics(&self) -> Result<String, LoadtestError> {
        let response = self.admin.admin(Method::GET, "/metrics").await?;
        Ok(String::from_utf8_lossy(&response.body).into_owned())
    }

    /// The size of all objects in its bucket, which has to be the default one on its disk.
    pub(crate) fn bucket_bytes(&self) -> Result<u64, LoadtestError> {
        let bucket = self.directory.path().join("data/bucket");
        directory_bytes(&bucket).map_err(|error| LoadtestError::file(&bucket, error))
    }

    /// Kills the process and waits for it to exit.
    pub(crate) async fn kill(&mut self) {
        // It may have exited already. Its files are removed with the directory.
        let _ = self.child.start_kill();
        let _ = self.clock.timeout(EXIT_TIMEOUT, self.child.wait()).await;
    }
}

/// Starts the process, and returns it with its PID.
fn spawn(
    setup: &ServerSetup,
    addresses: &ServerAddresses,
    directory: &Path,
) -> Result<(Child, u32), LoadtestError> {
    let failed =
        |what: &str, error: std::io::Error| LoadtestError::Server(format!("{what}: {error}"));
    let log = OpenOptions::new().create(true).append(true).open(log_path(directory));
    let log = log.map_err(|error| failed("cannot write its log", error))?;
    let mut command = pinned_command(&setup.program, setup.core);
    command.arg("serve").arg("--data-dir").arg(directory.join("data"));
    for (name, address) in [
        ("--http-addr", &addresses.http),
        ("--otlp-grpc-addr", &addresses.grpc),
        ("--otlp-http-addr", &addresses.otlp_http),
        ("--rpc-addr", &addresses.rpc),
    ] {
        command.arg(name).arg(address);
    }
    for setting in &setup.settings {
        command.arg("--set").arg(setting);
    }
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).kill_on_drop(true);
    let child = command.spawn();
    let child = child
        .map_err(|error| failed(&format!("cannot start {}", setup.program.display()), error))?;
    // `taskset` execs the program, so this is the server's own PID.
    let pid = child.id().ok_or_else(|| LoadtestError::Server("it exited at once".to_owned()))?;
    Ok((child, pid))
}

/// A command that runs `program` on `core`, or on any core.
pub(crate) fn pinned_command(program: &Path, core: Option<usize>) -> Command {
    let Some(core) = core else { return Command::new(program) };
    let mut command = Command::new("taskset");
    command.arg("-c").arg(core.to_string()).arg(program);
    command
}

fn directory_bytes(directory: &Path) -> std::io::Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        bytes += if metadata.is_dir() { directory_bytes(&entry.path())? } else { metadata.len() };
    }
    Ok(bytes)
}

pub(crate) fn temporary_directory() -> Result<TempDir, LoadtestError> {
    tempfile::tempdir().map_err(|error| LoadtestError::Server(error.to_string()))
}

fn log_path(directory: &Path) -> PathBuf {
    directory.join("log")
}

impl ServerAddresses {
    /// Finds currently unused loopback ports for `servers` servers.
    pub(crate) fn free(servers: usize) -> Result<Vec<ServerAddresses>, LoadtestError> {
        let failed =
            |error: std::io::Error| LoadtestError::Server(format!("no free port: {error}"));
        let mut listeners = Vec::new();
        let mut next = || {
            // Kept open until all ports are chosen, so that none is chosen twice.
            let listener = TcpListener::bind("127.0.0.1:0").map_err(failed)?;
            let address = listener.local_addr().map_err(failed)?.to_string();
            listeners.push(listener);
            Ok::<_, LoadtestError>(address)
        };
        let mut next_server = || {
            Ok(ServerAddresses { http: next()?, grpc: next()?, otlp_http: next()?, rpc: next()? })
        };
        (0..servers).map(|_| next_server()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_addresses_are_different() {
        let found = ServerAddresses::free(3).unwrap().into_iter();
        let different: std::collections::BTreeSet<String> = found
            .flat_map(|ServerAddresses { http, grpc, otlp_http, rpc }| [http, grpc, otlp_http, rpc])
            .collect();
        assert_eq!(different.len(), 12);
    }

    #[tokio::test]
    async fn a_program_that_ends_is_reported_with_its_log() {
        // The shell treats "serve" as a script that does not exist.
        let setup =
            ServerSetup { program: PathBuf::from("/bin/sh"), core: None, settings: Vec::new() };
        let error = LocalServer::start(setup, &Clock::system()).await.err().unwrap().to_string();
        assert!(error.contains("it exited") && error.contains("serve"), "{error}");
    }
}

//! ClickHouse in a child process, through the Python package `chdb`.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde::Deserialize;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};

use crate::error::LoadtestError;
use crate::local_server::pinned_command;

const SCRIPT: &str = include_str!("../../../clickhouse/session.py");

/// One thread, and no cache that remembers results or which granules matched a condition.
const SETTINGS: &str = "SET max_threads = 1, use_query_cache = 0, use_query_condition_cache = 0";

/// A running ClickHouse with a temporary directory. Both are removed when it is dropped.
pub(super) struct ClickHouseSession {
    _child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    directory: TempDir,
}

#[derive(Debug, Deserialize)]
pub(super) struct SqlResult {
    /// The values of each row, as text.
    pub(super) rows: Vec<Vec<String>>,
    cpu_nanos: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum SqlResponse {
    Result(SqlResult),
    Error(String),
}

impl SqlResult {
    /// The CPU time of all threads of the process while the statement ran.
    pub(super) fn cpu(&self) -> Duration {
        Duration::from_nanos(self.cpu_nanos)
    }

    pub(super) fn cpu_ms(&self) -> f64 {
        self.cpu().as_secs_f64() * 1e3
    }
}

impl ClickHouseSession {
    /// Starts ClickHouse with the interpreter `python`, pinned to `core` if there is one.
    pub(super) async fn start(
        python: &Path,
        core: Option<usize>,
    ) -> Result<ClickHouseSession, LoadtestError> {
        let failed = |error: std::io::Error| {
            LoadtestError::ClickHouse(format!("cannot start {}: {error}", python.display()))
        };
        let directory = tempfile::tempdir().map_err(failed)?;
        let log = std::fs::File::create(directory.path().join("log")).map_err(failed)?;
        let mut command = pinned_command(python, core);
        command.arg("-c").arg(SCRIPT).arg(directory.path().join("data"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).kill_on_drop(true);
        let mut child = command.spawn().map_err(failed)?;
        let (input, output) = (child.stdin.take().zip(child.stdout.take()))
            .ok_or_else(|| failed(std::io::ErrorKind::BrokenPipe.into()))?;
        let output = BufReader::new(output).lines();
        let mut session = ClickHouseSession { _child: child, input, output, directory };
        session.execute(SETTINGS).await?;
        Ok(session)
    }

    /// A path for a file that is removed with the session.
    pub(super) fn temporary_path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) async fn execute(&mut self, sql: &str) -> Result<SqlResult, LoadtestError> {
        let request = format!("{}\n", serde_json::Value::from(sql));
        // If the process has exited, reading fails too, and reports its log.
        let _ = self.input.write_all(request.as_bytes()).await;
        let Ok(Some(line)) = self.output.next_line().await else {
            let log = std::fs::read_to_string(self.temporary_path("log")).unwrap_or_default();
            return Err(LoadtestError::ClickHouse(format!(
                "its process exited; --python must name an interpreter that has the package chdb\n{}",
                log.trim_end()
            )));
        };
        let reason = match serde_json::from_str(&line) {
            Ok(SqlResponse::Result(result)) => return Ok(result),
            Ok(SqlResponse::Error(reason)) => reason,
            Err(error) => format!("cannot read its response: {error}"),
        };
        Err(LoadtestError::ClickHouse(format!("{reason}\nin {sql}")))
    }
}

/// `text` as a string literal of SQL.
pub(super) fn quote_sql(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_interpreter_that_exits_is_reported_with_its_log() {
        // The shell cannot run Python code.
        let error = ClickHouseSession::start(Path::new("/bin/sh"), None).await.err().unwrap();
        let message = error.to_string();
        assert!(message.contains("--python") && message.contains("/data"), "{message}");
    }

    #[test]
    fn quotes_and_backslashes_are_escaped() {
        assert_eq!(quote_sql(r"it's \b"), r"'it\'s \\b'");
    }
}

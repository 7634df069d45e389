//! `clew export`: downloads the spans that match a query.

use std::fs::{self, File, Permissions};
use std::io::{self, IsTerminal as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clew_client::credentials::SentCredentials;
use clew_client::http::{causes, execute};
use clew_client::port::RequiredPort;
use clew_export::{ExportFormat, INCOMPLETE_MARKER};
use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use reqwest::{Method, Response};
use serde_json::json;
use tempfile::NamedTempFile;
use tokio::signal::unix::{SignalKind, signal};

use crate::api_client::{ApiClient, describe_error};
use crate::cli::{CommandRange, ExportArgs};
use crate::query::{QueryCommandError, to_traceql};
use crate::terminal::TerminalEscaper;

/// Maximum length of an error message from the server, in bytes.
const MESSAGE_BYTES_MAX: usize = 16 << 10;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// Runs the command. Without an output file, the spans go to `out`.
///
/// # Errors
/// A message for users.
pub async fn run(
    mut args: ExportArgs,
    out: &mut dyn FnMut(&[u8]),
) -> Result<(), QueryCommandError> {
    let range = args.range.resolve()?.closed()?;
    args.query = to_traceql(&args.api, &args.query, &range.parameters()).await?;
    let path = args.output.as_deref().filter(|path| *path != Path::new("-"));
    let format = choose_format(&args, path)?;
    let Some(path) = path else {
        let is_terminal = io::stdout().is_terminal();
        if is_terminal && !format.is_text() {
            return Err(format!("{} is not text: use --output FILE", format.as_str()).into());
        }
        // Progress would get between the lines of the output.
        let progress = if is_terminal { ProgressBar::hidden() } else { progress_bar() };
        let write = |chunk: &[u8]| {
            out(chunk);
            Ok(())
        };
        download(&args, range, format, &progress, write).await?;
        return Ok(());
    };
    let file_error = |error: io::Error| format!("cannot write {}: {error}", path.display());
    // Without handlers, these signals would leave the temporary file behind.
    let mut interrupt = signal(SignalKind::interrupt()).map_err(|error| error.to_string())?;
    let mut terminate = signal(SignalKind::terminate()).map_err(|error| error.to_string())?;
    let mut file = OutputFile::create(path).map_err(file_error)?;
    let progress = progress_bar();
    let write = |chunk: &[u8]| file.write(chunk).map_err(file_error);
    let bytes = tokio::select! {
        biased;
        _ = interrupt.recv() => Err("the export was interrupted".to_owned()),
        _ = terminate.recv() => Err("the export was interrupted".to_owned()),
        result = download(&args, range, format, &progress, write) => result,
    }?;
    progress.finish_and_clear();
    if file.commit().map_err(file_error)? {
        let (name, format) = (path.display().to_string(), format.as_str());
        let summary = match args.json {
            true => json!({ "file": name, "format": format, "bytes": bytes }).to_string(),
            false => format!("wrote {} to {name}", HumanBytes(bytes)),
        };
        out(format!("{summary}\n").as_bytes());
    }
    Ok(())
}

fn choose_format(args: &ExportArgs, path: Option<&Path>) -> Result<ExportFormat, String> {
    match (args.format, path) {
        (None | Some(ExportFormat::JsonLines | ExportFormat::OtlpJson), None) => {
            Ok(args.format.unwrap_or(ExportFormat::JsonLines))
        }
        (Some(format), None) if args.json => {
            Err(format!("--json with --format {} needs --output FILE", format.as_str()))
        }
        (Some(format), _) => Ok(format),
        (None, Some(path)) => ExportFormat::from_file_name(&path.to_string_lossy()).ok_or_else(|| {
            format!(
                "cannot tell the format of {}: use --format, or the extension .parquet, .jsonl, \
                 .csv, .otlp.jsonl or .otlp.pb",
                path.display()
            )
        }),
    }
}

/// Draws on standard error, if that is a terminal, until it is dropped.
fn progress_bar() -> ProgressBar {
    let template = "{spinner} exporting: {bytes} in {elapsed} ({bytes_per_sec})";
    let style = ProgressStyle::with_template(template);
    let style = style.unwrap_or_else(|_| ProgressStyle::default_spinner());
    let bar = ProgressBar::new_spinner().with_style(style);
    if !bar.is_hidden() {
        bar.enable_steady_tick(PROGRESS_INTERVAL);
    }
    bar
}

fn export_parameters(args: &ExportArgs, format: ExportFormat) -> Vec<(&str, &str)> {
    let mut parameters = vec![("q", args.query.as_str()), ("format", format.as_str())];
    parameters.extend(args.whole_traces.then_some(("whole_traces", "true")));
    parameters.extend(args.timestamp_unit.as_deref().map(|unit| ("timestamp_unit", unit)));
    parameters.extend(args.bom.then_some(("bom", "true")));
    parameters.extend(args.column_type.iter().map(|rule| ("column_type", rule.as_str())));
    parameters
}

/// Passes the file to `write`, and returns its size.
async fn download(
    args: &ExportArgs,
    range: CommandRange,
    format: ExportFormat,
    progress: &ProgressBar,
    mut write: impl FnMut(&[u8]) -> Result<(), String>,
) -> Result<u64, String> {
    let (client, range) = (ApiClient::new(&args.api)?, range.parameters());
    let scope = clew_api::to_parameters(&args.scope.to_query());
    let mut parameters = export_parameters(args, format);
    parameters
        .extend(range.iter().chain(&scope).map(|(name, text)| (name.as_str(), text.as_str())));
    let request = client.authorize(client.request(Method::GET, "/api/export", &parameters)).await;
    let mut credentials = SentCredentials::default();
    let mut response = execute(request, &mut credentials).await.map_err(|error| causes(&error))?;
    RequiredPort::API.check(response.headers()).map_err(|error| client.with_address(&error))?;
    let status = response.status().as_u16();
    if status != 200 {
        let text = credentials.redact(&read_error(response).await);
        return Err(describe_error(status, &text, &args.api.caller));
    }
    // The login page of a proxy also has the status 200.
    let content_type = response.headers().get("content-type").and_then(|value| value.to_str().ok());
    if content_type.is_some_and(|name| name.starts_with("text/html")) {
        return Err(client.with_address("it responded with a web page instead of an export"));
    }
    let (mut tail, mut bytes) = (Vec::new(), 0);
    loop {
        match response.chunk().await {
            Ok(Some(chunk)) => {
                write(&chunk)?;
                bytes += chunk.len() as u64;
                progress.set_position(bytes);
                tail.extend_from_slice(&chunk[chunk.len().saturating_sub(MESSAGE_BYTES_MAX)..]);
                tail.drain(..tail.len().saturating_sub(MESSAGE_BYTES_MAX));
            }
            Ok(None) => return Ok(bytes),
            Err(error) => {
                let tail = String::from_utf8_lossy(&tail);
                let reason = tail.rsplit_once(INCOMPLETE_MARKER).map(|(_, reason)| reason);
                // If the connection was lost, the marker can only be in the text of a span.
                let reason = reason.filter(|r| !r.contains(|c: char| c == '"' || c.is_control()));
                let reason = reason.map_or_else(|| causes(&error), str::to_owned);
                return Err(format!("the export is incomplete: {reason}"));
            }
        }
    }
}

async fn read_error(mut response: Response) -> String {
    let mut body = Vec::new();
    while body.len() < MESSAGE_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend_from_slice(&chunk);
    }
    String::from_utf8_lossy(&body).trim().to_owned()
}

enum OutputFile {
    /// Gets its name when it is complete, and is removed otherwise.
    Regular {
        temporary: NamedTempFile,
        path: PathBuf,
    },
    /// A pipe or a device, which must not be replaced.
    Special(File),
    Terminal(File, TerminalEscaper),
}

impl OutputFile {
    fn create(path: &Path) -> io::Result<OutputFile> {
        let existing = fs::metadata(path).ok();
        if existing.as_ref().is_some_and(|metadata| !metadata.is_file()) {
            let file = File::options().write(true).open(path)?;
            return Ok(match file.is_terminal() {
                true => OutputFile::Terminal(file, TerminalEscaper::default()),
                false => OutputFile::Special(file),
            });
        }
        // A symbolic link stays, and its target is replaced.
        let path = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
        let permissions = existing.map_or(Permissions::from_mode(0o666), |old| old.permissions());
        let temporary = tempfile::Builder::new()
            .prefix(".clew-export-")
            .suffix(".partial")
            .permissions(permissions)
            .tempfile_in(path.parent().unwrap_or(&path))?;
        Ok(OutputFile::Regular { temporary, path })
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            OutputFile::Regular { temporary, .. } => temporary.write_all(bytes),
            OutputFile::Special(file) => file.write_all(bytes),
            OutputFile::Terminal(file, escaper) => file.write_all(escaper.escape(bytes).as_bytes()),
        }
    }

    /// Gives a regular file its name, and returns whether it is one. Anything else may be standard
    /// output, where a summary would become part of the data.
    fn commit(self) -> io::Result<bool> {
        let OutputFile::Regular { temporary, path } = self else { return Ok(false) };
        temporary.as_file().sync_all()?;
        temporary.persist(path)?;
        Ok(true)
    }
}

//! `clew import`: its files, its progress bar and its summary.

use std::fs::File;
use std::io::{self, IsTerminal as _, Read, Seek as _, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clew_api::import::{ImportTotals, ImportedFile, TracePreview};
use clew_client::import::{
    BatchSender, PushFailure, PushResponse, PushTransport, RetryLimits, describe_file,
    describe_totals, find_interval, import_file,
};
use clew_client::port::RequiredPort;
use clew_import::{FileReport, ImportLimits, ImportSummary, ImportedTrace, TimeShift};
use clew_model::otlp::Signal;
use clew_model::time::format_rfc3339;
use clew_model::{TimeInterval, UnixNanos};
use clew_runtime::{Clock, TaskSpawner};
use indicatif::{HumanDuration, ProgressBar, ProgressFinish, ProgressStyle};
use reqwest::{Client, StatusCode, Url};
use serde::Serialize;
use serde_json::json;

use crate::address::url;
use crate::api_client::{client, describe_error, join_path, ui_link, with_credentials};
use crate::cli::{ApiArgs, CallerArgs, ImportArgs};
use crate::errors::pluralize;
use crate::query::{QueryCommandError, ResultStatus};
use crate::saved_login::SavedLogin;
use crate::terminal::{escape, format_json, print_note};

pub(crate) const LIMITS: ImportLimits = ImportLimits {
    record_bytes_max: 256 << 20,
    decompressed_bytes_max: u64::MAX,
    allows_parquet: true,
};

pub(crate) const RETRY_LIMITS: RetryLimits =
    RetryLimits { throttled: Duration::from_secs(3_600), unavailable: Duration::from_secs(120) };

const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// How far a search looks back in the web UI, unless the user says otherwise.
const DEFAULT_SEARCH_RANGE: Duration = Duration::from_secs(3_600);

/// The time range of a link reaches this many seconds beyond its spans.
const LINK_MARGIN_SECONDS: u64 = 60;

/// Runs the command.
///
/// # Errors
/// Nothing was imported, or the server did not take some spans.
pub async fn run(args: ImportArgs, out: &mut dyn Write) -> Result<ResultStatus, QueryCommandError> {
    // The summary links to this address, even if the spans go elsewhere.
    args.api.server.parse().map_err(QueryCommandError::Invalid)?;
    let mut transport = HttpTransport::new(&args.api, args.otlp_url.as_deref())?;
    let files = list_files(&args)?;
    let (clock, tasks) = (Clock::system(), TaskSpawner::new(1));
    let shift = match args.shift_to_now {
        true => TimeShift::ending_at(scan_files(&files, &tasks).await, clock.now_unix()),
        false => TimeShift::default(),
    };
    let progress = progress_bar("importing", &files);
    transport.progress = progress.clone();
    let mut sender = BatchSender::new(transport, clock.clone(), RETRY_LIMITS);
    let (mut reports, mut failure, mut is_complete) = (Vec::new(), None, true);
    for file in &files {
        let (report, result) = match file.open() {
            Ok(input) => {
                import_file(&tasks, progress.wrap_read(input), LIMITS, shift, &mut sender).await
            }
            Err(error) => {
                let mut report = FileReport::default();
                report.skipped.add("unreadable", 0, error);
                (report, Ok(()))
            }
        };
        progress.suspend(|| print_problems(&file.name(), &report));
        is_complete &= report.skipped.is_empty();
        reports.push(NamedFile { report: describe_file(&report), file: file.name() });
        if let Err(error) = result {
            let rest = if sender.summary().is_empty() { "" } else { "; the import is incomplete" };
            failure = Some(describe_failure(&error, &args.api, args.otlp_url.is_some()) + rest);
            break;
        }
    }
    progress.finish_and_clear();
    let (summary, links) = (sender.summary(), UiLinks(&args.api));
    let printed = match args.json {
        true => print_json(summary, shift, reports, &links, out),
        false => print_summary(summary, shift, &links, clock.now_unix(), out),
    };
    let printed = printed.and_then(|()| out.flush());
    match (failure, printed) {
        (Some(message), _) => Err(QueryCommandError::Failed(message)),
        _ if summary.is_empty() => Err(QueryCommandError::Failed("nothing was imported".into())),
        // The exit code has to tell of a loss, even if nobody reads the summary.
        _ if !is_complete => Ok(ResultStatus::Partial),
        (None, printed) => Ok(printed.map(|()| ResultStatus::Complete)?),
    }
}

struct InputFile {
    path: PathBuf,
    /// Unknown for a pipe.
    bytes: Option<u64>,
    /// The content of a pipe that has to be read twice.
    copy: Option<File>,
}

impl InputFile {
    fn is_standard_input(&self) -> bool {
        self.path == Path::new("-")
    }

    fn name(&self) -> String {
        match self.is_standard_input() {
            true => "standard input".to_owned(),
            false => self.path.display().to_string(),
        }
    }

    fn open(&self) -> io::Result<Box<dyn Read + Send>> {
        Ok(match &self.copy {
            Some(copy) => {
                let mut copy = copy.try_clone()?;
                copy.rewind()?;
                Box::new(copy)
            }
            None if self.is_standard_input() => Box::new(io::stdin()),
            None => Box::new(File::open(&self.path)?),
        })
    }

    fn inspect(&mut self, is_read_twice: bool) -> io::Result<()> {
        if !self.is_standard_input() {
            let metadata = self.path.metadata()?;
            if metadata.is_dir() {
                return Err(io::Error::other("it is a directory: name the files in it"));
            }
            self.bytes = metadata.is_file().then_some(metadata.len());
        }
        if is_read_twice && self.bytes.is_none() {
            let mut copy = tempfile::tempfile()?;
            self.bytes = Some(io::copy(&mut self.open()?, &mut copy)?);
            self.copy = Some(copy);
        }
        Ok(())
    }
}

/// Checks all files first, so that a typing error does not leave an import half done.
fn list_files(args: &ImportArgs) -> Result<Vec<InputFile>, QueryCommandError> {
    let mut paths = args.files.clone();
    if paths.is_empty() {
        if io::stdin().is_terminal() {
            return Err(QueryCommandError::Invalid("name the files to import".to_owned()));
        }
        paths.push("-".into());
    }
    let inspect = |path| {
        let mut file = InputFile { path, bytes: None, copy: None };
        match file.inspect(args.shift_to_now) {
            Ok(()) => Ok(file),
            Err(error) => Err(QueryCommandError::Failed(format!("{}: {error}", file.name()))),
        }
    };
    paths.into_iter().map(inspect).collect()
}

/// The time that all files cover. Their problems are reported when they are imported.
async fn scan_files(files: &[InputFile], tasks: &TaskSpawner) -> TimeInterval {
    let (progress, mut interval) = (progress_bar("reading", files), TimeInterval::default());
    for input in files.iter().filter_map(|file| file.open().ok()) {
        interval = interval.covering(find_interval(tasks, progress.wrap_read(input), LIMITS).await);
    }
    interval
}

/// Draws on standard error, if that is a terminal, until it is dropped.
fn progress_bar(activity: &'static str, files: &[InputFile]) -> ProgressBar {
    let (bar, template) = match files.iter().map(|file| file.bytes).sum() {
        Some(bytes) => (
            ProgressBar::new(bytes),
            "{prefix} {bar:30} {bytes}/{total_bytes}, {eta} left {wide_msg}",
        ),
        None => (ProgressBar::no_length(), "{spinner} {prefix}: {bytes} in {elapsed} {wide_msg}"),
    };
    let style = ProgressStyle::with_template(template);
    let style = style.unwrap_or_else(|_| ProgressStyle::default_spinner());
    let bar = bar.with_style(style).with_prefix(activity).with_finish(ProgressFinish::AndClear);
    if !bar.is_hidden() {
        bar.enable_steady_tick(PROGRESS_INTERVAL);
    }
    bar
}

pub(crate) struct HttpTransport {
    client: Client,
    traces_url: Url,
    logs_url: Url,
    port: RequiredPort,
    caller: CallerArgs,
    login: Option<SavedLogin>,
    progress: ProgressBar,
}

impl HttpTransport {
    /// Sends to `otlp_url` if there is one, and otherwise to the query API.
    pub(crate) fn new(api: &ApiArgs, otlp_url: Option<&str>) -> Result<Self, QueryCommandError> {
        let destination = |signal: Signal| match otlp_url {
            None => Ok(join_path(&api.server.parse()?, "/api/import", &[])),
            Some(otlp) => {
                let otlp = otlp.trim_end_matches('/').trim_end_matches(Signal::Traces.path());
                Ok(join_path(&url("--otlp-url", otlp)?, signal.path(), &[]))
            }
        };
        let client = client(&api.caller.login)?;
        let server = api.server.parse().ok().filter(|_| otlp_url.is_none());
        Ok(HttpTransport {
            login: server
                .and_then(|url| SavedLogin::unless_given(&client, &url, &api.caller.login)),
            traces_url: destination(Signal::Traces).map_err(QueryCommandError::Invalid)?,
            logs_url: destination(Signal::Logs).map_err(QueryCommandError::Invalid)?,
            client,
            port: if otlp_url.is_some() { RequiredPort::OTLP } else { RequiredPort::API },
            caller: api.caller.clone(),
            progress: ProgressBar::hidden(),
        })
    }
}

impl PushTransport for HttpTransport {
    async fn push(&self, signal: Signal, body: Vec<u8>) -> Result<PushResponse, PushFailure> {
        self.progress.set_message("");
        let url = match signal {
            Signal::Traces => &self.traces_url,
            Signal::Logs => &self.logs_url,
        };
        let request = with_credentials(self.client.post(url.clone()), &self.caller);
        let request = Box::pin(SavedLogin::authorize(self.login.as_ref(), request)).await;
        let response = PushResponse::fetch(request, body).await?;
        self.port.check(&response.headers).map_err(PushFailure::without_response)?;
        Ok(response)
    }

    fn announce_retry(&self, failure: &PushFailure, delay: Duration) {
        let message = format!("waiting {}: {}", HumanDuration(delay), escape(&failure.message));
        match self.progress.is_hidden() {
            true => print_note(&message),
            false => self.progress.set_message(message),
        }
    }
}

pub(crate) fn print_problems(file: &str, report: &FileReport) {
    for (kind, problems) in [("skipped", &report.skipped), ("warning", &report.warnings)] {
        for problem in problems.iter() {
            print_note(&escape(&format!("{file}: {kind}: {problem}")));
        }
    }
}

pub(crate) fn describe_failure(failure: &PushFailure, api: &ApiArgs, uses_otlp: bool) -> String {
    let mut message = match failure.status {
        None => failure.message.clone(),
        Some(status) => describe_error(status.as_u16(), &failure.message, &api.caller),
    };
    if failure.status == Some(StatusCode::NOT_FOUND) && !uses_otlp {
        message += "; check that --url is the address of the query API, or use --otlp-url";
    }
    escape(&message)
}

/// Links to the web UI.
struct UiLinks<'a>(&'a ApiArgs);

impl UiLinks<'_> {
    fn link_to_trace(&self, trace: &ImportedTrace) -> String {
        self.link_to(&format!("trace/{}", trace.id), trace.interval)
    }

    fn link_to(&self, page: &str, interval: TimeInterval) -> String {
        if !interval.is_known() {
            return ui_link(self.0, page, &[]);
        }
        let from = UnixNanos(interval.start).as_seconds().saturating_sub(LINK_MARGIN_SECONDS);
        let to = UnixNanos(interval.end).as_seconds() + LINK_MARGIN_SECONDS;
        ui_link(self.0, page, &[("from", &from.to_string()), ("to", &to.to_string())])
    }
}

/// What `--json` prints.
#[derive(Serialize)]
struct ImportOutput {
    #[serde(flatten)]
    totals: ImportTotals,
    /// In a JSON value, these replace those of the totals.
    first_traces: Vec<LinkedTrace>,
    files: Vec<NamedFile>,
}

#[derive(Serialize)]
struct LinkedTrace {
    #[serde(flatten)]
    preview: TracePreview,
    url: String,
}

#[derive(Serialize)]
struct NamedFile {
    #[serde(flatten)]
    report: ImportedFile,
    file: String,
}

fn print_json(
    summary: &ImportSummary,
    shift: TimeShift,
    reports: Vec<NamedFile>,
    links: &UiLinks<'_>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut totals = describe_totals(summary, shift);
    let previews = std::mem::take(&mut totals.first_traces).into_iter().zip(&summary.first_traces);
    let linked =
        previews.map(|(preview, trace)| LinkedTrace { preview, url: links.link_to_trace(trace) });
    let output = ImportOutput { totals, first_traces: linked.collect(), files: reports };
    writeln!(out, "{}", format_json(&json!(output)))
}

fn print_summary(
    summary: &ImportSummary,
    shift: TimeShift,
    links: &UiLinks<'_>,
    now: UnixNanos,
    out: &mut dyn Write,
) -> io::Result<()> {
    if summary.is_empty() {
        return Ok(());
    }
    let (spans, traces) = (pluralize(summary.spans, "span"), summary.trace_count());
    let more = if summary.has_uncounted_traces { "more than " } else { "" };
    let imported = [
        (summary.spans > 0)
            .then(|| format!("{spans} of {more}{}", pluralize(traces as u64, "trace"))),
        (summary.log_records > 0).then(|| pluralize(summary.log_records, "log record")),
    ];
    write!(out, "imported {}", Vec::from_iter(imported.into_iter().flatten()).join(" and "))?;
    if shift.0 != 0 {
        let distance = HumanDuration(Duration::from_nanos(shift.0.unsigned_abs()));
        write!(out, ", shifted {} by {distance}", if shift.0 < 0 { "back" } else { "forward" })?;
    }
    writeln!(out)?;
    for trace in &summary.first_traces {
        writeln!(out, "{}  {}", links.link_to_trace(trace), escape(&trace.name))?;
    }
    if traces > summary.first_traces.len() {
        writeln!(out, "{}  (all traces of that time)", links.link_to("search", summary.interval))?;
    }
    let end = UnixNanos(summary.interval.end);
    if summary.interval.is_known() && now.since(end) > DEFAULT_SEARCH_RANGE {
        out.flush()?;
        print_note(&format!(
            "the spans end at {}, so only searches of that time find them; --shift-to-now imports \
             spans as recent ones",
            format_rfc3339(end)
        ));
    }
    Ok(())
}

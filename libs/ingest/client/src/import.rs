//! Imports files of traces, for `clew import` and for the route `/api/import`: a thread reads a
//! file, while its spans are sent to a server.

mod response;
mod sender;

use std::io::Read;
use std::ops::ControlFlow;

use clew_api::import::{ImportTotals, ImportedFile, TracePreview};
use clew_import::{FileReport, ImportLimits, ImportSummary, SpanBatch, TimeShift, read_trace_file};
use clew_model::time::format_rfc3339;
use clew_model::{TimeInterval, UnixNanos};
use clew_runtime::TaskSpawner;
use tokio::sync::mpsc;

pub use self::response::{PushFailure, PushResponse};
pub use self::sender::{BatchSender, PushTransport, RetryLimits};

/// Batches that are read ahead.
const QUEUED_BATCHES: usize = 2;

/// Returns the time range of the spans in a file. Reads the whole file, but stops on cancellation.
pub async fn find_interval(
    tasks: &TaskSpawner,
    input: impl Read + Send + 'static,
    limits: ImportLimits,
) -> TimeInterval {
    let (reading, mut batches) = read_batches(tasks, input, limits, TimeShift::default());
    let covering = async {
        let mut interval = TimeInterval::default();
        while let Some(batch) = batches.recv().await {
            interval = interval.covering(batch.interval());
        }
        interval
    };
    tokio::join!(reading, covering).1
}

/// Imports a file. The report includes the spans that the server rejected. After a failure, the
/// rest of the file is not read.
pub async fn import_file<T: PushTransport>(
    tasks: &TaskSpawner,
    input: impl Read + Send + 'static,
    limits: ImportLimits,
    shift: TimeShift,
    sender: &mut BatchSender<T>,
) -> (FileReport, Result<(), PushFailure>) {
    let (reading, mut batches) = read_batches(tasks, input, limits, shift);
    let sending = async {
        let mut result = Ok(());
        while result.is_ok()
            && let Some(batch) = batches.recv().await
        {
            result = sender.send(batch).await;
        }
        batches.close();
        result
    };
    let (mut report, result) = tokio::join!(reading, sending);
    sender.report_rejected(&mut report);
    (report, result)
}

/// The reading stops when the receiver is closed.
fn read_batches(
    tasks: &TaskSpawner,
    mut input: impl Read + Send + 'static,
    limits: ImportLimits,
    shift: TimeShift,
) -> (impl Future<Output = FileReport>, mpsc::Receiver<SpanBatch>) {
    let (queue, batches) = mpsc::channel(QUEUED_BATCHES);
    let read = move || {
        read_trace_file(&mut input, limits, shift, &|| queue.is_closed(), &mut |batch| match queue
            .blocking_send(batch)
        {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        })
    };
    let reading = async move {
        tasks.compute(read).await.unwrap_or_else(|error| {
            let mut report = FileReport::default();
            report.skipped.add("internal", 0, error);
            report
        })
    };
    (reading, batches)
}

/// The members of a response of `/api/import` that describe the file.
pub fn describe_file(report: &FileReport) -> ImportedFile {
    ImportedFile {
        formats: report.formats.iter().map(ToString::to_string).collect(),
        skipped: report.skipped.iter().cloned().collect(),
        warnings: report.warnings.iter().cloned().collect(),
    }
}

/// The members of a response of `/api/import` that describe what was stored.
pub fn describe_totals(summary: &ImportSummary, shift: TimeShift) -> ImportTotals {
    let time = |nanos: u64| (nanos > 0).then(|| format_rfc3339(UnixNanos(nanos)));
    let first_traces = summary.first_traces.iter().map(|trace| {
        let TimeInterval { start, end } = trace.interval;
        let id = trace.id.to_string();
        TracePreview { trace_id: id, name: trace.name.clone(), start: time(start), end: time(end) }
    });
    ImportTotals {
        spans: summary.spans,
        log_records: summary.log_records,
        traces: summary.trace_count(),
        traces_exact: !summary.has_uncounted_traces,
        start: time(summary.interval.start),
        end: time(summary.interval.end),
        shift_ms: shift.0 / 1_000_000,
        first_traces: first_traces.collect(),
    }
}

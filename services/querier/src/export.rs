//! `GET /api/export`: streams the spans that match a query as a file.
//!
//! An export runs in steps, each when the client is ready for more. Every step is admitted like a
//! query of its own. So an export of any length stays within the limits of its tenant, takes turns
//! with other queries, and holds no permit while it waits for the client.

mod pending_rows;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use clew_coordinator::queries::export::{ExportCursor, ExportStep};
use clew_coordinator::request::SearchRequest;
use clew_export::{
    ExportError, ExportFormat, ExtraColumns, INCOMPLETE_MARKER, InvalidExportOption,
    ROW_GROUP_BYTES, SpanWriter, TableOptions,
};
use clew_model::{TenantId, UnixNanos};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::stream::{self, Stream, StreamExt};
use http::request::Parts;
use http::{StatusCode, Version};

use self::pending_rows::PendingRows;
use crate::http::admission::run_admitted;
use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;
use crate::http::tenant::request_tenants;
use crate::state::QuerierState;
use crate::tempo::params::{parse_search, parse_search_range};

/// Other parameters are refused, because ignoring a filter or a limit would export too much.
const PARAMETERS: [&str; 14] = [
    "q",
    "query",
    "environment",
    "namespace",
    "start",
    "end",
    "since",
    "minDuration",
    "maxDuration",
    "format",
    "whole_traces",
    "timestamp_unit",
    "bom",
    "column_type",
];

/// A row group takes at most the memory for reads divided by this.
const ROW_GROUP_MEMORY_DIVISOR: u64 = 16;

/// How long a step is retried after the response has begun, when the client can no longer do that.
const RETRY_WITHIN: Duration = Duration::from_secs(60);

/// Aborting a response discards what has not been sent, so the reason gets this head start.
const ABORT_DELAY: Duration = Duration::from_millis(500);

/// A running export.
struct ExportStream {
    api: Arc<QuerierState>,
    tenants: Vec<TenantId>,
    format: ExportFormat,
    cursor: ExportCursor,
    /// `None` once the file is complete.
    writer: Option<SpanWriter>,
    /// What is left of the latest batch.
    pending: Option<PendingRows>,
    /// The memory for the cursor, the writer and the latest chunk.
    reservations: Vec<MemoryReservation>,
}

pub(crate) async fn export(
    State(api): State<Arc<QuerierState>>,
    head: Parts,
) -> Result<Response, ApiError> {
    let tenants = request_tenants(&head.headers, &api.config).unwrap_or_default();
    let start = async { ExportStream::new(&api, &head) };
    let mut export = run_admitted(&api, "export", &tenants, start, |_| 200).await?;
    // The response begins after the first batch, so that most failures get a status.
    let first = loop {
        if let Some(chunk) = export.run_step().await? {
            break chunk;
        }
    };
    let file = format!("attachment; filename=\"spans.{}\"", export.format.extension());
    let headers = [
        ("content-type", export.format.content_type()),
        ("content-disposition", file.as_str()),
        ("cache-control", "no-store"),
        ("x-content-type-options", "nosniff"),
        // Without this header, nginx would write the export to its disk.
        ("x-accel-buffering", "no"),
    ];
    let chunks = stream::iter([Ok(first)]).chain(export.into_chunks());
    Ok((headers, Body::from_stream(chunks)).into_response())
}

fn parse_request(
    api: &QuerierState,
    tenants: &[TenantId],
    parameters: &QueryParams,
) -> Result<SearchRequest, ApiError> {
    if let Some((name, _)) = parameters.iter().find(|(name, _)| !PARAMETERS.contains(name)) {
        let known = PARAMETERS.join(", ");
        return Err(ApiError::bad_request(format!("unknown parameter {name:?}; use {known}")));
    }
    let limits = api.limits.for_tenants(tenants);
    let now = api.deps.clock.now_unix();
    let mut search = parse_search(parameters, &limits, now)?;
    if search.query.is_blank() {
        return Err(ApiError::bad_request("q is missing: use {} to export all spans"));
    }
    // Unlike in a search, the end is excluded, so that adjacent ranges have no span in common.
    if let (Some(range), Some(end)) =
        (&mut search.range, parse_search_range(parameters)?.bounds(now).end)
    {
        range.end = UnixNanos(end.0.saturating_sub(1).max(1));
    }
    api.limits.check_search(tenants, search)
}

fn parse_table_options(parameters: &QueryParams) -> Result<TableOptions, ApiError> {
    let invalid = |error: InvalidExportOption| ApiError::bad_request(error.to_string());
    let unit = parameters.get("timestamp_unit").map(str::parse).transpose().map_err(invalid)?;
    let rules = parameters.iter().filter(|(name, _)| *name == "column_type");
    let rules = rules.map(|(_, rule)| rule.parse().map_err(invalid));
    Ok(TableOptions {
        timestamp_unit: unit.unwrap_or_default(),
        has_byte_order_mark: parameters.flag("bom")?,
        column_types: rules.collect::<Result<_, _>>()?,
    })
}

impl ExportStream {
    fn new(api: &Arc<QuerierState>, head: &Parts) -> Result<ExportStream, ApiError> {
        if head.version < Version::HTTP_11 {
            let message = "an export needs HTTP/1.1 or later, because HTTP/1.0 cannot show that \
                           a response is incomplete; in nginx, set proxy_http_version 1.1";
            return Err(ApiError::bad_request(message));
        }
        let tenants = request_tenants(&head.headers, &api.config)?;
        let parameters = QueryParams::from_url(&head.uri)?;
        let search = parse_request(api, &tenants, &parameters)?;
        let format = parameters.get("format").map_or(Ok(ExportFormat::JsonLines), str::parse);
        let format =
            format.map_err(|error| ApiError::bad_request(format!("invalid format: {error}")))?;
        let whole_traces = parameters.flag("whole_traces")?;
        let cursor = api.coordinator.start_export(&tenants, &search, whole_traces)?;
        let extra =
            ExtraColumns { weight: true, matched: whole_traces, selected: cursor.selected_names() };
        let share = usize::try_from(api.deps.reads.limit() / ROW_GROUP_MEMORY_DIVISOR);
        let row_group_bytes = share.unwrap_or(usize::MAX).min(ROW_GROUP_BYTES);
        let options = parse_table_options(&parameters)?;
        let writer = Some(
            SpanWriter::new(format, extra, &options, row_group_bytes).map_err(encoding_error)?,
        );
        let api = Arc::clone(api);
        Ok(ExportStream {
            api,
            tenants,
            format,
            cursor,
            writer,
            pending: None,
            reservations: Vec::new(),
        })
    }

    /// The rest of the file. A failure ends it with the reason, and then aborts the response.
    fn into_chunks(self) -> impl Stream<Item = io::Result<Bytes>> + Send {
        let clock = self.api.deps.clock.clone();
        let chunks = stream::try_unfold(self, ExportStream::next_chunk);
        chunks.flat_map(move |chunk| match chunk {
            Ok(chunk) => stream::iter([Ok(chunk)]).boxed(),
            Err(ApiError { message, .. }) => {
                tracing::warn!(problem = %message, "an export failed after its response had begun");
                let reason = message.replace('"', "'").replace(char::is_control, " ");
                let marker = Bytes::from(format!("{INCOMPLETE_MARKER}{reason}"));
                let clock = clock.clone();
                let abort = async move {
                    clock.sleep(ABORT_DELAY).await;
                    Err(io::Error::other(reason))
                };
                stream::iter([Ok(marker)]).chain(stream::once(abort)).boxed()
            }
        })
    }

    /// The next bytes of the file, or `None` if it is complete.
    async fn next_chunk(mut self) -> Result<Option<(Bytes, ExportStream)>, ApiError> {
        let (clock, tasks) = (self.api.deps.clock.clone(), self.api.deps.tasks.clone());
        let mut failing_since = None;
        while self.writer.is_some() {
            // A body is not polled while the client is behind. In a task, a step that has begun
            // still ends, and releases its permit.
            let step = tasks.run(async move { (self.run_step().await, self) }).await;
            let result;
            (result, self) = step.map_err(|error| {
                ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
            })?;
            match result {
                Ok(Some(chunk)) if !chunk.is_empty() => return Ok(Some((chunk, self))),
                Ok(_) => failing_since = None,
                Err(error) => {
                    let now = clock.monotonic();
                    let failing = now.saturating_sub(*failing_since.get_or_insert(now));
                    // Without the writer, the step has lost spans, and cannot be repeated.
                    match error.retry_after.filter(|_| self.writer.is_some()) {
                        Some(wait) if failing.saturating_add(wait) < RETRY_WITHIN => {
                            clock.sleep(wait).await;
                        }
                        _ => return Err(error),
                    }
                }
            }
        }
        Ok(None)
    }

    /// Runs one step when it is admitted. `None` if the step only listed traces.
    async fn run_step(&mut self) -> Result<Option<Bytes>, ApiError> {
        let (api, tenants) = (Arc::clone(&self.api), self.tenants.clone());
        run_admitted(&api, "export_step", &tenants, Box::pin(self.step()), |_| 200).await
    }

    async fn step(&mut self) -> Result<Option<Bytes>, ApiError> {
        // Every step has a memory account of its own, which takes over what the last one left.
        self.reservations.clear();
        let buffered = self.writer.as_ref().map_or(0, SpanWriter::buffered_bytes) as u64;
        let mut kept = memory_budget::new_reservation();
        kept.grow(self.cursor.memory_bytes() + buffered).await.map_err(ServiceError::from)?;
        self.reservations.push(kept);
        let coordinator = &self.api.coordinator;
        if self.pending.is_none() {
            self.pending = match coordinator.advance_export(&mut self.cursor).await? {
                ExportStep::Listed => return Ok(None),
                ExportStep::Batch(batch) => Some(PendingRows::new(batch)),
                ExportStep::Finished => None,
            };
        }
        let Some(mut writer) = self.writer.take() else { return Ok(Some(Bytes::new())) };
        let Some(mut rows) = self.pending.take() else {
            let last = coordinator.compute(move || writer.finish()).await?;
            return Ok(Some(last.map_err(encoding_error)?.into()));
        };
        let encode = move || rows.write_chunk(&mut writer).map(|chunk| (chunk, rows, writer));
        let (chunk, mut rows, writer) =
            coordinator.compute(encode).await?.map_err(encoding_error)?;
        if rows.is_empty() {
            let grown = (writer.buffered_bytes() as u64).saturating_sub(buffered);
            rows.reservation.shrink(chunk.capacity() as u64 + grown);
            self.reservations.push(rows.reservation);
        } else {
            self.pending = Some(rows);
        }
        self.writer = Some(writer);
        Ok(Some(chunk.into()))
    }
}

fn encoding_error(error: ExportError) -> ApiError {
    let status = match error {
        ExportError::InvalidOption(_) => StatusCode::BAD_REQUEST,
        ExportError::TypeMismatch { .. } => StatusCode::UNPROCESSABLE_ENTITY,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    ApiError::new(status, error.to_string())
}

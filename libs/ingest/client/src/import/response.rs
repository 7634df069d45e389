//! What a server says about a batch of spans.

use std::time::Duration;

use clew_api::import::ImportResponse;
use clew_import::{ImportProblems, SpanBatch};
use clew_model::logs::FILTERED_RECORDS_HEADER;
use clew_model::otlp::Signal;
use clew_model::wire::{ProtobufField, ProtobufReader};
use reqwest::header::{CONTENT_TYPE, HeaderMap, RETRY_AFTER};
use reqwest::{RequestBuilder, StatusCode};

use crate::credentials::SentCredentials;
use crate::http::{causes, execute};

/// The longest message of a server that is passed on, in characters.
const MESSAGE_CHARS_MAX: usize = 1_000;

/// The reason for log records that the server's settings filter out on purpose.
pub(super) const LOW_SEVERITY: &str = "low_severity";

/// Why a batch was not stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushFailure {
    /// `None` if there was no response.
    pub status: Option<StatusCode>,
    pub message: String,
    pub retry_after: Option<Duration>,
}

impl PushFailure {
    pub fn without_response(message: String) -> PushFailure {
        PushFailure { status: None, message, retry_after: None }
    }

    /// Whether a smaller request may succeed.
    pub(super) fn is_too_large(&self) -> bool {
        self.status == Some(StatusCode::PAYLOAD_TOO_LARGE)
            || self.status == Some(StatusCode::BAD_REQUEST)
                && self.message.contains("too many spans")
    }
}

/// A response of OTLP or of `/api/import`.
pub struct PushResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl PushResponse {
    /// The rest of a body is ignored.
    pub const BODY_BYTES_MAX: usize = 256 << 10;

    /// The content type of requests.
    pub const PROTOBUF: &str = "application/x-protobuf";

    /// Sends an OTLP request over HTTP.
    ///
    /// # Errors
    /// There is no complete response.
    pub async fn fetch(
        request: RequestBuilder,
        body: Vec<u8>,
    ) -> Result<PushResponse, PushFailure> {
        const TIMEOUT: Duration = Duration::from_secs(120);
        let failed = |error: reqwest::Error| PushFailure::without_response(causes(&error));
        let request = request.header(CONTENT_TYPE, Self::PROTOBUF).timeout(TIMEOUT).body(body);
        let mut credentials = SentCredentials::default();
        let mut response = execute(request, &mut credentials).await.map_err(failed)?;
        let mut body = Vec::new();
        while body.len() < Self::BODY_BYTES_MAX
            && let Some(chunk) = response.chunk().await.map_err(failed)?
        {
            body.extend_from_slice(&chunk);
        }
        if !response.status().is_success() {
            credentials.mask(&mut body);
        }
        Ok(PushResponse { status: response.status(), headers: response.headers().clone(), body })
    }

    /// What was rejected of the batch, if the request was a success.
    pub(super) fn parse(&self, batch: &SpanBatch) -> Result<ImportProblems, PushFailure> {
        let header = |name| self.headers.get(name).and_then(|value| value.to_str().ok());
        let is_protobuf = header(CONTENT_TYPE).is_some_and(|name| name.contains("protobuf"));
        let failure = |message: &str| PushFailure {
            status: Some(self.status),
            message: message.trim().chars().take(MESSAGE_CHARS_MAX).collect(),
            retry_after: header(RETRY_AFTER).and_then(|s| s.parse().ok()).map(Duration::from_secs),
        };
        match (self.status.is_success(), is_protobuf) {
            (true, true) => {
                let mut rejected = parse_partial_success(&self.body);
                let filtered = self.headers.get(FILTERED_RECORDS_HEADER);
                // Records without a trace ID are not sent.
                if let Some(records) = filtered.and_then(|count| count.to_str().ok()?.parse().ok())
                {
                    add_filtered_records(&mut rejected, records);
                }
                Ok(rejected)
            }
            // The login page of a proxy also has the status 200.
            (true, false) => parse_import_response(&self.body, batch)
                .ok_or_else(|| failure("the response is not that of a server that stores spans")),
            (false, true) => Err(failure(read_text(&self.body, 2))),
            (false, false) => Err(failure(&String::from_utf8_lossy(&self.body))),
        }
    }
}

fn parse_partial_success(response: &[u8]) -> ImportProblems {
    let partial = find_field(response, 1).and_then(|field| field.bytes().ok()).unwrap_or_default();
    let mut rejected = ImportProblems::default();
    if let Some(spans @ 1..) = find_field(partial, 1).and_then(|field| field.varint().ok()) {
        rejected.add("rejected", spans, format_args!("the server says: {}", read_text(partial, 2)));
    }
    rejected
}

fn parse_import_response(body: &[u8], batch: &SpanBatch) -> Option<ImportProblems> {
    let ImportResponse { totals, file } = serde_json::from_slice(body).ok()?;
    if batch.signal() == Signal::Traces {
        return Some(file.skipped.into());
    }
    let mut rejected = ImportProblems::default();
    if let Some(filtered) = file.warnings.iter().find(|warning| warning.reason == LOW_SEVERITY) {
        add_filtered_records(&mut rejected, filtered.count);
    }
    let explained = totals.log_records.saturating_add(rejected.count_spans());
    if let lost @ 1.. = (batch.span_count() as u64).saturating_sub(explained) {
        let problem = file.skipped.first().or(file.warnings.first());
        let cause = problem
            .map(|problem| problem.message.trim_start_matches(ImportProblems::LOST_LOG_RECORD));
        rejected.add("rejected", lost, cause.unwrap_or("the server does not import logs"));
    }
    Some(rejected)
}

fn add_filtered_records(rejected: &mut ImportProblems, records: u64) {
    let message = "the server says: the severity is below distributor.logs.severity_min";
    rejected.add(LOW_SEVERITY, records, message);
}

fn find_field(message: &[u8], number: u32) -> Option<ProtobufField<'_>> {
    ProtobufReader::new(message).map_while(Result::ok).find(|field| field.number == number)
}

fn read_text(message: &[u8], number: u32) -> &str {
    find_field(message, number).and_then(|field| field.text().ok()).unwrap_or_default()
}

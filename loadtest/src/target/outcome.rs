//! Classifies responses to OTLP exports: acknowledged, retryable, or failed permanently.

use std::time::Duration;

use clew_model::wire::{ProtobufReader, WireError};
use tonic::Code;

/// The longest retry delay that is honoured.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The result of one export attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExportOutcome {
    /// Every span was accepted.
    Acked,
    /// A partial success: the server rejected some spans.
    Rejected {
        /// The number of rejected spans.
        spans: u64,
        reason: String,
    },
    /// A retryable refusal.
    Retry {
        /// The retry delay that the server requested.
        after: Option<Duration>,
        reason: String,
    },
    /// No response arrived in time. Retryable.
    Unanswered { reason: String },
    /// A permanent refusal.
    Refused { reason: String },
}

impl ExportOutcome {
    /// Reads an `ExportTraceServiceResponse`.
    pub(super) fn from_response(body: &[u8]) -> ExportOutcome {
        match partial_success(body) {
            Ok((0, _)) => ExportOutcome::Acked,
            Ok((spans, reason)) => {
                ExportOutcome::Rejected { spans, reason: format!("rejected: {reason}") }
            }
            Err(error) => {
                ExportOutcome::Refused { reason: format!("cannot read the response: {error}") }
            }
        }
    }

    /// Reads a failed gRPC call by the rules of the OTLP specification.
    pub(super) fn from_status(status: &tonic::Status) -> ExportOutcome {
        let reason = format!("{:?}: {}", status.code(), status.message());
        let after = retry_delay(status.details());
        let is_retryable = match status.code() {
            Code::Cancelled
            | Code::DeadlineExceeded
            | Code::Aborted
            | Code::OutOfRange
            | Code::Unavailable
            | Code::DataLoss => true,
            // This code is only retryable if it comes with `RetryInfo`.
            Code::ResourceExhausted => after.is_some(),
            _ => false,
        };
        // Only transport errors have a source; a status from the server has none.
        if std::error::Error::source(status).is_some() {
            return ExportOutcome::Unanswered { reason };
        }
        if is_retryable {
            ExportOutcome::Retry { after, reason }
        } else {
            ExportOutcome::Refused { reason }
        }
    }

    /// Reads an HTTP response by the rules of the OTLP specification.
    pub(super) fn from_http(code: u16, retry_after: Option<&str>, body: &[u8]) -> ExportOutcome {
        match code {
            200..=299 => ExportOutcome::from_response(body),
            429 | 502 | 503 | 504 => {
                let seconds = retry_after.and_then(|text| text.trim().parse().ok());
                let after = seconds.map(|seconds| Duration::from_secs(seconds).min(PAUSE_MAX));
                ExportOutcome::Retry { after, reason: format!("HTTP {code}") }
            }
            _ => ExportOutcome::Refused { reason: format!("HTTP {code}: {}", printable(body)) },
        }
    }
}

/// The printable part of a body, truncated to one line. Error bodies are a `google.rpc.Status`.
fn printable(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    text.chars().filter(|c| !c.is_control()).take(200).collect()
}

/// Rejected spans and message of an `ExportTraceServiceResponse`.
fn partial_success(body: &[u8]) -> Result<(u64, String), WireError> {
    let (mut spans, mut message) = (0, String::new());
    let mut reader = ProtobufReader::new(body);
    while let Some(field) = reader.next_field()? {
        if field.number != 1 {
            continue;
        }
        let mut partial = ProtobufReader::new(field.bytes()?);
        while let Some(field) = partial.next_field()? {
            match field.number {
                1 => spans = field.varint()?,
                2 => message = field.text()?.to_owned(),
                _ => {}
            }
        }
    }
    Ok((spans, message))
}

/// The delay of the `RetryInfo` among the details of a `google.rpc.Status`, if there is one.
fn retry_delay(details: &[u8]) -> Option<Duration> {
    let status = ProtobufReader::new(details).map_while(Result::ok);
    for detail in status.filter(|field| field.number == 3) {
        let (mut url, mut value): (&str, &[u8]) = ("", &[]);
        for field in ProtobufReader::new(detail.bytes().ok()?).map_while(Result::ok) {
            match field.number {
                1 => url = field.text().ok()?,
                2 => value = field.bytes().ok()?,
                _ => {}
            }
        }
        if !url.ends_with("google.rpc.RetryInfo") {
            continue;
        }
        let (mut seconds, mut nanos) = (0, 0);
        let delay =
            ProtobufReader::new(value).map_while(Result::ok).find(|field| field.number == 1);
        if let Some(delay) = delay {
            for field in ProtobufReader::new(delay.bytes().ok()?).map_while(Result::ok) {
                match field.number {
                    1 => seconds = field.varint().ok()?,
                    2 => nanos = field.varint().ok()?,
                    _ => {}
                }
            }
        }
        let nanos = u32::try_from(nanos).unwrap_or(0).min(999_999_999);
        return Some(Duration::new(seconds.min(PAUSE_MAX.as_secs()), nanos));
    }
    None
}

#[cfg(test)]
mod tests {
    use clew_model::wire;

    use super::*;

    fn retry_info(seconds: u64, nanos: u64) -> Vec<u8> {
        let (mut delay, mut info, mut any, mut status) = <(Vec<u8>, _, _, _)>::default();
        wire::put_varint_field(&mut delay, 1, seconds);
        wire::put_varint_field(&mut delay, 2, nanos);
        wire::put_bytes_field(&mut info, 1, &delay);
        wire::put_bytes_field(&mut any, 1, b"type.googleapis.com/google.rpc.RetryInfo");
        wire::put_bytes_field(&mut any, 2, &info);
        wire::put_varint_field(&mut status, 1, 8);
        wire::put_bytes_field(&mut status, 3, &any);
        status
    }

    #[test]
    fn exhausted_is_repeated_only_with_retry_info() {
        let bare = tonic::Status::resource_exhausted("slow down");
        assert!(matches!(ExportOutcome::from_status(&bare), ExportOutcome::Refused { .. }));
        let details = retry_info(5, 500_000_000).into();
        let with_delay = tonic::Status::with_details(Code::ResourceExhausted, "slow down", details);
        let ExportOutcome::Retry { after, .. } = ExportOutcome::from_status(&with_delay) else {
            panic!("refused")
        };
        assert_eq!(after, Some(Duration::from_millis(5500)));
    }

    #[test]
    fn pauses_are_bounded_and_damaged_details_ignored() {
        assert_eq!(retry_delay(&retry_info(1 << 40, 0)), Some(PAUSE_MAX));
        assert_eq!(retry_delay(&[0x1a, 0x7f, 1]), None);
        assert_eq!(retry_delay(b""), None);
    }

    #[test]
    fn codes_follow_the_specification() {
        let retried = |code| {
            let status = tonic::Status::new(code, "");
            matches!(ExportOutcome::from_status(&status), ExportOutcome::Retry { .. })
        };
        assert!(retried(Code::Unavailable) && retried(Code::DeadlineExceeded));
        assert!(!retried(Code::InvalidArgument) && !retried(Code::Unimplemented));
        assert!(matches!(
            ExportOutcome::from_http(400, None, b"no"),
            ExportOutcome::Refused { .. }
        ));
        assert_eq!(
            ExportOutcome::from_http(429, Some("7"), b""),
            ExportOutcome::Retry {
                after: Some(Duration::from_secs(7)),
                reason: "HTTP 429".to_owned()
            }
        );
    }

    #[test]
    fn partial_success_is_not_an_ack() {
        let (mut partial, mut response) = (Vec::new(), Vec::new());
        wire::put_varint_field(&mut partial, 1, 3);
        wire::put_bytes_field(&mut partial, 2, b"bad ids");
        wire::put_bytes_field(&mut response, 1, &partial);
        let expected = ExportOutcome::Rejected { spans: 3, reason: "rejected: bad ids".to_owned() };
        assert_eq!(ExportOutcome::from_http(200, None, &response), expected);
        assert_eq!(ExportOutcome::from_response(b""), ExportOutcome::Acked);
        assert!(matches!(ExportOutcome::from_response(&[0x0a]), ExportOutcome::Refused { .. }));
    }
}

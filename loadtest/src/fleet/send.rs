//! Sends a fleet to a server.

use std::time::Duration;

use bytes::Bytes;
use clew_runtime::{Clock, Deps};
use futures::{StreamExt, TryStreamExt};

use super::encode::encode_round;
use super::spec::FleetSpec;
use super::status::flush;
use crate::error::LoadtestError;
use crate::target::{ExportOutcome, OtlpExporter, TempoClient};

const IN_FLIGHT: usize = 4;
const RETRY_PAUSE: Duration = Duration::from_millis(250);
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// Sends all rounds, and returns the number of spans. With `flush_client`, every other round has a
/// flush between the two parts of its split traces, so that they end up in different blocks.
///
/// # Errors
/// [`LoadtestError::Server`] unless every span is acknowledged, because totals could then not be
/// compared exactly.
pub async fn send(
    spec: &FleetSpec,
    otlp: &OtlpExporter,
    flush_client: Option<&TempoClient>,
    deps: &Deps,
    mut progress: impl FnMut(&str),
) -> Result<u64, LoadtestError> {
    let (spec, mut spans) = (*spec, 0);
    for round in 0..spec.rounds {
        progress(&format!("sending round {} of {}", round + 1, spec.rounds));
        let encoded = deps.tasks.compute(move || encode_round(&spec, round)).await?;
        export_all(otlp, encoded.early, &deps.clock).await?;
        if let Some(client) = flush_client.filter(|_| round.is_multiple_of(2)) {
            flush(client, &deps.clock).await?;
        }
        export_all(otlp, encoded.late, &deps.clock).await?;
        spans += encoded.spans;
    }
    Ok(spans)
}

async fn export_all(
    otlp: &OtlpExporter,
    requests: Vec<Bytes>,
    clock: &Clock,
) -> Result<(), LoadtestError> {
    let exports = futures::stream::iter(requests).map(|request| export(otlp, request, clock));
    exports.buffer_unordered(IN_FLIGHT).try_collect().await
}

/// Retries a request until it is acknowledged.
async fn export(otlp: &OtlpExporter, request: Bytes, clock: &Clock) -> Result<(), LoadtestError> {
    let deadline = clock.monotonic() + RETRY_TIMEOUT;
    let body = otlp.prepare(request.into());
    let reason = loop {
        let (pause, reason) = match otlp.send(0, 0, body.clone()).await {
            ExportOutcome::Acked => return Ok(()),
            ExportOutcome::Retry { after, reason } => (after, reason),
            ExportOutcome::Unanswered { reason } => (None, reason),
            ExportOutcome::Rejected { reason, .. } | ExportOutcome::Refused { reason } => {
                break reason;
            }
        };
        if clock.monotonic() >= deadline {
            break reason;
        }
        clock.sleep(pause.unwrap_or(RETRY_PAUSE)).await;
    };
    Err(LoadtestError::Server(format!("a request was not acknowledged: {reason}")))
}

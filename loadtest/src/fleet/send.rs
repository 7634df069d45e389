//! Sends a fleet to a server.

use std::time::Duration;

use bytes::Bytes;
use clew_runtime::Deps;
use futures::{StreamExt, TryStreamExt};

use super::encode::encode_round;
use super::spec::FleetSpec;
use super::status::flush;
use crate::error::LoadtestError;
use crate::target::{ExportOutcome, OtlpExporter, RetryingExporter, TempoClient};

const IN_FLIGHT: usize = 4;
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
    let exporter =
        RetryingExporter { otlp, clock: &deps.clock, rng: &deps.rng, retry_for: RETRY_TIMEOUT };
    for round in 0..spec.rounds {
        progress(&format!("sending round {} of {}", round + 1, spec.rounds));
        let encoded = deps.tasks.compute(move || encode_round(&spec, round)).await?;
        export_all(&exporter, encoded.early).await?;
        if let Some(client) = flush_client.filter(|_| round.is_multiple_of(2)) {
            flush(client, &deps.clock).await?;
        }
        export_all(&exporter, encoded.late).await?;
        spans += encoded.spans;
    }
    Ok(spans)
}

async fn export_all(
    exporter: &RetryingExporter<'_>,
    requests: Vec<Bytes>,
) -> Result<(), LoadtestError> {
    let exports = futures::stream::iter(requests).map(|request| export(exporter, request));
    exports.buffer_unordered(IN_FLIGHT).try_collect().await
}

async fn export(exporter: &RetryingExporter<'_>, request: Bytes) -> Result<(), LoadtestError> {
    let body = exporter.otlp.prepare(request.into());
    match exporter.deliver(0, 0, &body, |_| {}).await.0 {
        ExportOutcome::Acked => Ok(()),
        ExportOutcome::Retry { reason, .. }
        | ExportOutcome::Unanswered { reason }
        | ExportOutcome::Rejected { reason, .. }
        | ExportOutcome::Refused { reason } => {
            Err(LoadtestError::Server(format!("a request was not acknowledged: {reason}")))
        }
    }
}

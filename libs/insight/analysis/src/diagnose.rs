//! Reads what a diagnosis needs, in three rounds: the totals of all services, the details of the
//! suspects, and a sample of traces for each cause. The reads of a round run concurrently.

mod bad_counts;
mod bad_requests;
mod coarse;
mod earlier_day;
mod evidence;
mod queues;
mod rollups;
mod sample;
mod watch;

use std::time::Duration;

use clew_coordinator::{MissingSources, PartialResult};
pub use clew_diagnose::DiagnosisQuery;
use clew_diagnose::{Diagnosis, DiagnosisInput, diagnose, find_suspects, note_shared_hosts};
use clew_rollup::{ServiceSet, to_minute};
use clew_runtime::{ServiceError, memory_budget};
use futures::FutureExt;

pub use self::bad_requests::{BadRequestSample, are_unrelated};
use self::evidence::EvidenceSampleSize;
use self::queues::QueueSample;
use self::rollups::{RollupParts, RollupReader};
pub use self::watch::{read_history, read_sums, sample_lags};
use crate::changes::releases_near;
use crate::expiry::StoredRange;
use crate::reader::TenantReader;
use crate::services::suggest;

/// Why samples are missing. On an overloaded cluster, a cause without them is better than a timeout.
const OUT_OF_TIME: &str = "reading it took too long";

/// The memory of a cause with its series, generously.
const CAUSE_BYTES: usize = 16 << 10;

#[derive(Debug, Clone, PartialEq)]
pub struct DiagnoseRequest {
    pub query: DiagnosisQuery,
    /// If set, only requests with spans that match this TraceQL filter count.
    pub filter: Option<String>,
}

/// The result of the first two rounds, which have read no traces for the causes.
pub struct PreliminaryDiagnosis {
    diagnosis: Diagnosis,
    query: DiagnosisQuery,
    queues: QueueSample,
}

impl PreliminaryDiagnosis {
    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        (1 + self.diagnosis.causes.len()) * CAUSE_BYTES + self.queues.bytes()
    }
}

/// A whole diagnosis, which never turns to an earlier day for its baseline.
pub async fn run_diagnosis(
    reader: TenantReader<'_>,
    request: &DiagnoseRequest,
) -> Result<PartialResult<Diagnosis>, ServiceError> {
    let began = reader.monotonic();
    let PartialResult { value, missing } = diagnose_window(reader, request).boxed().await?;
    finish_diagnosis(reader, &value, missing, began, false).boxed().await
}

/// The first two rounds. If they find nothing, the window is also compared with earlier days.
pub async fn begin_diagnosis(
    reader: TenantReader<'_>,
    request: &DiagnoseRequest,
) -> Result<PartialResult<PreliminaryDiagnosis>, ServiceError> {
    let mut first = diagnose_window(reader, request).boxed().await?;
    if request.filter.is_none()
        && !first.missing.is_temporary()
        && let Some(second) = earlier_day::diagnose_drift(reader, &first.value).boxed().await
    {
        first.value = second;
    }
    Ok(first)
}

async fn diagnose_window(
    reader: TenantReader<'_>,
    DiagnoseRequest { query, filter }: &DiagnoseRequest,
) -> Result<PartialResult<PreliminaryDiagnosis>, ServiceError> {
    let StoredRange { minutes: window, mut missing, .. } =
        reader.stored_range(&query.window).await?;
    let query = DiagnosisQuery { window, ..query.clone() };
    let (diagnosis, queues) = match filter {
        None => find_causes(reader, &query, &mut missing).boxed().await?,
        Some(filter) => {
            let input = sample::read_sample(reader, &query, filter, &mut missing).boxed().await?;
            let query = query.clone();
            (
                reader.compute(move || diagnose(&input, &query, &ServiceSet::All)).await?,
                QueueSample::default(),
            )
        }
    };
    Ok(PartialResult { value: PreliminaryDiagnosis { diagnosis, query, queues }, missing })
}

/// The third round. `began` is when the request did, on the monotonic clock. If it `is_quick`, a window
/// with many spans gets small samples.
pub async fn finish_diagnosis(
    reader: TenantReader<'_>,
    PreliminaryDiagnosis { diagnosis, query, queues }: &PreliminaryDiagnosis,
    mut missing: MissingSources,
    began: Duration,
    is_quick: bool,
) -> Result<PartialResult<Diagnosis>, ServiceError> {
    let (mut diagnosis, deadline) = (diagnosis.clone(), began + reader.timeout() * 5 / 6);
    let size = match is_quick && reader.has_many_spans(&query.window).await? {
        true => EvidenceSampleSize::QUICK,
        false => EvidenceSampleSize::FULL,
    };
    let (explained, releases) = futures::join!(
        evidence::explain_all(reader, &diagnosis.causes, queues, size, deadline).boxed(),
        releases_near(reader, &diagnosis.causes, query.window.end, &mut missing).boxed(),
    );
    missing.merge(explained.missing);
    diagnosis.causes = explained.value;
    note_shared_hosts(&mut diagnosis.causes);
    let mut releases = releases?;
    // Compared with an earlier day, a cause seems to begin with the window, whenever it really did.
    if diagnosis.overview.compared_days_ago.is_some() {
        releases.clear();
    }
    for cause in &mut diagnosis.causes {
        cause.release = releases.iter().find(|release| cause.began_with(release)).cloned();
    }
    if diagnosis.causes.is_empty()
        && diagnosis.changed.requests == 0
        && diagnosis.overview.silence.is_none()
    {
        let suggestion =
            suggest(reader, query.window.clone(), query.service.as_deref(), &query.scope);
        diagnosis.overview.suggestion = Box::pin(suggestion).await?;
    }
    Ok(PartialResult { value: diagnosis, missing })
}

/// The first two rounds. The rollups are released before any evidence is read.
async fn find_causes(
    reader: TenantReader<'_>,
    query: &DiagnosisQuery,
    missing: &mut MissingSources,
) -> Result<(Diagnosis, QueueSample), ServiceError> {
    let deadline = reader.monotonic() + reader.timeout() * 3 / 5;
    let rollups = RollupReader::new(reader, query).await?;
    let mut totals = rollups.read_totals().boxed().await?;
    let input = DiagnosisInput {
        totals: std::mem::take(&mut totals.parts),
        peers: std::mem::take(&mut totals.peers),
        now: Some(to_minute(reader.now().0)),
        is_coarse: totals.is_coarse,
        ..DiagnosisInput::default()
    };
    let owned = query.clone();
    let (suspects, mut input) =
        reader.compute(move || (find_suspects(&input, &owned), input)).await?;
    totals.parts = std::mem::take(&mut input.totals);
    match rollups.divide_steps(&mut totals, &suspects.vague).boxed().await {
        // The changes then begin and end with whole steps.
        Err(error) if memory_budget::is_too_large(&error) => {}
        divided => divided?,
    }
    let RollupParts { parts, mut reservations, missing: unread, .. } =
        rollups.shrink_totals(totals, &suspects).await?;
    missing.merge(unread);
    let segments = Vec::from_iter(
        parts.iter().filter(|of| !of.rollup.is_empty()).map(|of| of.segment.clone()),
    );
    let start = parts.iter().map(|of| of.segment.minutes.start).min().unwrap_or(query.window.start);
    input.totals = parts;
    let queues = QueueSample::read(reader, query, suspects.queues.clone(), missing).boxed();
    let (details, history, failures, queues) = futures::try_join!(
        rollups.read_details(&segments, &suspects).boxed(),
        rollups.read_history(start, &suspects.lasting).boxed(),
        rollups.read_failures(&segments, &suspects).boxed(),
        reader.until(deadline, queues).map(Option::transpose),
    )?;
    let queues = queues.unwrap_or_else(|| {
        missing.add("evidence", "the lag of linked messages".to_owned(), OUT_OF_TIME);
        QueueSample::default()
    });
    for (read, parts) in [
        (details, &mut input.details),
        (history, &mut input.history),
        (failures, &mut input.failures),
    ] {
        *parts = read.parts;
        reservations.extend(read.reservations);
        missing.merge(read.missing);
    }
    input.lags.clone_from(&queues.lags);
    let query = query.clone();
    Ok((reader.compute(move || diagnose(&input, &query, &suspects.services)).await?, queues))
}

//! The reads of a watcher, which runs detection every minute on sums that it keeps.

use std::ops::Range;

use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::{DiagnosisQuery, LagHistory, QueueEdge, SegmentRollup, TimeSegment};
use clew_rollup::{Minute, Rollup, RollupSelection, ServiceScope, ServiceSet};
use clew_runtime::ServiceError;
use futures::FutureExt;

use super::queues::{QueueSample, find_late_edges};
use super::rollups::{FAMILIES, select};
use crate::reader::TenantReader;

/// The totals of each minute or, with `names`, its details. Unlike those of a diagnosis, they have
/// the lags of messages, which would otherwise be read again with each new minute.
pub async fn read_sums(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
    services: &ServiceSet,
    names: bool,
) -> Result<PartialResult<Rollup>, ServiceError> {
    let selection = RollupSelection { minutes, names, ..select(&FAMILIES, services.clone()) };
    let PartialResult { value, missing } =
        reader.rollups(&selection.in_scope(&ServiceScope::ALL)).await?;
    let mut rollup = value.rollup;
    let reduce = move || {
        rollup.remove_call_histograms();
        rollup
    };
    Ok(PartialResult { value: reader.compute(reduce).await?, missing })
}

/// Sums of earlier hours or days. Where spans have expired, the steps are whole hours.
pub async fn read_history(
    reader: TenantReader<'_>,
    selection: RollupSelection,
) -> Result<PartialResult<SegmentRollup>, ServiceError> {
    let stored = reader.stored_range(&selection.minutes).await?;
    let step = selection.step.max(stored.resolution());
    let segment = TimeSegment { step, minutes: stored.minutes };
    let selection = RollupSelection { minutes: segment.minutes.clone(), step, ..selection };
    let PartialResult { value, missing } = reader.rollups(&selection).await?;
    Ok(PartialResult { value: SegmentRollup { segment, rollup: value.rollup }, missing })
}

/// Samples the lags of those linked queues that have a late message in the `recent` minutes.
pub async fn sample_lags(
    reader: TenantReader<'_>,
    query: &DiagnosisQuery,
    queues: &[QueueEdge],
    recent: Range<Minute>,
) -> Result<PartialResult<Vec<(QueueEdge, LagHistory)>>, ServiceError> {
    let mut missing = MissingSources::default();
    let late = find_late_edges(reader, queues, &recent, &mut missing).boxed().await?;
    let value = QueueSample::read(reader, query, late, &mut missing).boxed().await?.lags;
    Ok(PartialResult { value, missing })
}

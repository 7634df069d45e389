//! The reads of a watcher, which runs detection every minute on sums that it keeps.

use std::ops::Range;

use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::{
    DiagnosisQuery, LagHistory, QueueEdge, TimeSegment, VisitsByMinute, count_visits,
};
use clew_rollup::{
    FamilySet, Minute, Rollup, RollupSelection, SeriesFamily, ServiceScope, ServiceSet,
};
use clew_runtime::ServiceError;
use futures::FutureExt;

use super::queues::{QueueSample, find_late_edges};
use super::rollups::{FAMILIES, select};
use crate::not_found::subtract_from_sums;
use crate::reader::TenantReader;

/// The totals of each minute or, with `names`, its details. Unlike those of a diagnosis, they have
/// the lags of messages, which would otherwise be read again with each new minute. Ordinary 404s
/// are no failures in them.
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
    let value = subtract_from_sums(reader, reader.compute(reduce).await?).boxed().await?;
    Ok(PartialResult { value, missing })
}

/// The visits in an environment. Those of a step, or of an hour whose spans have expired, are spread
/// evenly over its minutes.
pub async fn read_visits(
    reader: TenantReader<'_>,
    environment: &str,
    minutes: Range<Minute>,
    step: u32,
) -> Result<PartialResult<VisitsByMinute>, ServiceError> {
    let stored = reader.stored_range(&minutes).await?;
    let segment = TimeSegment { step: step.max(stored.resolution()), minutes: stored.minutes };
    let selection = RollupSelection {
        minutes: segment.minutes.clone(),
        step: segment.step,
        names: false,
        histograms: FamilySet::NONE,
        ..select(&[SeriesFamily::OwnTimes], ServiceSet::All)
    };
    let scope = ServiceScope { environment: Some(environment.into()), namespace: None };
    let PartialResult { value, missing } = reader.rollups(&selection.in_scope(&scope)).await?;
    let mut counts = reader.compute(move || count_visits(&value.rollup)).await?;
    let spread = |(minute, count): (Minute, f64)| {
        let step = segment.step_at(minute);
        step.clone().map(move |minute| (minute, count / step.len() as f64))
    };
    let value = counts.remove(environment).into_iter().flatten().flat_map(spread).collect();
    Ok(PartialResult { value, missing })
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

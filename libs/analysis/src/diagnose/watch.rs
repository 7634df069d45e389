//! The reads of a watcher, which runs detection every minute on sums that it keeps.

use std::collections::BTreeSet;
use std::ops::Range;

use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::{DiagnosisInput, DiagnosisQuery, QueueEdge};
use clew_rollup::{Minute, Rollup, RollupSelection, ServiceScope, ServiceSet};
use clew_runtime::ServiceError;
use futures::FutureExt;

use super::queues::{QueueSample, find_late_edges};
use super::rollups::{RollupReader, select_totals};
use crate::reader::TenantReader;

/// The totals of each minute or, with `names`, its details.
pub async fn read_sums(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
    services: &ServiceSet,
    names: bool,
) -> Result<PartialResult<Rollup>, ServiceError> {
    let selection =
        RollupSelection { minutes, services: services.clone(), names, ..select_totals() }
            .in_scope(&ServiceScope::ALL);
    let PartialResult { value, missing } = reader.rollups(&selection).await?;
    Ok(PartialResult { value: value.rollup, missing })
}

/// Adds the lags of some queues. Of the linked ones, only those get a closer look that have a late
/// message in the `recent` minutes.
pub async fn add_lags(
    reader: TenantReader<'_>,
    input: &mut DiagnosisInput,
    query: &DiagnosisQuery,
    queues: Vec<QueueEdge>,
    recent: Range<Minute>,
) -> Result<MissingSources, ServiceError> {
    let (linked, nested): (Vec<_>, Vec<_>) = queues.into_iter().partition(|edge| edge.is_linked);
    let producers =
        Vec::from_iter(BTreeSet::from_iter(nested.into_iter().map(|of| of.source.name)));
    let segments = Vec::from_iter(input.totals.iter().map(|part| part.segment.clone()));
    let rollups = RollupReader::new(reader, query).boxed().await?;
    let calls = rollups.read_calls(&segments, producers).boxed().await?;
    let mut missing = calls.missing;
    let late = find_late_edges(reader, &linked, &recent, &mut missing).boxed().await?;
    input.lags = QueueSample::read(reader, query, late, &mut missing).boxed().await?.lags;
    input.details = calls.parts;
    Ok(missing)
}

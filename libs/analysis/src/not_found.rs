//! Reads which failures in sums are [ordinary 404s](clew_diagnose::not_found).

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_diagnose::not_found::{ClientFailures, NotFoundCounts, OrdinaryNotFound};
use clew_diagnose::{DiagnosisInput, SegmentRollup, TimeSegment};
use clew_rollup::SeriesFamily::{Calls, Gaps};
use clew_rollup::{FamilySet, Minute, Rollup, RollupSelection, ServiceIdentity, ServiceSet};
use clew_runtime::ServiceError;
use clew_traceql::conditions::all_of;

use crate::TenantReader;
use crate::services::in_any_service;
use crate::span_counts::{FAILED_CALLS, ServiceCountQuery, not_found_among};

/// If this share of a client's 404s is ordinary, so are their error groups.
const ORDINARY_GROUP_SHARE_MIN: f64 = 0.9;

/// Maximum number of steps in which error groups are judged.
const STEPS_MAX: u32 = 150;

/// The ordinary 404s of sums in steps of `step` minutes, and all that clients have received. Spans
/// that cannot be read stay failures.
async fn explain(
    reader: TenantReader<'_>,
    failures: ClientFailures,
    step: u32,
) -> (OrdinaryNotFound, NotFoundCounts) {
    let Some(steps) = failures.steps() else { return Default::default() };
    let among = |spans: &str, services: BTreeSet<&ServiceIdentity>| {
        let listed = in_any_service(services.into_iter().map(|service| &*service.name));
        all_of([not_found_among(spans)].into_iter().chain(listed))
    };
    let (calls, requests) =
        (among(FAILED_CALLS, failures.clients()), among("kind = server", failures.servers()));
    let count = async |condition: &str| {
        let query = ServiceCountQuery {
            condition,
            minutes: steps.start * step..steps.end * step,
            step: Some(step),
            by: None,
            as_stored: true,
            may_estimate: true,
        };
        let mut counts = NotFoundCounts::new();
        for ((service, _), values) in query.run(reader, reader.limits()).await.unwrap_or_default() {
            let found = steps.clone().zip(values).filter(|(_, count)| *count > 0.0);
            counts.extend(found.map(|(at, count)| ((service.clone(), at), count)));
        }
        counts
    };
    let received = count(&calls).await;
    if received.is_empty() {
        return Default::default();
    }
    (failures.explain(received.clone(), &count(&requests).await), received)
}

/// Sums in steps of `step` minutes, in which ordinary 404s are successes.
pub(crate) async fn subtract_from_sums(
    reader: TenantReader<'_>,
    sums: Rollup,
    step: u32,
) -> Result<Rollup, ServiceError> {
    let (failures, mut sums) =
        reader.compute(move || (ClientFailures::new(&sums, step), sums)).await?;
    let (ordinary, _) = explain(reader, failures, step).await;
    let subtract = move || {
        ordinary.subtract_from(&mut sums);
        sums
    };
    reader.compute(subtract).await
}

/// Makes successes of the ordinary 404s that some clients got, as far as they are known by `deadline`.
pub(crate) async fn subtract_from_input(
    reader: TenantReader<'_>,
    input: DiagnosisInput,
    clients: ServiceSet,
    deadline: Duration,
) -> Result<DiagnosisInput, ServiceError> {
    let find = move || {
        let failures = input.totals.iter().map(|SegmentRollup { segment, rollup }| {
            (segment.clone(), ClientFailures::new(rollup, segment.step).of_clients(&clients))
        });
        (Vec::from_iter(failures), input)
    };
    let (failures, mut input) = reader.compute(find).await?;
    let read = async {
        let mut found = Vec::new();
        for (segment, failures) in failures {
            let (ordinary, _) = explain(reader, failures, segment.step).await;
            found.push((segment, ordinary));
        }
        found
    };
    let found = reader.until(deadline, Box::pin(read)).await.unwrap_or_default();
    let subtract = move || {
        for part in input.totals.iter_mut().chain(&mut input.details) {
            let own = found.iter().filter(|(segment, _)| *segment == part.segment);
            own.for_each(|(_, ordinary)| ordinary.subtract_from(&mut part.rollup));
        }
        input
    };
    reader.compute(subtract).await
}

/// Those of the `clients` whose 404s are ordinary. `resolution` is that of the stored sums.
pub(crate) async fn clients_with_ordinary_404s(
    reader: TenantReader<'_>,
    mut clients: Vec<ServiceIdentity>,
    minutes: Range<Minute>,
    resolution: u32,
) -> Result<Vec<ServiceIdentity>, ServiceError> {
    let step = TimeSegment::covering(minutes.clone(), STEPS_MAX).step.max(resolution);
    let selection = RollupSelection {
        minutes,
        step,
        families: FamilySet::from_slice(&[Gaps, Calls]),
        histograms: FamilySet::NONE,
        names: false,
        services: ServiceSet::Named(clients.iter().map(|of| Arc::clone(&of.name)).collect()),
        ..RollupSelection::ALL
    };
    let sums = reader.rollups(&selection).await?.value;
    let failures = reader.compute(move || ClientFailures::new(&sums.rollup, step)).await?;
    let (ordinary, received) = explain(reader, failures, step).await;
    clients.retain(|client| {
        let own = received.range((client.clone(), 0)..=(client.clone(), u32::MAX));
        let all: f64 = own.map(|(_, count)| count).sum();
        all > 0.0 && ordinary.count(client) >= ORDINARY_GROUP_SHARE_MIN * all
    });
    Ok(clients)
}

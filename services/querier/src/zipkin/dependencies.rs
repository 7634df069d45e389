//! The links between services: the edges of the service map, corrected for the traces in which
//! Zipkin sees other calls ([`recount_calls`]). Only those traces are read.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

use clew_coordinator::queries::export::{ExportBatch, ExportStep};
use clew_coordinator::request::SearchRequest;
use clew_coordinator::{MissingSources, PartialResult};
use clew_engine::{RecountedCalls, recount_calls};
use clew_model::otlp::round_count;
use clew_model::wire::WireError;
use clew_model::{TimeRange, Trace, UnixNanos};
use clew_rollup::{
    CallSide, MINUTE_NANOS, RollupBuilder, RollupSelection, RollupSeries, SeriesFamily,
    TEXT_BYTES_MAX,
};
use clew_runtime::{ServiceError, memory_budget};
use clew_zipkin::keys;
use serde::Serialize;

use crate::http::error::{ApiError, QueryOutcome};
use crate::http::response::encoding_error;
use crate::trace_reader::TraceReader;
use crate::trace_reader::services::totals;

/// Of more traces, a uniform sample is read.
const TRACES_MAX: usize = 50_000;

/// The most memory that a link takes.
const LINK_BYTES: usize = 2 * TEXT_BYTES_MAX + 128;

/// How many standard deviations of an estimate count as noise.
const NOISE_DEVIATIONS: f64 = 4.0;

/// What a partial response names as incomplete.
const SOURCE: &str = "links from remote endpoints";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DependencyLink {
    parent: String,
    child: String,
    call_count: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_count: Option<NonZeroU64>,
}

/// Zipkin has one link per parent and child, whatever the kind of connection.
type LinkTable = BTreeMap<(String, String), LinkCounts>;

#[derive(Default)]
struct LinkCounts {
    calls: f64,
    errors: f64,
    /// Of the calls that were subtracted by estimate.
    variance: f64,
}

impl LinkCounts {
    /// Subtracting an estimate leaves a remainder, which must not look like a link. So does
    /// subtracting sampling weights from an edge that was rounded.
    fn is_significant(&self) -> bool {
        self.calls > 0.75 + NOISE_DEVIATIONS * self.variance.sqrt()
    }
}

pub(super) async fn list_links(
    reader: &TraceReader<'_>,
    range: TimeRange,
) -> QueryOutcome<Vec<DependencyLink>> {
    let api = reader.api;
    let deadline = api.deps.clock.monotonic().saturating_add(api.config.query_timeout.0 / 3 * 2);
    let PartialResult { value: edges, mut missing } = reader.list_dependencies(range).await?;
    let mut links = LinkTable::new();
    for edge in edges {
        let counts = links.entry((edge.parent, edge.child)).or_default();
        counts.calls += edge.calls as f64;
        counts.errors += edge.errors as f64;
    }
    missing.merge(Box::pin(correct_links(reader, range, deadline, &mut links)).await?);
    let links = links.into_iter().filter(|(_, counts)| counts.is_significant());
    let links = links.map(|((parent, child), LinkCounts { calls, errors, .. })| DependencyLink {
        parent,
        child,
        call_count: round_count(calls),
        error_count: NonZeroU64::new(round_count(errors.min(calls))),
    });
    Ok(PartialResult { value: links.collect(), missing })
}

async fn correct_links(
    reader: &TraceReader<'_>,
    range: TimeRange,
    deadline: Duration,
    links: &mut LinkTable,
) -> Result<MissingSources, ApiError> {
    let (coordinator, minutes) = (&reader.api.coordinator, reader.checked_minutes(range)?);
    let [start, end] =
        [minutes.start, minutes.end].map(|minute| u64::from(minute).saturating_mul(MINUTE_NANOS));
    let range = TimeRange { start: UnixNanos(start), end: UnixNanos(end) };
    let query = format!("{{ span.{} != nil && kind != client }}", keys::PEER_SERVICE);
    let search =
        SearchRequest { query: query.into(), range: Some(range), ..SearchRequest::default() };
    let mut cursor = coordinator.start_sample(&reader.tenants, &search, TRACES_MAX)?;
    let selection = RollupSelection { minutes, weights: true, ..totals(&[SeriesFamily::Calls]) };
    let (mut missing, mut reservation) =
        (MissingSources::default(), memory_budget::new_reservation());
    let mut one_in = 1;
    loop {
        if reader.api.deps.clock.monotonic() > deadline {
            missing.add(
                "links",
                SOURCE.to_owned(),
                "not all traces were read in time; use a shorter lookback",
            );
            break;
        }
        let bytes = cursor.memory_bytes() + (links.len() * LINK_BYTES) as u64;
        reservation.set(bytes).await.map_err(ServiceError::from)?;
        let batch = match coordinator.advance_export(&mut cursor).await? {
            ExportStep::Listed => continue,
            ExportStep::Finished => break,
            ExportStep::Batch(batch) => batch,
        };
        let builder =
            RollupBuilder::new(selection.clone()).with_options(coordinator.rollup_options());
        let changes = coordinator.compute(move || count_changes(batch, builder)).await?;
        add_changes(links, changes.map_err(|error| encoding_error(&error))?, cursor.one_in());
        one_in = one_in.max(cursor.one_in());
    }
    if one_in > 1 {
        let why = format!("counts are estimated from 1 in {one_in} traces; use a shorter lookback");
        missing.add("cut", SOURCE.to_owned(), why);
    }
    missing.merge(cursor.take_missing());
    coordinator.span_coverage(&reader.tenants, range, &mut missing).await?.report(&mut missing);
    Ok(missing)
}

/// What has to be added to the service map for these traces.
fn count_changes(batch: ExportBatch, builder: RollupBuilder) -> Result<LinkTable, WireError> {
    let traces = Vec::from_iter(batch.traces.into_iter().map(|(id, spans)| Trace {
        id,
        spans: spans.into_iter().map(|exported| exported.span).collect(),
    }));
    let attributes = [keys::displaced(keys::PEER_SERVICE), keys::PEER_SERVICE.to_owned()];
    let RecountedCalls { in_service_map, with_remote_endpoints } =
        recount_calls(&traces, &attributes, builder)?;
    let mut changes = LinkTable::new();
    for (rollup, sign) in [(in_service_map, -1.0), (with_remote_endpoints, 1.0)] {
        for (series, stats) in rollup.minutes().flat_map(|(_, cells)| cells) {
            if let RollupSeries::Call { client, server, side: CallSide::Server, .. } = series {
                let counts =
                    changes.entry((client.name.to_string(), server.name.to_string())).or_default();
                let weight = series.multiplier();
                counts.calls += sign * weight * stats.count as f64;
                counts.errors += sign * weight * stats.errors as f64;
                counts.variance -= sign * weight * weight * stats.count as f64;
            }
        }
    }
    Ok(changes)
}

fn add_changes(links: &mut LinkTable, changes: LinkTable, one_in: u64) {
    let one_in = one_in as f64;
    for (pair, LinkCounts { calls, errors, variance }) in changes {
        let counts = links.entry(pair).or_default();
        counts.calls += calls * one_in;
        counts.errors += errors * one_in;
        counts.variance += variance.max(0.0) * one_in * (one_in - 1.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_remainder_of_an_estimate_is_dropped() {
        let table = |calls: i32, variance: i32| {
            let counts = LinkCounts { calls: calls.into(), errors: 0.0, variance: variance.into() };
            LinkTable::from([(Default::default(), counts)])
        };
        for (calls, change, one_in, is_link) in [
            (100, -100, 1, false),
            (100, -99, 1, true),
            (80_000, -9_950, 8, false),
            (80_000, -5_000, 8, true),
            (0, 1, 8, true),
        ] {
            let mut links = table(calls, 0);
            add_changes(&mut links, table(change, -change), one_in);
            assert_eq!(links.values().all(LinkCounts::is_significant), is_link, "{calls} {change}");
        }
    }
}

//! Computes the rollup of requests that match a filter. Rollups have no attributes, so this counts
//! a sample of whole traces from each part of the time range.

use std::ops::Range;

use clew_model::{TenantId, Trace, TraceId, UnixNanos};
use clew_query::{RolledUp, RollupPlan};
use clew_rollup::{MINUTE_NANOS, Minute, Rollup, Wanted};
use futures::future::try_join_all;

use crate::ask::{SearchAsk, TimeRange};
use crate::http::{Api, ApiError};
use crate::root::{Missing, SearchProgress};

/// Maximum number of parts that the time range is divided into.
const PARTS_MAX: u32 = 12;

/// Number of traces per part.
const TRACES: u32 = 30;

/// Number of traces that are read concurrently.
const READS: usize = 8;

/// Counts a sample of matching traces from each part of `minutes`.
pub(super) async fn rollup(
    api: &Api,
    tenants: &[TenantId],
    query: &str,
    minutes: Range<Minute>,
    missing: &mut Missing,
) -> Result<Rollup, ApiError> {
    let size = u32::try_from(minutes.len()).unwrap_or(u32::MAX).div_ceil(PARTS_MAX).max(1);
    let mut traces = Vec::new();
    for from in minutes.clone().step_by(size as usize) {
        let to = from.saturating_add(size).min(minutes.end);
        let nanos = |minute: Minute| u64::from(minute) * MINUTE_NANOS;
        let range = TimeRange { start: UnixNanos(nanos(from) + 1), end: UnixNanos(nanos(to)) };
        traces.extend(find(api, tenants, query, range, missing).await?);
    }
    let plan = RollupPlan::new(Wanted { minutes, ..Wanted::ALL });
    let mut sum = RolledUp::default();
    for part in api.root.roll_up_traces(traces, &plan, missing).await? {
        sum.absorb(part);
    }
    Ok(sum.rollup)
}

async fn find(
    api: &Api,
    tenants: &[TenantId],
    query: &str,
    range: TimeRange,
    missing: &mut Missing,
) -> Result<Vec<Trace>, ApiError> {
    let ask = SearchAsk {
        query: query.to_owned(),
        range: Some(range),
        limit: TRACES,
        spans_per_spanset: 1,
        ..SearchAsk::default()
    };
    let found = api.root.search(tenants, &ask, &SearchProgress::default()).await?;
    missing.merge(found.missing);
    let found = found.value.response.traces;
    let ids = found.iter().filter_map(|trace| TraceId::parse_padded(&trace.trace_id).ok());
    let ids: Vec<TraceId> = ids.collect();
    let near = range.widened(60 * MINUTE_NANOS);
    let mut traces = Vec::new();
    for ids in ids.chunks(READS) {
        let read = ids.iter().map(|id| api.root.trace(tenants, *id, Some(near), None));
        for answer in try_join_all(read).await? {
            missing.merge(answer.missing);
            traces.extend(answer.value.trace);
        }
    }
    Ok(traces)
}

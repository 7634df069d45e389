//! Computes the rollup of requests that match a filter. Rollups have no attributes, so this counts
//! a sample of whole traces from each part of the time range.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use clew_coordinator::MissingSources;
use clew_coordinator::request::SearchRequest;
use clew_diagnose::{DiagnosisInput, DiagnosisQuery, SegmentRollup, TimeSegment};
use clew_engine::{PartialRollup, RollupPlan};
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_proto::tempopb::TraceSearchMetadata;
use clew_rollup::{
    FamilySet, MINUTE_NANOS, Minute, PeerDirectory, Rollup, RollupOptions, RollupSelection,
    SeriesFamily, ServiceScope,
};
use clew_runtime::ServiceError;

use super::rollups::{BASELINE_MINUTES, BASELINE_REQUESTS_MIN, FAMILIES};
use crate::minutes::time_range;
use crate::reader::TenantReader;
use crate::requests::trace_search;

/// Maximum number of parts that the time range is divided into.
const PARTS_MAX: u32 = 12;

/// Number of traces per part.
const TRACES: u32 = 30;

/// Once the traces of a part have this many spans, no more of them are read.
const SPANS_ENOUGH: u64 = 30_000;

/// Number of traces that are read concurrently.
const READS: usize = 8;

/// How far before and after its known time range to look for the spans of a trace.
const MARGIN_NANOS: u64 = 60 * MINUTE_NANOS;

/// Counts a sample of the window and of the baseline.
pub(super) async fn read_sample(
    reader: TenantReader<'_>,
    query: &DiagnosisQuery,
    filter: &str,
    missing: &mut MissingSources,
) -> Result<DiagnosisInput, ServiceError> {
    let Range { start, end } = query.window;
    let mut baselines = Vec::from_iter(query.baseline.clone());
    for minutes in BASELINE_MINUTES.into_iter().filter(|_| query.baseline.is_none()) {
        baselines.push(
            start.saturating_sub(minutes)..baselines.last().map_or(start, |later| later.start),
        );
    }
    let minutes =
        baselines.iter().fold(start..end, |all, of| all.start.min(of.start)..all.end.max(of.end));
    let filter = within_scope(filter, &query.scope);
    let mut sampler = TraceSampler::new(reader, &filter, minutes.clone());
    let mut rollup = sampler.sample(start..end, missing).await?;
    let enough = rollup.count(SeriesFamily::Requests) + BASELINE_REQUESTS_MIN;
    for baseline in baselines {
        if rollup.count(SeriesFamily::Requests) < enough {
            rollup.merge(sampler.sample(baseline, missing).await?);
        }
    }
    let finish = move || {
        let peers = PeerDirectory::from_rollup(&rollup);
        peers.resolve(&mut rollup);
        rollup.limit_cardinality();
        let totals = vec![SegmentRollup { segment: TimeSegment { minutes, step: 1 }, rollup }];
        DiagnosisInput { totals, peers, ..DiagnosisInput::default() }
    };
    reader.compute(finish).await
}

/// Keeps traces of other environments from filling the sample. A filter with hints cannot be nested,
/// and stays as it is: the diagnosis still leaves out what is not in its scope.
fn within_scope(filter: &str, scope: &ServiceScope) -> String {
    let nested = scope.condition().map(|condition| format!("({filter}) && ({{ {condition} }})"));
    nested.filter(|nested| clew_traceql::parse(nested).is_ok()).unwrap_or_else(|| filter.to_owned())
}

/// Samples the traces of one diagnosis. A long trace is found in every part that it overlaps, but
/// is read and counted only once, with all of its minutes.
struct TraceSampler<'a> {
    reader: TenantReader<'a>,
    query: &'a str,
    plan: RollupPlan,
    counted: BTreeSet<TraceId>,
    /// For each large split trace, the range in which its spans start.
    large: BTreeMap<TraceId, TimeRange>,
    /// Large split traces that the search of a part has already had the chance to find.
    searched: BTreeSet<TraceId>,
}

impl<'a> TraceSampler<'a> {
    /// `minutes` covers all ranges that may be sampled.
    fn new(reader: TenantReader<'a>, query: &'a str, minutes: Range<Minute>) -> TraceSampler<'a> {
        let families = FamilySet::from_slice(&FAMILIES).with(SeriesFamily::Peers);
        let selection = RollupSelection { minutes, families, ..RollupSelection::ALL };
        let plan = RollupPlan::new(selection.in_scope(&ServiceScope::ALL))
            .with_options(RollupOptions { replace_ids: false, ..reader.rollup_options() });
        TraceSampler {
            reader,
            query,
            plan,
            counted: BTreeSet::new(),
            large: BTreeMap::new(),
            searched: BTreeSet::new(),
        }
    }

    /// Counts a sample of new matching traces from each part of `minutes`.
    async fn sample(
        &mut self,
        minutes: Range<Minute>,
        missing: &mut MissingSources,
    ) -> Result<Rollup, ServiceError> {
        self.reader.span_coverage(time_range(&minutes), missing).await?.report(missing);
        let size = u32::try_from(minutes.len()).unwrap_or(u32::MAX).div_ceil(PARTS_MAX).max(1);
        // If there are few traces, one search finds them for all parts.
        let limit = TRACES * PARTS_MAX;
        let all = self.search(time_range(&minutes), limit, missing).await?;
        let is_complete = all.len() < limit as usize;
        let mut sum = PartialRollup::default();
        for from in minutes.clone().step_by(size as usize) {
            let range = time_range(&(from..from.saturating_add(size).min(minutes.end)));
            let found = match is_complete {
                true => newest_in(&all, range),
                false => {
                    let found = self.search(range, TRACES, missing).await?;
                    let overlapping = self
                        .large
                        .iter()
                        .filter(|(_, starts)| range.overlaps(starts.start, starts.end));
                    self.searched.extend(overlapping.map(|(id, _)| *id));
                    found
                }
            };
            for batch in select_traces(&found, range, &mut self.counted).chunks(READS) {
                for part in self.reader.roll_up_traces(batch, &self.plan, missing).await? {
                    sum.merge(part);
                }
            }
        }
        Ok(sum.rollup)
    }

    /// Skips large split traces that are known to start elsewhere, or were searched before.
    async fn search(
        &mut self,
        range: TimeRange,
        limit: u32,
        missing: &mut MissingSources,
    ) -> Result<Vec<TraceSearchMetadata>, ServiceError> {
        let elsewhere =
            self.large.iter().filter(|(_, starts)| !range.overlaps(starts.start, starts.end));
        let skipped_split_traces =
            elsewhere.map(|(id, _)| id).chain(&self.searched).copied().collect();
        let request =
            SearchRequest { skipped_split_traces, ..trace_search(self.query, range, limit) };
        let found = self.reader.search(&request).await?;
        missing.merge(found.missing);
        self.large
            .extend(found.value.large_split_traces.iter().map(|trace| (trace.id, trace.starts)));
        Ok(found.value.response.traces)
    }
}

fn trace_extent(trace: &TraceSearchMetadata) -> (UnixNanos, UnixNanos) {
    let start = trace.start_time_unix_nano;
    (UnixNanos(start), UnixNanos(start.saturating_add(u64::from(trace.duration_ms) * 1_000_000)))
}

/// What a search in `range` would find among `all`, which are sorted newest first.
fn newest_in(all: &[TraceSearchMetadata], range: TimeRange) -> Vec<TraceSearchMetadata> {
    let overlaps = |trace: &&TraceSearchMetadata| {
        let (start, end) = trace_extent(trace);
        range.overlaps(start, end)
    };
    all.iter().filter(overlaps).take(TRACES as usize).cloned().collect()
}

/// Selects which of the traces found in `range` to read, each with the time range to look in.
fn select_traces(
    found: &[TraceSearchMetadata],
    range: TimeRange,
    counted: &mut BTreeSet<TraceId>,
) -> Vec<(TraceId, TimeRange)> {
    let (mut selected, mut spans) = (Vec::new(), 0);
    for trace in found {
        let Ok(id) = TraceId::parse_padded(&trace.trace_id) else { continue };
        if spans < SPANS_ENOUGH && counted.insert(id) {
            spans +=
                trace.service_stats.iter().map(|of| u64::from(of.stats.span_count)).sum::<u64>();
            let (start, end) = trace_extent(trace);
            let (start, end) = (range.start.min(start), range.end.max(end));
            selected.push((id, TimeRange { start, end }.widened(MARGIN_NANOS)));
        }
    }
    selected
}

#[cfg(test)]
mod tests {
    use clew_proto::tempopb::{ServiceStats, ServiceStatsEntry};

    use super::*;

    #[test]
    fn a_part_gets_the_newest_traces_that_overlap_it() {
        let trace = |second: u64| TraceSearchMetadata {
            start_time_unix_nano: second * 1_000_000_000,
            duration_ms: 1_500,
            ..TraceSearchMetadata::default()
        };
        let all = [200, 121, 120, 59, 58].map(trace);
        assert_eq!(newest_in(&all, time_range(&(1..2))), [120, 59].map(trace));
        let many = Vec::from_iter((61..=120).rev().map(trace));
        assert_eq!(newest_in(&many, time_range(&(1..2))), many[..TRACES as usize]);
    }

    #[test]
    fn a_trace_is_selected_once_and_large_ones_end_the_sample() {
        let trace = |id: u8, span_count| TraceSearchMetadata {
            trace_id: format!("{id:x}"),
            service_stats: vec![ServiceStatsEntry {
                name: "a".into(),
                stats: ServiceStats { span_count, error_count: 0 },
            }],
            ..TraceSearchMetadata::default()
        };
        let found = [trace(1, 10), trace(2, 300_000), trace(3, 10), trace(4, 10)];
        let mut counted = BTreeSet::new();
        let mut select = || {
            let selected = select_traces(&found, TimeRange::ALL, &mut counted);
            Vec::from_iter(selected.into_iter().map(|(id, _)| id.0[15]))
        };
        assert_eq!([select(), select(), select()], [vec![1, 2], vec![3, 4], vec![]]);
    }
}

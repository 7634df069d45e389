//! Decides how many sources a search probes at once. If they are cached, every source that is left
//! out saves CPU time, so the waves grow slowly. If not, every wave costs several round trips to
//! the bucket, so the second one is meant to be the last.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use clew_traceql::plan::{AttributeScope, Intrinsic, Prefilter, ScopedField};
use futures::FutureExt;
use futures::future::join_all;

use crate::engine::QueryLimits;
use crate::plan::SearchPlan;
use crate::source::SpanSource;
use crate::source::info::SourceInfo;

/// The first wave has this many times more traces than requested.
const FIRST_WAVE_FACTOR: u64 = 16;

/// A wave has at least this many times more traces than the one before, if that was cached.
const CACHED_GROWTH: u64 = 2;

/// The same if it had to read from the bucket.
const COLD_GROWTH: u64 = 4;

/// A wave is only wider than [`QueryLimits::sources_at_once`] while its sources have fewer bytes
/// than this. A probe holds a few percent of them.
const WAVE_BYTES_MAX: u64 = 4 << 30;

#[derive(Default)]
pub(super) struct SourceWaves {
    /// Maximum number of sources in a wave.
    sources_max: usize,
    /// Number of traces that the search should return.
    limit: u64,
    /// Total number of traces that the next wave should have.
    next_traces: u64,
    /// Number of traces in the last wave, and in all waves.
    last_traces: u64,
    all_traces: u64,
    /// The sources of the last wave, and the time that was left before it, if there is a deadline.
    last_pace: Option<(usize, Duration)>,
}

impl SourceWaves {
    pub(super) fn new(limit: usize, sources_max: usize) -> SourceWaves {
        let limit = limit as u64;
        let next_traces = limit.saturating_mul(FIRST_WAVE_FACTOR);
        SourceWaves { sources_max, limit, next_traces, ..SourceWaves::default() }
    }

    /// How many of the `unread` sources, in their order, are in the next wave. The first `needed` ones have
    /// to be read whatever the others yield.
    pub(super) fn next_size<'a>(
        &mut self,
        unread: impl Iterator<Item = &'a SourceInfo>,
        needed: usize,
        limits: &QueryLimits,
        remaining: Option<Duration>,
    ) -> usize {
        let (mut count, mut traces, mut bytes) = (0, 0u64, 0u64);
        let in_time = remaining.and_then(|remaining| self.sources_in_time(remaining));
        for source in unread.take(self.sources_max.min(in_time.unwrap_or(usize::MAX)).max(1)) {
            count += 1;
            traces = traces.saturating_add(source.traces);
            bytes = bytes.saturating_add(source.bytes);
            let is_full = count >= limits.sources_at_once && bytes >= WAVE_BYTES_MAX;
            if is_full || count >= needed && traces >= self.next_traces {
                break;
            }
        }
        self.last_traces = traces;
        self.all_traces = self.all_traces.saturating_add(traces);
        self.last_pace = remaining.map(|remaining| (count, remaining));
        count
    }

    /// How many sources take two thirds of the remaining time, at the pace of the last wave. The sources of
    /// a wave tend to finish together, so one that the deadline interrupts yields little.
    fn sources_in_time(&self, remaining: Duration) -> Option<usize> {
        let (sources, remaining_before) = self.last_pace?;
        let took = remaining_before.saturating_sub(remaining);
        usize::try_from(
            (2 * sources as u128 * remaining.as_nanos()).checked_div(3 * took.as_nanos())?,
        )
        .ok()
    }

    /// Records how many candidates all waves have found, and whether the last one read from the
    /// bucket.
    pub(super) fn record(&mut self, candidates: u64, was_cold: bool) {
        let last = self.last_traces.max(self.next_traces);
        self.next_traces = if was_cold {
            // The traces that hold the missing matches, at the rate so far.
            let missing = self.limit.saturating_sub(candidates);
            let expected = self.all_traces.saturating_mul(missing).checked_div(candidates);
            expected.unwrap_or(u64::MAX).max(last).saturating_mul(COLD_GROWTH)
        } else {
            last.saturating_mul(CACHED_GROWTH)
        };
    }
}

/// Opens the newest sources while the first wave runs, if the search starts cold and may well need
/// them all. This saves the second wave a round trip.
pub(super) async fn open_ahead(
    sources: &[Arc<dyn SpanSource>],
    plan: &SearchPlan,
    limits: &QueryLimits,
) {
    let newest = sources.iter().max_by_key(|source| source.info().max_time);
    let selection = plan.selection();
    let is_selective =
        selection.conditions.iter().chain([&selection.fragment.spans]).any(may_be_rare);
    if !is_selective || newest.and_then(|it| it.as_block()).is_none_or(|block| block.is_open()) {
        return;
    }
    let count = limits.probes_at_once(sources);
    let mut sources =
        Vec::from_iter(sources.iter().filter(|source| source.info().overlaps(plan.range())));
    sources.sort_by_key(|source| Reverse(source.info().max_time));
    let blocks = Vec::from_iter(sources.into_iter().take(count).filter_map(|it| it.as_block()));
    let opened = Vec::from_iter(blocks.into_iter().map(|block| block.open(selection).boxed()));
    join_all(opened).await;
}

/// Whether a prefilter tests a field that may have a value of its own in every span.
fn may_be_rare(prefilter: &Prefilter) -> bool {
    use Intrinsic::{Duration, Kind, Name, NestedSetParent, Status};
    match prefilter {
        Prefilter::All | Prefilter::None => false,
        Prefilter::AnyField(_) => true,
        Prefilter::And(parts) | Prefilter::Or(parts) => parts.iter().any(may_be_rare),
        Prefilter::Condition(condition) => !matches!(
            condition.field,
            ScopedField::Attribute(AttributeScope::Resource | AttributeScope::Instrumentation, _)
                | ScopedField::Intrinsic(Name | Status | Kind | Duration | NestedSetParent)
        ),
    }
}

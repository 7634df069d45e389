//! Searches a time range slice by slice, newest first, until no older trace can get into the response or
//! the time has run out.

use std::time::Duration;

use clew_engine::{SearchDeadline, SearchPlan, SortOrder, ValueSelector, merge_search};
use clew_model::{TimeRange, UnixNanos};
use clew_proto::query::v1::SearchResponse;
use clew_runtime::memory_budget::{self, MemoryReservation};

use super::scan::{PartialSearch, SearchScan};
use super::time_limit::within;
use super::{SearchExtent, has_newest};
use crate::error::ReadResult;
use crate::fanout::resumable::ResumableScope;
use crate::fanout::scope::QueryScope;
use crate::narrowing::{MatchLocation, NarrowedSources, ThinnedBlocks};
use crate::partial::missing::MissingSources;
use crate::request::leaf_bounds;
use crate::shard_groups::ShardQuery;

/// A search for a value looks it up in this many blocks first, and then in so many times more each time. So
/// one that is common costs no more than the newest blocks.
const FIRST_PERIOD_BLOCKS: usize = 256;
const PERIOD_GROWTH: usize = 4;

/// Narrowing to a rare value is given up after this share of the remaining time. It waits for every block.
const LOCATING_SHARE: f64 = 0.5;

/// A slice that ran out of time is continued while this share of the whole time is left.
const CONTINUING_SHARE_MIN: f64 = 0.25;

/// A repetition ends after this share of the remaining time, so that the earlier result can be returned.
const REPEAT_SHARE: f64 = 0.9;

/// A part of the range that has yet to be searched.
#[derive(Debug, Clone, Copy)]
struct SearchSlice {
    range: TimeRange,
    /// Whether value indexes have been asked.
    is_located: bool,
}

enum SliceOutcome {
    Searched(Box<PartialSearch>, SearchExtent),
    /// The newest first.
    Divided(Vec<TimeRange>),
}

pub(super) struct SlicedSearch<'a> {
    pub(super) scan: SearchScan,
    pub(super) sources: ResumableScope<'a>,
    pub(super) selectors: &'a [ValueSelector],
    /// When it gives up the current slice. The leaves stop earlier.
    pub(super) deadline: Option<&'a SearchDeadline>,
}

impl SlicedSearch<'_> {
    pub(super) async fn run(
        &mut self,
        missing: &mut MissingSources,
    ) -> ReadResult<(PartialSearch, SearchExtent, MemoryReservation)> {
        let slice = |is_located| move |range| SearchSlice { range, is_located };
        let mut pending = Vec::from_iter(self.periods().into_iter().rev().map(slice(false)));
        let (mut found, mut extent) = (None::<PartialSearch>, SearchExtent::default());
        let mut reservation = memory_budget::new_reservation();
        let time_limit = self.deadline.map(SearchDeadline::remaining).unwrap_or_default();
        while let Some(next) = pending.pop() {
            self.set_range(next.range)?;
            let step = Box::pin(self.search_slice_again(next, time_limit, missing));
            let step = within(self.deadline.cloned(), step).await;
            let step = step.unwrap_or_else(|| Ok(interrupted(next.range)));
            let outcome = match found {
                // There is no progress to keep yet.
                None => Some(step?),
                Some(_) => self.sources.finish_step(step, missing).await?,
            };
            match outcome {
                None => pending.push(next),
                Some(SliceOutcome::Divided(ranges)) => {
                    pending.extend(ranges.into_iter().rev().map(slice(true)));
                }
                Some(SliceOutcome::Searched(part, blocks)) => {
                    extent.add(blocks);
                    let sum = match found.take() {
                        Some(mut newer) => {
                            newer.response.searched_after_unix_nanos = 0;
                            self.scan.merge(self.sources.current(), [newer, *part]).await?
                        }
                        None => *part,
                    };
                    reservation.set(SearchScan::bytes(&sum)).await?;
                    let response = &mut found.insert(sum).response;
                    if response.searched_after_unix_nanos != 0 {
                        // Older slices are left, and newer ones are done.
                        let (first, last) = (next.range.start.0.max(1), next.range.end.0.max(1));
                        response.searched_after_unix_nanos =
                            response.searched_after_unix_nanos.clamp(first, last);
                        response.lacks_only_slow_blocks &= pending.is_empty();
                        let end = UnixNanos(response.searched_after_unix_nanos);
                        let searched =
                            TimeRange { start: UnixNanos(end.0.saturating_add(1)), ..next.range };
                        // Each step has left time for the later ones, which may not have needed it.
                        if end < next.range.end
                            && self.has_time_left(time_limit)
                            && !self.scan.has_slow_blocks()
                            && !response.lacks_only_slow_blocks
                            && !has_newest(response, &self.scan.plan, searched)
                        {
                            let range = TimeRange { end, ..next.range };
                            pending.push(SearchSlice { range, is_located: true });
                            continue;
                        }
                        break;
                    }
                    if has_newest(response, &self.scan.plan, next.range) {
                        break;
                    }
                }
            }
        }
        Ok((found.unwrap_or_default(), extent, reservation))
    }

    pub(super) fn set_range(&mut self, range: TimeRange) -> ReadResult<()> {
        let SearchScan { request, plan, .. } = &mut self.scan;
        if range != plan.range() {
            (request.start_unix_nanos, request.end_unix_nanos) = leaf_bounds(Some(range));
            *plan = SearchPlan::new(plan.query(), request)?;
        }
        Ok(())
    }

    /// The periods that are narrowed one after the other, the newest first.
    fn periods(&self) -> Vec<TimeRange> {
        let QueryScope { context, snapshot, range, .. } = self.sources.current();
        if self.selectors.is_empty() || self.scan.plan.page().order != SortOrder::NEWEST_FIRST {
            return vec![range];
        }
        let blocks = snapshot.view.blocks_between(&snapshot.tenant, range.start, range.end);
        growing_periods(range, blocks.map(|(_, block)| block.max_time).collect(), context.horizon())
    }

    /// Slices a period as if the search covered all the remaining range, so the first slices are short.
    /// Sliced by itself, the period might be a single slice of several hours, all of which would be read.
    fn divide(&self, period: TimeRange) -> SliceOutcome {
        let whole = self.sources.current();
        let slices =
            whole.with_range(TimeRange { start: whole.range.start, ..period }).time_slices();
        let within = slices.into_iter().take_while(|slice| slice.end >= period.start);
        let clip = |slice: TimeRange| TimeRange { start: slice.start.max(period.start), ..slice };
        SliceOutcome::Divided(within.map(clip).collect())
    }

    fn has_time_left(&self, time_limit: Duration) -> bool {
        self.deadline.is_some_and(|it| it.remaining() > time_limit.mul_f64(CONTINUING_SHARE_MIN))
    }

    /// Searches a slice. If it had to do without many blocks, whose marks may concern any of its traces,
    /// it starts again while that gets further. What it has read is in the caches.
    async fn search_slice_again(
        &self,
        slice: SearchSlice,
        time_limit: Duration,
        missing: &mut MissingSources,
    ) -> ReadResult<SliceOutcome> {
        let Some(slow) = &self.scan.slow else { return self.search_slice(slice, missing).await };
        slow.take();
        let mut best = Box::pin(self.search_slice(slice, missing)).await?;
        while let SliceOutcome::Searched(part, _) = &best
            && slow.count() > 0
            && !part.response.lacks_only_slow_blocks
            && self.has_time_left(time_limit)
        {
            let after = part.response.searched_after_unix_nanos;
            let searched = TimeRange { start: UnixNanos(after.saturating_add(1)), ..slice.range };
            if has_newest(&part.response, &self.scan.plan, searched) {
                break;
            }
            let lacked = slow.take();
            let again = Box::pin(self.search_slice(slice, missing));
            match slow.deadline.share(REPEAT_SHARE).run(again).await {
                Some(Ok(SliceOutcome::Searched(next, extent)))
                    if next.response.searched_after_unix_nanos < after =>
                {
                    best = SliceOutcome::Searched(next, extent);
                }
                _ => {
                    slow.restore(lacked);
                    break;
                }
            }
        }
        Ok(best)
    }

    async fn search_slice(
        &self,
        SearchSlice { range, is_located }: SearchSlice,
        missing: &mut MissingSources,
    ) -> ReadResult<SliceOutcome> {
        let (scope, scan) = (self.sources.current().with_range(range), &self.scan);
        let scope = scope.with_slow_blocks(scan.slow.as_ref());
        let location = match is_located {
            true => None,
            false => {
                let locate = Box::pin(scope.locate_matches(self.selectors, ThinnedBlocks::Ignored));
                let located = within(scan.deadline(LOCATING_SHARE), locate).await;
                Some(located.unwrap_or(Ok(MatchLocation::Anywhere))?)
            }
        };
        let part = match location {
            None => scope.evaluate(scan, &scan.skipped, missing).await?,
            Some(MatchLocation::Anywhere) => return Ok(self.divide(range)),
            Some(MatchLocation::Period(period)) => return Ok(self.divide(period)),
            Some(MatchLocation::Sources(sources)) => {
                let NarrowedSources { snapshot, inspected } = &*sources;
                let mut part =
                    scope.narrowed_to(snapshot).evaluate(scan, &scan.skipped, missing).await?;
                let cost =
                    SearchResponse { inspected: Some(*inspected), ..SearchResponse::default() };
                part.response = merge_search([part.response, cost], &scan.plan);
                part
            }
        };
        let extent = SearchExtent::from_blocks(&scope.snapshot.blocks_in(range));
        Ok(SliceOutcome::Searched(Box::new(part), extent))
    }
}

/// The outcome if the deadline interrupts a slice: no traces, and the whole slice is still to be searched.
fn interrupted(range: TimeRange) -> SliceOutcome {
    let response =
        SearchResponse { searched_after_unix_nanos: range.end.0.max(1), ..Default::default() };
    SliceOutcome::Searched(
        Box::new(PartialSearch { response, large: Vec::new() }),
        SearchExtent::default(),
    )
}

/// Adjacent periods with more and more of the blocks that have these `ends`. Each looks at a `horizon` on both
/// sides, so none is shorter than that.
fn growing_periods(mut range: TimeRange, mut ends: Vec<UnixNanos>, horizon: u64) -> Vec<TimeRange> {
    ends.sort_unstable_by(|a, b| b.cmp(a));
    let (mut periods, mut rest, mut count) = (Vec::new(), ends.as_slice(), FIRST_PERIOD_BLOCKS);
    while let [newest, ..] = *rest
        && rest.len() > 2 * count
    {
        let border =
            rest[count].min(UnixNanos(newest.min(range.end).0.saturating_sub(horizon.max(1))));
        if border <= range.start {
            break;
        }
        periods.push(TimeRange { start: UnixNanos(border.0 + 1), ..range });
        range.end = border;
        let taken = rest.partition_point(|end| *end > border);
        (rest, count) = (&rest[taken..], count.max(taken).saturating_mul(PERIOD_GROWTH));
    }
    periods.push(range);
    periods
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_grow_and_cover_the_range() {
        let starts = |blocks: u64, horizon| {
            let periods =
                growing_periods(TimeRange::ALL, (1..=blocks).map(UnixNanos).collect(), horizon);
            assert!(periods.windows(2).all(|pair| pair[0].start.0 == pair[1].end.0 + 1));
            Vec::from_iter(periods.iter().map(|period| period.start.0))
        };
        assert_eq!(starts(500, 1), [0]);
        assert_eq!(starts(10_000, 1), [9_745, 8_721, 4_625, 0]);
        assert_eq!(starts(10_000, 1_000), [9_001, 5_001, 0]);
    }
}

//! Compares services with the same time yesterday and last week. A change that creeps, or that is
//! there from the first request of a morning, does not show within a short range.
//!
//! Counts and sums choose the suspects, and only their histograms are read. The comparison is
//! optional: a day that cannot be read completely and quickly is left out.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_api::services::{LatencyShift, TrafficUnit};
use clew_coordinator::MissingSources;
use clew_diagnose::changes::is_entry_kind;
use clew_diagnose::thresholds::{DAY_SLACK_MINUTES, EARLIER_DAYS};
use clew_diagnose::{choose_earlier_days, is_significant_rise};
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_rollup::SeriesFamily::Operations;
use clew_rollup::{
    FamilySet, Minute, Rollup, RollupSelection, RollupSeries, SHORT_STEP_MINUTES, ServiceIdentity,
    ServiceScope, ServiceSet,
};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};

use super::thresholds::{COMPARED_QUANTILE, RATE_GROWTH_MIN, has_many_failures};
use super::totals::{TrafficTotals, named, select, weight_of};
use super::traffic::{PeriodTraffic, RangePart, RangeTraffic, RequestCounts};
use crate::TenantReader;

/// A longer range shows a creeping change by itself.
const RANGE_MINUTES_MAX: usize = 6 * HOUR_MINUTES as usize;

/// For the counts, and again for the histograms.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

const SUSPECTS_MAX: usize = 50;
const SPANS_MIN: f64 = 20.0;

/// Days differ, so only a p90 that has grown by this factor and these milliseconds counts.
const LARGE_SLOWDOWN: (f64, f64) = (1.5, 100.0);
/// The same for the mean of a suspect, which grows less if only some requests are slow.
const SUSPECT_SLOWDOWN: (f64, f64) = (1.25, 40.0);

/// Fewer failures on the earlier day are chance, and no precedent.
const PRECEDENT_FAILURES_MIN: f64 = 3.0;

/// How a service is worse than at the same time on an earlier day.
#[derive(Debug, Clone)]
pub(crate) struct ServiceDrift {
    pub(crate) days_ago: u32,
    /// The minutes of that day.
    pub(crate) baseline: Range<Minute>,
    pub(crate) slowdown: Option<LatencyShift>,
    pub(crate) has_more_failures: bool,
}

pub(crate) type ServiceDrifts = BTreeMap<ServiceIdentity, ServiceDrift>;

/// Which requests are compared with earlier days.
#[derive(Clone, Copy)]
pub(crate) struct DriftFinder<'a> {
    pub(crate) reader: TenantReader<'a>,
    pub(crate) minutes: &'a Range<Minute>,
    pub(crate) service: Option<&'a str>,
    pub(crate) scope: &'a ServiceScope,
}

/// The counts of the same time on an earlier day.
struct EarlierCounts {
    days_ago: u32,
    totals: TrafficTotals,
}

/// The requests of some services around the same time on an earlier day.
struct EarlierDay {
    days_ago: u32,
    same_time: Range<Minute>,
    step: u32,
    /// By service, whether the spans are requests, and the first minute of the step.
    steps: BTreeMap<(ServiceIdentity, bool), BTreeMap<Minute, PeriodTraffic>>,
}

impl<'a> DriftFinder<'a> {
    pub(crate) fn find(self) -> BoxFuture<'a, ServiceDrifts> {
        self.find_among(None)
    }

    /// `all` has the present counts of all services, if they have been read already.
    pub(super) fn find_among(self, all: Option<&'a TrafficTotals>) -> BoxFuture<'a, ServiceDrifts> {
        async move { self.compare(all).await.unwrap_or_default() }.boxed()
    }

    async fn compare(self, all: Option<&TrafficTotals>) -> Option<ServiceDrifts> {
        // If even the present cannot be read, waiting for earlier days would be in vain.
        if self.minutes.len() > RANGE_MINUTES_MAX || all.is_some_and(|of| of.missing.is_temporary())
        {
            return None;
        }
        let reads =
            EARLIER_DAYS.map(|days_ago| self.in_time(self.read_earlier_counts(days_ago).boxed()));
        let earlier = Vec::from_iter(join_all(reads).await.into_iter().flatten());
        if earlier.is_empty() {
            return None;
        }
        let own;
        let present = match all {
            Some(all) => all,
            None => {
                own = self
                    .in_time(self.read(self.minutes.clone(), self.select_counts()).boxed())
                    .await?;
                &own
            }
        };
        let suspects = choose_suspects(present, &earlier, self.scope);
        if suspects.is_empty() {
            return None;
        }
        let names =
            BTreeSet::from_iter(suspects.iter().map(|(service, _)| Arc::clone(&service.name)));
        let services = ServiceSet::Named(Vec::from_iter(names));
        let selection = RollupSelection { services, ..select(&[Operations], None) };
        let reads = Vec::from_iter(
            earlier.iter().map(|of| self.in_time(self.read_day(of, &selection).boxed())),
        );
        let (now, days) = futures::join!(
            self.in_time(self.read(self.minutes.clone(), selection.clone()).boxed()),
            join_all(reads),
        );
        let (now, days) = (now?, Vec::from_iter(days.into_iter().flatten()));
        let service_count = present.services.len();
        let confirm = move || {
            let drifts = suspects.into_iter().filter_map(|(service, chosen)| {
                let (unit, traffic) = now.services.get(&service)?.judged();
                let key = (service, unit == TrafficUnit::Requests);
                let compare = |days_ago: u32| {
                    let day = days.iter().find(|day| day.days_ago == days_ago)?;
                    day.compare(day.steps.get(&key)?, traffic, service_count)
                };
                let reference = compare(*chosen.last()?)?;
                let drift =
                    chosen.into_iter().filter_map(compare).find(|of| of.includes(&reference))?;
                Some((key.0, drift))
            });
            ServiceDrifts::from_iter(drifts)
        };
        self.reader.compute(confirm).await.ok()
    }

    async fn in_time<T>(self, read: BoxFuture<'_, Option<T>>) -> Option<T> {
        self.reader.until(self.reader.monotonic() + READ_TIMEOUT, read).await?
    }

    fn select_counts(self) -> RollupSelection {
        let services = named(self.service);
        RollupSelection { services, histograms: FamilySet::NONE, ..select(&[Operations], None) }
    }

    async fn read(
        self,
        minutes: Range<Minute>,
        selection: RollupSelection,
    ) -> Option<TrafficTotals> {
        let totals =
            TrafficTotals::new(minutes, self.scope).read(self.reader, selection).await.ok()?;
        (!totals.missing.is_temporary() && !totals.services.is_empty()).then_some(totals)
    }

    async fn read_earlier_counts(self, days_ago: u32) -> Option<EarlierCounts> {
        let shift = |minute: Minute| minute.checked_sub(days_ago * DAY_MINUTES);
        let minutes = shift(self.minutes.start)?..shift(self.minutes.end)?;
        let stored = self.reader.stored_range(&minutes).await.ok()?;
        let totals = self.read(stored.minutes, self.select_counts()).await?;
        Some(EarlierCounts { days_ago, totals })
    }

    async fn read_day(
        self,
        counts: &EarlierCounts,
        selection: &RollupSelection,
    ) -> Option<EarlierDay> {
        let (days_ago, same_time) = (counts.days_ago, counts.totals.minutes.clone());
        let around =
            same_time.start.saturating_sub(DAY_SLACK_MINUTES)..same_time.end + DAY_SLACK_MINUTES;
        let stored = self.reader.stored_range(&around).await.ok()?;
        let is_short = same_time.len() <= 2 * HOUR_MINUTES as usize;
        let step = stored.resolution().max(if is_short { SHORT_STEP_MINUTES } else { 15 });
        let minutes = stored.minutes.start / step * step..stored.minutes.end.next_multiple_of(step);
        let selection = RollupSelection { minutes, step, ..selection.clone() }.in_scope(self.scope);
        let read =
            self.reader.rollups(&selection).await.ok().filter(|of| !of.missing.is_temporary())?;
        let group = move || {
            // The closure owns the reservation of the rollup, too.
            let rollups = read.value;
            EarlierDay::new(days_ago, same_time, step, &rollups.rollup)
        };
        self.reader.compute(group).await.ok()
    }
}

/// The services that look worst by their counts and sums, each with the days that may be its baseline.
fn choose_suspects(
    present: &TrafficTotals,
    earlier: &[EarlierCounts],
    scope: &ServiceScope,
) -> Vec<(ServiceIdentity, Vec<u32>)> {
    let selected = present.services.iter().filter(|(service, _)| scope.contains(service));
    let mut suspects = Vec::from_iter(selected.filter_map(|(service, spans)| {
        let (unit, traffic) = spans.judged();
        let now = Some(traffic.counts()).filter(|now| now.spans >= SPANS_MIN)?;
        // 0 if it is no worse than on that day.
        let severity = |days_ago: u32| {
            let day = earlier.iter().find(|day| day.days_ago == days_ago)?;
            let (earlier_unit, traffic) = day.totals.services.get(service)?.judged();
            let before = Some(traffic.counts())
                .filter(|before| earlier_unit == unit && before.spans >= SPANS_MIN)?;
            let (before_ms, now_ms) = (before.figures().mean_ms?, now.figures().mean_ms?);
            let share = fails_more(&before, &now, present.services.len()).then(|| now.error_rate());
            let slowdown =
                has_grown(before_ms, now_ms, SUSPECT_SLOWDOWN).then(|| 1.0 - before_ms / now_ms);
            Some(share.into_iter().chain(slowdown).fold(0.0, f64::max))
        };
        let chosen = choose_earlier_days(|days_ago| Some(severity(days_ago)? > 0.0));
        Some((severity(*chosen.last()?)?, service, chosen))
    }));
    suspects.sort_by(|a, b| b.0.total_cmp(&a.0));
    suspects.truncate(SUSPECTS_MAX);
    suspects.into_iter().map(|(_, service, chosen)| (service.clone(), chosen)).collect()
}

impl ServiceDrift {
    /// Whether it has every symptom of the other.
    fn includes(&self, other: &ServiceDrift) -> bool {
        (self.slowdown.is_some() || other.slowdown.is_none())
            && (self.has_more_failures || !other.has_more_failures)
    }
}

impl EarlierDay {
    fn new(days_ago: u32, same_time: Range<Minute>, step: u32, rollup: &Rollup) -> EarlierDay {
        let mut day = EarlierDay { days_ago, same_time, step, steps: BTreeMap::new() };
        let mut unreported = MissingSources::default();
        for (minute, cells) in rollup.minutes() {
            for (series, stats) in cells {
                if let RollupSeries::Operation { service, kind, .. } = series
                    && let Some(weight) = weight_of(series, &mut unreported)
                {
                    let steps =
                        day.steps.entry((service.clone(), is_entry_kind(*kind))).or_default();
                    steps.entry(minute).or_default().add(stats, weight);
                }
            }
        }
        day
    }

    /// How `traffic` is worse than the `steps` of the same service, which is one of `service_count`.
    fn compare(
        &self,
        steps: &BTreeMap<Minute, PeriodTraffic>,
        traffic: &RangeTraffic,
        service_count: usize,
    ) -> Option<ServiceDrift> {
        let sum = |minutes: Range<Minute>| {
            let mut sum = PeriodTraffic::default();
            steps.range(minutes).for_each(|(_, step)| sum.merge(step));
            Some(sum).filter(|sum| sum.counts.spans >= SPANS_MIN)
        };
        let Range { start, end } = self.same_time;
        let (before, now) = (sum(start / self.step * self.step..end)?, traffic.whole());
        let shifted = steps
            .range(..=start + DAY_SLACK_MINUTES)
            .map(|(first, _)| *first..*first + (end - start));
        let precedents = Vec::from_iter(shifted.filter_map(sum));
        // What is over by the end of the range has not crept.
        let latest = Some(traffic.part(RangePart::LastQuarter))
            .filter(|of| of.counts.spans > 0.0)
            .unwrap_or(&now);

        let has_more_failures = fails_more(&before.counts, &now.counts, service_count)
            && latest.counts.error_rate() * RATE_GROWTH_MIN >= now.counts.error_rate()
            && !precedents.iter().any(|of| {
                of.counts.failed_spans >= PRECEDENT_FAILURES_MIN
                    && of.counts.error_rate() * RATE_GROWTH_MIN > now.counts.error_rate()
            });
        let p90 = |traffic: &PeriodTraffic| traffic.quantile_ms(COMPARED_QUANTILE);
        let (before_ms, after_ms) = (p90(&before)?, p90(&now)?);
        let slow_spans =
            |of: &PeriodTraffic| (of.counts.spans * of.share_above(before_ms), of.counts.spans);
        let is_slower = has_grown(before_ms, after_ms, LARGE_SLOWDOWN)
            && has_grown(before_ms, p90(latest)?, LARGE_SLOWDOWN)
            && is_significant_rise(slow_spans(&before), slow_spans(&now), service_count)
            && precedents.iter().filter_map(p90).all(|ms| has_grown(ms, after_ms, LARGE_SLOWDOWN));
        let shift = LatencyShift { before_ms, after_ms, compared_days_ago: Some(self.days_ago) };
        (is_slower || has_more_failures).then(|| ServiceDrift {
            days_ago: self.days_ago,
            baseline: start..end,
            slowdown: is_slower.then_some(shift),
            has_more_failures,
        })
    }
}

fn has_grown(before_ms: f64, now_ms: f64, (factor, added_ms): (f64, f64)) -> bool {
    now_ms >= before_ms * factor && now_ms >= before_ms + added_ms
}

fn fails_more(before: &RequestCounts, now: &RequestCounts, service_count: usize) -> bool {
    has_many_failures(now)
        && now.error_rate() >= RATE_GROWTH_MIN * before.error_rate()
        && is_significant_rise(before.failed_sample(), now.failed_sample(), service_count)
}

#[cfg(test)]
mod tests {
    use clew_rollup::SeriesStats;

    use super::*;

    const SAME_TIME: Range<Minute> = 600..615;

    /// A hundred requests.
    fn requests(ms: u64, errors: u64) -> PeriodTraffic {
        let nanos = ms * 1_000_000;
        let mut stats = SeriesStats { count: 100, errors, ..SeriesStats::default() };
        (0..100).for_each(|_| stats.durations.count(nanos));
        let mut traffic = PeriodTraffic::default();
        traffic.add(&stats, 1.0);
        traffic
    }

    /// Whether the service is slower, and whether it fails more. Each pair has milliseconds and failures.
    fn compare(
        earlier: impl Fn(Minute) -> (u64, u64),
        early: (u64, u64),
        late: (u64, u64),
    ) -> (bool, bool) {
        let step = |minute| (minute, requests(earlier(minute).0, earlier(minute).1));
        let steps = BTreeMap::from_iter((525..690).step_by(5).map(step));
        let mut traffic = RangeTraffic::default();
        *traffic.part_mut(RangePart::FirstHalf) = requests(early.0, early.1);
        *traffic.part_mut(RangePart::LastQuarter) = requests(late.0, late.1);
        let day = EarlierDay { days_ago: 1, same_time: SAME_TIME, step: 5, steps: BTreeMap::new() };
        let drift = day.compare(&steps, &traffic, 10);
        drift.map_or((false, false), |drift| (drift.slowdown.is_some(), drift.has_more_failures))
    }

    #[test]
    fn only_large_changes_count() {
        for (before, now, expected) in [
            ((240, 0), (3_100, 0), (true, false)),
            ((240, 0), (240, 25), (false, true)),
            ((20, 0), (80, 0), (false, false)),
            ((1_000, 20), (1_300, 25), (false, false)),
        ] {
            assert_eq!(compare(|_| before, now, now), expected, "{before:?} to {now:?}");
        }
    }

    #[test]
    fn what_happened_an_hour_earlier_or_later_is_no_change() {
        for first in [540, 660] {
            let backup =
                |minute| if (first..first + 20).contains(&minute) { (900, 10) } else { (50, 0) };
            assert_eq!(compare(backup, (1_000, 12), (1_000, 12)), (false, false));
            assert_eq!(compare(backup, (3_000, 50), (3_000, 50)), (true, true));
        }
    }

    #[test]
    fn what_is_over_has_not_crept() {
        assert_eq!(compare(|_| (50, 0), (3_000, 50), (50, 0)), (false, false));
    }
}

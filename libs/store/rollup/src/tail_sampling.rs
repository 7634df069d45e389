//! Gives rollups the weights that a tail sampler did not record.
//!
//! The sampler keeps all failed and slow traces, and a share of the others. So the failed and slow
//! events of a series count once. Its other events come from both kinds of traces: they get the weight
//! with which the series grows by as much as the requests that it is part of.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;

use crate::buckets::{PackedBucket, bucket_midpoint};
use crate::families::{FamilySet, SeriesFamily};
use crate::histogram::DurationHistogram;
use crate::identity::{RequestClass, ServiceScope};
use crate::minute::Minute;
use crate::rollup::Rollup;
use crate::selection::{RollupSelection, ServiceSet};
use crate::series::RollupSeries;
use crate::stats::SeriesStats;

/// The families whose events get weights. Failures are all kept, and the others count no requests.
const WEIGHTED_FAMILIES: [SeriesFamily; 5] = [
    SeriesFamily::Operations,
    SeriesFamily::Calls,
    SeriesFamily::Requests,
    SeriesFamily::OwnTimes,
    SeriesFamily::Gaps,
];

/// What a tail sampler keeps, as far as its traces show it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TailSamplingPolicy {
    /// The share of traces that it chooses by their ID, from each of these minutes on.
    pub rates: BTreeMap<Minute, f64>,
    /// It keeps all traces that take at least this long.
    pub slow_nanos: Option<u64>,
    /// The services that it samples. Each has the share of its kept fast and successful traces that
    /// were chosen by their ID, rather than by another policy.
    pub services: BTreeMap<Arc<str>, f64>,
    /// The root services and operations of which it keeps everything.
    pub spared_endpoints: BTreeSet<(Arc<str>, Arc<str>)>,
}

impl TailSamplingPolicy {
    pub fn rate_at(&self, minute: Minute) -> f64 {
        self.rates.range(..=minute).next_back().map_or(1.0, |(_, rate)| *rate)
    }

    /// The share that it has chosen in some minutes, if their traffic was even.
    pub fn mean_rate(&self, minutes: Range<Minute>) -> f64 {
        let Range { start, end } = minutes;
        if end <= start {
            return self.rate_at(start);
        }
        let changes = self.rates.range(start + 1..end).map(|(minute, _)| *minute);
        let (mut from, mut sum) = (start, 0.0);
        for to in changes.chain([end]) {
            sum += self.rate_at(from) * f64::from(to - from);
            from = to;
        }
        sum / f64::from(end - start)
    }

    /// The weight of a fast and successful trace through a service, in some minutes.
    fn usual_weight(&self, service: &str, minutes: Range<Minute>) -> f64 {
        self.services.get(service).map_or(1.0, |chosen| (chosen / self.mean_rate(minutes)).max(1.0))
    }

    /// The weight of a successful request to an endpoint, which took so long in some minutes.
    pub fn success_weight(
        &self,
        (service, operation): (&str, &str),
        nanos: u64,
        minutes: Range<Minute>,
    ) -> f64 {
        let is_kept = self.slow_nanos.is_some_and(|slow| nanos >= slow)
            || self.spared_endpoints.iter().any(|of| (&*of.0, &*of.1) == (service, operation));
        if is_kept { 1.0 } else { self.usual_weight(service, minutes) }
    }

    /// What to read so that a selection can be [weighted](TailWeights): the selection with the
    /// durations that tell slow events, and the requests that its events are part of. `None` if it
    /// gets no weights.
    pub fn selections(selection: &RollupSelection) -> Option<[RollupSelection; 2]> {
        let weighted = FamilySet::from_slice(&WEIGHTED_FAMILIES).bits() & selection.families.bits();
        let histograms = FamilySet::from_bits(selection.histograms.bits() | weighted);
        let requests = RollupSelection {
            families: FamilySet::from_slice(&WEIGHTED_FAMILIES).without(SeriesFamily::Calls),
            histograms: FamilySet::from_slice(&[SeriesFamily::Requests, SeriesFamily::Operations]),
            services: ServiceSet::All,
            servers: ServiceSet::All,
            names: true,
            dimensions: Some(Vec::new()),
            ..selection.clone()
        };
        (selection.weights && weighted != 0).then(|| {
            [
                RollupSelection { histograms, ..selection.clone() },
                requests.in_scope(&ServiceScope::ALL),
            ]
        })
    }

    fn is_slow(&self, bin: &PackedBucket) -> bool {
        self.slow_nanos.is_some_and(|slow| bucket_midpoint(bin.bucket()) >= slow)
    }

    fn count_slow(&self, stats: &SeriesStats) -> u64 {
        let bins = stats.durations.bins();
        bins.iter().filter(|bin| self.is_slow(bin)).map(|bin| bin.count()).sum()
    }

    /// Divides stats into `kept` events, which are the slow and the failed ones, and the others.
    fn split(&self, series: &RollupSeries, stats: &SeriesStats, kept: u64) -> [SeriesStats; 2] {
        let slow = self.count_slow(stats).min(kept);
        // Nothing says which of the fast events have failed, so they are taken from all buckets alike.
        let of_fast = |sum: u64| share(sum, kept - slow, stats.count - slow);
        let (mut bins, mut fast, mut slow_nanos) = ([Vec::new(), Vec::new()], 0, 0u64);
        for bin in stats.durations.bins().iter() {
            let taken = if self.is_slow(bin) {
                let nanos = bucket_midpoint(bin.bucket()).saturating_mul(bin.count());
                slow_nanos = slow_nanos.saturating_add(nanos).min(stats.nanos);
                bin.count()
            } else {
                fast += bin.count();
                of_fast(fast) - of_fast(fast - bin.count())
            };
            for (part, count) in bins.iter_mut().zip([taken, bin.count() - taken]) {
                part.extend((count > 0).then(|| PackedBucket::new(bin.bucket(), count)));
            }
        }
        let [kept_bins, other_bins] = bins;
        let of_all = |sum: u64| share(sum, kept, stats.count);
        let is_among_errors = series.counts_rejections_as_errors();
        let first = SeriesStats {
            count: kept,
            rejected: if is_among_errors { stats.rejected } else { of_all(stats.rejected) },
            classified: of_all(stats.classified),
            since_v5: of_all(stats.since_v5),
            bytes: of_all(stats.bytes),
            repeated: of_all(stats.repeated),
            nanos: slow_nanos + of_fast(stats.nanos - slow_nanos),
            durations: DurationHistogram::from_bins(kept_bins),
            ..stats.clone()
        };
        let others = SeriesStats {
            count: stats.count - kept,
            rejected: stats.rejected - first.rejected,
            classified: stats.classified - first.classified,
            since_v5: stats.since_v5 - first.since_v5,
            bytes: stats.bytes - first.bytes,
            repeated: stats.repeated - first.repeated,
            nanos: stats.nanos - first.nanos,
            durations: DurationHistogram::from_bins(other_bins),
            ..SeriesStats::default()
        };
        [first, others]
    }
}

/// `sum` times `part` divided by `whole`, rounded down.
fn share(sum: u64, part: u64, whole: u64) -> u64 {
    let share = u128::from(sum) * u128::from(part.min(whole)) / u128::from(whole.max(1));
    u64::try_from(share).unwrap_or(sum)
}

/// Some traces, by what they pass through.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum TraceGroup {
    Endpoint(Arc<str>, Arc<str>),
    Entry(Arc<str>),
    Service(Arc<str>),
    Edge(Arc<str>, Arc<str>),
}

impl TraceGroup {
    fn endpoint(class: &RequestClass) -> TraceGroup {
        TraceGroup::Endpoint(Arc::clone(&class.service.name), Arc::clone(&class.operation))
    }
}

/// The events of a series, or of all series that differ from it only in their outcome and details.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct EventGroup {
    /// The traces that they are part of, the narrowest first.
    traces: Vec<TraceGroup>,
    service: Arc<str>,
    family: SeriesFamily,
    /// The kind of spans, or the side of calls.
    variant: u8,
}

impl EventGroup {
    /// `None` if the series counts no events, or has a weight already.
    fn of(series: &RollupSeries) -> Option<EventGroup> {
        use TraceGroup::{Edge, Entry, Service};
        let (traces, service, variant) = match series {
            RollupSeries::Operation { service, kind, .. } => {
                (vec![Service(Arc::clone(&service.name))], service, *kind)
            }
            RollupSeries::Call { client, server, side, .. } => {
                let [from, to] = [client, server].map(|end| Arc::clone(&end.name));
                let edge = Edge(Arc::clone(&from), Arc::clone(&to));
                (vec![edge, Service(to), Service(from)], client, *side as u8)
            }
            RollupSeries::Request { class, .. } => {
                let entry = Entry(Arc::clone(&class.service.name));
                (vec![TraceGroup::endpoint(class), entry], &class.service, 0)
            }
            RollupSeries::Own { class, service, .. } => {
                (vec![TraceGroup::endpoint(class), Service(Arc::clone(&service.name))], service, 0)
            }
            RollupSeries::Gap { class, client, server, .. } => {
                let edge = Edge(Arc::clone(&client.name), Arc::clone(&server.name));
                (vec![TraceGroup::endpoint(class), edge], client, 0)
            }
            _ => return None,
        };
        let (service, family) = (Arc::clone(&service.name), series.family());
        (series.weight() == Some(1.0)).then_some(EventGroup { traces, service, family, variant })
    }
}

/// The weights for the rollup of one selection.
#[derive(Debug)]
pub struct TailWeights<'a> {
    policy: &'a TailSamplingPolicy,
    selection: &'a RollupSelection,
    /// How many events were kept, and how many there were.
    totals: HashMap<(Minute, TraceGroup), (f64, f64)>,
    /// The failed spans of each service that were slow, too, and all of them.
    slow_failures: HashMap<(Minute, Arc<str>), (u64, u64)>,
}

impl<'a> TailWeights<'a> {
    /// `requests` has the second of the [selections](TailSamplingPolicy::selections). If it is empty, every
    /// fast and successful event is taken to be in such a trace.
    pub fn new(
        policy: &'a TailSamplingPolicy,
        selection: &'a RollupSelection,
        requests: &Rollup,
    ) -> TailWeights<'a> {
        let mut weights = TailWeights {
            policy,
            selection,
            totals: HashMap::new(),
            slow_failures: HashMap::new(),
        };
        let groups = Vec::from_iter(requests.series().iter().map(EventGroup::of));
        for (minute, cells) in requests.indexed() {
            let cells = cells.filter_map(|(at, stats)| {
                Some((&requests.series()[at], groups[at].as_ref()?, stats))
            });
            weights.add_minute(minute, &Vec::from_iter(cells));
        }
        weights
    }

    fn add_minute(&mut self, minute: Minute, cells: &[(&RollupSeries, &EventGroup, &SeriesStats)]) {
        // The requests to each endpoint, and the failures that began in them. These may not have
        // reached the root.
        let mut endpoints = HashMap::<&TraceGroup, (SeriesStats, u64)>::new();
        for (series, group, stats) in cells {
            match series {
                RollupSeries::Request { .. } => {
                    endpoints.entry(&group.traces[0]).or_default().0.merge(stats)
                }
                RollupSeries::Own { .. } | RollupSeries::Gap { .. } => {
                    endpoints.entry(&group.traces[0]).or_default().1 += stats.errors;
                }
                _ if stats.errors > 0 => {
                    let sums =
                        self.slow_failures.entry((minute, Arc::clone(&group.service))).or_default();
                    *sums = (sums.0 + self.policy.count_slow(stats), sums.1 + stats.count);
                }
                _ => {}
            }
        }
        let mut factors = HashMap::new();
        for (endpoint, (mut requests, failures)) in endpoints {
            let TraceGroup::Endpoint(service, operation) = endpoint else { continue };
            requests.errors = requests.errors.max(failures);
            let is_spared = self
                .policy
                .spared_endpoints
                .contains(&(Arc::clone(service), Arc::clone(operation)));
            let weight =
                if is_spared { 1.0 } else { self.policy.usual_weight(service, self.step(minute)) };
            let (all, kept) =
                (requests.count as f64, self.count_kept(minute, service, &requests) as f64);
            if all > 0.0 {
                factors.insert(endpoint, (kept + (all - kept) * weight) / all);
            }
        }
        for (_, group, stats) in cells {
            let Some(factor) = factors.get(&group.traces[0]) else { continue };
            for traces in &group.traces {
                let sums = self.totals.entry((minute, traces.clone())).or_default();
                *sums = (sums.0 + stats.count as f64, sums.1 + stats.count as f64 * factor);
            }
        }
    }

    /// The selected minutes of the step that begins with a minute.
    fn step(&self, minute: Minute) -> Range<Minute> {
        let (Range { start, end }, step) = (self.selection.minutes.clone(), self.selection.step);
        minute.max(start)..minute.saturating_add(step).min(end)
    }

    /// How many events were kept for being slow or for having failed.
    fn count_kept(&self, minute: Minute, service: &Arc<str>, stats: &SeriesStats) -> u64 {
        let slow = self.policy.count_slow(stats);
        let failures = self.slow_failures.get(&(minute, Arc::clone(service)));
        let both = failures.map_or(0, |(slow, all)| share(stats.errors, *slow, *all));
        (slow.saturating_add(stats.errors) - both.min(slow)).min(stats.count)
    }

    /// The weight of the events of a group that are neither slow nor failed.
    fn weight(&self, minute: Minute, group: &EventGroup, (all, kept): (f64, f64)) -> f64 {
        let totals = group.traces.iter().find_map(|of| self.totals.get(&(minute, of.clone())));
        let weight = match totals.filter(|(arrived, _)| *arrived > 0.0) {
            Some((arrived, sent)) => (all * sent / arrived - kept) / (all - kept).max(1.0),
            None => self.policy.usual_weight(&group.service, self.step(minute)),
        };
        // Each weight is a series, so there must not be many different ones.
        let weight = weight.min(self.policy.mean_rate(self.step(minute)).recip()).max(1.0);
        let scale = if weight < 20.0 { 10.0 } else { 1.0 };
        (weight * scale).round() / scale
    }

    /// The rollup with weights. It has as many samples as before.
    pub fn apply(&self, rollup: &Rollup) -> Rollup {
        let mut weighted = Rollup { without_ids: rollup.without_ids, ..Rollup::default() };
        let groups = Vec::from_iter(rollup.series().iter().map(EventGroup::of));
        for (minute, cells) in rollup.indexed() {
            let (mut sums, mut sampled) = (HashMap::<&EventGroup, (f64, f64)>::new(), Vec::new());
            for (at, stats) in cells {
                let series = &rollup.series()[at];
                let Some(group) = &groups[at] else {
                    weighted.stats_mut(minute, series).merge(stats);
                    continue;
                };
                let kept = self.count_kept(minute, &group.service, stats);
                let sum = sums.entry(group).or_default();
                *sum = (sum.0 + stats.count as f64, sum.1 + kept as f64);
                sampled.push((series, group, stats, kept));
            }
            for (series, group, stats, kept) in sampled {
                let weights = [1.0, self.weight(minute, group, sums[group])];
                let parts = self.policy.split(series, stats, kept).into_iter().zip(weights);
                for (part, weight) in parts.filter(|(part, _)| part.count > 0) {
                    weighted.stats_mut(minute, &with_weight(series, weight)).merge(&part);
                }
            }
        }
        weighted
    }
}

fn with_weight(series: &RollupSeries, weight: f64) -> RollupSeries {
    let mut series = series.clone();
    match &mut series {
        RollupSeries::Operation { detail, .. } | RollupSeries::Call { detail, .. } => {
            detail.dimensions = detail.dimensions.with_weight(weight);
        }
        RollupSeries::Request { dimensions, .. }
        | RollupSeries::Own { dimensions, .. }
        | RollupSeries::Gap { dimensions, .. } => *dimensions = dimensions.with_weight(weight),
        _ => {}
    }
    series
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Dimensions, ServiceIdentity};

    const MILLI: u64 = 1_000_000;

    fn policy() -> TailSamplingPolicy {
        TailSamplingPolicy {
            rates: BTreeMap::from([(0, 0.1), (100, 0.01)]),
            slow_nanos: Some(1_000 * MILLI),
            services: BTreeMap::from([("web".into(), 1.0)]),
            spared_endpoints: BTreeSet::from([("web".into(), "pay".into())]),
        }
    }

    fn class(service: &str, operation: &str) -> RequestClass {
        let (service, operation) = (ServiceIdentity::named(service), operation.into());
        RequestClass { service, operation, ..RequestClass::default() }
    }

    fn requests(service: &str, operation: &str) -> RollupSeries {
        RollupSeries::Request {
            class: class(service, operation),
            dimensions: Dimensions::default(),
        }
    }

    fn visits(service: &str) -> RollupSeries {
        RollupSeries::Own {
            class: class("web", "get"),
            service: ServiceIdentity::named(service),
            operation: "get".into(),
            dimensions: Dimensions::default(),
        }
    }

    /// Each series has some fast, failed and slow events. Returns their weighted counts and errors.
    fn weigh(minute: Minute, cells: &[(RollupSeries, [u64; 3])]) -> Vec<(f64, f64)> {
        let mut rollup = Rollup::default();
        for (series, counts) in cells {
            for (count, (millis, has_failed)) in
                counts.iter().zip([(20, false), (9, true), (1_500, false)])
            {
                (0..*count).for_each(|_| {
                    rollup.stats_mut(minute, series).count(millis * MILLI, has_failed, 0)
                });
            }
        }
        let weighted = TailWeights::new(&policy(), &RollupSelection::ALL, &rollup).apply(&rollup);
        let sum = |(wanted, counts): &(RollupSeries, [u64; 3])| {
            let (mut samples, mut count, mut errors) = (0, 0.0, 0.0);
            let cells = weighted.minutes().flat_map(|(_, cells)| cells);
            for (series, stats) in cells.filter(|(of, _)| with_weight(of, 1.0) == *wanted) {
                assert_eq!(stats.durations.total(), stats.count);
                samples += stats.count;
                count += stats.count as f64 * series.multiplier();
                errors += stats.errors as f64 * series.multiplier();
            }
            assert_eq!(samples, counts.iter().sum::<u64>());
            (count.round(), errors)
        };
        cells.iter().map(sum).collect()
    }

    #[test]
    fn only_fast_and_successful_requests_of_sampled_endpoints_get_the_weight_of_their_time() {
        let cells = [("web", "get"), ("web", "pay"), ("batch", "get")]
            .map(|(service, operation)| (requests(service, operation), [10, 5, 3]));
        assert_eq!(weigh(99, &cells), [(108.0, 5.0), (18.0, 5.0), (18.0, 5.0)]);
        assert_eq!(weigh(100, &cells)[0], (1_008.0, 5.0));
        assert!((policy().mean_rate(90..110) - 0.055).abs() < 1e-9);
    }

    #[test]
    fn a_single_request_gets_the_weight_of_its_series() {
        let weight =
            |endpoint, millis: u64| policy().success_weight(endpoint, millis * MILLI, 99..100);
        assert_eq!(weight(("web", "get"), 20), 10.0);
        assert_eq!(weight(("web", "get"), 1_500), 1.0);
        assert_eq!([weight(("web", "pay"), 20), weight(("batch", "get"), 20)], [1.0; 2]);
    }

    #[test]
    fn the_successful_parts_of_failed_traces_do_not_multiply() {
        // The root hides the failures of the second kind of requests.
        for root in [[80, 120, 0], [200, 0, 0]] {
            let cells = [
                (requests("web", "get"), root),
                (visits("web"), [200, 0, 0]),
                (visits("db"), [80, 120, 0]),
            ];
            let counts = Vec::from_iter(weigh(0, &cells).into_iter().map(|(count, _)| count));
            assert_eq!(counts, [920.0; 3]);
        }
    }
}

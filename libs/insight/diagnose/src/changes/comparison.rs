//! Compares the latency and the errors of a new version with those of the old one.
//!
//! Requests are only compared within an operation, so a different mix of operations changes nothing.
//! Every test asks whether some outcome is more frequent in one version: a failure, or a duration
//! above a quantile of the other version.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_api::changes::ComparedUsage;
pub use clew_api::changes::ReleaseVerdict;
use clew_api::figure::LinkedCount;
use clew_model::otlp::view::status::ERROR;
use clew_model::semconv::SERVICE_VERSION;
use clew_rollup::{Minute, OVERFLOW_NAME, Rollup, RollupSeries, SeriesStats, id_pattern};
use clew_traceql::Static;
use clew_traceql::conditions::equals;

use super::releases::ServiceRelease;
use super::versions::is_entry_kind;
use crate::report::figures::uncounted;
use crate::stats::{NANOS_PER_MS, Proportion, poisson_deviance, to_count};

/// The accepted probability of each verdict if both versions are the same.
const SIGNIFICANCE: f64 = 0.005;

/// Tests of latency are stricter by this factor, because requests are often slow together.
const LATENCY_MARGIN: f64 = 10.0;

/// The quantiles that are compared, each with the factor by which it must grow. Tails vary more.
const QUANTILE_FACTORS: [(f64, f64); 3] = [(0.5, 1.2), (0.9, 1.5), (0.99, 2.0)];

/// A quantile must also grow by this many milliseconds.
const GROWTH_MS_MIN: f64 = 1.0;

/// The error rate must grow by this factor, and by this much.
const ERROR_GROWTH_MIN: (f64, f64) = (1.5, 0.002);

/// With fewer comparable requests of either version, they are not called the same.
const REQUESTS_MIN: u64 = 20;

/// Durations in milliseconds in ascending order, each with the number of requests that it stands for.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DurationDistribution(Vec<(f64, f64)>);

impl DurationDistribution {
    /// From spans with their weights.
    fn from_weighted<'a>(
        spans: impl IntoIterator<Item = &'a (SeriesStats, f64)>,
    ) -> DurationDistribution {
        let mut points = Vec::from_iter(spans.into_iter().flat_map(|(stats, weight)| {
            stats.durations.buckets().map(move |(low, high, count)| {
                (low.midpoint(high) as f64 / NANOS_PER_MS, count as f64 * weight)
            })
        }));
        points.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        DurationDistribution(points)
    }

    fn scaled_to(mut self, requests: u64) -> DurationDistribution {
        let factor = requests as f64 / self.total();
        self.0.iter_mut().for_each(|(_, count)| *count *= factor);
        self
    }

    /// From the durations of so many requests at evenly spaced quantiles.
    pub fn from_quantiles(mut ms: Vec<f64>, requests: u64) -> DurationDistribution {
        ms.sort_by(f64::total_cmp);
        let weight = requests as f64 / ms.len() as f64;
        DurationDistribution(ms.into_iter().map(|ms| (ms, weight)).collect())
    }

    fn count_above(&self, threshold: f64) -> f64 {
        self.0.iter().filter(|(ms, _)| *ms > threshold).map(|(_, count)| count).sum()
    }

    fn total(&self) -> f64 {
        self.count_above(f64::NEG_INFINITY)
    }

    fn quantile(&self, quantile: f64) -> Option<f64> {
        let mut rank = quantile * self.total();
        let is_reached = |(_, count): &&(f64, f64)| {
            rank -= count;
            rank <= 0.0
        };
        self.0.iter().find(is_reached).or(self.0.last()).map(|(ms, _)| *ms)
    }
}

/// The requests of one operation in one version.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RequestStats {
    pub requests: u64,
    pub errors: u64,
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    /// Only these decide about latency: a version that no longer fails at once is not slower.
    pub successes: DurationDistribution,
    /// The requests that sampling has left, if the numbers above are extrapolated from them.
    pub sample: Option<RequestCounts>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RequestCounts {
    pub successes: u64,
    pub errors: u64,
}

impl RequestStats {
    /// From the spans that succeeded and those that failed, with their weights.
    fn from_weighted(outcomes: [&[(SeriesStats, f64)]; 2]) -> RequestStats {
        let [successes, errors] =
            outcomes.map(|spans| spans.iter().map(|(stats, _)| stats.count).sum::<u64>());
        let [succeeded, failed] = outcomes.map(|spans| {
            to_count(spans.iter().map(|(stats, weight)| stats.count as f64 * weight).sum())
        });
        let all = DurationDistribution::from_weighted(outcomes.into_iter().flatten());
        RequestStats {
            requests: succeeded + failed,
            errors: failed,
            p50_ms: all.quantile(0.5),
            p99_ms: all.quantile(0.99),
            successes: DurationDistribution::from_weighted(outcomes[0]).scaled_to(successes),
            sample: ((succeeded, failed) != (successes, errors))
                .then_some(RequestCounts { successes, errors }),
        }
    }

    fn observed_requests(&self) -> u64 {
        self.sample.map_or(self.requests, |sample| sample.successes + sample.errors)
    }

    /// The error rate, with its effective sample size: weights add to counts, but not to evidence.
    fn failures(&self) -> Proportion {
        let (hits, trials) = (self.errors as f64, self.requests as f64);
        let log_odds_variance = |hits: f64, misses: f64| 1.0 / hits + 1.0 / misses;
        let scale = match self.sample {
            None => 1.0,
            Some(RequestCounts { successes, errors }) if successes > 0 && errors > 0 => {
                log_odds_variance(hits, trials - hits)
                    / log_odds_variance(errors as f64, successes as f64)
            }
            Some(_) => self.observed_requests() as f64 / trials,
        };
        Proportion { hits: hits * scale.min(1.0), trials: trials * scale.min(1.0) }
    }
}

/// The requests of one version by operation.
pub type OperationStats = BTreeMap<Arc<str>, RequestStats>;

/// The requests of a version of the released service in some minutes. `rollup` needs names,
/// histograms, weights and the version.
pub fn operation_stats(
    rollup: &Rollup,
    release: &ServiceRelease,
    version: &str,
    minutes: &Range<Minute>,
) -> OperationStats {
    let selected = Vec::from_iter(rollup.series().iter().map(|series| {
        let RollupSeries::Operation { service, name, kind, status, detail } = series else {
            return None;
        };
        let is_selected = *service == release.service
            && (is_entry_kind(*kind) || !release.has_entry_spans)
            && detail.dimensions.label_value(SERVICE_VERSION).as_deref() == Some(version);
        is_selected.then(|| (name, i32::from(*status) == ERROR, series.multiplier().to_bits()))
    }));
    let mut sums = BTreeMap::<_, SeriesStats>::new();
    for (_, cells) in rollup.indexed().filter(|(minute, _)| minutes.contains(minute)) {
        for (series, stats) in cells {
            if let Some(key) = selected[series] {
                sums.entry(key).or_default().merge(stats);
            }
        }
    }
    let mut by_name = BTreeMap::<Arc<str>, [Vec<_>; 2]>::new();
    for ((name, has_failed, weight), stats) in sums {
        by_name.entry(Arc::clone(name)).or_default()[usize::from(has_failed)]
            .push((stats, f64::from_bits(weight)));
    }
    by_name
        .into_iter()
        .map(|(name, [succeeded, failed])| {
            (name, RequestStats::from_weighted([&succeeded, &failed]))
        })
        .collect()
}

#[derive(Debug, Clone, PartialEq)]
pub struct OperationComparison {
    pub operation: Arc<str>,
    pub old: RequestStats,
    pub new: RequestStats,
    pub verdict: ReleaseVerdict,
    /// The requests of the new version.
    pub spans: Option<LinkedCount>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ReleaseComparison {
    /// The worst of the verdicts on each operation and on all together.
    pub verdict: ReleaseVerdict,
    /// Those that differ first, then the busiest.
    pub operations: Vec<OperationComparison>,
    /// Set if the new version calls language models.
    pub usage: Option<ComparedUsage>,
}

impl ReleaseComparison {
    pub fn new(old: OperationStats, new: OperationStats) -> ReleaseComparison {
        let mut pairs: BTreeMap<Arc<str>, [RequestStats; 2]> = BTreeMap::new();
        for (side, operations) in [old, new].into_iter().enumerate() {
            for (operation, stats) in operations {
                pairs.entry(operation).or_default()[side] = stats;
            }
        }
        let all = Vec::from_iter(pairs.values().map(<[RequestStats; 2]>::each_ref));
        let threshold = SIGNIFICANCE / (all.len() + 1) as f64;
        let together = judge(&all, threshold);
        let compare = |(operation, [old, new]): (Arc<str>, [RequestStats; 2])| {
            let verdict = judge(&[[&old, &new]], threshold);
            OperationComparison { operation, old, new, verdict, spans: None }
        };
        let mut operations = Vec::from_iter(pairs.into_iter().map(compare));
        operations.sort_by_key(|each| (each.verdict, std::cmp::Reverse(each.new.requests)));
        let verdict = operations.first().map_or(together, |worst| worst.verdict.min(together));
        ReleaseComparison { verdict, operations, usage: None }
    }

    /// The number of observed requests of the version that has fewer, summed over the operations.
    pub fn comparable_requests(&self) -> u64 {
        let fewer =
            |of: &OperationComparison| of.old.observed_requests().min(of.new.observed_requests());
        self.operations.iter().map(fewer).sum()
    }

    /// Gives each operation the query for its requests in the new version. `requests` is the condition
    /// for those of all operations, which were counted in `minutes`.
    pub fn link_requests(&mut self, requests: &str, minutes: &Range<Minute>) {
        for each in &mut self.operations {
            // A `*` stands for an ID or for itself. The route `GET /*` must not find all others.
            let name = match id_pattern(&each.operation) {
                Some(pattern) => {
                    let pattern = pattern.replace(".+", "[^/ ]*[0-9*][^/ ]*");
                    format!("name =~ {}", Static::string(&pattern))
                }
                None => equals("name", &each.operation),
            };
            let has_spans = each.new.requests > 0 && *each.operation != *OVERFLOW_NAME;
            each.spans = has_spans.then(|| LinkedCount {
                count: Some(each.new.requests),
                ..uncounted(format!("{{ {requests} && {name} }}"), minutes)
            });
        }
    }
}

/// The verdict on some operations, each with its old and its new requests.
fn judge(pairs: &[[&RequestStats; 2]], threshold: f64) -> ReleaseVerdict {
    let comparable =
        pairs.iter().filter(|pair| pair.iter().all(|stats| stats.observed_requests() > 0));
    let forward = Vec::from_iter(comparable.copied());
    let backward = Vec::from_iter(forward.iter().map(|&[old, new]| [new, old]));
    let requests: u64 =
        forward.iter().map(|[old, new]| old.observed_requests().min(new.observed_requests())).sum();
    if fails_more(&forward, threshold) {
        ReleaseVerdict::MoreErrors
    } else if is_slower(&forward, threshold) {
        ReleaseVerdict::Slower
    } else if fails_more(&backward, threshold) {
        ReleaseVerdict::FewerErrors
    } else if is_slower(&backward, threshold) {
        ReleaseVerdict::Faster
    } else if requests < REQUESTS_MIN {
        ReleaseVerdict::TooFewRequests
    } else {
        ReleaseVerdict::Same
    }
}

/// Whether the second of each pair fails more often than the first.
fn fails_more(pairs: &[[&RequestStats; 2]], threshold: f64) -> bool {
    let strata = Vec::from_iter(pairs.iter().map(|pair| pair.map(RequestStats::failures)));
    let sum = |term: fn(&[Proportion; 2]) -> f64| strata.iter().map(term).sum::<f64>();
    let (errors, requests) = (sum(|[_, new]| new.hits), sum(|[_, new]| new.trials));
    let expected = sum(|[old, new]| new.trials * old.hits / old.trials);
    errors >= expected * ERROR_GROWTH_MIN.0
        && errors - expected >= requests * ERROR_GROWTH_MIN.1
        && chance_of_excess(&strata) < threshold
}

/// Whether the second of each pair is slower than the first, at any of the quantiles.
fn is_slower(pairs: &[[&RequestStats; 2]], threshold: f64) -> bool {
    QUANTILE_FACTORS.into_iter().any(|(quantile, factor)| {
        let (mut strata, mut grown, mut requests) = (Vec::new(), 0.0, 0.0);
        for pair in pairs {
            let [old, new] = pair.map(|stats| &stats.successes);
            let Some((from, to)) = old.quantile(quantile).zip(new.quantile(quantile)) else {
                continue;
            };
            let above = |durations: &DurationDistribution| Proportion {
                hits: durations.count_above(from),
                trials: durations.total(),
            };
            strata.push([old, new].map(above));
            requests += new.total();
            // A quantile that no request of the sample exceeds says little about the tail.
            let is_known = old.total() * (1.0 - quantile) >= 1.0;
            if is_known && to >= from * factor && to >= from + GROWTH_MS_MIN {
                grown += new.total();
            }
        }
        grown > requests / 2.0
            && chance_of_excess(&strata)
                < threshold / LATENCY_MARGIN / QUANTILE_FACTORS.len() as f64
    })
}

/// The probability of so many hits on the second side if both sides of each stratum have the same
/// rate. This is a one-sided G-test, on counts and expectations that are summed over the strata.
fn chance_of_excess(strata: &[[Proportion; 2]]) -> f64 {
    // Hits and misses of the first side, then of the second.
    let (mut observed, mut expected) = ([0.0; 4], [0.0; 4]);
    for [first, second] in strata {
        let rate = (first.hits + second.hits) / (first.trials + second.trials).max(1.0);
        for (at, side) in [(0, first), (2, second)] {
            observed[at] += side.hits;
            observed[at + 1] += side.trials - side.hits;
            expected[at] += side.trials * rate;
            expected[at + 1] += side.trials * (1.0 - rate);
        }
    }
    // One or two odd requests are no verdict, however unlikely they were.
    if observed[2] - expected[2] < 2.0 {
        return 1.0;
    }
    let g: f64 =
        observed.into_iter().zip(expected).map(|(seen, due)| poisson_deviance(seen, due)).sum();
    // The tail of the normal distribution beyond the root of G, which this bounds closely.
    ((-g / 2.0).exp() / (std::f64::consts::TAU * g).sqrt()).min(1.0)
}

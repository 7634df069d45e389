//! Infers from the traces that have arrived what a tail sampler keeps, if it does not record that.
//!
//! Such a sampler keeps some traces by policy, such as the failed ones, and chooses among the others
//! by their ID. So the IDs of the former are evenly spread, and those of the latter lie in a range
//! whose size is the rate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::TraceId;
use clew_rollup::{Minute, TailSampler};

/// A log-likelihood ratio that chance reaches about once in 100,000 times.
const EVIDENCE_MIN: f64 = 14.0;

/// No rate is estimated from fewer traces.
const TRACES_MIN: usize = 8;

/// A sampler that chooses more hardly distorts anything. Up to this rate, it chooses few traces in the
/// upper half of the IDs.
const RATE_MAX: f64 = 0.55;

/// Rates that differ by less than this factor are taken to be the same.
const RATE_CHANGE_MIN: f64 = 1.5;

/// A trace that has arrived.
#[derive(Debug, Clone)]
pub struct KeptTrace {
    pub id: TraceId,
    pub start: Minute,
    pub nanos: u64,
    /// The service and the operation of its root.
    pub endpoint: (Arc<str>, Arc<str>),
    pub services: Vec<Arc<str>>,
}

/// The rate of a sampler at the time of the newest of some traces.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LatestRate {
    /// 1 if nothing is sampled.
    pub rate: f64,
    /// When it began, if older traces show another one.
    pub since: Option<Minute>,
    /// How many of the traces it applies to.
    traces: usize,
}

impl LatestRate {
    pub fn is_near(&self, rate: f64) -> bool {
        are_near(self.rate, rate)
    }
}

fn are_near(a: f64, b: f64) -> bool {
    a.max(b) < RATE_CHANGE_MIN * a.min(b)
}

/// The rate that explains some IDs best.
#[derive(Debug, Clone, Copy)]
struct RateFit {
    rate: f64,
    /// How much better it does so than no sampling, as a log-likelihood ratio.
    evidence: f64,
}

impl RateFit {
    fn new(positions: &[f64]) -> RateFit {
        let mut sorted = positions.to_vec();
        sorted.sort_by(f64::total_cmp);
        let (all, mut best) = (sorted.len() as f64, (0.0, 1.0, 1.0));
        for (at, edge) in sorted.into_iter().enumerate().skip(TRACES_MIN - 1) {
            let (chosen, others) = (at as f64 + 1.0, all - at as f64 - 1.0);
            let evidence = chosen * (chosen / all / edge).ln()
                + others * (others.max(1.0) / all / (1.0 - edge)).ln();
            if edge <= RATE_MAX && chosen / all > edge && evidence > best.0 {
                best = (evidence, edge, chosen);
            }
        }
        let (evidence, edge, chosen) = best;
        let rate = edge * (chosen + 1.0) / chosen;
        // People set round rates.
        let scale = 10f64.powf(-rate.log10().floor());
        let round = (rate * scale).round() / scale;
        let rate = if (round / rate - 1.0).abs() < 4.0 / chosen { round } else { rate };
        RateFit { rate: if evidence >= EVIDENCE_MIN { rate } else { 1.0 }, evidence }
    }
}

/// How a sampler decides by the ID of a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SamplingScheme {
    /// Keeps the highest of the last 56 bits, as in OpenTelemetry's specification.
    Randomness,
    /// Keeps the lowest FNV-1a hashes, as the collector's policy `probabilistic` with its default salt.
    SaltedHash,
}

impl SamplingScheme {
    /// The lowest rate at which it chooses a trace.
    fn position(self, id: TraceId) -> f64 {
        let rank = match self {
            SamplingScheme::Randomness => {
                !id.0[9..].iter().fold(0u64, |bits, byte| (bits | u64::from(*byte)) << 8)
            }
            SamplingScheme::SaltedHash => {
                let bytes = b"default-hash-seed".iter().chain(&id.0);
                let step =
                    |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
                bytes.fold(0xcbf2_9ce4_8422_2325, step)
            }
        };
        (rank as f64 + 1.0) / u64::MAX as f64
    }

    fn positions(self, traces: &[KeptTrace]) -> Vec<f64> {
        traces.iter().map(|trace| self.position(trace.id)).collect()
    }

    /// Whether only a policy can have kept a trace, whatever the rate was.
    fn is_spared(self, trace: &KeptTrace) -> bool {
        self.position(trace.id) > RATE_MAX
    }

    /// The scheme by which many of some successful traces were chosen, and its rate. The newest come first.
    pub fn detect(traces: &[KeptTrace]) -> Option<(SamplingScheme, LatestRate)> {
        // One byte of a hundred random IDs has about 83 values.
        let values = BTreeSet::from_iter(traces.iter().map(|trace| trace.id.0[12]));
        if values.len() < traces.len().min(100) / 2 {
            return None;
        }
        [SamplingScheme::Randomness, SamplingScheme::SaltedHash].into_iter().find_map(|scheme| {
            let rate = RateFit::new(&scheme.positions(traces)).rate;
            if rate >= 1.0 {
                return None;
            }
            // The newest traces may all have been kept for being slow.
            let latest = scheme.latest_rate(traces).filter(|latest| latest.rate < 1.0);
            Some((scheme, latest.unwrap_or(LatestRate { rate, since: None, traces: traces.len() })))
        })
    }

    /// `None` if there are too few traces to tell. The newest come first.
    pub fn latest_rate(self, traces: &[KeptTrace]) -> Option<LatestRate> {
        let positions = self.positions(traces);
        let whole = RateFit::new(&positions);
        let mut latest = LatestRate { rate: whole.rate, since: None, traces: traces.len() };
        let mut best = whole.evidence + EVIDENCE_MIN;
        for cut in TRACES_MIN..positions.len().saturating_sub(TRACES_MIN) {
            let [newer, older] = [&positions[..cut], &positions[cut..]].map(RateFit::new);
            if newer.evidence + older.evidence > best && !are_near(newer.rate, older.rate) {
                best = newer.evidence + older.evidence;
                latest = LatestRate {
                    rate: newer.rate,
                    since: Some(traces[cut - 1].start),
                    traces: cut,
                };
            }
        }
        (whole.rate < 1.0 || traces.len() >= 4 * TRACES_MIN).then_some(latest)
    }

    /// Whether traces like these are kept whatever their ID. Head sampling spares none.
    pub fn spares<'a>(self, traces: impl IntoIterator<Item = &'a KeptTrace>) -> bool {
        let (spared, all) = traces.into_iter().fold((0, 0), |(spared, all), trace| {
            (spared + usize::from(self.is_spared(trace)), all + 1)
        });
        spared >= 3 && spared * 5 >= all
    }

    /// The share of some traces that were chosen by their ID. `None` if chance explains it, so that
    /// traces like these are not sampled.
    pub fn chosen_share<'a>(
        self,
        sampler: &TailSampler,
        traces: impl IntoIterator<Item = &'a KeptTrace>,
    ) -> Option<f64> {
        let (mut all, mut chosen, mut expected, mut variance) = (0.0, 0.0, 0.0, 0.0);
        for trace in traces {
            let rate = sampler.rate_at(trace.start);
            if rate < 1.0 {
                all += 1.0;
                chosen += f64::from(u8::from(self.position(trace.id) <= rate));
                expected += rate;
                variance += rate * (1.0 - rate);
            }
        }
        // The rate is an estimate, too, so a few of those that were chosen lie beyond it.
        let share = if chosen > 0.9 * all { 1.0 } else { chosen / all };
        (chosen > expected + 3.0 * f64::sqrt(variance) + 1.0).then_some(share)
    }

    /// The shortest duration from which on some successful traces were kept whatever their ID.
    pub fn slow_nanos<'a>(self, traces: impl IntoIterator<Item = &'a KeptTrace>) -> Option<u64> {
        let mut traces = Vec::from_iter(traces);
        traces.sort_by_key(|trace| std::cmp::Reverse(trace.nanos));
        // The log-likelihood ratio of that, if other policies keep one in twenty of the faster traces.
        let (mut evidence, mut best) = (0.0, (4.0, None));
        for trace in traces {
            evidence += if self.is_spared(trace) { 3.0 } else { -0.6 };
            if evidence > best.0 {
                best = (evidence, Some(trace.nanos));
            }
        }
        best.1
    }

    /// What the traces of [`SamplingScheme::detect`] show of a sampler. It has no services yet.
    pub fn describe(self, latest: LatestRate, traces: &[KeptTrace]) -> TailSampler {
        let traces = &traces[..latest.traces.min(traces.len())];
        // Those that were chosen by their ID are a fair sample of all traffic.
        let chosen = traces.iter().filter(|trace| self.position(trace.id) <= latest.rate);
        let mut durations = Vec::from_iter(chosen.map(|trace| trace.nanos));
        durations.sort_unstable();
        let usual = durations.get(durations.len() * 3 / 4).copied().unwrap_or(0);
        let mut endpoints = BTreeMap::<_, Vec<&KeptTrace>>::new();
        for trace in traces.iter().filter(|trace| trace.nanos <= usual) {
            endpoints.entry(&trace.endpoint).or_default().push(trace);
        }
        let is_sampled = |of: &[&KeptTrace]| {
            of.iter().filter(|trace| self.position(trace.id) <= latest.rate).count() * 2 > of.len()
        };
        endpoints.retain(|_, of| self.spares(of.iter().copied()) && !is_sampled(of));
        let spared_endpoints = BTreeSet::from_iter(endpoints.into_keys().cloned());
        let longer = traces.iter().filter(|trace| trace.nanos > usual);
        TailSampler {
            rates: BTreeMap::from([(0, latest.rate)]),
            slow_nanos: self
                .slow_nanos(longer.filter(|of| !spared_endpoints.contains(&of.endpoint))),
            services: BTreeMap::new(),
            spared_endpoints,
        }
    }

    /// The [services](TailSampler::services) of a sampler, from some successful traces.
    pub fn sampled_services(
        self,
        sampler: &TailSampler,
        traces: &[KeptTrace],
    ) -> BTreeMap<Arc<str>, f64> {
        let is_usual = |trace: &&KeptTrace| {
            sampler.slow_nanos.is_none_or(|slow| trace.nanos < slow)
                && !sampler.spared_endpoints.contains(&trace.endpoint)
        };
        let mut services = BTreeMap::<_, Vec<&KeptTrace>>::new();
        for trace in traces.iter().filter(is_usual) {
            trace.services.iter().for_each(|name| services.entry(name).or_default().push(trace));
        }
        let shares = services.into_iter().map(|(name, of)| (name, self.chosen_share(sampler, of)));
        shares.filter_map(|(name, share)| Some((Arc::clone(name), share?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{DefaultHasher, Hash, Hasher};

    use super::*;

    const SCHEMES: [SamplingScheme; 2] = [SamplingScheme::Randomness, SamplingScheme::SaltedHash];

    /// Traces with random IDs, the newest first, a thousand a minute. One in a hundred takes over a second.
    fn traffic(seed: u64) -> impl Iterator<Item = KeptTrace> {
        (0u32..).map(move |number| {
            let half = |part: u8| {
                let mut hasher = DefaultHasher::new();
                (seed, number, part).hash(&mut hasher);
                u128::from(hasher.finish())
            };
            let service = Arc::<str>::from(if number % 50 == 1 { "batch" } else { "web" });
            KeptTrace {
                id: TraceId((half(0) << 64 | half(1)).to_be_bytes()),
                start: 1_000 - number / 1_000,
                nanos: if number % 100 == 0 { 1_000_000_000 } else { 1_000 }
                    + u64::from(number % 997),
                endpoint: (Arc::clone(&service), "get".into()),
                services: vec![service],
            }
        })
    }

    fn kept(seed: u64, is_kept: impl Fn(&KeptTrace) -> bool) -> Vec<KeptTrace> {
        traffic(seed).filter(is_kept).take(200).collect()
    }

    #[test]
    fn the_rate_and_the_policies_show_in_the_kept_traces() {
        for (scheme, seed) in SCHEMES.into_iter().flat_map(|of| (0..5).map(move |seed| (of, seed)))
        {
            let all = kept(seed, |_| true);
            assert_eq!(SamplingScheme::detect(&all), None, "seed {seed}");
            let traces = kept(seed, |trace| {
                scheme.position(trace.id) <= 0.05
                    || trace.nanos > 1_000_000
                    || &*trace.endpoint.0 == "batch"
            });
            let (found, latest) = SamplingScheme::detect(&traces).unwrap();
            assert_eq!((found, latest.since), (scheme, None), "seed {seed}");
            assert!((latest.rate / 0.05 - 1.0).abs() < 0.1, "seed {seed}: {latest:?}");
            let sampler = scheme.describe(latest, &traces);
            assert_eq!(
                sampler.slow_nanos.map(|nanos| nanos / 1_000_000),
                Some(1_000),
                "seed {seed}"
            );
            assert_eq!(sampler.spared_endpoints, BTreeSet::from([("batch".into(), "get".into())]));
            let services = scheme.sampled_services(&sampler, &traces);
            assert_eq!(Vec::from_iter(services.keys().map(|name| &**name)), ["web"]);
            assert!(scheme.spares(&all));
            assert!(!scheme.spares(&kept(seed, |trace| scheme.position(trace.id) <= 0.5)));
        }
    }

    #[test]
    fn a_change_of_the_rate_shows_within_two_minutes() {
        for (scheme, (before, after)) in SCHEMES.into_iter().zip([(0.1, 0.01), (1.0, 0.02)]) {
            let rate = |trace: &KeptTrace| if trace.start >= 999 { after } else { before };
            let latest =
                scheme.latest_rate(&kept(1, |of| scheme.position(of.id) <= rate(of))).unwrap();
            assert!(latest.is_near(after) && matches!(latest.since, Some(998 | 999)), "{latest:?}");
        }
    }

    #[test]
    fn ids_that_are_counted_up_show_nothing() {
        for start in [0, u128::MAX - 1_000] {
            let renumber = |(trace, id): (KeptTrace, u128)| KeptTrace {
                id: TraceId(id.to_be_bytes()),
                ..trace
            };
            let traces = Vec::from_iter(traffic(0).zip(start..start + 200).map(renumber));
            assert_eq!(SamplingScheme::detect(&traces), None);
        }
    }
}

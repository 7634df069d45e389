//! Infers from the traces that have arrived what a tail sampler keeps, if it does not record that.
//!
//! Such a sampler keeps some traces by policy, such as the failed ones, and chooses among the others
//! by their ID. So the IDs of the former are evenly spread, and those of the latter lie in a range
//! whose size is the rate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::TraceId;
use clew_model::hash::{FNV_OFFSET_BASIS, fnv1a};
use clew_rollup::{Minute, TailSamplingPolicy};

/// A log-likelihood ratio that chance reaches about once in 100,000 times.
const EVIDENCE_MIN: f64 = 14.0;

/// No rate is estimated from fewer traces.
const TRACES_MIN: usize = 8;

/// A sampler that chooses more makes no share more than a fifth too high.
const RATE_MAX: f64 = 0.85;

/// The lowest position from which a trace is taken to be kept by a policy. Just above a low rate, it may
/// have been chosen at an earlier, higher one.
const SPARED_POSITION_MIN: f64 = 0.55;

/// A chi-square of 16 bins that few unsampled tenants reach with any of the 256 kinds of salt.
const UNEVENNESS_MIN: f64 = 50.0;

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

/// The position beyond which only a policy can have kept a trace.
fn spared_position(rate: f64) -> f64 {
    // The rate is an estimate.
    (rate * 1.05).max(SPARED_POSITION_MIN)
}

/// Pearson's chi-square of some hashes in 16 equal bins.
fn unevenness(hashes: impl ExactSizeIterator<Item = u64>) -> f64 {
    let (all, mut bins) = (hashes.len() as f64, [0.0f64; 16]);
    hashes.for_each(|hash| bins[usize::from(hash.to_be_bytes()[0] >> 4)] += 1.0);
    bins.iter().map(|count| count * count).sum::<f64>() * 16.0 / all.max(1.0) - all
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
    /// The same with another `hash_salt`. FNV-1a mixes its input only into the lowest byte of its state,
    /// so the rest of the state after the salt just adds a constant to all hashes.
    CustomSaltHash {
        /// The lowest byte of that state.
        state: u8,
        /// The hash from this byte alone at which the chosen ones begin.
        start: u64,
    },
}

impl SamplingScheme {
    /// The lowest rate at which it chooses a trace.
    fn position(self, id: TraceId) -> f64 {
        let rank = match self {
            SamplingScheme::Randomness => {
                !id.0[9..].iter().fold(0u64, |bits, byte| (bits | u64::from(*byte)) << 8)
            }
            SamplingScheme::SaltedHash => {
                fnv1a(fnv1a(FNV_OFFSET_BASIS, b"default-hash-seed"), &id.0)
            }
            SamplingScheme::CustomSaltHash { state, start } => {
                fnv1a(u64::from(state), &id.0).wrapping_sub(start)
            }
        };
        (rank as f64 + 1.0) / u64::MAX as f64
    }

    fn positions(self, traces: &[KeptTrace]) -> Vec<f64> {
        traces.iter().map(|trace| self.position(trace.id)).collect()
    }

    /// Whether only a policy can have kept a trace.
    fn is_spared(self, rate: f64, trace: &KeptTrace) -> bool {
        self.position(trace.id) > spared_position(rate)
    }

    /// The salt under which the hashes of many of some traces lie side by side.
    fn fit_salt(traces: &[KeptTrace]) -> Option<SamplingScheme> {
        let hashes = |state: u8| traces.iter().map(move |of| fnv1a(u64::from(state), &of.id.0));
        let (_, state) = (0..=u8::MAX)
            .map(|state| (unevenness(hashes(state)), state))
            .filter(|(unevenness, _)| *unevenness >= UNEVENNESS_MIN)
            .max_by(|a, b| a.0.total_cmp(&b.0))?;
        let fit_from = |start: u64| {
            (
                RateFit::new(&SamplingScheme::CustomSaltHash { state, start }.positions(traces)),
                start,
            )
        };
        let (fit, first) =
            hashes(state).map(fit_from).max_by(|a, b| a.0.evidence.total_cmp(&b.0.evidence))?;
        // The range begins a little before its first trace, by about the gaps between the next ones.
        let mut offsets = Vec::from_iter(hashes(state).map(|hash| hash.wrapping_sub(first)));
        offsets.sort_unstable();
        let gap = offsets.get(TRACES_MIN - 1)? / (TRACES_MIN as u64 - 1);
        // Every state and every start was another chance of a fit.
        let evidence_min = EVIDENCE_MIN + (256.0 * traces.len() as f64).ln();
        (fit.evidence >= evidence_min)
            .then_some(SamplingScheme::CustomSaltHash { state, start: first.wrapping_sub(gap) })
    }

    /// The scheme by which many of some successful traces were chosen, and its rate. The newest come first.
    pub fn detect(traces: &[KeptTrace]) -> Option<(SamplingScheme, LatestRate)> {
        // One byte of a hundred random IDs has about 83 values.
        let values = BTreeSet::from_iter(traces.iter().map(|trace| trace.id.0[12]));
        if values.len() < traces.len().min(100) / 2 {
            return None;
        }
        let fit = |scheme: SamplingScheme| {
            let rate = RateFit::new(&scheme.positions(traces)).rate;
            if rate >= 1.0 {
                return None;
            }
            // The newest traces may all have been kept for being slow.
            let latest = scheme.latest_rate(traces).filter(|latest| latest.rate < 1.0);
            Some((scheme, latest.unwrap_or(LatestRate { rate, since: None, traces: traces.len() })))
        };
        fit(SamplingScheme::Randomness)
            .or_else(|| fit(SamplingScheme::SaltedHash))
            .or_else(|| fit(SamplingScheme::fit_salt(traces)?))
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

    /// How many of some traces only a policy can have kept. `None` if that is far less than if it kept
    /// all traces like these.
    fn count_spared<'a>(
        self,
        rate: f64,
        traces: impl IntoIterator<Item = &'a KeptTrace>,
    ) -> Option<u32> {
        let (spared, all) = traces.into_iter().fold((0u32, 0u32), |(spared, all), trace| {
            (spared + u32::from(self.is_spared(rate, trace)), all + 1)
        });
        let expected = f64::from(all) * (1.0 - spared_position(rate));
        (f64::from(spared) * 2.25 >= expected).then_some(spared)
    }

    /// Whether a sampler decides after the traces have ended, which one trace that it kept for having
    /// failed shows, or a threshold for slow ones. Head sampling spares none. If it drops failed traces
    /// like all others, weights would hide failures.
    pub fn is_tail_sampler(self, policy: &TailSamplingPolicy, failed: &[KeptTrace]) -> bool {
        let rate = policy.rate_at(Minute::MAX);
        // So few may all lie among the chosen ones, although they would have been kept anyway.
        let is_inconclusive = failed.len() < 3;
        match self.count_spared(rate, failed) {
            Some(1..) => true,
            Some(0) | None => is_inconclusive && policy.slow_nanos.is_some(),
        }
    }

    /// The share of some traces that were chosen by their ID. `None` if chance explains it, so that
    /// traces like these are not sampled.
    pub fn chosen_share<'a>(
        self,
        policy: &TailSamplingPolicy,
        traces: impl IntoIterator<Item = &'a KeptTrace>,
    ) -> Option<f64> {
        let (mut all, mut chosen, mut expected, mut variance) = (0.0, 0.0, 0.0, 0.0);
        for trace in traces {
            let rate = policy.rate_at(trace.start);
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
    pub fn slow_nanos<'a>(
        self,
        rate: f64,
        traces: impl IntoIterator<Item = &'a KeptTrace>,
    ) -> Option<u64> {
        let mut traces = Vec::from_iter(traces);
        traces.sort_by_key(|trace| std::cmp::Reverse(trace.nanos));
        // The log-likelihood ratio of that, if other policies keep one in twenty of the faster traces.
        let (mut evidence, mut best) = (0.0, (4.0, None));
        for trace in traces {
            evidence += if self.is_spared(rate, trace) { 3.0 } else { spared_position(rate).ln() };
            if evidence > best.0 {
                best = (evidence, Some(trace.nanos));
            }
        }
        best.1
    }

    /// What the traces of [`SamplingScheme::detect`] show of a sampler. It has no services yet.
    pub fn describe(self, latest: LatestRate, traces: &[KeptTrace]) -> TailSamplingPolicy {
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
            let chosen = of.iter().filter(|trace| self.position(trace.id) <= latest.rate).count();
            chosen as f64 > of.len() as f64 * latest.rate.midpoint(1.0)
        };
        endpoints.retain(|_, of| {
            let spared = self.count_spared(latest.rate, of.iter().copied());
            spared.is_some_and(|spared| spared >= 3) && !is_sampled(of)
        });
        let spared_endpoints = BTreeSet::from_iter(endpoints.into_keys().cloned());
        let longer = traces.iter().filter(|trace| trace.nanos > usual);
        TailSamplingPolicy {
            rates: BTreeMap::from([(0, latest.rate)]),
            slow_nanos: self.slow_nanos(
                latest.rate,
                longer.filter(|of| !spared_endpoints.contains(&of.endpoint)),
            ),
            services: BTreeMap::new(),
            spared_endpoints,
        }
    }

    /// The [services](TailSamplingPolicy::services) of a sampler, from some successful traces.
    pub fn sampled_services(
        self,
        policy: &TailSamplingPolicy,
        traces: &[KeptTrace],
    ) -> BTreeMap<Arc<str>, f64> {
        let is_usual = |trace: &&KeptTrace| {
            policy.slow_nanos.is_none_or(|slow| trace.nanos < slow)
                && !policy.spared_endpoints.contains(&trace.endpoint)
        };
        let mut services = BTreeMap::<_, Vec<&KeptTrace>>::new();
        for trace in traces.iter().filter(is_usual) {
            trace.services.iter().for_each(|name| services.entry(name).or_default().push(trace));
        }
        let shares = services.into_iter().map(|(name, of)| (name, self.chosen_share(policy, of)));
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
            let policy = scheme.describe(latest, &traces);
            assert_eq!(
                policy.slow_nanos.map(|nanos| nanos / 1_000_000),
                Some(1_000),
                "seed {seed}"
            );
            assert_eq!(policy.spared_endpoints, BTreeSet::from([("batch".into(), "get".into())]));
            let services = scheme.sampled_services(&policy, &traces);
            assert_eq!(Vec::from_iter(services.keys().map(|name| &**name)), ["web"]);
            assert!(scheme.is_tail_sampler(&policy, &all));
            let head_sampled = kept(seed, |trace| scheme.position(trace.id) <= 0.5);
            assert!(!scheme.is_tail_sampler(&policy, &head_sampled));
        }
    }

    #[test]
    fn the_rate_shows_with_any_salt_and_up_to_three_quarters() {
        for (seed, salt) in (0..).zip(["default-hash-seed", "eu-1", "another salt"]) {
            let state = fnv1a(FNV_OFFSET_BASIS, salt.as_bytes());
            for rate in [0.05, 0.5, 0.75] {
                let is_chosen = |id: TraceId| fnv1a(state, &id.0) as f64 <= rate * u64::MAX as f64;
                let traces = kept(seed, |trace| is_chosen(trace.id) || trace.nanos > 1_000_000);
                let (scheme, latest) = SamplingScheme::detect(&traces).unwrap();
                assert!((latest.rate / rate - 1.0).abs() < 0.1, "{salt} {rate}: {latest:?}");
                let policy = scheme.describe(latest, &traces);
                assert!(scheme.is_tail_sampler(&policy, &kept(9, |_| true)), "{salt} {rate}");
                let head_sampled = kept(9, |trace| is_chosen(trace.id));
                assert!(!scheme.is_tail_sampler(&policy, &head_sampled), "{salt} {rate}");
            }
        }
    }

    #[test]
    fn one_failed_trace_or_the_slow_ones_show_a_tail_sampler() {
        let scheme = SamplingScheme::Randomness;
        let rates = BTreeMap::from([(0, 0.1)]);
        let policy = TailSamplingPolicy { rates, ..TailSamplingPolicy::default() };
        let keeps_slow = TailSamplingPolicy { slow_nanos: Some(1_000_000), ..policy.clone() };
        let spared = kept(0, |trace| scheme.position(trace.id) > 0.6);
        let chosen = kept(0, |trace| scheme.position(trace.id) <= 0.1);
        for (failed, expected) in [
            (&spared[..1], [true, true]),
            (&chosen[..0], [false, true]),
            (&chosen[..2], [false, true]),
            (&chosen[..3], [false, false]),
        ] {
            let found = [&policy, &keeps_slow].map(|of| scheme.is_tail_sampler(of, failed));
            assert_eq!(found, expected, "{failed:?}");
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

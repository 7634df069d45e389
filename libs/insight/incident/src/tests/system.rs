//! A system of services, simulated as sums. Each has one caller and a database. Its traffic has a
//! daily cycle; its services restart, get harmless releases, and serve hourly jobs.

#![allow(clippy::cast_possible_truncation, reason = "made-up numbers are small")]

use std::collections::BTreeMap;
use std::f64::consts::TAU;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use clew_api::changes::ComparedUsage;
use clew_api::llm_usage::{LlmUsage, VersionUsage};
use clew_diagnose::changes::ServiceRelease;
use clew_diagnose::{
    Cause, Diagnosis, DiagnosisInput, DiagnosisQuery, LagHistory, QueueEdge, SegmentRollup,
    TimeSegment, diagnose,
};
use clew_model::UnixNanos;
use clew_model::hash::{GOLDEN_GAMMA, splitmix64};
use clew_model::semconv::VERSION_ATTRIBUTES;
use clew_rollup::{
    CallSide, ConnectionType, Dimensions, Minute, OVERFLOW_NAME, RequestClass, RequestKind, Rollup,
    RollupSelection, RollupSeries, SeriesDetail, SeriesStats, ServiceIdentity, ServiceSet,
};

use crate::{IncidentId, WatchSource};

pub(super) const DAY: u32 = 1_440;

/// What a diagnosis finds in spans.
pub(super) const MESSAGE: &str = "no card for jo@example.org";

/// The longest that a watcher looks back, unless it has an open incident.
const KEPT_MINUTES: u32 = 150;

/// Random numbers (SplitMix64).
struct TestRng(u64);

impl TestRng {
    fn new(keys: [u32; 3]) -> TestRng {
        keys.into_iter()
            .fold(TestRng(0), |mut rng, key| TestRng(rng.uniform().to_bits() ^ u64::from(key)))
    }

    fn uniform(&mut self) -> f64 {
        let bits = splitmix64(self.0);
        self.0 = self.0.wrapping_add(GOLDEN_GAMMA);
        (bits >> 11) as f64 / (1_u64 << 53) as f64
    }

    fn log_normal(&mut self, sigma: f64) -> f64 {
        (sigma * (-2.0 * (1.0 - self.uniform()).ln()).sqrt() * (TAU * self.uniform()).cos()).exp()
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum FaultEffect {
    SlowerByMs(f64),
    Failing(f64),
    /// All of these services use the same one.
    SlowDatabase,
    Gone,
    /// Only this share of the requests is left.
    Thinned(f64),
    /// The spans of all environments are lost.
    Unheard,
    /// A release of the first service, which no sum shows.
    MoreTokens,
}

#[derive(Debug, Clone)]
pub(super) struct InjectedFault {
    pub(super) services: Range<u32>,
    pub(super) effect: FaultEffect,
    pub(super) minutes: Range<Minute>,
    /// By its position.
    pub(super) environment: usize,
}

#[derive(Default)]
pub(super) struct SimulatedSystem {
    pub(super) seed: u32,
    pub(super) services: u32,
    /// The mean number of visits to a service in a minute.
    pub(super) visits: f64,
    pub(super) environments: Vec<&'static str>,
    pub(super) faults: Vec<InjectedFault>,
    pub(super) now: Minute,
    pub(super) sums: BTreeMap<Minute, Rollup>,
    /// Earlier minutes cannot be read, as in an outage of the bucket.
    pub(super) readable_from: Minute,
    /// The first minute of which there is any history.
    pub(super) first_minute: Minute,
    /// Whether Clew takes no spans.
    pub(super) is_down: bool,
    /// The sums of all minutes, if these were made elsewhere.
    pub(super) recorded: Option<BTreeMap<Minute, Rollup>>,
    /// The same by hour, which is quicker to read.
    recorded_hours: BTreeMap<u32, Rollup>,
    pub(super) minutes_read: AtomicUsize,
    pub(super) diagnoses: AtomicUsize,
    pub(super) ids: AtomicUsize,
}

/// What one service does in one minute.
#[derive(Default)]
struct ServiceStats {
    own: SeriesStats,
    network: SeriesStats,
    database: SeriesStats,
    whole: SeriesStats,
}

impl SimulatedSystem {
    pub(super) fn new(services: u32, faults: Vec<InjectedFault>, now: Minute) -> SimulatedSystem {
        let (environments, first_minute) = (vec!["production"], now - 4 * 60);
        SimulatedSystem {
            services,
            visits: 60.0,
            environments,
            faults,
            now,
            first_minute,
            ..Default::default()
        }
    }

    pub(super) fn record(&mut self, minutes: BTreeMap<Minute, Rollup>) {
        for (minute, sums) in &minutes {
            self.recorded_hours.entry(minute / 60).or_default().merge(sums.clone());
        }
        self.recorded = Some(minutes);
    }

    /// Lets a minute pass.
    pub(super) fn tick(&mut self) {
        self.sums.insert(self.now, self.simulate(self.now, 1.0));
        self.sums.remove(&(self.now - KEPT_MINUTES));
        self.now += 1;
    }

    /// The first `part` of a minute.
    fn simulate(&self, minute: Minute, part: f64) -> Rollup {
        if let Some(recorded) = &self.recorded {
            // A recorded minute cannot be divided.
            return recorded.get(&minute).filter(|_| part == 1.0).cloned().unwrap_or_default();
        }
        let mut rollup = Rollup::default();
        for environment in &self.environments {
            let named = |name: String| ServiceIdentity::new(name, "", *environment);
            for number in 0..self.services {
                let faults = self.faults.iter().filter(|of| {
                    of.services.contains(&number)
                        && of.minutes.contains(&minute)
                        && (*environment == self.environments[of.environment]
                            || of.effect == FaultEffect::Unheard)
                });
                let effects = Vec::from_iter(faults.map(|fault| fault.effect));
                let stats = self.simulate_service(number, minute, part, &effects);
                let names = [
                    format!("gateway-{}", number / 50),
                    format!("service-{number}"),
                    format!("database-{}", number / 20),
                ];
                stats.add_to(&mut rollup, minute, names.map(named));
            }
        }
        rollup
    }

    fn simulate_service(
        &self,
        number: u32,
        minute: Minute,
        part: f64,
        effects: &[FaultEffect],
    ) -> ServiceStats {
        let mut traits = TestRng::new([self.seed, number, 0]);
        let (popularity, usual_ms) = (traits.log_normal(1.0) / 1.65, 15.0 * traits.log_normal(0.8));
        let popularity = if self.services == 1 { 1.0 } else { popularity };
        let failure_rate = 0.001 * traits.log_normal(1.2);
        let [restart, release] = [(); 2].map(|()| traits.uniform() * f64::from(DAY));
        let (release_factor, job_start) =
            (traits.log_normal(0.05), (traits.uniform() * 60.0) as u32);
        let (mut rng, of_day) =
            (TestRng::new([self.seed, number, minute]), f64::from(minute % DAY));
        let load = 1.0 + 0.7 * (TAU * of_day / f64::from(DAY)).sin();
        // Every hour, a job triples the traffic of some services, and makes them much slower.
        let has_job = number % 25 == 24 && (minute + job_start) % 60 < 5;
        let rate =
            self.visits * popularity * load * rng.log_normal(0.1) * if has_job { 3.0 } else { 1.0 };
        let typical_ms = usual_ms * (0.9 + 0.1 * load) * rng.log_normal(0.04)
            + if has_job { 150.0 } else { 0.0 };
        let (mut stats, mut time) = (ServiceStats::default(), of_day);
        loop {
            time -= (1.0 - rng.uniform()).ln() / rate;
            let is_lost = |of: &FaultEffect| matches!(of, FaultEffect::Gone | FaultEffect::Unheard);
            if time >= of_day + part || effects.iter().any(is_lost) {
                return stats;
            }
            if effects
                .iter()
                .any(|of| matches!(of, FaultEffect::Thinned(left) if rng.uniform() > *left))
            {
                continue;
            }
            let mut own = typical_ms
                * rng.log_normal(0.6)
                * if time > release { release_factor } else { 1.0 };
            let (mut database, mut failing) = (3.0 * rng.log_normal(0.7), failure_rate);
            // A new process drops requests for ten seconds, and takes a minute or two to warm up.
            for age in
                [time - restart, time - release].into_iter().filter(|age| (0.0..3.0).contains(age))
            {
                own *= 1.0 + 10.0 * (-2.5 * age).exp();
                failing += if age < 0.17 { 0.5 } else { 0.0 };
            }
            for effect in effects {
                match effect {
                    FaultEffect::SlowerByMs(ms) => own += ms,
                    FaultEffect::Failing(share) => failing += share,
                    FaultEffect::SlowDatabase => database += 200.0,
                    FaultEffect::Gone
                    | FaultEffect::Unheard
                    | FaultEffect::Thinned(_)
                    | FaultEffect::MoreTokens => {}
                }
            }
            let (network, fails) = (0.5 + rng.uniform(), rng.uniform() < failing);
            let nanos = |ms: f64| (ms * 1e6) as u64;
            stats.own.count(nanos(own), fails, 0);
            stats.network.count(nanos(network), false, 0);
            stats.database.count(nanos(database), false, 0);
            stats.whole.count(nanos(own + network + database), fails, 0);
        }
    }

    fn read(&self, minutes: &Range<Minute>, services: &ServiceSet) -> Rollup {
        let select = |all: &Rollup| match services {
            ServiceSet::All => all.clone(),
            _ => all.subset(minutes, |series| match series {
                RollupSeries::Own { service, .. }
                | RollupSeries::Gap { client: service, .. }
                | RollupSeries::Call { client: service, .. } => services.contains(&service.name),
                _ => false,
            }),
        };
        let mut sum = Rollup::default();
        for minute in minutes.start..minutes.end.min(self.now + 1) {
            let part = if minute == self.now { 0.2 } else { 1.0 };
            sum.merge(
                self.sums.get(&minute).map_or_else(|| select(&self.simulate(minute, part)), select),
            );
        }
        sum
    }
}

impl ServiceStats {
    fn add_to(
        &self,
        rollup: &mut Rollup,
        minute: Minute,
        [gateway, service, database]: [ServiceIdentity; 3],
    ) {
        if self.own.count == 0 {
            return;
        }
        let class = RequestClass {
            service: gateway.clone(),
            operation: "GET /".into(),
            kind: RequestKind::User,
        };
        let mut add = |series, stats| rollup.stats_mut(minute, &series).merge(stats);
        let dimensions = Dimensions::default();
        add(RollupSeries::Request { class: class.clone(), dimensions }, &self.whole);
        let [own, network, query] = [&self.own, &self.network, &self.database];
        for (client, server, connection, [own, gap, call]) in [
            (&gateway, &service, ConnectionType::Direct, [network, network, &self.whole]),
            (&service, &database, ConnectionType::Database, [own, query, query]),
        ] {
            let ends = || (client.clone(), server.clone());
            let unnamed = || (class.clone(), OVERFLOW_NAME.into(), Dimensions::default());
            let (service, (class, operation, dimensions)) = (client.clone(), unnamed());
            add(RollupSeries::Own { class, service, operation, dimensions }, own);
            let ((client, server), (class, operation, dimensions)) = (ends(), unnamed());
            add(RollupSeries::Gap { class, client, server, operation, dimensions }, gap);
            for side in [CallSide::Client, CallSide::Server] {
                let ((client, server), detail) = (ends(), SeriesDetail::default());
                add(RollupSeries::Call { client, server, connection, side, detail }, call);
            }
        }
    }
}

#[async_trait]
impl WatchSource for SimulatedSystem {
    type Error = ();

    fn now(&self) -> UnixNanos {
        UnixNanos::from_seconds(u64::from(self.now) * 60 + 15)
    }

    fn new_id(&self) -> IncidentId {
        IncidentId(self.ids.fetch_add(1, Ordering::Relaxed) as u64)
    }

    async fn sums(
        &self,
        minutes: Range<Minute>,
        services: &ServiceSet,
        _: bool,
    ) -> Result<(Rollup, bool), ()> {
        self.minutes_read.fetch_add(minutes.len(), Ordering::Relaxed);
        Ok((self.read(&minutes, services), false))
    }

    async fn history(&self, selection: RollupSelection) -> Result<SegmentRollup, ()> {
        let Range { start, end } = selection.minutes;
        if start < self.readable_from {
            return Err(());
        }
        let (minutes, mut rollup) =
            (start.max(self.first_minute)..end.min(self.now), Rollup::default());
        let selection = RollupSelection { minutes: minutes.clone(), ..selection };
        if self.recorded.is_some() {
            let hours = self.recorded_hours.range(start / 60..=end / 60);
            hours.for_each(|(_, sums)| rollup.merge(sums.select(&selection)));
        } else {
            rollup = self.read(&minutes, &ServiceSet::All).select(&selection);
        }
        Ok(SegmentRollup {
            segment: TimeSegment { minutes: start..end, step: selection.step },
            rollup,
        })
    }

    async fn accepts_spans(&self) -> bool {
        !self.is_down
    }

    async fn token_causes(&self, query: DiagnosisQuery) -> Option<Vec<Cause>> {
        let side = |tokens| VersionUsage {
            usage: LlmUsage { tokens, ..LlmUsage::default() },
            requests: 100,
            ..VersionUsage::default()
        };
        let usage = ComparedUsage { old: side(10_000), new: side(90_000) };
        let wasteful = self.faults.iter().filter(|of| of.effect == FaultEffect::MoreTokens);
        let seen = wasteful
            .filter(|of| of.minutes.start < self.now && query.window.start < of.minutes.end);
        let causes = seen.map(|InjectedFault { minutes, .. }| {
            let release = ServiceRelease {
                service: ServiceIdentity::new("service-0", "", "production"),
                version: "2".into(),
                previous_version: "1".into(),
                attribute: VERSION_ATTRIBUTES[0],
                is_in_rollups: true,
                has_entry_spans: true,
                is_weighted: false,
                is_rollback: false,
                minutes: minutes.start..minutes.end.min(self.now),
                previous_minutes: minutes.start - 60..minutes.start,
                majority_since: None,
                share: f64::from(u8::from(self.now <= minutes.end)),
                shares: Vec::new(),
            };
            Cause::more_tokens(release, &usage, String::new(), self.now)
        });
        Some(causes.collect())
    }

    async fn sample_lags(
        &self,
        _: &DiagnosisQuery,
        _: &[QueueEdge],
        _: Range<Minute>,
    ) -> Result<Vec<(QueueEdge, LagHistory)>, ()> {
        Ok(Vec::new())
    }

    async fn diagnose(&self, query: DiagnosisQuery) -> Result<(Diagnosis, bool), ()> {
        self.diagnoses.fetch_add(1, Ordering::Relaxed);
        let baseline =
            query.baseline.clone().unwrap_or(query.window.start - 60..query.window.start);
        let totals = [baseline, query.window.clone()].map(|minutes| {
            let mut rollup = self.read(&minutes, &ServiceSet::All);
            rollup.retain_minutes(&(self.readable_from..Minute::MAX));
            rollup.retain_scope(&query.scope);
            SegmentRollup { rollup, segment: TimeSegment { minutes, step: 1 } }
        });
        let input = DiagnosisInput {
            totals: totals.into(),
            now: Some(self.now),
            ..DiagnosisInput::default()
        };
        let mut diagnosis = diagnose(&input, &query, &ServiceSet::All);
        diagnosis.causes.iter_mut().for_each(|cause| cause.found.message = MESSAGE.to_owned());
        Ok((diagnosis, self.readable_from > 0))
    }

    async fn compute<T, F>(&self, work: F) -> Result<T, ()>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        Ok(work())
    }
}

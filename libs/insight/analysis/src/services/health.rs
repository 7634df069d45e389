//! When requests are failing, slower or lagging.
//!
//! These are states of one service or peer, whatever their cause. A diagnosis looks for causes, and
//! finds much smaller changes. In a large system, some always have a few failures or a slow quarter
//! of an hour, so there a state must also be [unusual](HealthCriteria).

use std::cmp::Ordering;
use std::collections::BTreeMap;

use clew_api::services::{Health, LatencyShift};
use clew_diagnose::thresholds::{TRACES_MIN, UNHEALTHY_RATE};
use clew_diagnose::{HarmSortKey, delay_harm, is_significant_rise, lag_harm};
use clew_model::time::HOUR_MINUTES;
use clew_rollup::{SeriesFamily, ServiceIdentity};
use clew_runtime::ServiceError;

use super::directory::read_counts;
use super::drift::ServiceDrifts;
use super::thresholds::{COMPARED_QUANTILE, has_many_failures, has_rate_risen, proven_error_rate};
use super::totals::TrafficTotals;
use super::traffic::{RangePart, RangeTraffic, RequestCounts};
use crate::TenantReader;

/// From this many services on, their median tells what is usual, and chance picks some of them.
const LARGE_SYSTEM_SERVICES: usize = 20;

/// An error rate of this many times that median is never usual, and neither is the second one.
const UNUSUAL_ERROR_RATE: (f64, f64) = (5.0, 0.25);

/// The spans of a request are slow together, so at most this many of a minute count as independent.
const INDEPENDENT_PER_MINUTE: f64 = 5.0;

/// A quantile of fewer spans is too noisy to compare.
const COMPARED_SPANS_MIN: f64 = 50.0;
const SLOWDOWN_FACTOR_MIN: f64 = 2.0;
const SLOWDOWN_MS_MIN: f64 = 5.0;
const LAG_MS_MIN: f64 = 1_000.0;

#[derive(Debug, Clone)]
pub(super) struct HealthAssessment {
    pub(super) health: Health,
    pub(super) slowdown: Option<LatencyShift>,
    pub(super) lag: Option<LatencyShift>,
    /// What its requests suffer at least, in failures that would be as bad.
    harm: f64,
    requests: f64,
}

/// What is unusual in one system.
#[derive(Debug, Default)]
pub(super) struct HealthCriteria {
    /// The number of services in a large system, and otherwise 0.
    services: usize,
    /// A lower error rate only counts if it has risen.
    usual_error_rate_max: f64,
    minutes: f64,
    /// The requests of each service in the hour before, if they are needed.
    earlier: BTreeMap<ServiceIdentity, RequestCounts>,
    /// The services that are worse than on an earlier day.
    pub(super) drifts: ServiceDrifts,
}

impl HealthCriteria {
    /// `all` has the counts of all services.
    pub(super) async fn read(
        reader: TenantReader<'_>,
        all: &TrafficTotals,
    ) -> Result<Self, ServiceError> {
        let counts = |totals: &TrafficTotals| {
            let services = totals.services.iter();
            BTreeMap::from_iter(
                services.map(|(service, of)| (service.clone(), of.judged().1.counts())),
            )
        };
        let mut criteria = HealthCriteria::new(counts(all).values(), all.minutes.len());
        if criteria.usual_error_rate_max > UNHEALTHY_RATE {
            let before = all.minutes.start.saturating_sub(HOUR_MINUTES)..all.minutes.start;
            criteria.earlier =
                counts(&read_counts(reader, before, &[SeriesFamily::Operations]).await?);
        }
        Ok(criteria)
    }

    fn new<'a>(services: impl Iterator<Item = &'a RequestCounts>, minutes: usize) -> Self {
        let mut rates = Vec::from_iter(services.map(RequestCounts::error_rate));
        if rates.len() < LARGE_SYSTEM_SERVICES {
            return HealthCriteria::default();
        }
        rates.sort_by(f64::total_cmp);
        let usual_error_rate_max =
            (UNUSUAL_ERROR_RATE.0 * rates[rates.len() / 2]).min(UNUSUAL_ERROR_RATE.1);
        let (services, minutes) = (rates.len(), minutes as f64);
        HealthCriteria { services, usual_error_rate_max, minutes, ..HealthCriteria::default() }
    }

    /// `traffic` has the same requests over time, and `waits` those of the messages that a service has
    /// consumed. `service` is given if they are all of its requests.
    pub(super) fn assess(
        &self,
        counts: &RequestCounts,
        traffic: Option<&RangeTraffic>,
        waits: Option<&RangeTraffic>,
        service: Option<&ServiceIdentity>,
    ) -> HealthAssessment {
        let slowdown = traffic.and_then(|traffic| self.find_rise(traffic, SLOWDOWN_MS_MIN));
        let drift = service.and_then(|service| self.drifts.get(service));
        let slowdown = slowdown
            .or_else(|| Some((drift?.slowdown?, counts.requests * (1.0 - COMPARED_QUANTILE))));
        let lag = waits.and_then(|waits| self.find_rise(waits, LAG_MS_MIN));
        let earlier = service.and_then(|service| self.earlier.get(service));
        let is_failing = self.is_failing(counts, traffic, earlier)
            || (drift.is_some_and(|drift| drift.has_more_failures) && has_many_failures(counts));
        let added_ms = |shift: LatencyShift, hit: f64| hit * (shift.after_ms - shift.before_ms);
        let findings = [
            is_failing.then_some((Health::Failing, counts.failures)),
            lag.map(|(shift, hit)| (Health::Lagging, lag_harm(hit, added_ms(shift, hit)))),
            slowdown.map(|(shift, hit)| (Health::Slower, delay_harm(hit, added_ms(shift, hit)))),
        ];
        HealthAssessment {
            health: findings.iter().flatten().next().map_or(Health::Healthy, |(health, _)| *health),
            slowdown: slowdown.map(|(shift, _)| shift),
            lag: lag.map(|(shift, _)| shift),
            harm: findings.iter().flatten().map(|(_, harm)| harm).sum(),
            requests: counts.requests,
        }
    }

    fn is_failing(
        &self,
        counts: &RequestCounts,
        traffic: Option<&RangeTraffic>,
        earlier: Option<&RequestCounts>,
    ) -> bool {
        let has_risen = |before: &RequestCounts, now: &RequestCounts| {
            has_rate_risen(before.failed_sample(), now.failed_sample(), self.services)
        };
        let within = traffic.is_some_and(|of| {
            has_risen(
                &of.part(RangePart::FirstHalf).counts,
                &of.part(RangePart::LastQuarter).counts,
            )
        });
        has_many_failures(counts)
            && (proven_error_rate(counts) >= self.usual_error_rate_max
                || within
                || earlier.is_some_and(|earlier| has_risen(earlier, counts)))
    }

    /// A rise from the first half of the range to its last quarter, and how many requests it has hit
    /// at least.
    fn find_rise(&self, traffic: &RangeTraffic, rise_ms_min: f64) -> Option<(LatencyShift, f64)> {
        let [early, late] =
            [RangePart::FirstHalf, RangePart::LastQuarter].map(|at| traffic.part(at));
        if early.counts.spans.min(late.counts.spans) < COMPARED_SPANS_MIN {
            return None;
        }
        let before_ms = early.quantile_ms(COMPARED_QUANTILE)?;
        let after_ms = late.quantile_ms(COMPARED_QUANTILE)?;
        let has_more_above = |ms: f64, draws_per_minute: f64| {
            let [before, now] = [(early, 2.0), (late, 4.0)].map(|(part, parts)| {
                let draws = part.known_durations().min(draws_per_minute * self.minutes / parts);
                (draws * part.share_above(ms), draws)
            });
            is_significant_rise(before, now, self.services)
        };
        // A leap needs less evidence, but not none: if about a tenth of the durations is always
        // long, chance alone makes the quantile leap between the short ones and the long ones.
        let leap_ms = before_ms * SLOWDOWN_FACTOR_MIN.powi(4);
        let is_unusual = || {
            has_more_above(before_ms, INDEPENDENT_PER_MINUTE)
                || (after_ms >= leap_ms && has_more_above(leap_ms, f64::INFINITY))
        };
        let affected = late.counts.requests * (1.0 - COMPARED_QUANTILE);
        let has_risen =
            after_ms >= before_ms * SLOWDOWN_FACTOR_MIN && after_ms - before_ms >= rise_ms_min;
        (has_risen && (self.services == 0 || is_unusual()))
            .then_some((LatencyShift { before_ms, after_ms, compared_days_ago: None }, affected))
    }
}

impl HealthAssessment {
    /// Marks a service whose calls get no answer, and take far longer than they usually do.
    pub(super) fn add_unanswered(&mut self, unanswered: &RequestCounts, usual_ms: Option<f64>) {
        let hang_ms = LAG_MS_MIN.max(SLOWDOWN_FACTOR_MIN.powi(4) * usual_ms.unwrap_or(0.0));
        let hangs = unanswered.spans >= TRACES_MIN
            && unanswered.requests >= UNHEALTHY_RATE * self.requests
            && unanswered.figures().mean_ms.is_some_and(|ms| ms >= hang_ms);
        if hangs {
            self.health = Health::Failing;
            self.harm = self.harm.max(unanswered.requests);
        }
    }

    /// Marks the calls to something that fails, if they have many of its failures.
    pub(super) fn add_failing_server(&mut self, counts: &RequestCounts) {
        if has_many_failures(counts) {
            (self.health, self.harm) = (Health::Failing, counts.failures);
        }
    }

    /// Those with the most harm come first, then the busiest.
    pub(super) fn by_concern(&self, other: &HealthAssessment) -> Ordering {
        let by_harm = HarmSortKey::new(other.harm).cmp(&HarmSortKey::new(self.harm));
        by_harm.then(other.requests.total_cmp(&self.requests))
    }
}

#[cfg(test)]
mod tests {
    use clew_rollup::SeriesStats;

    use super::*;

    fn counts(count: u64, errors: u64) -> RequestCounts {
        RequestCounts::new(&SeriesStats { count, errors, ..SeriesStats::default() }, 1.0)
    }

    #[test]
    fn in_a_large_system_only_unusual_failures_count() {
        let mut criteria = HealthCriteria::new([counts(10_000, 300); 1_000].iter(), 60);
        let service = ServiceIdentity::named("cart");
        criteria.earlier.insert(service.clone(), counts(10_000, 300));
        let health =
            |errors| criteria.assess(&counts(10_000, errors), None, None, Some(&service)).health;
        assert_eq!([health(330), health(900)], [Health::Healthy, Health::Failing]);
        let unknown = |errors| criteria.assess(&counts(10_000, errors), None, None, None).health;
        assert_eq!([unknown(900), unknown(2_000)], [Health::Healthy, Health::Failing]);
        let small = HealthCriteria::new([counts(10_000, 300); 5].iter(), 60);
        assert_eq!(small.assess(&counts(10_000, 300), None, None, None).health, Health::Failing);
    }

    #[test]
    fn a_quantile_that_leaps_by_chance_is_no_lag() {
        let criteria = HealthCriteria::new([counts(10_000, 0); 1_000].iter(), 60);
        let health = |long_early: u64, long_late: u64| {
            let mut waits = RangeTraffic::default();
            for (part, long) in
                [(RangePart::FirstHalf, long_early), (RangePart::LastQuarter, long_late)]
            {
                let mut stats = SeriesStats::default();
                for message in 0..1_000 {
                    stats.count(if message < long { 300_000_000_000 } else { 5_000_000 }, false, 0);
                }
                waits.part_mut(part).add(&stats, 1.0);
            }
            criteria.assess(&counts(2_000, 0), None, Some(&waits), None).health
        };
        assert_eq!([health(90, 110), health(90, 200)], [Health::Healthy, Health::Lagging]);
    }

    #[test]
    fn a_few_failures_come_before_many_requests_that_are_a_little_slower() {
        let criteria = HealthCriteria::default();
        let slower = |ms: u64| {
            let mut traffic = RangeTraffic::default();
            for (part, ms) in [(RangePart::FirstHalf, 5), (RangePart::LastQuarter, ms)] {
                let mut stats = SeriesStats::default();
                (0..1_000).for_each(|_| stats.count(ms * 1_000_000, false, 0));
                traffic.part_mut(part).add(&stats, 1.0);
            }
            criteria.assess(&counts(2_000, 0), Some(&traffic), None, None)
        };
        let failing = criteria.assess(&counts(200, 20), None, None, None);
        let orders = [25, 3_000].map(|ms| failing.by_concern(&slower(ms)));
        assert_eq!(orders, [Ordering::Less, Ordering::Greater]);
    }

    #[test]
    fn a_service_whose_calls_hang_is_failing() {
        for (seconds, expected) in [(0.05, Health::Healthy), (10.0, Health::Failing)] {
            let mut assessment =
                HealthCriteria::default().assess(&counts(900, 0), None, None, None);
            assessment.add_unanswered(
                &RequestCounts { nanos: 60.0 * seconds * 1e9, ..counts(60, 0) },
                Some(40.0),
            );
            assert_eq!(assessment.health, expected);
        }
    }

    #[test]
    fn failing_needs_enough_spans_to_prove_it() {
        for (count, errors, weight, expected) in [
            (2, 2, 1.0, false),
            (2, 2, 100.0, false),
            (400, 5, 1.0, false),
            (5, 5, 1.0, true),
            (10_000, 150, 1.0, true),
        ] {
            let stats = SeriesStats { count, errors, ..SeriesStats::default() };
            assert_eq!(
                has_many_failures(&RequestCounts::new(&stats, weight)),
                expected,
                "{errors} of {count}"
            );
        }
    }
}

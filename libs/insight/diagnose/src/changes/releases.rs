//! Finds releases: the moments at which a version began to get traffic that others had before.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_model::semconv::VersionAttribute;
use clew_rollup::{Minute, ServiceIdentity};

use super::comparison::ReleaseVerdict;
use super::timeline::{
    ChangeTimeline, ObservedTotals, ObservedTraffic, StepCounts, chance_all_inside, observe,
    sum_counts,
};
use super::versions::{VersionTable, VersionTraffic};
use crate::stats::{ContingencyTable, p_value, to_count};
use crate::thresholds::SIGNIFICANCE;

/// The accepted probability of chance for a version that replaced all others at once, or was promoted.
/// Jobs have too few runs for the usual one.
const SIGNIFICANCE_OF_REPLACEMENT: f64 = 0.02;

/// Requests come in bursts, so at most this many per step count as independent.
const INDEPENDENT_PER_STEP: u64 = 5;

/// A version that was seen in fewer steps is too rare for a pause to mean anything.
const RETURN_STEPS_MIN: u64 = 5;

/// A canary is promoted when its share of the traffic goes from below the first to above the second.
const PROMOTION_SHARES: (f64, f64) = (0.3, 0.7);

/// The steps and the requests that are needed before and after a promotion.
const PROMOTION_MIN: (u64, u64) = (3, 30);

/// The current share is taken from the last steps that together have this many requests.
const SHARE_REQUESTS: u64 = 50;

/// With this many requests of the old version next to the new one, earlier ones are not compared.
const CONCURRENT_REQUESTS_MIN: u64 = 100;

/// The first steps of a version, which show whose traffic it takes. Later ones have other releases.
const TAKEOVER_STEPS: usize = 10;

/// A version that began to serve requests.
#[derive(Debug, Clone, PartialEq)]
pub struct ServiceRelease {
    pub service: ServiceIdentity,
    pub version: Arc<str>,
    /// The version that it replaced. Empty if the spans had none.
    pub previous_version: Arc<str>,
    pub attribute: VersionAttribute,
    /// See [`VersionTraffic::is_in_rollups`].
    pub is_in_rollups: bool,
    /// See [`VersionTraffic::has_entry_spans`].
    pub has_entry_spans: bool,
    /// See [`VersionTraffic::is_weighted`].
    pub is_weighted: bool,
    /// Whether the version is older than the one that it replaced.
    pub is_rollback: bool,
    /// From its start until it was last seen, or until it paused before being released again.
    pub minutes: Range<Minute>,
    /// The minutes in which the previous version is compared with it.
    pub previous_minutes: Range<Minute>,
    /// When it first served most requests.
    pub majority_since: Option<Minute>,
    /// Its share of the service's latest traffic.
    pub share: f64,
    /// Its share in each step of the window that had traffic.
    pub shares: Vec<Option<f64>>,
}

impl ServiceRelease {
    /// The previous version and the new one, each with the minutes in which it is measured.
    pub fn compared_versions(&self) -> [(&str, &Range<Minute>); 2] {
        [(&self.previous_version, &self.previous_minutes), (&self.version, &self.minutes)]
    }

    /// Whether somebody who asks about a window should know of it. One that began earlier still matters
    /// while it is compared with a version that runs beside it, as a canary is, or if it is worse.
    pub fn matters_in(&self, window: &Range<Minute>, verdict: ReleaseVerdict) -> bool {
        self.minutes.start >= window.start
            || self.previous_minutes == self.minutes
            || verdict.is_worse()
    }
}

/// The releases in the window, and those of the baseline right before it whose version still runs in it.
/// The newest come first.
pub fn find_releases(timeline: &ChangeTimeline, table: &VersionTable) -> Vec<ServiceRelease> {
    let several = table.services.iter().filter(|(_, traffic)| traffic.versions.len() > 1);
    let threshold = SIGNIFICANCE / several.clone().count().max(1) as f64;
    let mut releases = Vec::new();
    for (service, traffic) in several {
        let total = sum_counts(traffic.versions.values());
        let history = VersionHistory { timeline, service, traffic };
        for (version, counts) in traffic.versions.iter().filter(|(name, _)| !name.is_empty()) {
            let seen = observe(counts, &total);
            let is_in_window = |at: usize| seen[at].step >= timeline.window_steps().start;
            let (mut runs, mut earlier): (Vec<_>, Vec<_>) =
                find_runs(&seen, threshold).into_iter().partition(|run| is_in_window(run.start));
            if runs.is_empty() {
                runs.extend(find_promotion(&seen, threshold).filter(|run| is_in_window(run.start)));
            }
            if runs.is_empty() && timeline.baseline.end == timeline.window.start {
                runs.extend(earlier.pop().filter(|run| is_in_window(run.end - 1)));
            }
            releases
                .extend(runs.into_iter().filter_map(|run| history.release(version, &seen, run)));
        }
    }
    releases.sort_by_key(|release| std::cmp::Reverse(release.minutes.start));
    releases
}

/// The services that run two versions in the window, neither with a known start. One may be a
/// canary that is older than the baseline. Versions that rollups lack cost too much to trace back.
pub fn find_undated_versions(
    timeline: &ChangeTimeline,
    table: &VersionTable,
    releases: &[ServiceRelease],
) -> BTreeSet<Arc<str>> {
    let has_two = |service: &ServiceIdentity, traffic: &VersionTraffic| {
        let undated = traffic.versions.iter().filter(|(version, counts)| {
            counts.range(timeline.window_steps()).next().is_some()
                && !releases.iter().any(|of| of.service == *service && of.version == **version)
        });
        traffic.is_in_rollups && undated.count() > 1
    };
    let services = table.services.iter().filter(|(service, traffic)| has_two(service, traffic));
    services.map(|(service, _)| Arc::clone(&service.name)).collect()
}

/// A release that a longer timeline has, as it appears in `timeline`. `None` unless it began before
/// the baseline, and still runs beside its predecessor in the window.
pub fn continue_canary(
    timeline: &ChangeTimeline,
    table: &VersionTable,
    release: ServiceRelease,
) -> Option<ServiceRelease> {
    let traffic = table.services.get(&release.service)?;
    let last_step = |version: &Arc<str>| {
        let (step, _) =
            traffic.versions.get(version)?.range(timeline.window_steps()).next_back()?;
        Some(*step)
    };
    let last = last_step(&release.version)?.min(last_step(&release.previous_version)?);
    if release.minutes.start > timeline.baseline.start {
        return None;
    }
    let seen = observe(&traffic.versions[&release.version], &sum_counts(traffic.versions.values()));
    let history = VersionHistory { timeline, service: &release.service, traffic };
    let share_in = |steps| history.shares(steps).get(&release.version).copied();
    let share = share_in(latest_steps(&seen)).unwrap_or(0.0);
    let shares = timeline.window_steps().map(|step| share_in(step..step + 1)).collect();
    let minutes = release.minutes.start..timeline.minutes_of(last).end;
    Some(ServiceRelease { previous_minutes: minutes.clone(), minutes, share, shares, ..release })
}

/// The releases of a version that the user names: one for each service in which it runs in the window,
/// beside or after another. Unlike [`find_releases`], this needs no evidence of when it began.
pub fn name_releases(
    timeline: &ChangeTimeline,
    table: &VersionTable,
    version: &str,
    against: Option<&str>,
) -> Vec<ServiceRelease> {
    let found = find_releases(timeline, table);
    let describe = |(service, traffic): (&ServiceIdentity, &VersionTraffic)| {
        let (version, counts) = traffic.versions.get_key_value(version)?;
        counts.range(timeline.window_steps()).next()?;
        let known = found.iter().find(|of| of.service == *service && of.version == *version);
        let others = traffic.versions.iter().filter(|(other, _)| *other != version);
        let busiest = others.max_by_key(|(_, counts)| counts.values().sum::<u64>());
        let previous =
            against.or_else(|| Some(&known?.previous_version)).or_else(|| Some(busiest?.0))?;
        let (previous, _) = traffic.versions.get_key_value(previous)?;
        let seen = observe(counts, &sum_counts(traffic.versions.values()));
        let start = known.and_then(|known| timeline.step_at(known.minutes.start)).unwrap_or(0);
        let first = seen.iter().position(|seen| seen.count > 0 && seen.step >= start)?;
        let last = seen.iter().rposition(|seen| seen.count > 0)?;
        VersionHistory { timeline, service, traffic }.compare(
            version,
            previous,
            &seen,
            first..last + 1,
        )
    };
    table.services.iter().filter_map(describe).collect()
}

/// The services that run a version in the window.
pub fn count_services_with(
    timeline: &ChangeTimeline,
    table: &VersionTable,
    version: &str,
) -> usize {
    let counts = table.services.values().filter_map(|traffic| traffic.versions.get(version));
    counts.filter(|counts| counts.range(timeline.window_steps()).next().is_some()).count()
}

/// Turns the threshold for a new version into the threshold for a version that replaces another.
fn lenient(threshold: f64) -> f64 {
    threshold * SIGNIFICANCE_OF_REPLACEMENT / SIGNIFICANCE
}

/// The ranges of `seen` in which a version ran after an absence that was not by chance.
fn find_runs(seen: &[ObservedTraffic], threshold: f64) -> Vec<Range<usize>> {
    let active = Vec::from_iter((0..seen.len()).filter(|at| seen[*at].count > 0));
    let (Some(&first), Some(&last)) = (active.first(), active.last()) else { return Vec::new() };
    let pauses = active.windows(2).filter(|pair| pair[1] > pair[0] + 1).count();
    let mut runs: Vec<Range<usize>> = Vec::new();
    let mut absent_from = 0;
    for &at in &active {
        let absence = &seen[absent_from..at];
        absent_from = at + 1;
        let is_significant = || {
            let (absent, after) = (ObservedTotals::new(absence), &seen[at..=last]);
            let present = ObservedTotals::new(after);
            let draws = present.count.min(INDEPENDENT_PER_STEP * present.active_steps);
            let by_requests = chance_all_inside(draws, present.traffic, absent.traffic);
            // A version that often pauses, such as that of a job, is expected to do so again.
            let (active_steps, life) = (active.len() as u64, (last + 1 - first) as u64);
            let by_steps = match at == first {
                // Only this can be told in the first minutes of a release.
                true if pauses == 0 && last + 2 >= seen.len() => 0.0,
                true => chance_all_inside(active_steps, life, absent.steps),
                false if active_steps < RETURN_STEPS_MIN => 1.0,
                false => {
                    pauses as f64
                        * chance_all_inside(active_steps, life - absent.steps, absent.steps)
                }
            };
            let is_replacement = at == first
                && at < last
                && seen[at + 1..].iter().all(|seen| seen.count == seen.traffic);
            let threshold = if is_replacement { lenient(threshold) } else { threshold };
            by_requests.max(by_steps) < threshold
        };
        if !absence.is_empty() && is_significant() {
            runs.push(at..at + 1);
        } else if let Some(run) = runs.last_mut() {
            run.end = at + 1;
        }
    }
    runs
}

/// The range of `seen` in which a version that was there before has taken over.
fn find_promotion(seen: &[ObservedTraffic], threshold: f64) -> Option<Range<usize>> {
    let end = seen.iter().rposition(|seen| seen.count > 0)? + 1;
    // The cumulative excess over half of the traffic is lowest where the majority changes.
    let excess = seen[..end].iter().scan(0, |sum: &mut i128, seen| {
        *sum += 2 * i128::from(seen.count) - i128::from(seen.traffic);
        Some(*sum)
    });
    let start = excess.enumerate().min_by_key(|(_, sum)| *sum)?.0 + 1;
    let [before, after] = [&seen[..start], &seen[start..end]].map(ObservedTotals::new);
    let is_enough = |totals: &ObservedTotals| {
        totals.steps >= PROMOTION_MIN.0 && totals.traffic >= PROMOTION_MIN.1
    };
    let has_moved = before.share() < PROMOTION_SHARES.0 && after.share() > PROMOTION_SHARES.1;
    let is_significant = || {
        let [(controls_with, controls), (cases_with, cases)] = [&before, &after].map(|totals| {
            let draws = totals.traffic.min(INDEPENDENT_PER_STEP * totals.steps);
            let draws = (to_count(totals.share() * draws as f64), draws);
            <[u64; 2]>::from(draws).map(|count| usize::try_from(count).unwrap_or(usize::MAX)).into()
        });
        // The step of the change was chosen among all.
        let chance = p_value([ContingencyTable { cases, cases_with, controls, controls_with }]);
        chance * end as f64 <= lenient(threshold)
    };
    (has_moved && is_enough(&before) && is_enough(&after) && is_significant()).then_some(start..end)
}

/// The traffic of one service.
struct VersionHistory<'a> {
    timeline: &'a ChangeTimeline,
    service: &'a ServiceIdentity,
    traffic: &'a VersionTraffic,
}

impl VersionHistory<'_> {
    /// The share of each version in the requests of some steps. Empty if there were none.
    fn shares(&self, steps: Range<usize>) -> BTreeMap<&Arc<str>, f64> {
        let requests = self.traffic.weighted.iter().map(|(version, counts)| {
            (version, counts.range(steps.clone()).fold(0.0, |sum, (_, count)| sum + count))
        });
        let total: f64 = requests.clone().map(|(_, count)| count).sum();
        requests.filter(|_| total > 0.0).map(|(version, count)| (version, count / total)).collect()
    }

    /// The version that lost the largest part of its share, and about as much as `version` gained. The
    /// busiest one may be another, which runs beside both.
    fn predecessor(
        &self,
        version: &Arc<str>,
        before: Range<usize>,
        after: Range<usize>,
    ) -> Option<&Arc<str>> {
        let (before, after) = (self.shares(before), self.shares(after));
        let gained = after.get(version)? - before.get(version)?;
        let others = before.into_iter().filter(|(other, share)| *other != version && *share > 0.0);
        let scored = others.map(|(other, share)| {
            let lost = share - after[other];
            let fit =
                if lost > 0.0 { lost / share * lost.min(gained) / lost.max(gained) } else { 0.0 };
            (other, fit, share)
        });
        scored.max_by(|a, b| a.1.total_cmp(&b.1).then(a.2.total_cmp(&b.2))).map(|(other, ..)| other)
    }

    /// Describes a run of a version, which is a range of `seen`.
    fn release(
        &self,
        version: &Arc<str>,
        seen: &[ObservedTraffic],
        run: Range<usize>,
    ) -> Option<ServiceRelease> {
        let just_before = seen[recent_start(&seen[..run.start])].step..seen[run.start].step;
        // The first step began before the release, so it only counts if it is alone.
        let just_after = seen[(run.start + 1).min(run.end - 1)].step
            ..seen[(run.start + TAKEOVER_STEPS).min(run.end - 1)].step + 1;
        self.compare(version, self.predecessor(version, just_before, just_after)?, seen, run)
    }

    /// The same with a given predecessor.
    fn compare(
        &self,
        version: &Arc<str>,
        previous_version: &Arc<str>,
        seen: &[ObservedTraffic],
        run: Range<usize>,
    ) -> Option<ServiceRelease> {
        let VersionHistory { timeline, traffic, .. } = self;
        let (first, last) = (seen[run.start].step, seen[run.end - 1].step);
        let count_in = |counts: &StepCounts, steps: Range<usize>| {
            counts.range(steps).map(|(_, count)| count).sum::<u64>()
        };
        let previous = &traffic.versions[previous_version];
        let minutes = timeline.minutes_of(first).start..timeline.minutes_of(last).end;
        // At the same time, both versions are exposed to the same load and the same faults of others.
        let is_concurrent = count_in(previous, last.saturating_sub(1).max(first + 1)..last + 1) > 0
            && count_in(previous, first..last + 1) >= CONCURRENT_REQUESTS_MIN;
        let (&previous_first, _) = previous.first_key_value()?;
        let previous_minutes = if is_concurrent {
            minutes.clone()
        } else if timeline.baseline.end == timeline.window.start {
            timeline.baseline.start..minutes.end
        } else if count_in(previous, timeline.window_steps().start.min(first)..first) > 0 {
            timeline.window.start..minutes.end
        } else {
            timeline.baseline.clone()
        };
        let majority = seen[run].iter().find(|seen| 2 * seen.count > seen.traffic);
        let counts = &traffic.versions[version];
        let share_in = |steps| self.shares(steps).get(version).copied();
        // Steps before the release say nothing about the share that it has now.
        let since_release = &seen[seen.partition_point(|seen| seen.step < first)..];
        let first_seen = counts.first_key_value().map(|(step, _)| *step)?;
        Some(ServiceRelease {
            service: self.service.clone(),
            version: Arc::clone(version),
            previous_version: Arc::clone(previous_version),
            attribute: traffic.attribute,
            is_in_rollups: traffic.is_in_rollups,
            has_entry_spans: traffic.has_entry_spans,
            is_weighted: traffic.is_weighted,
            is_rollback: first_seen < previous_first,
            minutes,
            previous_minutes,
            majority_since: majority.map(|seen| timeline.minutes_of(seen.step).start),
            share: share_in(latest_steps(since_release)).unwrap_or(0.0),
            shares: timeline.window_steps().map(|step| share_in(step..step + 1)).collect(),
        })
    }
}

/// Where the last observations start that together have enough requests for a share.
fn recent_start(seen: &[ObservedTraffic]) -> usize {
    let mut traffic = 0;
    let is_enough = |seen: &ObservedTraffic| {
        traffic += seen.traffic;
        traffic >= SHARE_REQUESTS
    };
    seen.iter().rposition(is_enough).unwrap_or(0)
}

/// The steps at the end of a run. Its first step, which began before it, only counts if it is alone.
fn latest_steps(seen: &[ObservedTraffic]) -> Range<usize> {
    let seen = &seen[usize::from(seen.len() > 1)..];
    seen[recent_start(seen)].step..usize::MAX
}

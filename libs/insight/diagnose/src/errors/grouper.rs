//! Adds up failures by group, in bounded memory.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::semconv::ErrorFingerprint;
use clew_rollup::{
    FailureExemplar, FailureSeries, MINUTE_NANOS, Minute, OVERFLOW_NAME, ServiceIdentity,
};
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;

use super::group::{ErrorGroup, ErrorSite, GroupStats};
use super::variants::{MessageVariation, SiteErrors, combine, join_variants};
use crate::stats::to_count;

/// Further fingerprints are summed by service.
pub(super) const FINGERPRINTS_MAX: usize = 40_000;

/// Beyond this many groups in the window, the rarest of a site become one.
const SITE_GROUPS_MAX: usize = 100;

/// A group with at most this many spans is rare, however few groups there are.
const RARE_OBSERVED_MAX: u64 = 3;

/// If this many rare groups occur only in the baseline, it is usual for rare groups to come and go.
const VANISHED_GROUPS_MIN: usize = 2;

/// This many sites that only the baseline has are enough to tell that.
const VANISHED_SITES_MAX: usize = 256;

/// Approximate memory of a fingerprint with empty maps, and of an entry in a map.
const FINGERPRINT_BYTES: usize = 1_000;
const ENTRY_BYTES: usize = 32;

/// The periods of a comparison, in the order in which they are added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorPeriod {
    Window,
    Baseline,
    /// The time before the baseline. It only tells whether a group is new.
    History,
}

/// Some failures of one series.
#[derive(Debug, Clone, Copy)]
pub struct FailureCount<'a> {
    pub series: &'a FailureSeries,
    pub minute: Minute,
    pub spans: u64,
    /// The number of failures that each span stands for.
    pub weight: f64,
    /// In ascending order.
    pub exemplars: &'a [FailureExemplar],
}

#[derive(Debug, Default)]
pub struct ErrorGrouper {
    window_start: Minute,
    step: u32,
    has_breakdown: bool,
    sites: HashMap<ErrorSite, SiteErrors>,
    /// How many of these have no failure in the window.
    vanished_sites: usize,
    /// The failures that have lost their fingerprints to a limit.
    overflow: BTreeMap<ServiceIdentity, GroupStats>,
    fingerprints: usize,
    entries: usize,
}

impl ErrorGrouper {
    /// The window is counted in steps of `step` minutes and, with `has_breakdown`, by version and entry point.
    pub fn new(window_start: Minute, step: u32, has_breakdown: bool) -> ErrorGrouper {
        ErrorGrouper { window_start, step: step.max(1), has_breakdown, ..ErrorGrouper::default() }
    }

    pub fn add(&mut self, period: ErrorPeriod, failures: FailureCount<'_>) {
        let FailureCount { series, minute, spans, weight, exemplars } = failures;
        let step = minute - minute.saturating_sub(self.window_start) % self.step;
        let has_breakdown = self.has_breakdown;
        let Some(stats) = self.stats_mut(period, series) else { return };
        if period == ErrorPeriod::History {
            stats.is_in_history = true;
            return;
        }
        let count = spans as f64 * weight;
        let time = |of: Option<&FailureExemplar>| {
            of.map_or(u64::from(minute) * MINUTE_NANOS, |of| of.start)
        };
        stats.observed += spans;
        stats.extend_seen((time(exemplars.first()), time(exemplars.last())));
        if period == ErrorPeriod::Baseline {
            stats.baseline_count += count;
            return;
        }
        let entries = stats.entry_count();
        stats.minutes.add(step, count, usize::MAX);
        if has_breakdown {
            stats.add_to_breakdown(series, count);
        }
        stats.add_examples(exemplars);
        let added = stats.entry_count() - entries;
        self.entries += added;
    }

    /// `None` if the failures cannot matter to a group of the window.
    fn stats_mut(
        &mut self,
        period: ErrorPeriod,
        series: &FailureSeries,
    ) -> Option<&mut GroupStats> {
        if let Some(fingerprint) = series.fingerprint {
            let has_room = self.fingerprints < FINGERPRINTS_MAX;
            let errors = match (self.sites.entry(ErrorSite::from(series)), period) {
                (Entry::Occupied(known), _) => Some(known.into_mut()),
                (new, ErrorPeriod::Window) => has_room.then(|| new.or_default()),
                (new, ErrorPeriod::Baseline)
                    if has_room && self.vanished_sites < VANISHED_SITES_MAX =>
                {
                    self.vanished_sites += 1;
                    Some(new.or_default())
                }
                _ if has_room || !self.overflow.contains_key(&series.service) => return None,
                _ => None,
            };
            if let Some(errors) = errors.filter(|of| has_room || of.contains_key(&fingerprint)) {
                let stats = errors.entry(fingerprint).or_insert_with(|| {
                    self.fingerprints += 1;
                    Box::default()
                });
                return Some(&mut **stats);
            }
        }
        Some(self.overflow.entry(series.service.clone()).or_default())
    }

    /// The names of the services with failures that the baseline lacks. Only their history matters.
    pub fn services_with_unseen_errors(&self) -> BTreeSet<Arc<str>> {
        let sites = self
            .sites
            .iter()
            .filter(|(_, errors)| errors.values().any(|stats| stats.baseline_count == 0.0));
        sites.map(|(site, _)| Arc::clone(&site.service.name)).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.sites.is_empty() && self.overflow.is_empty()
    }

    /// An estimate of the memory in use.
    pub fn bytes(&self) -> usize {
        (self.fingerprints + self.overflow.len()) * FINGERPRINT_BYTES + self.entries * ENTRY_BYTES
    }

    /// The groups that have failures in the window.
    pub fn finish(self) -> Vec<ErrorGroup> {
        let is_rare = |group: &ErrorGroup| (1..=RARE_OBSERVED_MAX).contains(&group.stats.observed);
        let (mut groups, mut vanished) = (Vec::with_capacity(self.fingerprints), 0);
        let nameless = self.overflow.get(&ServiceIdentity::named(OVERFLOW_NAME));
        let mut sites = Vec::from_iter(self.sites);
        sites.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
        for (site, errors) in sites {
            let mut present = join_variants(errors);
            let absent = Vec::from_iter(present.extract_if(.., |of| of.stats.minutes.is_empty()));
            vanished += absent.iter().filter(|group| is_rare(group)).count();
            let class_of = |group: &ErrorGroup| group.key.map(ErrorFingerprint::without_message);
            let mut vanished_counts = BTreeMap::<_, f64>::new();
            for group in &absent {
                *vanished_counts.entry(class_of(group)).or_default() += group.stats.baseline_count;
            }
            for group in &mut present {
                group.vanished_baseline_count =
                    vanished_counts.get(&class_of(group)).copied().unwrap_or(0.0);
            }
            let overflow = self.overflow.get(&site.service).or(nameless);
            let is_crowded = overflow.is_some() || present.len() + absent.len() > SITE_GROUPS_MAX;
            let earlier = present.iter().chain(&absent);
            let earlier =
                earlier.filter(|of| of.stats.baseline_count > 0.0 || of.stats.is_in_history);
            let earlier: Arc<[_]> =
                earlier.flat_map(|of| of.fingerprints.iter().copied()).collect();
            let is_incomplete = overflow.is_some_and(|stats| stats.observed > 0);
            if present.len() > SITE_GROUPS_MAX {
                present.sort_by_key(|group| Reverse(group.stats.observed));
                let mut rarest = present.split_off(SITE_GROUPS_MAX);
                rarest.extend(absent);
                present.push(combine(None, rarest));
            }
            groups.extend(present.into_iter().map(|group| ErrorGroup {
                site: site.clone(),
                is_crowded,
                earlier_fingerprints: Arc::clone(&earlier),
                is_incomplete,
                ..group
            }));
        }
        let sporadic_max = sporadic_size(&groups);
        for group in &mut groups {
            group.is_sporadic =
                vanished >= VANISHED_GROUPS_MIN && group.stats.observed <= sporadic_max;
        }
        let sums = self.overflow.into_iter().filter(|(_, stats)| !stats.minutes.is_empty());
        groups.extend(sums.map(|(service, stats)| ErrorGroup {
            site: ErrorSite { service, operation: OVERFLOW_NAME.into(), ..ErrorSite::default() },
            variation: MessageVariation::Everything,
            stats,
            ..ErrorGroup::default()
        }));
        groups
    }
}

/// Up to how many spans a group may have that comes and goes by chance. Among those that the baseline
/// lacks, each further span is taken to be as unlikely as the second. Bursts may double the result.
fn sporadic_size(groups: &[ErrorGroup]) -> u64 {
    let unseen = groups.iter().filter(|group| group.stats.baseline_count == 0.0);
    let single = unseen.clone().filter(|group| group.stats.observed == 1).count() as f64;
    let double = unseen.filter(|group| group.stats.observed == 2).count() as f64;
    let further = (double / (single + double + 1.0)).min(0.5);
    let largest = if further > 0.0 { 1.0 - single.max(1.0).ln() / further.ln() } else { 0.0 };
    to_count(2.0 * largest).max(RARE_OBSERVED_MAX)
}

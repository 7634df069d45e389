//! Limits the number of series by giving up detail, level by level and service by service.
//!
//! Nothing is ever dropped: the least frequent series are added to a coarser one. A service with
//! too many span names or dimensions only loses its own, and its totals stay exact.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};

use crate::dimensions;
use crate::families::SeriesFamily::{
    self, Calls, Failures, Gaps, Operations, OwnTimes, Peers, Requests, Usage,
};
use crate::keys::{NAMES_MAX, SeriesKey, SeriesNames, SeriesShape};
use crate::projection::{overflow_name, without_failure_class, without_names};
use crate::rollup::{Rollup, replace_ids_in};
use crate::selection::{RollupSelection, SpanClock};
use crate::series::{CallSide, NamePrecision, OVERFLOW_NAME, SeriesTiming};

/// How many distinct values a rollup keeps, over all of its minutes.
#[derive(Debug, Clone, Copy)]
pub struct CardinalityLimits {
    /// Span names of a service. The same goes for its kinds of visits and gaps.
    pub names_per_service: usize,
    /// Combinations of the values of dimensions in a service.
    pub dimensions_per_service: usize,
    /// Services in all, and the servers of one client.
    pub services: usize,
    pub edges: usize,
    /// Series of operations, and of calls.
    pub series: usize,
    /// Series of each of the families for diagnoses, which multiply with the classes of requests.
    pub diagnosis_series: usize,
}

impl CardinalityLimits {
    pub const DEFAULT: CardinalityLimits = CardinalityLimits {
        names_per_service: 1_000,
        dimensions_per_service: 100,
        services: 10_000,
        edges: 200_000,
        series: 2_000_000,
        diagnosis_series: 100_000,
    };

    /// The limits for one partition of a checkpoint or a merged rollup. Split traces are joined once
    /// per partition, so a minute of a busy shard should fit into a single partition.
    const STORED_SUM: CardinalityLimits =
        CardinalityLimits { diagnosis_series: 500_000, ..CardinalityLimits::DEFAULT };

    /// The limits for a sum over many sources. Only writers of stored sums select both clocks.
    pub const fn of_sum(selection: &RollupSelection) -> CardinalityLimits {
        match selection.clock {
            SpanClock::Both => CardinalityLimits::STORED_SUM,
            SpanClock::Start | SpanClock::End => CardinalityLimits::DEFAULT,
        }
    }
}

impl Default for CardinalityLimits {
    fn default() -> CardinalityLimits {
        CardinalityLimits::DEFAULT
    }
}

/// The spans of a service that has more names than a rollup keeps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ServiceOverflow {
    /// Those in whose names IDs were replaced.
    pub replaced: u64,
    /// Those whose names were dropped.
    pub dropped: u64,
}

/// Some names of a series. Unused entries are zero.
type NameTuple = [u32; NAMES_MAX];

/// Whether a limit is for each service, or for all together.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LimitScope {
    Service,
    Family,
}

/// Selects the names at some positions.
fn names_at(positions: &'static [usize]) -> impl Fn(&SeriesKey) -> NameTuple + Copy {
    |key| std::array::from_fn(|at| positions.get(at).map_or(0, |position| key.names[*position]))
}

/// What tells the operations of a service apart.
fn operation_names(family: SeriesFamily) -> impl Fn(&SeriesKey) -> NameTuple + Copy {
    names_at(match family {
        Operations => &[2],
        Requests => &[1],
        OwnTimes => &[0, 1, 4],
        Peers => &[4],
        Failures => &[4, 5, 6],
        _ => &[0, 1, 4, 6],
    })
}

/// Upper bounds for each family, from one pass without hashing. Nearly always, they show that no
/// limit is reached.
#[derive(Default)]
struct SeriesCensus {
    total: [usize; SeriesFamily::ALL.len()],
    /// The most series of one service.
    per_service: [usize; SeriesFamily::ALL.len()],
    /// Distinct dimensions.
    dimensions: [usize; SeriesFamily::ALL.len()],
    /// Whether some operations have lost their names, while other series still have theirs.
    has_reduced_names: bool,
}

impl SeriesCensus {
    fn new(rollup: &Rollup) -> SeriesCensus {
        let (mut census, names) = (SeriesCensus::default(), rollup.keys.names());
        let mut by_name = vec![[(0u32, false); SeriesFamily::ALL.len()]; names.len()];
        let (mut is_reduced, mut has_names) = (false, false);
        for key in rollup.keys.all() {
            let (family, Some(service)) = (key.shape.family() as usize, key.service()) else {
                continue;
            };
            let (series, _) = &mut by_name[service as usize][family];
            *series += 1;
            census.total[family] += 1;
            census.per_service[family] = census.per_service[family].max(*series as usize);
            if let Some(at) = key.shape.dimensions() {
                let (_, is_seen) = &mut by_name[key.names[at] as usize][family];
                census.dimensions[family] += usize::from(!std::mem::replace(is_seen, true));
            }
            is_reduced |= has_reduced_name(key);
            let is_named =
                |(at, _): &(usize, usize)| *names[key.names[*at] as usize] != *OVERFLOW_NAME;
            has_names = has_names || key.shape.operations().iter().any(is_named);
        }
        SeriesCensus { has_reduced_names: is_reduced && has_names, ..census }
    }
}

fn has_reduced_name(key: &SeriesKey) -> bool {
    let SeriesShape::Operation { precision, .. } = key.shape else { return false };
    precision != NamePrecision::Exact
}

impl Rollup {
    /// Applies the [default limits](CardinalityLimits::DEFAULT).
    pub fn limit_cardinality(&mut self) {
        self.limit_cardinality_to(&CardinalityLimits::DEFAULT);
    }

    pub fn limit_cardinality_to(&mut self, limits: &CardinalityLimits) {
        use LimitScope::{Family, Service};
        let census = SeriesCensus::new(self);
        let is_crowded =
            |family: SeriesFamily, limit: usize| census.per_service[family as usize] > limit;
        let named = [Operations, Requests, OwnTimes, Gaps, Peers, Failures].into_iter();
        let named =
            Vec::from_iter(named.filter(|family| is_crowded(*family, limits.names_per_service)));
        if census.has_reduced_names || !named.is_empty() {
            self.replace_ids_where_needed(limits.names_per_service);
        }
        for family in named {
            let value = operation_names(family);
            self.limit(family, Service, limits.names_per_service, value, |key, names| {
                Some(without_names(key, names))
            });
        }
        for (family, position) in [
            (Operations, &[3]),
            (Calls, &[4]),
            (Requests, &[3]),
            (OwnTimes, &[6]),
            (Gaps, &[8]),
            (Failures, &[8]),
        ] {
            let limit = limits.dimensions_per_service;
            if census.dimensions[family as usize] <= limit || !is_crowded(family, limit) {
                continue;
            }
            // The results of the first step need room in the second.
            for (reduce, factor) in
                [dimensions::essential, dimensions::unknown].into_iter().zip([1, 2])
            {
                let limit = factor * limits.dimensions_per_service;
                self.limit(family, Service, limit, names_at(position), |key, names| {
                    Some(reduce_dimensions(key, names, reduce))
                });
            }
        }
        if is_crowded(Calls, limits.services) {
            self.limit(Calls, Service, limits.services, names_at(&[2, 3]), |key, names| {
                Some(without_server(key, names))
            });
        }
        // Failures lose the classes of their requests before their fingerprints.
        if census.total[Failures as usize] > limits.diagnosis_series {
            let degrade = |key, names: &mut _| Some(without_failure_class(key, names));
            self.limit(Failures, Family, limits.diagnosis_series / 2, |key| key.names, degrade);
        }
        for family in SeriesFamily::ALL {
            let limit = if matches!(family, Operations | Calls) {
                limits.series
            } else {
                limits.diagnosis_series
            };
            let series = census.total[family as usize];
            if series > limit {
                self.limit(
                    family,
                    Family,
                    limit,
                    |key| key.names,
                    |key, names| Some(without_details(key, names)),
                );
            }
            let (limit, positions): (usize, &[usize]) = match family {
                Operations | Usage => (limits.services, &[0, 1]),
                Requests => (limits.services, &[0]),
                OwnTimes | Failures => (limits.services, &[2, 3]),
                Calls | Peers => (limits.edges, &[0, 1, 2, 3]),
                Gaps => (limits.edges, &[2, 3, 4, 5]),
            };
            if series > limit {
                self.limit(family, Family, limit, names_at(positions), |key, _| to_family_sum(key));
            }
        }
    }

    /// Replaces IDs in the names of services that have too many, or had too many in some part of this
    /// rollup. The latter keeps the names of a sum consistent.
    fn replace_ids_where_needed(&mut self, names_max: usize) {
        let is_reduced = |key: &&SeriesKey| has_reduced_name(key);
        let mut services: HashSet<u32> =
            self.keys.all().iter().filter(is_reduced).filter_map(SeriesKey::service).collect();
        let crowded = |family| {
            self.crowded_groups(family, LimitScope::Service, names_max, operation_names(family))
        };
        services.extend(
            [Operations, Requests].into_iter().flat_map(|family| crowded(family).into_keys()),
        );
        // Visits and gaps also have the names of requests, whose service may be in another partition.
        let downstream: HashSet<u32> = [OwnTimes, Gaps, Failures]
            .into_iter()
            .flat_map(|family| crowded(family).into_keys())
            .collect();
        if self.without_ids || services.is_empty() && downstream.is_empty() {
            return;
        }
        self.remap(|key, names| {
            let is_downstream =
                matches!(
                    key.shape,
                    SeriesShape::Own(_) | SeriesShape::Gap(_) | SeriesShape::Failure(_)
                ) && key.service().is_some_and(|service| downstream.contains(&service));
            Some(replace_ids_in(key, names, |service| is_downstream || services.contains(&service)))
        });
    }

    /// The distinct values of each group that has more than `limit` of them.
    fn crowded_groups(
        &self,
        family: SeriesFamily,
        scope: LimitScope,
        limit: usize,
        value: impl Fn(&SeriesKey) -> NameTuple,
    ) -> HashMap<u32, HashSet<NameTuple>> {
        let mut groups: HashMap<u32, HashSet<NameTuple>> = HashMap::new();
        if self.keys.all().len() <= limit {
            return groups;
        }
        let members = || {
            let keys = self.keys.all().iter().zip(self.keys.families());
            let keys = keys.filter(|(_, own)| **own == family);
            let mut previous = None;
            // Series are mostly sorted, so this removes most repetitions of a value.
            keys.filter_map(|(key, _)| Some((limit_group(key, family, scope)?, value(key))))
                .filter(move |member| previous.replace(*member) != Some(*member))
        };
        // Counting these is much cheaper than finding distinct values, and nearly always enough.
        let mut counts = vec![0usize; self.keys.names().len()];
        members().for_each(|(group, _)| counts[group as usize] += 1);
        if counts.iter().all(|count| *count <= limit) {
            return groups;
        }
        for (group, value) in members().filter(|(group, _)| counts[*group as usize] > limit) {
            groups.entry(group).or_default().insert(value);
        }
        groups.retain(|_, values| values.len() > limit);
        groups
    }

    /// Keeps the `limit` most frequent values in each group, and degrades the series with other ones.
    /// Series that are degraded already do not count.
    fn limit(
        &mut self,
        family: SeriesFamily,
        scope: LimitScope,
        limit: usize,
        value: impl Fn(&SeriesKey) -> NameTuple + Copy,
        degrade: impl Fn(SeriesKey, &mut SeriesNames) -> Option<SeriesKey>,
    ) {
        let crowded = self.crowded_groups(family, scope, limit, value);
        if crowded.is_empty() {
            return;
        }
        let mut totals = vec![0u64; self.keys.all().len()];
        for (_, series, stats) in self.family_cells(family) {
            totals[series as usize] = totals[series as usize].saturating_add(stats.count);
        }
        let group = |key: &SeriesKey| {
            limit_group(key, family, scope).filter(|group| crowded.contains_key(group))
        };
        let mut frequencies: HashMap<(u32, NameTuple), u64> = HashMap::new();
        for (at, total) in totals.into_iter().enumerate() {
            let key = self.keys.all()[at];
            if let Some(group) = group(&key)
                && degrade(key, self.keys.names_mut()) != Some(key)
            {
                let frequency = frequencies.entry((group, value(&key))).or_default();
                *frequency = frequency.saturating_add(total);
            }
        }
        let (mut ranked, names) = (Vec::from_iter(frequencies), self.keys.names());
        ranked.sort_unstable_by_key(|((group, _), _)| *group);
        // Names break ties, so that the result does not depend on their numbers.
        let by_name = |a: &NameTuple, b: &NameTuple| match a.iter().zip(b).find(|(a, b)| a != b) {
            Some((a, b)) => names[*a as usize].cmp(&names[*b as usize]),
            None => Ordering::Equal,
        };
        let mut excess = HashSet::new();
        for values in ranked.chunk_by_mut(|a, b| a.0.0 == b.0.0).filter(|of| of.len() > limit) {
            values.select_nth_unstable_by(limit, |((_, a), of_a), ((_, b), of_b)| {
                of_b.cmp(of_a).then_with(|| by_name(a, b))
            });
            excess.extend(values[limit..].iter().map(|(value, _)| *value));
        }
        self.remap(|key, names| match group(&key) {
            Some(group) if excess.contains(&(group, value(&key))) => degrade(key, names),
            _ => Some(key),
        });
    }

    /// Whether a family for diagnoses has as many series as a stored sum may have. A rollup of
    /// fewer services would keep more detail.
    pub fn is_at_series_limit(&self) -> bool {
        [Requests, OwnTimes, Gaps].into_iter().any(|family| {
            let series = self.keys.all().iter().filter(|key| key.shape.family() == family);
            series.count() >= CardinalityLimits::STORED_SUM.diagnosis_series
        })
    }

    /// The services that have lost span names to the limits, by name. This is only meaningful if
    /// names were [selected](crate::RollupSelection::names).
    pub fn overflowing_services(&self) -> BTreeMap<Arc<str>, ServiceOverflow> {
        let mut services: BTreeMap<Arc<str>, ServiceOverflow> = BTreeMap::new();
        for (_, series, stats) in self.family_cells(Operations) {
            let key = &self.keys.all()[series as usize];
            let SeriesShape::Operation { precision, timing, .. } = key.shape else { continue };
            let is_requested = precision == NamePrecision::Pattern && self.without_ids;
            if precision != NamePrecision::Exact && !is_requested && timing != SeriesTiming::AtEnd {
                let name = Arc::clone(&self.keys.names()[key.names[0] as usize]);
                let ServiceOverflow { replaced, dropped } = services.entry(name).or_default();
                let spans = if precision == NamePrecision::Pattern { replaced } else { dropped };
                *spans = spans.saturating_add(stats.count);
            }
        }
        services
    }

    /// The count of the series of a family that belong to no single service or edge, because there
    /// were too many.
    pub fn unattributed(&self, family: SeriesFamily) -> u64 {
        let is_sum = |series: u32| self.keys.all()[series as usize].service().is_none();
        let cells = self.family_cells(family).filter(|(_, series, _)| is_sum(*series));
        cells.map(|(.., stats)| stats.count).fold(0, u64::saturating_add)
    }
}

/// The group in which a series of `family` is limited.
fn limit_group(key: &SeriesKey, family: SeriesFamily, scope: LimitScope) -> Option<u32> {
    let service = key.service().filter(|_| key.shape.family() == family)?;
    Some(if scope == LimitScope::Service { service } else { 0 })
}

fn reduce_dimensions(
    mut key: SeriesKey,
    names: &mut SeriesNames,
    reduce: fn(&str) -> String,
) -> SeriesKey {
    if let Some(at) = key.shape.dimensions() {
        key.names[at] = names.intern(Arc::from(reduce(&names[key.names[at]])));
    }
    key
}

pub(crate) fn without_dimensions(key: SeriesKey, names: &mut SeriesNames) -> SeriesKey {
    reduce_dimensions(key, names, dimensions::unknown)
}

/// The coarsest series that still belongs to the same service or edge.
pub(crate) fn without_details(key: SeriesKey, names: &mut SeriesNames) -> SeriesKey {
    without_dimensions(without_names(key, names), names)
}

/// How many kinds of detail a series can still lose.
pub(crate) fn detail_level(key: SeriesKey, names: &mut SeriesNames) -> usize {
    let essential = reduce_dimensions(key, names, dimensions::essential);
    let coarser = [essential, without_dimensions(key, names), without_names(key, names)];
    coarser.iter().filter(|coarser| **coarser != key).count()
}

fn without_server(mut key: SeriesKey, names: &mut SeriesNames) -> SeriesKey {
    if key.server().is_some() {
        (key.names[2], key.names[3]) = (overflow_name(names), names.intern(Arc::default()));
    }
    key
}

/// The sum of a family has every span once, and every call once per side.
fn to_family_sum(key: SeriesKey) -> Option<SeriesKey> {
    match key.shape {
        SeriesShape::Call { side, .. } if side.is_by_queue() => None,
        // Its items have different units.
        SeriesShape::Usage(_) => None,
        SeriesShape::Call { side: CallSide::Queue, .. }
        | SeriesShape::Call { timing: SeriesTiming::AtEnd, .. }
        | SeriesShape::Operation { timing: SeriesTiming::AtEnd, .. } => None,
        shape => Some(SeriesKey::overflow(shape.family())),
    }
}

/// The series to which the limits may have added one, from the finest to the coarsest.
pub(crate) fn coarser_keys(key: SeriesKey, names: &mut SeriesNames) -> Vec<SeriesKey> {
    let mut by_name = vec![key];
    for (_, service) in key.shape.operations() {
        by_name.push(replace_ids_in(key, names, |name| name == key.names[*service]));
    }
    let without_ids = replace_ids_in(key, names, |_| true);
    by_name.push(without_ids);
    if let SeriesShape::Failure(_) = key.shape {
        by_name.extend([key, without_ids].map(|key| without_failure_class(key, names)));
    }
    by_name.extend([without_names(key, names), without_server(key, names)]);
    by_name.dedup();
    let mut keys = Vec::new();
    for key in by_name {
        let reduced = [dimensions::essential, dimensions::unknown]
            .map(|reduce| reduce_dimensions(key, names, reduce));
        keys.extend([key].into_iter().chain(reduced));
    }
    keys.extend(to_family_sum(key));
    keys.dedup();
    keys
}

#[cfg(test)]
mod tests;

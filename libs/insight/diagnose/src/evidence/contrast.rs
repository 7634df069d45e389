//! Finds the attribute values that affected requests have and normal ones do not.

use std::collections::{BTreeMap, BTreeSet};

use clew_api::diagnose::AttributeOwner;
use clew_model::semconv::{ENVIRONMENT_ATTRIBUTES, SERVICE_VERSION};
use clew_traceql::AttributeScope;
use clew_traceql::conditions::{VERSION_FIELD, environment_fields};

use super::attributes::{AttributeValue, names_sender, words};
use super::effects::find_effects;
use super::findings::DistinguishingAttribute;
use super::observation::SpanObservation;
use super::sample::{
    EvidenceSample, GROWTH_MIN, REQUESTS_MIN, SampleGroups, any_per_request, median, share,
    worst_per_request,
};
use super::table::{AttributeAssociation, ContrastTable, ValueColumn};
use crate::diagnosis::CauseKind;
use crate::stats::{ContingencyTable, p_value, to_f64};

/// The accepted probability that any of the values of a cause is reported by chance.
const FALSE_POSITIVE_RATE: f64 = 0.002;

/// The same for the claim that a second value narrows down a first one.
const REFINEMENT_RATE: f64 = 0.005;

/// A finding explains at least this share of the affected requests. The rest may be usual outliers.
const COVERAGE_MIN: f64 = 0.55;

/// Lost traffic may have been only a part of all traffic.
const LOST_COVERAGE_MIN: f64 = 0.25;

/// A finding's share of the affected requests exceeds that of the others by at least this much.
const LIFT_MIN: f64 = 0.25;

/// Values whose lifts differ by less than this are equally good.
const LIFT_TOLERANCE: f64 = 0.08;

/// Number of values that are tried in pairs.
const PAIRED_MAX: usize = 20;

/// Maximum number of values of one attribute that share a fault, such as two pods.
const ALTERNATIVES_MAX: usize = 3;

/// Maximum number of values in a result.
const VALUES_MAX: usize = 5;

/// If this share of the requests is affected, too few may be normal, and the baseline is compared.
const MOSTLY_AFFECTED: f64 = 0.6;

/// Attributes that help most to locate a fault, in this order. All others come after them.
const PREFERRED_ATTRIBUTES: [&str; 9] = [
    SERVICE_VERSION,
    "k8s.pod.name",
    "service.instance.id",
    "host.name",
    "k8s.node.name",
    "cloud.region",
    "cloud.availability_zone",
    ENVIRONMENT_ATTRIBUTES[0],
    "k8s.cluster.name",
];

/// The positions in the list above of the attributes that name one machine or process.
const INSTANCE_RANKS: std::ops::Range<usize> = 1..5;

/// The values that explain which requests are affected.
#[derive(Debug, Default)]
pub(super) struct AttributeFinding<'a> {
    /// A request has one value of each of these lists. Empty if nothing was found.
    pub(super) conditions: Vec<Vec<&'a AttributeValue>>,
    /// The same values, followed by others that mark the same requests.
    pub(super) values: Vec<&'a AttributeValue>,
    /// Their descriptions.
    pub(super) attributes: Vec<DistinguishingAttribute>,
    pub(super) is_combination: bool,
}

impl AttributeFinding<'_> {
    pub(super) fn covers(&self, observation: &SpanObservation) -> bool {
        self.conditions.iter().all(|values| values.iter().any(|value| observation.has(value)))
    }
}

pub(super) fn find_attributes<'a>(
    kind: CauseKind,
    sample: &'a EvidenceSample,
    groups: &SampleGroups<'a>,
) -> AttributeFinding<'a> {
    let all = |group: &'a [SpanObservation]| any_per_request(&Vec::from_iter(group));
    let comparable = |group: &'a [SpanObservation]| any_per_request(&groups.comparable(group));
    let (mut finding, before, now) = match kind {
        CauseKind::Traffic => {
            let (before, now) = (all(&sample.baseline), all(&sample.now));
            let table = ContrastTable::new(&before, &now, true, &|_| true);
            let finding = ValueSearch { table, coverage_min: LOST_COVERAGE_MIN }.run();
            // No span has what is missing, so it is nothing to search for.
            (AttributeFinding { conditions: Vec::new(), ..finding }, before, now)
        }
        CauseKind::Mix => {
            let affected = worst_per_request(&groups.affected);
            let before = groups.comparable(sample.baseline.iter().chain(&sample.baseline_suspects));
            // Requests of other kinds differ in many ways, of which only the sender matters.
            let table = match before.len() >= 2 * REQUESTS_MIN {
                true => ContrastTable::new(&affected, &before, true, &is_not_other_resource),
                false => ContrastTable::new(&affected, &groups.normal, false, &names_sender),
            };
            (ValueSearch { table, coverage_min: COVERAGE_MIN }.run(), before, affected)
        }
        _ => {
            // Chosen like the normal ones. The worst span of a request is mostly its slowest
            // statement, which would then seem to mark the affected.
            let affected = any_per_request(&groups.affected);
            let (before, now) = (comparable(&sample.baseline), comparable(&sample.now));
            let has_grown = |value: &AttributeValue| {
                changed_frequency(value, &before, &now).is_some_and(|(before, now)| now > before)
            };
            let effects = find_effects(&affected, sample, &has_grown);
            let search = |controls: &[&'a SpanObservation],
                          keep: &dyn Fn(&AttributeValue) -> bool| {
                let keep = |value: &AttributeValue| keep(value) && !effects.contains(value);
                let table = ContrastTable::new(&affected, controls, true, &keep);
                let finding = ValueSearch { table, coverage_min: COVERAGE_MIN }.run();
                let is_found = !finding.conditions.is_empty();
                (is_found && explains_change(&finding, groups, sample)).then_some(finding)
            };
            let normal = any_per_request(&groups.comparable(groups.normal.iter().copied()));
            let is_widespread = share(normal.len(), now.len()) <= 1.0 - MOSTLY_AFFECTED;
            let finding = search(&normal, &|_| true).or_else(|| {
                let normal = groups.comparable(groups.baseline_normal.iter().copied());
                is_widespread.then(|| search(&any_per_request(&normal), &is_not_other_resource))?
            });
            (finding.unwrap_or_default(), before, now)
        }
    };
    for (attribute, value) in finding.attributes.iter_mut().zip(&finding.values) {
        attribute.frequency = changed_frequency(value, &before, &now);
    }
    prefer_single_instance(&mut finding);
    separate_version_from_environment(&mut finding);
    finding
}

/// Between two periods, other services are released and restarted for reasons of their own.
fn is_not_other_resource(value: &AttributeValue) -> bool {
    value.owner == AttributeOwner::Span || value.scope != AttributeScope::Resource
}

/// A value may go with slow requests at all times, like a large order. It only explains the change
/// if such requests became slower or more frequent, while the others stayed as they were.
fn explains_change(
    finding: &AttributeFinding<'_>,
    groups: &SampleGroups<'_>,
    sample: &EvidenceSample,
) -> bool {
    let covered =
        |group: &[&SpanObservation]| group.iter().filter(|each| finding.covers(each)).count();
    let before = covered(&groups.baseline_affected);
    let suspects = BTreeSet::from_iter(sample.suspects.iter().map(|each| each.location.trace_id));
    let is_unbiased = |each: &&SpanObservation| !suspects.contains(&each.location.trace_id);
    let now = covered(&Vec::from_iter(groups.affected.iter().copied().filter(is_unbiased)));
    if before >= REQUESTS_MIN
        && share(now, sample.now.len()) < GROWTH_MIN * share(before, sample.baseline.len())
    {
        return false;
    }
    let growth = |is_covered: bool| {
        let [before, now] = [&sample.baseline, &sample.now].map(|group| {
            let group = groups.comparable(group).into_iter();
            let group = group.filter(|each| finding.covers(each) == is_covered);
            median(group.map(|each| each.value))
        });
        Some(now? / before.filter(|before| *before > 0.0)?)
    };
    match (growth(true), growth(false)) {
        (Some(covered), Some(rest)) => rest < GROWTH_MIN || rest * rest < covered,
        _ => true,
    }
}

/// The share of the requests with a value in both periods, if it differs significantly.
fn changed_frequency(
    value: &AttributeValue,
    before: &[&SpanObservation],
    now: &[&SpanObservation],
) -> Option<(f64, f64)> {
    let [before, now] = [before, now].map(|group| {
        let eligible = Vec::from_iter(group.iter().filter(|each| each.could_have(value)));
        (eligible.iter().filter(|each| each.has(value)).count(), eligible.len())
    });
    let shares = (share(before.0, before.1), share(now.0, now.1));
    let ((cases_with, cases), (controls_with, controls)) =
        if shares.1 > shares.0 { (now, before) } else { (before, now) };
    let chance = p_value([ContingencyTable { cases, cases_with, controls, controls_with }]);
    let is_large = shares.0.max(shares.1) >= GROWTH_MIN * shares.0.min(shares.1);
    (chance <= FALSE_POSITIVE_RATE && is_large).then_some(shares)
}

/// If one pod is all that has a combination of values, the pod is named first, unless one of the
/// values is new or a version.
fn prefer_single_instance(finding: &mut AttributeFinding<'_>) {
    if let (true, [first, second, single]) = (finding.is_combination, &finding.attributes[..])
        && first.frequency.or(second.frequency).is_none()
        && first.attribute != VERSION_FIELD
        && single.attribute.starts_with("resource.")
    {
        finding.attributes.rotate_right(1);
        finding.values.rotate_right(1);
        finding.conditions = vec![vec![finding.values[0]]];
        finding.is_combination = false;
    }
}

/// Production and staging run different versions, so the two mark the same requests. A new version
/// is the better explanation, and otherwise the environment.
fn separate_version_from_environment(finding: &mut AttributeFinding<'_>) {
    let Some(first) = finding.attributes.first() else { return };
    if first.attribute != VERSION_FIELD || finding.is_combination {
        return;
    }
    let environments = environment_fields();
    let is_environment = |of: &DistinguishingAttribute| environments.contains(&of.attribute);
    if first.frequency.is_some() {
        let owner = first.on;
        let is_version =
            |of: &DistinguishingAttribute| of.attribute == VERSION_FIELD && of.on == owner;
        finding.attributes.retain(|of| of.frequency.is_some() || is_version(of));
    } else if let Some(at) = finding.attributes.iter().position(is_environment) {
        finding.attributes = vec![finding.attributes.swap_remove(at)];
        finding.conditions = vec![vec![finding.values[at]]];
    }
}

/// Smaller for values that help more.
fn rank(value: &AttributeValue) -> (usize, bool, AttributeOwner) {
    let preferred = PREFERRED_ATTRIBUTES.iter().position(|name| **name == *value.name);
    let preferred = preferred.filter(|_| value.owner == AttributeOwner::Span);
    let is_id = words(&value.name).any(|word| word == "id");
    (preferred.unwrap_or(PREFERRED_ATTRIBUTES.len()), !(is_id && names_sender(value)), value.owner)
}

/// A value, and how it is associated with being affected.
type RatedValue<'t, 'a> = (&'t ValueColumn<'a>, AttributeAssociation);

struct ValueSearch<'a> {
    table: ContrastTable<'a>,
    coverage_min: f64,
}

impl<'a> ValueSearch<'a> {
    fn run(&self) -> AttributeFinding<'a> {
        let rate = |column| (column, self.table.associate(&[column], None));
        let mut rated = Vec::from_iter(self.table.columns.iter().map(rate));
        rated.retain(|(_, association)| association.lift() > 0.0);
        rated.sort_by(|a, b| b.1.lift().total_cmp(&a.1.lift()));
        let common = rated.iter().filter(|(_, of)| of.coverage >= self.coverage_min);
        let common = Vec::from_iter(common.take(PAIRED_MAX).copied());
        let singles = self.best_singles(&common);
        let single_lift = singles.iter().map(|(_, of)| of.lift()).fold(0.0, f64::max);
        if let Some((pair, lift)) = self.best_pair(&common)
            && lift + LIFT_TOLERANCE >= single_lift
        {
            let is_implied = |single: &&RatedValue<'_, 'a>| {
                single.1.lift() + LIFT_TOLERANCE >= lift
                    && pair.iter().all(|(column, _)| self.refines(single.0, column))
            };
            let implied = singles.iter().find(is_implied).map(|(column, of)| (*column, of.lift()));
            let values = pair.iter().map(|(column, _)| (*column, lift)).chain(implied);
            let conditions = pair.iter().map(|(column, _)| vec![column.value]).collect();
            return AttributeFinding { is_combination: true, ..to_finding(conditions, values) };
        }
        let (values, condition) = match self.best_alternatives(&rated) {
            Some((values, lift)) if lift > single_lift + LIFT_TOLERANCE => {
                let condition = values.iter().map(|(column, _)| column.value).collect();
                (values, condition)
            }
            _ => match singles.first().map(|(column, _)| column.value) {
                Some(first) => (singles, vec![first]),
                None => return AttributeFinding::default(),
            },
        };
        to_finding(vec![condition], values.iter().map(|(column, of)| (*column, of.lift())))
    }

    /// Whether an association holds up among this many that were tried.
    fn is_finding(&self, association: &AttributeAssociation, tried: f64) -> bool {
        // The share of the affected requests that would not have the value by chance.
        let attributable = association.lift() / (1.0 - association.control_share);
        association.lift() >= LIFT_MIN
            && attributable >= self.coverage_min
            && association.p_value * tried <= FALSE_POSITIVE_RATE
    }

    /// Whether `narrow` separates the affected from the others among the requests with `wide`.
    fn refines(&self, narrow: &ValueColumn<'a>, wide: &ValueColumn<'a>) -> bool {
        let within = self.table.associate(&[narrow], Some(wide));
        within.coverage >= 0.8 && within.lift() >= 0.4 && within.p_value <= REFINEMENT_RATE
    }

    /// The values that explain it best on their own, the most useful first.
    fn best_singles<'t>(&self, common: &[RatedValue<'t, 'a>]) -> Vec<RatedValue<'t, 'a>> {
        // Versions and places are likely culprits, so their share of the error rate is larger.
        let is_preferred = |of: &ValueColumn<'_>| rank(of.value).0 < PREFERRED_ATTRIBUTES.len();
        let preferred = self.table.columns.iter().filter(|column| is_preferred(column)).count();
        let is_finding = |(column, of): &RatedValue<'_, '_>| {
            let tried = if is_preferred(column) { to_f64(preferred as u64) } else { f64::MAX };
            self.is_finding(of, tried.min(self.table.tried))
        };
        let mut found = Vec::from_iter(common.iter().copied().filter(is_finding));
        let best = found.first().map_or(0.0, |(_, association)| association.lift());
        found.retain(|(_, association)| association.lift() + LIFT_TOLERANCE >= best);
        // A zone with one bad pod is not bad itself.
        let is_too_wide = |wide: &ValueColumn<'a>| {
            found.iter().any(|(other, _)| self.refines(other, wide) && !self.refines(wide, other))
        };
        let mut best = Vec::from_iter(found.iter().copied().filter(|(of, _)| !is_too_wide(of)));
        best.sort_by_key(|(column, _)| rank(column.value));
        let mut distinct: Vec<RatedValue<'t, 'a>> = Vec::new();
        for rated in best {
            let key = |(column, _): &RatedValue<'_, 'a>| (&column.value.name, &column.value.text);
            if distinct.len() < VALUES_MAX && distinct.iter().all(|other| key(other) != key(&rated))
            {
                distinct.push(rated);
            }
        }
        distinct
    }

    /// The best two values of which neither suffices, and their lift.
    fn best_pair<'t>(
        &self,
        common: &[RatedValue<'t, 'a>],
    ) -> Option<([RatedValue<'t, 'a>; 2], f64)> {
        let mut pairs = Vec::new();
        for (at, first) in common.iter().enumerate() {
            for second in &common[at + 1..] {
                let both = self.table.associate(&[first.0, second.0], None);
                if both.lift() > first.1.lift().max(second.1.lift())
                    && self.is_finding(&both, self.table.tried * self.table.tried / 2.0)
                    && self.refines(first.0, second.0)
                    && self.refines(second.0, first.0)
                {
                    let mut pair = [*first, *second];
                    pair.sort_by_key(|(column, _)| rank(column.value));
                    pairs.push((pair, both.lift()));
                }
            }
        }
        let best = pairs.iter().map(|(_, lift)| *lift).fold(0.0, f64::max);
        pairs.retain(|(_, lift)| lift + LIFT_TOLERANCE >= best);
        // A version and a region say more than the host on which they happen to meet.
        pairs.into_iter().min_by_key(|(pair, _)| {
            let ranks = pair.map(|(column, _)| rank(column.value));
            (ranks.iter().any(|rank| INSTANCE_RANKS.contains(&rank.0)), ranks)
        })
    }

    /// A few values of one attribute that explain it together, and their lift. Each is significant
    /// on its own.
    fn best_alternatives<'t>(
        &self,
        rated: &[RatedValue<'t, 'a>],
    ) -> Option<(Vec<RatedValue<'t, 'a>>, f64)> {
        let mut by_attribute: BTreeMap<_, Vec<RatedValue<'t, 'a>>> = BTreeMap::new();
        for (column, association) in rated {
            if association.control_share <= association.coverage / 4.0
                && association.p_value * self.table.tried <= FALSE_POSITIVE_RATE
            {
                let AttributeValue { service, span, scope, name, .. } = column.value;
                let key = (rank(column.value), service, span, scope, name);
                by_attribute.entry(key).or_default().push((*column, *association));
            }
        }
        by_attribute.into_values().find_map(|values| {
            let lift: f64 = values.iter().map(|(_, association)| association.lift()).sum();
            let is_few = (2..=ALTERNATIVES_MAX).contains(&values.len());
            (is_few && lift >= COVERAGE_MIN).then_some((values, lift))
        })
    }
}

fn to_finding<'t, 'a: 't>(
    conditions: Vec<Vec<&'a AttributeValue>>,
    values: impl Iterator<Item = (&'t ValueColumn<'a>, f64)>,
) -> AttributeFinding<'a> {
    let describe = |(column, lift): (&ValueColumn<'a>, f64)| {
        let value = column.value;
        let attribute = DistinguishingAttribute {
            attribute: value.field(),
            value: value.text.to_string(),
            lift,
            on: value.owner,
            service: value.service.clone(),
            frequency: None,
        };
        (value, attribute)
    };
    let (values, attributes) = values.map(describe).unzip();
    AttributeFinding { conditions, values, attributes, is_combination: false }
}

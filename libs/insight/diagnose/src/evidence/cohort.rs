//! Measures what a mean over all requests hides: the requests with one value, and the step that runs
//! again and again.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::contrast::AttributeFinding;
use super::findings::{RepeatedStep, SlowCohort};
use super::observation::SpanObservation;
use super::sample::{
    EvidenceSample, GROWTH_MIN, SampleGroups, median, median_request_ms, share, worst_per_request,
};
use crate::diagnosis::CauseKind;
use crate::stats::{NANOS_PER_MS, largest, to_f64};

/// The figures of the requests with the values of a finding, if most of them are affected, and if they
/// are not nearly all requests.
pub(super) fn measure_cohort(
    kind: CauseKind,
    sample: &EvidenceSample,
    groups: &SampleGroups<'_>,
    finding: &AttributeFinding<'_>,
) -> Option<SlowCohort> {
    let unit = match kind {
        _ if finding.conditions.is_empty() => return None,
        CauseKind::OwnTime | CauseKind::Wait | CauseKind::Call => NANOS_PER_MS,
        CauseKind::MoreCalls => 1.0,
        _ => return None,
    };
    let is_member = |each: &&SpanObservation| finding.covers(each);
    // Suspects were chosen for being slow, so they say nothing about shares.
    let now = groups.comparable(&sample.now);
    let members = worst_per_request(&Vec::from_iter(now.iter().copied().filter(is_member)));
    let slow = BTreeSet::from_iter(groups.affected.iter().map(|each| each.location.trace_id));
    let affected = members.iter().filter(|each| slow.contains(&each.location.trace_id)).count();
    let part = share(members.len(), worst_per_request(&now).len());
    if 2 * affected < members.len() || GROWTH_MIN * part > 1.0 {
        return None;
    }
    let all_before = groups.comparable(&sample.baseline);
    let own_before = Vec::from_iter(all_before.iter().copied().filter(is_member));
    let measure = |group: &[&SpanObservation]| {
        Some((median(group.iter().map(|each| each.value / unit))?, median_request_ms(group)?))
    };
    let before = measure(&own_before).or_else(|| measure(&all_before))?;
    let now = measure(&groups.affected)?;
    // A slow case that has only become more frequent takes as long as ever.
    (now.0 >= GROWTH_MIN * before.0).then_some(SlowCohort {
        share: part,
        each: (before.0, now.0),
        request_ms: (before.1, now.1),
    })
}

/// The step whose number of runs in a visit has grown by the largest factor. Of nested ones that repeat
/// together, it is the outermost.
pub(super) fn find_repeated_step(groups: &SampleGroups<'_>) -> Option<RepeatedStep> {
    let typical = largest(&groups.affected, |each| each.value)?;
    let normal = groups.comparable_normal();
    let runs = |group: &[&SpanObservation], name: &Arc<str>| {
        let steps = group.iter().map(|each| each.steps.iter().find(|(own, _)| own == name));
        Vec::from_iter(steps.map(|step| step.map_or(0.0, |(_, count)| to_f64(*count))))
    };
    // The last of equal ones wins.
    let repeated = typical.steps.iter().rev().filter_map(|(name, _)| {
        let now = median(runs(&groups.affected, name))?;
        // Normal requests may take other paths, without this step.
        let usual = runs(&normal, name).into_iter().filter(|count| *count > 0.0);
        let before = median(usual).or_else(|| median(runs(&normal, name)))?;
        (now > 2.0 * before.max(1.0)).then(|| RepeatedStep { name: Arc::clone(name), before, now })
    });
    largest(repeated, |step| step.now / step.before.max(1.0))
}

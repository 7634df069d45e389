//! Chooses a typical affected request and a normal one of the same kind.

use std::collections::BTreeMap;

use super::breakdown::AddedTime;
use super::findings::SpanLocation;
use super::observation::{RequestStratum, SpanObservation};
use super::sample::{SampleGroups, worst_per_request};
use crate::diagnosis::{Cause, CauseKind};

/// Number of traces of each kind in a result.
const TRACES: usize = 3;

/// A service has vanished if its sample has shrunk by this factor.
const VANISHED_FACTOR: usize = 5;

/// Keeps examples that the cause already has.
pub(super) fn choose_examples(
    cause: &mut Cause,
    groups: &SampleGroups<'_>,
    added: Option<&AddedTime>,
) {
    let mut affected = worst_per_request(&groups.affected);
    // While a service still gets requests, one that does not reach it may be normal.
    let has_vanished = groups.normal.len() * VANISHED_FACTOR <= groups.baseline_normal.len();
    if cause.sampled_kind() == CauseKind::Traffic && !has_vanished {
        affected.clear();
    }
    let mut normal = groups.baseline_normal.clone();
    if cause.sampled_kind() == CauseKind::Mix && !groups.baseline_affected.is_empty() {
        normal.clone_from(&groups.baseline_affected);
    }
    let stratum = commonest_stratum(cause, &affected, groups);
    affected.retain(|each| Some(&each.stratum) == stratum);
    let is_alike =
        |each: &SpanObservation| stratum.is_none_or(|of| of.endpoint == each.stratum.endpoint);
    if !normal.iter().any(|each| is_alike(each)) {
        normal.extend(&groups.normal);
    }
    // An endpoint that is new has nothing to be compared with but the others.
    if cause.kind == CauseKind::Mix {
        prefer(&mut normal, is_alike)
    } else {
        normal.retain(|each| is_alike(each))
    }
    prefer(&mut normal, |each| each.statement.as_deref() == Some(&cause.found.statement));
    prefer(&mut normal, |each| Some(&each.stratum) == stratum);
    prefer(&mut normal, |each| !each.request_failed);
    normal.retain(|each| affected.iter().all(|of| of.location.trace_id != each.location.trace_id));
    let [bad, normal] = [affected, normal].map(|mut group| {
        prefer(&mut group, |each| each.is_complete);
        prefer(&mut group, |each| added.is_some_and(|added| added.span_in(each).is_some()));
        let locate = |each: &SpanObservation| {
            let failed = each.failure.as_ref().map(|failure| failure.span_id);
            let span_id = added.and_then(|added| added.span_in(each)).or(failed);
            SpanLocation { span_id: span_id.unwrap_or(each.location.span_id), ..each.location }
        };
        Vec::from_iter(around_median(&group).into_iter().map(locate))
    });
    let found = &mut cause.found;
    if found.slow_traces.is_empty() {
        found.bad_example = bad.first().copied();
        found.slow_traces = bad.iter().map(|span| span.trace_id).collect();
    }
    if found.normal_traces.is_empty() {
        found.normal_example = normal.first().copied();
        found.normal_traces = normal.iter().map(|span| span.trace_id).collect();
    }
}

/// Keeps only the observations with a property, unless none has it.
fn prefer(observations: &mut Vec<&SpanObservation>, is_better: impl Fn(&SpanObservation) -> bool) {
    if observations.iter().any(|each| is_better(each)) {
        observations.retain(|each| is_better(each));
    }
}

/// The stratum with most affected requests. If possible, it has normal ones as well, and is of the
/// entry endpoint that the cause names.
fn commonest_stratum<'a>(
    cause: &Cause,
    affected: &[&'a SpanObservation],
    groups: &SampleGroups<'a>,
) -> Option<&'a RequestStratum> {
    let mut counts: BTreeMap<&RequestStratum, (bool, usize)> = BTreeMap::new();
    for observation in affected {
        counts.entry(&observation.stratum).or_default().1 += 1;
    }
    for observation in groups.baseline_normal.iter().chain(&groups.normal) {
        counts.entry(&observation.stratum).and_modify(|(has_normal, _)| *has_normal = true);
    }
    let is_named = |stratum: &RequestStratum| {
        let named = cause.affected.as_ref().map(|named| (&named.service, &named.operation));
        named == Some((&stratum.endpoint.service, &stratum.endpoint.operation))
    };
    let best = counts
        .into_iter()
        .max_by_key(|(of, (has_normal, count))| (*has_normal, is_named(of), *count));
    best.map(|(stratum, _)| stratum)
}

/// A few observations of different requests, starting with the most typical: the one that is nearest
/// to the median, both in its own value and in the duration of its request.
fn around_median<'a>(observations: &[&'a SpanObservation]) -> Vec<&'a SpanObservation> {
    let mut sorted = worst_per_request(observations);
    let middle = sorted.len() / 2;
    sorted.sort_by(|a, b| a.value.total_cmp(&b.value).then(a.searchable.cmp(&b.searchable)));
    let mut ranked = Vec::from_iter(sorted.into_iter().enumerate());
    ranked.sort_by_key(|(_, each)| each.request_nanos);
    let mut ranked = Vec::from_iter(ranked.into_iter().enumerate());
    ranked.sort_by_key(|(by_request, (by_value, _))| {
        by_request.abs_diff(middle).max(by_value.abs_diff(middle))
    });
    ranked.into_iter().take(TRACES).map(|(_, (_, each))| each).collect()
}

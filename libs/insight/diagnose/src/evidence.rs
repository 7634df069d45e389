//! The fourth stage: what spans add to a cause that rollups found.
//!
//! 1. The caller fetches an [`EvidenceSample`] of whole traces, and [measures](observe) in each the
//!    visits or calls that the cause is about.
//! 2. These are [divided](sample) into affected and normal ones, by what is usual in the baseline.
//! 3. The two groups are compared: their [attributes](contrast), [where their time is](breakdown),
//!    and their [exceptions]. The [effects] of a failure are no explanation of it.
//! 4. Typical members become [examples], and the findings a [query].

mod attributes;
mod breakdown;
mod cohort;
mod contrast;
mod effects;
mod examples;
mod exceptions;
mod failure;
pub(crate) mod findings;
mod hosts;
mod observation;
mod query;
mod reasons;
mod sample;
mod slices;
mod sql;
mod statements;
mod table;
pub(crate) mod tree;

pub use clew_api::diagnose::AttributeOwner;

pub use self::findings::{DistinguishingAttribute, SpanEvidence, SpanLocation};
pub use self::hosts::note_shared_hosts;
pub use self::observation::{SpanObservation, observe};
pub use self::query::{candidate_query, suspect_query};
pub use self::sample::EvidenceSample;
use self::sample::SampleGroups;
use crate::diagnosis::{Cause, CauseKind};

/// Adds to a cause what its sample shows. A service that turns out to wait for connections becomes a
/// cause of the kind [`CauseKind::Wait`].
pub fn add_evidence(cause: &mut Cause, sample: &EvidenceSample) {
    let mut groups = SampleGroups::new(cause.sampled_kind(), sample);
    cause.found.sources.extend(groups.affected.iter().map(|each| each.location.trace_id));
    exceptions::describe_failures(cause, sample, &mut groups);
    let finding = contrast::find_attributes(cause.sampled_kind(), sample, &groups);
    if cause.sampled_kind() == CauseKind::Traffic && !finding.attributes.is_empty() {
        // Only the baseline has the values that are missing now.
        cause.found.sources.extend(sample.baseline.iter().map(|each| each.location.trace_id));
    }
    // From here on, only those count that the finding explains. The rest are outliers.
    groups.affected.retain(|observation| finding.covers(observation));
    if cause.kind == CauseKind::MoreCalls && !finding.conditions.is_empty() {
        // Sums cannot tell a few requests with many more calls from many with a few more.
        let comparable = groups.comparable(&sample.now);
        let covered = comparable.iter().filter(|observation| finding.covers(observation)).count();
        cause.extent.limit_to(sample::share(covered.max(1), comparable.len()));
    }
    cause.found.host = hosts::common_host(&groups.affected);
    exceptions::describe_hangs(cause, &groups.affected);
    cause.found.cohort = cohort::measure_cohort(cause.sampled_kind(), sample, &groups, &finding);
    cause.found.repeated_step = cohort::find_repeated_step(&groups);
    statements::name_table(cause, &groups);
    statements::name_statement(cause, &mut groups);
    let location = breakdown::locate_added_time(&groups);
    examples::choose_examples(cause, &groups, location.as_ref());
    query::select_spans(cause, &groups, &finding);
    cause.found.combination = finding.is_combination;
    cause.found.only = finding.attributes;
    let Some(typical) = groups.affected.first() else { return };
    if let Some(location) = location {
        location.apply_to(cause, &typical.namespace);
    }
    exceptions::blame_pool(cause, typical);
}

#[cfg(test)]
mod tests;

//! Joins the many groups of one site whose messages differ in one part, by the texts of their examples.

use std::collections::BTreeMap;

use clew_diagnose::errors::{
    CommonTemplate, ErrorSite, ErrorTimeline, ErrorTrend, MessageVariation, WORD_VARIANTS_MIN,
    find_common_templates,
};
use clew_model::semconv::ErrorFingerprint;
use clew_runtime::ServiceError;
use hashbrown::HashMap;

use super::{ErrorScan, ReportedGroup};

/// Maximum number of groups whose examples are read for this.
const GROUPS_MAX: usize = 300;

impl ErrorScan<'_> {
    /// Leaves the groups in any order.
    pub(super) async fn join_by_text(
        &mut self,
        groups: &mut Vec<ReportedGroup>,
        timeline: &ErrorTimeline,
    ) -> Result<(), ServiceError> {
        let mut unread = GROUPS_MAX;
        for (class, size) in varied_classes(groups) {
            if size > unread || self.is_late() {
                continue;
            }
            unread -= size;
            let is_member = |of: &mut ReportedGroup| class_of(of) == Some((class.1, &class.0));
            let mut members = Vec::from_iter(groups.extract_if(.., is_member));
            self.verify_examples(&mut members, 0).await?;
            let templates = Vec::from_iter(
                members.iter().map(|of| (of.template(), of.group.fingerprints.len())),
            );
            let mut members = Vec::from_iter(members.into_iter().map(Some));
            for CommonTemplate { text, members: chosen } in find_common_templates(&templates) {
                let chosen = chosen.into_iter().filter_map(|at| members[at].take());
                groups.extend(join(chosen.collect(), (class.1, text), timeline));
            }
            groups.extend(members.into_iter().flatten());
        }
        Ok(())
    }
}

fn class_of(reported: &ReportedGroup) -> Option<(ErrorFingerprint, &ErrorSite)> {
    Some((reported.group.key?.without_message(), &reported.group.site))
}

/// The errors of a site that differ only in their many messages, each with the number of its groups.
fn varied_classes(groups: &[ReportedGroup]) -> BTreeMap<(ErrorSite, ErrorFingerprint), usize> {
    let mut sizes = HashMap::<_, (usize, usize)>::with_capacity(groups.len());
    for (class, of) in groups.iter().filter_map(|of| Some((class_of(of)?, of))) {
        let (size, variants) = sizes.entry(class).or_default();
        (*size, *variants) = (*size + 1, *variants + of.group.fingerprints.len());
    }
    sizes.retain(|_, (size, variants)| *size > 1 && *variants >= WORD_VARIANTS_MIN);
    sizes.into_iter().map(|((class, site), (size, _))| ((site.clone(), class), size)).collect()
}

fn join(
    members: Vec<ReportedGroup>,
    (class, template): (ErrorFingerprint, String),
    timeline: &ErrorTimeline,
) -> Option<ReportedGroup> {
    let is_new = members.iter().all(|member| member.trend == ErrorTrend::New);
    let mut members = members.into_iter();
    let mut sum = members.next()?;
    for other in members {
        sum.group.fingerprints.extend(other.group.fingerprints);
        sum.group.stats.merge(other.group.stats);
        sum.is_sampled |= other.is_sampled;
    }
    sum.group.fingerprints.sort_unstable();
    sum.group.key = Some(class.with_template(&template));
    sum.group.variation = MessageVariation::Part(template);
    // The baseline has no examples, so its other messages of this class can only be presumed to belong here.
    let vanished = sum.group.vanished_baseline_count;
    sum.group.stats.baseline_count += vanished;
    sum.is_sampled |= vanished > 0.0;
    sum.trend = match is_new && vanished == 0.0 {
        true => ErrorTrend::New,
        false => timeline.rate_trend(&sum.group),
    };
    // They are read again, because the sum has other examples.
    sum.failures.clear();
    Some(sum)
}

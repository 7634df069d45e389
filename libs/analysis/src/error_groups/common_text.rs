//! Joins the many groups of one site whose messages differ in one part, by the texts of their examples.

use std::collections::BTreeMap;

use clew_diagnose::errors::{
    CommonTemplate, ErrorTimeline, ErrorTrend, MessageVariation, WORD_VARIANTS_MIN,
    find_common_templates,
};
use clew_model::semconv::ErrorFingerprint;
use clew_runtime::ServiceError;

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
        let class_of =
            |of: &ReportedGroup| Some((of.group.site.clone(), of.group.key?.without_message()));
        // The number of groups, and of their messages.
        let mut sizes = BTreeMap::<_, (usize, usize)>::new();
        for (class, of) in groups.iter().filter_map(|of| Some((class_of(of)?, of))) {
            let (size, variants) = sizes.entry(class).or_default();
            (*size, *variants) = (*size + 1, *variants + of.group.fingerprints.len());
        }
        let mut unread = GROUPS_MAX;
        for (class, (size, variants)) in sizes {
            if !(2..=unread).contains(&size) || variants < WORD_VARIANTS_MIN || self.is_late() {
                continue;
            }
            unread -= size;
            let is_member = |of: &mut ReportedGroup| class_of(of).as_ref() == Some(&class);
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

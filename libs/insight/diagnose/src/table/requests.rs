//! Decides whose requests a diagnosis is about. Rollups tell the kind of each trace, but only all
//! traces of a service together tell whether anybody waits for its long or internal ones.

use std::collections::{BTreeMap, BTreeSet};

use clew_model::semconv::is_health_check;
use clew_rollup::{RequestClass, RequestKind, RollupSeries, ServiceIdentity};

use super::DiagnosisTimeline;
use crate::input::SegmentRollup;
use crate::thresholds::{STREAMS_FIRST_SEEN_DIVISOR, TRACES_MIN};

/// Whether these requests are, as a rule, not those of users.
pub fn is_background(class: &RequestClass) -> bool {
    match class.kind {
        RequestKind::User => false,
        RequestKind::Unclassified => is_health_check(&class.operation),
        _ => true,
    }
}

/// The class of a series, and the service whose spans it counts.
pub(super) const fn class_of(series: &RollupSeries) -> Option<(&RequestClass, &ServiceIdentity)> {
    match series {
        RollupSeries::Request { class, .. } => Some((class, &class.service)),
        RollupSeries::Own { class, service, .. }
        | RollupSeries::Gap { class, client: service, .. } => Some((class, service)),
        _ => None,
    }
}

/// Which kinds of requests count in which service.
#[derive(Debug, Default)]
pub(crate) struct RequestFilter<'a> {
    /// If nothing else runs, or a filter asks for just that, health checks and polling are what matters.
    has_work: bool,
    /// The services that have served a user. Only known if there are internal or long requests.
    serving: BTreeSet<&'a ServiceIdentity>,
    /// Those in which requests have begun to take minutes.
    hanging: BTreeSet<&'a ServiceIdentity>,
}

impl<'a> RequestFilter<'a> {
    pub(super) fn new(totals: &'a [SegmentRollup], timeline: &DiagnosisTimeline) -> Self {
        let classes = || totals.iter().flat_map(|part| part.rollup.series()).filter_map(class_of);
        let has_work = classes()
            .any(|(class, _)| !is_background(class) || class.kind == RequestKind::Internal);
        let mut filter = RequestFilter { has_work, ..RequestFilter::default() };
        if classes().any(|(class, _)| {
            matches!(class.kind, RequestKind::Internal | RequestKind::LongRunning)
        }) {
            filter.judge_services(totals, timeline);
        }
        filter
    }

    fn judge_services(&mut self, totals: &'a [SegmentRollup], timeline: &DiagnosisTimeline) {
        let first = timeline.baseline_start;
        let early = first..first + (timeline.len() - first).div_ceil(STREAMS_FIRST_SEEN_DIVISOR);
        // The long visits of each service in the early steps, and later.
        let mut long = BTreeMap::<_, [u64; 2]>::new();
        for SegmentRollup { segment, rollup } in totals {
            let mut succeeded = vec![[0; 2]; rollup.series().len()];
            for (minute, cells) in rollup.indexed() {
                let Some(step) = timeline.position(segment.step_at(minute).start) else { continue };
                let side = usize::from(!early.contains(&step));
                for (at, stats) in cells {
                    succeeded[at][side] += stats.count.saturating_sub(stats.errors);
                }
            }
            for (series, [early, later]) in rollup.series().iter().zip(succeeded) {
                let RollupSeries::Own { class, service, .. } = series else { continue };
                if class.kind == RequestKind::LongRunning {
                    let sum = long.entry(service).or_default();
                    *sum = [sum[0] + early, sum[1] + later];
                } else if early + later > 0 && !is_background(class) {
                    self.serving.insert(service);
                }
            }
        }
        long.retain(|_, [early, later]| *early == 0 && *later as f64 >= TRACES_MIN);
        self.hanging = long.into_keys().collect();
    }

    /// The kinds of [background](is_background) requests that count in a service.
    pub(crate) fn background_kinds(&self, service: &ServiceIdentity) -> &'static [RequestKind] {
        use RequestKind::{HealthCheck, Internal, LongRunning, Polling, Unclassified};
        match () {
            () if !self.has_work => &[HealthCheck, Polling, Unclassified, LongRunning],
            () if !self.serving.contains(service) => &[Internal, LongRunning],
            () if self.hanging.contains(service) => &[LongRunning],
            () => &[],
        }
    }

    pub(super) fn counts(&self, series: &RollupSeries) -> bool {
        class_of(series).is_none_or(|(class, service)| {
            !is_background(class) || self.background_kinds(service).contains(&class.kind)
        })
    }
}

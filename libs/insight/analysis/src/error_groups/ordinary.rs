//! Marks the groups of a client's usual rejections, which the service graph and diagnoses do not take
//! for failures either.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_diagnose::errors::ErrorTrend;
use clew_diagnose::thresholds::USUAL_REJECTED_SHARE_MAX;
use clew_model::semconv::is_rejection_type;
use clew_rollup::{RollupSelection, RollupSeries, SeriesFamily, ServiceSet};
use clew_runtime::ServiceError;

use super::{ErrorScan, ErrorsReport, ReportedGroup};
use crate::requests::select_counts;

fn may_be_ordinary(reported: &ReportedGroup) -> bool {
    let error = reported.error().filter(|error| !error.has_failure_rule);
    let error_type = error.and_then(|error| error.error_type.as_deref());
    error_type.is_some_and(is_rejection_type)
        && !matches!(reported.trend, ErrorTrend::New | ErrorTrend::Rising)
}

impl ErrorsReport {
    /// Whether some rejections are only unusual because of their share of the calls. A tail sampler keeps
    /// all failures, so this share is the only thing that it distorts here.
    pub fn has_frequent_rejections(&self) -> bool {
        self.groups.iter().any(|reported| may_be_ordinary(reported) && !reported.is_ordinary)
    }
}

impl ErrorScan<'_> {
    pub(super) async fn mark_ordinary(
        &self,
        groups: &mut [ReportedGroup],
    ) -> Result<(), ServiceError> {
        let candidates = groups.iter().filter(|of| may_be_ordinary(of));
        let clients =
            BTreeSet::from_iter(candidates.map(|of| Arc::clone(&of.group.site.service.name)));
        if clients.is_empty() || self.is_late() {
            return Ok(());
        }
        let selection = RollupSelection {
            minutes: self.request.window.clone(),
            weights: true,
            services: ServiceSet::Named(Vec::from_iter(clients)),
            ..select_counts(SeriesFamily::Gaps)
        };
        let sums = self.reader.rollups(&selection).await?.value;
        let mut edges = BTreeMap::<_, (f64, f64)>::new();
        for (series, stats) in sums.rollup.minutes().flat_map(|(_, cells)| cells) {
            if let RollupSeries::Gap { client, server, .. } = series {
                let (rejected, calls) = edges.entry((client, server)).or_default();
                let weight = series.multiplier();
                *rejected += weight * stats.rejected as f64;
                *calls += weight * stats.count as f64;
            }
        }
        // Whether the rejections of a client are occasional on each of its edges that has any.
        let mut is_occasional = BTreeMap::new();
        for ((client, _), (rejected, calls)) in edges.into_iter().filter(|(_, of)| of.0 > 0.0) {
            *is_occasional.entry(client).or_insert(true) &=
                rejected <= USUAL_REJECTED_SHARE_MAX * calls;
        }
        for reported in groups.iter_mut().filter(|of| may_be_ordinary(of)) {
            reported.is_ordinary = is_occasional.get(&reported.group.site.service) == Some(&true);
        }
        Ok(())
    }
}

//! What rollups know before any span is read: when there is data, and which services fail a lot.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use clew_coordinator::MissingSources;
use clew_model::otlp::view::status;
use clew_rollup::{FamilySet, Minute, RollupSelection, RollupSeries, SeriesFamily, to_minute};
use clew_runtime::ServiceError;

use crate::reader::TenantReader;

/// Longer periods are read in steps of several minutes.
const STEPS_MAX: u32 = 180;

/// Maximum number of services that are sampled apart from the others. A filter lists them.
const NOISY_SERVICES_MAX: usize = 50;

#[derive(Debug, Default)]
pub(super) struct PeriodActivity {
    /// The minutes that have spans, in ascending order.
    pub(super) minutes: Vec<Minute>,
    /// By service.
    failed_spans: BTreeMap<String, u64>,
}

impl PeriodActivity {
    pub(super) fn failed_spans(&self) -> u64 {
        self.failed_spans.values().sum()
    }

    /// The fewest services without which there are at most `spans_max` failed spans.
    pub(super) fn noisy_services(&self, spans_max: u64) -> BTreeSet<String> {
        // No filter on names finds the spans of a service without one.
        if self.failed_spans.contains_key("") {
            return BTreeSet::new();
        }
        let mut services: Vec<_> = self.failed_spans.iter().collect();
        let mut rest = self.failed_spans();
        // A filter cannot name a service whose name was truncated.
        services.retain(|(name, _)| name.len() < clew_rollup::TEXT_BYTES_MAX / 2);
        services.sort_by_key(|(_, count)| Reverse(**count));
        let mut noisy = BTreeSet::new();
        for (service, count) in services.into_iter().take(NOISY_SERVICES_MAX) {
            if rest <= spans_max {
                break;
            }
            rest -= count;
            noisy.insert(service.clone());
        }
        noisy
    }
}

pub(super) async fn read_activity(
    reader: TenantReader<'_>,
    period: &Range<Minute>,
    missing: &mut MissingSources,
) -> Result<PeriodActivity, ServiceError> {
    let step_of =
        |minutes: &Range<Minute>| (minutes.end - minutes.start).div_ceil(STEPS_MAX).max(1);
    let now = to_minute(reader.now().0);
    let mut minutes = period.clone();
    loop {
        let step = step_of(&minutes);
        let selection = RollupSelection {
            minutes: minutes.clone(),
            step,
            families: FamilySet::from_slice(&[SeriesFamily::Operations]),
            histograms: FamilySet::from_slice(&[]),
            names: false,
            ..RollupSelection::ALL
        };
        let read = reader.rollups(&selection).await?;
        missing.merge(read.missing);
        let mut activity = PeriodActivity::default();
        for (first, cells) in read.value.rollup.minutes() {
            let end = first.saturating_add(step).min(minutes.end).min(now.max(first) + 1);
            activity.minutes.extend(first.max(minutes.start)..end);
            for (series, stats) in cells {
                if let RollupSeries::Operation { service, status: code, .. } = series
                    && i32::from(*code) == status::ERROR
                {
                    *activity.failed_spans.entry(service.name.to_string()).or_default() +=
                        stats.count;
                }
            }
        }
        // If the data fills only a part of the period, shorter steps locate it better.
        match activity.minutes.first().zip(activity.minutes.last()) {
            Some((first, last)) if step_of(&(*first..last + 1)) < step => {
                minutes = *first..last + 1
            }
            _ => return Ok(activity),
        }
    }
}

//! Adds up the rollups of operations and of usage, by service.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{
    AttributeOwner, FamilySet, Minute, OVERFLOW_NAME, Rollup, RollupSelection, RollupSeries,
    SeriesFamily, SeriesStats, ServiceIdentity, UsageItem,
};

/// In minutes. Each divides an hour or is whole hours, which rollups have sums of.
const STEP_LENGTHS: [u32; 10] = [1, 2, 5, 15, 30, 60, 120, 360, 720, 1440];

const STEPS_MAX: usize = 32;

/// The tag and the length of a span: all that is known of the bytes around one that was not measured.
const SPAN_FRAMING_BYTES: f64 = 3.0;

/// The memory of an entry in a map, apart from its steps.
const ENTRY_BYTES: usize = 256;

pub(crate) type AttributeKey = (AttributeOwner, Arc<str>);

/// A number of things, and their bytes in each step.
#[derive(Debug, Clone, Default)]
pub(crate) struct ByteSeries {
    pub(crate) count: f64,
    /// Later steps are zero.
    pub(crate) steps: Vec<f64>,
}

fn add_at(steps: &mut Vec<f64>, step: usize, value: f64) {
    steps.resize(steps.len().max(step + 1), 0.0);
    steps[step] += value;
}

impl ByteSeries {
    fn add(&mut self, step: usize, stats: &SeriesStats) {
        self.count += stats.count as f64;
        add_at(&mut self.steps, step, stats.bytes as f64);
    }

    pub(crate) fn add_steps(&mut self, steps: &[f64], factor: f64) {
        steps
            .iter()
            .enumerate()
            .for_each(|(at, value)| add_at(&mut self.steps, at, value * factor));
    }

    pub(crate) fn merge(&mut self, other: &ByteSeries, factor: f64) {
        self.count += other.count * factor;
        self.add_steps(&other.steps, factor);
    }

    pub(crate) fn bytes(&self) -> f64 {
        self.steps.iter().sum()
    }
}

/// See [`UsageItem`].
#[derive(Debug, Default)]
pub(crate) struct ServiceSums {
    pub(crate) spans: ByteSeries,
    /// The number of spans in each step.
    pub(crate) span_counts: Vec<f64>,
    pub(crate) envelopes: ByteSeries,
    pub(crate) logs: ByteSeries,
    pub(crate) filtered_logs: ByteSeries,
    pub(crate) itemized: ByteSeries,
    pub(crate) operations: BTreeMap<Arc<str>, ByteSeries>,
    pub(crate) attributes: BTreeMap<AttributeKey, ByteSeries>,
}

impl ServiceSums {
    /// Whether just those spans were measured that operations count. Retries and deleted traces make
    /// them more, and earlier releases fewer.
    pub(crate) fn is_exact(&self) -> bool {
        self.envelopes.count == self.spans.count
    }

    pub(crate) fn envelope_bytes_per_span(&self) -> f64 {
        match self.envelopes.count > 0.0 {
            true => self.envelopes.bytes() / self.envelopes.count,
            false => SPAN_FRAMING_BYTES,
        }
    }

    /// Its spans and records, with all their bytes.
    pub(crate) fn received(&self) -> ByteSeries {
        let mut sum = self.spans.clone();
        sum.merge(&self.logs, 1.0);
        match self.is_exact() {
            true => sum.add_steps(&self.envelopes.steps, 1.0),
            false => sum.add_steps(&self.span_counts, self.envelope_bytes_per_span()),
        }
        sum
    }
}

/// What services have sent in some minutes.
#[derive(Debug)]
pub struct UsageTotals {
    pub(crate) minutes: Range<Minute>,
    pub(crate) step: u32,
    pub(crate) services: BTreeMap<ServiceIdentity, ServiceSums>,
}

impl UsageTotals {
    /// Steps are at least `step_min` minutes long.
    pub fn new(minutes: Range<Minute>, step_min: u32) -> UsageTotals {
        let shortest =
            u32::try_from(minutes.len().div_ceil(STEPS_MAX)).unwrap_or(u32::MAX).max(step_min);
        let step = STEP_LENGTHS.into_iter().find(|step| *step >= shortest).unwrap_or(shortest);
        UsageTotals { minutes, step, services: BTreeMap::new() }
    }

    /// The rollups to add, of all services.
    pub fn selection(&self) -> RollupSelection {
        RollupSelection {
            minutes: self.minutes.clone(),
            step: self.step,
            families: FamilySet::from_slice(&[SeriesFamily::Operations, SeriesFamily::Usage]),
            histograms: FamilySet::NONE,
            ..RollupSelection::ALL
        }
    }

    fn step_of(&self, minute: Minute) -> usize {
        (minute / self.step).saturating_sub(self.minutes.start / self.step) as usize
    }

    pub(crate) fn step_count(&self) -> usize {
        self.step_of(self.minutes.end.saturating_sub(1)) + 1
    }

    pub fn add(&mut self, rollup: &Rollup) {
        let others = ServiceIdentity::named(OVERFLOW_NAME);
        for (minute, cells) in rollup.minutes() {
            let step = self.step_of(minute);
            for (series, stats) in cells {
                let (service, name) = match series {
                    RollupSeries::Operation { service, name, .. } => (service, name),
                    RollupSeries::Usage { service, key, .. } => (service, key),
                    _ => (&others, &others.name),
                };
                let sums = self.services.entry(service.clone()).or_default();
                let target = match series {
                    RollupSeries::Usage { item, .. } => match *item {
                        UsageItem::SpanEnvelopes => &mut sums.envelopes,
                        UsageItem::Logs => &mut sums.logs,
                        UsageItem::FilteredLogs => &mut sums.filtered_logs,
                        UsageItem::Itemized => &mut sums.itemized,
                        UsageItem::Attribute(owner) => {
                            sums.attributes.entry((owner, Arc::clone(name))).or_default()
                        }
                    },
                    _ => {
                        sums.spans.add(step, stats);
                        add_at(&mut sums.span_counts, step, stats.count as f64);
                        sums.operations.entry(Arc::clone(name)).or_default()
                    }
                };
                target.add(step, stats);
            }
        }
    }

    pub fn spans(&self) -> f64 {
        self.services.values().map(|sums| sums.spans.count).sum()
    }

    pub(crate) fn received(&self) -> ByteSeries {
        let mut sum = ByteSeries::default();
        self.services.values().for_each(|sums| sum.merge(&sums.received(), 1.0));
        sum
    }

    /// Approximate size in memory.
    pub fn memory_bytes(&self) -> usize {
        let entries =
            self.services.values().map(|it| 6 + it.operations.len() + it.attributes.len());
        entries.sum::<usize>() * (ENTRY_BYTES + self.step_count() * size_of::<f64>())
    }
}

//! The samples of one minute. A counter has many labels and buckets, so it is only expanded into
//! time series for the request that sends it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clew_model::time::MINUTE_MILLIS;
use clew_promql::Labels;
use clew_rollup::Minute;

use super::counters::{self, CounterUpdate, SeriesExposition};
use super::exemplars::OperationExemplars;
use super::message::{self, STALE, Sample, TimeSeries};
use super::outbox::Outbox;

/// A new counter has a first sample of zero this many milliseconds after the start of its first
/// minute.
const ZERO_SAMPLE_OFFSET: i64 = 1;

/// The approximate size of a time series without the names of its service and operation.
const SERIES_BYTES: usize = 500;

/// The number of time series that a counter is assumed to have: a histogram and its totals.
const SERIES_PER_COUNTER: usize = 28;

/// Time series that are always in the same request.
#[derive(Debug)]
enum SeriesGroup {
    Counter(CounterUpdate),
    Gauge(Labels, f64),
}

/// The samples of a minute, and how many of them the receiver has.
#[derive(Debug)]
pub(super) struct WriteBatch {
    /// The end of the minute, in milliseconds.
    timestamp: i64,
    expose: SeriesExposition,
    entries: Vec<SeriesGroup>,
    exemplars: OperationExemplars,
    pub(super) outbox: Outbox,
}

/// The end of a minute in milliseconds, which is the time of its samples.
pub(super) fn sample_timestamp(minute: Minute) -> i64 {
    (i64::from(minute) + 1) * MINUTE_MILLIS
}

/// Adds stale markers for the gauges in `sent` that have no value now, and updates `sent`.
pub(super) fn mark_stale(gauges: &mut BTreeMap<Labels, f64>, sent: &mut BTreeSet<Labels>) {
    for labels in std::mem::replace(sent, gauges.keys().cloned().collect()) {
        gauges.entry(labels).or_insert(STALE);
    }
}

impl WriteBatch {
    pub(super) fn new(
        minute: Minute,
        expose: SeriesExposition,
        counters: Vec<CounterUpdate>,
        gauges: BTreeMap<Labels, f64>,
        exemplars: OperationExemplars,
    ) -> WriteBatch {
        let gauges = gauges.into_iter().map(|(labels, value)| SeriesGroup::Gauge(labels, value));
        let entries: Vec<SeriesGroup> =
            counters.into_iter().map(SeriesGroup::Counter).chain(gauges).collect();
        let sizes = entries.iter().map(|entry| match entry {
            SeriesGroup::Counter(update) => {
                SERIES_PER_COUNTER * (SERIES_BYTES + counters::name_bytes(&update.series))
            }
            SeriesGroup::Gauge(..) => SERIES_BYTES,
        });
        let outbox = Outbox::new(sizes.collect());
        WriteBatch { timestamp: sample_timestamp(minute), expose, entries, exemplars, outbox }
    }

    /// The body of the next request, or `None` if the minute is done.
    pub(super) fn encode_next(&self, external: &BTreeMap<String, String>) -> Option<Bytes> {
        let entries = self.entries.get(self.outbox.request()?)?;
        Some(message::body(entries.iter().flat_map(|entry| self.expand(entry, external)).collect()))
    }

    fn expand(&self, entry: &SeriesGroup, external: &BTreeMap<String, String>) -> Vec<TimeSeries> {
        let timestamp = self.timestamp;
        let series = |labels: &Labels, first: Option<Sample>, value: f64| TimeSeries {
            labels: message::encode_labels(labels, external),
            samples: first.into_iter().chain([Sample { value, timestamp }]).collect(),
            exemplars: Vec::new(),
        };
        let update = match entry {
            SeriesGroup::Gauge(labels, value) => return vec![series(labels, None, *value)],
            SeriesGroup::Counter(update) => update,
        };
        let labels = self.expose.labels(&update.series);
        let Some(total) = &update.total else {
            return labels.iter().map(|labels| series(labels, None, STALE)).collect();
        };
        let zero = Sample { value: 0.0, timestamp: timestamp - MINUTE_MILLIS + ZERO_SAMPLE_OFFSET };
        let first = update.is_new.then_some(zero);
        let values = labels.iter().zip(total);
        let mut all: Vec<_> = values.map(|(labels, value)| series(labels, first, *value)).collect();
        self.exemplars.attach(&self.expose.schema, &labels, &mut all);
        all
    }
}

#[cfg(test)]
mod tests {
    use clew_rollup::{RollupSeries, SeriesFamily};
    use prost::Message as _;

    use super::message::WriteRequest;
    use super::*;

    fn gauge(name: &str) -> Labels {
        Labels::new([("__name__".into(), name.into())])
    }

    #[test]
    fn series_that_end_get_one_stale_marker() {
        let mut sent = BTreeSet::from([gauge("gone"), gauge("kept")]);
        let mut gauges = BTreeMap::from([(gauge("kept"), 1.0)]);
        mark_stale(&mut gauges, &mut sent);
        assert_eq!(sent, BTreeSet::from([gauge("kept")]));
        let ended = CounterUpdate {
            series: RollupSeries::Other(SeriesFamily::Calls),
            total: None,
            is_new: false,
        };
        let batch = WriteBatch::new(
            1,
            SeriesExposition::default(),
            vec![ended],
            gauges,
            OperationExemplars::default(),
        );
        let body = batch.encode_next(&BTreeMap::new()).unwrap();
        let message = snap::raw::Decoder::new().decompress_vec(&body).unwrap();
        let series = WriteRequest::decode(message.as_slice()).unwrap().timeseries;
        let samples = series.iter().flat_map(|series| &series.samples);
        let samples: Vec<_> = samples.map(|one| (one.value.to_bits(), one.timestamp)).collect();
        let stale = (0x7ff0_0000_0000_0002, 120_000);
        assert_eq!(samples, [stale, stale, stale, (1.0_f64.to_bits(), 120_000)]);
    }
}

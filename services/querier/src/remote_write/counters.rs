//! Computes counters that never decrease from rollups that may still change.

use std::collections::{BTreeMap, HashMap, HashSet};

use clew_promql::{Labels, exposed, exposed_with_connector_names};
use clew_rollup::{Figures, Minute, Rollup, Series};

use super::message::{STALE, Sample, TimeSeries, labels_of};

/// Number of recent minutes for which spans may still arrive.
pub(super) const RECENT: Minute = 60;

/// A new counter has a first sample of zero this many milliseconds after the start of its first
/// minute.
const SOON: i64 = 1;

const MINUTE: i64 = 60_000;

/// What was counted since this sender started.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) connector_names: bool,
    /// The sum of all minutes that are no longer read.
    before: HashMap<Series, Figures>,
    /// The figures of each recent minute when it was last counted.
    recent: BTreeMap<Minute, HashMap<Series, Figures>>,
    /// Series for which the receiver has samples.
    begun: HashSet<Series>,
}

impl Counters {
    /// The counters at the end of `minute`. `rollup` has the current figures of this minute and the
    /// recent ones before it.
    pub(super) fn count(&mut self, minute: Minute, rollup: &Rollup) -> Vec<(Labels, TimeSeries)> {
        for (minute, all) in rollup.minutes() {
            let known = self.recent.entry(minute).or_default();
            for (series, figures) in all {
                // A minute with less than before had traces deleted. What was sent is not taken
                // back.
                if known.get(series).is_none_or(|known| known.count <= figures.count) {
                    known.insert(series.clone(), figures.clone());
                }
            }
        }
        let ended = self.forget(minute);
        let exposed = if self.connector_names { exposed_with_connector_names } else { exposed };
        let mut totals: HashMap<&Series, Figures> = HashMap::new();
        for (series, figures) in self.recent.values().flatten() {
            let before = || self.before.get(series).cloned().unwrap_or_default();
            totals.entry(series).or_insert_with(before).absorb(figures);
        }
        let time = (i64::from(minute) + 1) * MINUTE;
        let mut all = Vec::new();
        for (series, figures) in &totals {
            let is_new = !self.begun.contains(*series);
            let first = is_new.then_some(Sample { value: 0.0, timestamp: time - MINUTE + SOON });
            for (labels, value) in exposed(series, figures) {
                let samples = first.into_iter().chain([Sample { value, timestamp: time }]);
                all.push(timeseries(labels, samples.collect()));
            }
        }
        let begun = totals.into_keys().cloned().collect::<Vec<_>>();
        self.begun.extend(begun);
        for series in ended {
            let last = Sample { value: STALE, timestamp: time };
            let labels =
                exposed(&series, &Figures::default()).into_iter().map(|(labels, _)| labels);
            all.extend(labels.map(|labels| timeseries(labels, vec![last])));
        }
        all.sort_by(|a, b| a.0.cmp(&b.0));
        all
    }

    /// Adds up minutes that are no longer recent. Returns series that had no calls since then and
    /// have ended.
    fn forget(&mut self, minute: Minute) -> Vec<Series> {
        let first = (minute + 1).saturating_sub(RECENT);
        let kept = self.recent.split_off(&first);
        for (series, figures) in std::mem::replace(&mut self.recent, kept).into_values().flatten() {
            self.before.entry(series).or_default().absorb(&figures);
        }
        let is_alive = |series: &Series| self.recent.values().any(|all| all.contains_key(series));
        let ended: Vec<Series> =
            self.begun.iter().filter(|series| !is_alive(series)).cloned().collect();
        for series in &ended {
            self.begun.remove(series);
            self.before.remove(series);
        }
        ended
    }
}

fn timeseries(labels: Labels, samples: Vec<Sample>) -> (Labels, TimeSeries) {
    let series = TimeSeries { labels: labels_of(&labels), samples, exemplars: Vec::new() };
    (labels, series)
}

#[cfg(test)]
mod tests {
    use clew_rollup::Service;

    use super::*;

    fn calls(service: &str) -> Series {
        let service = Service { name: service.into(), namespace: "".into() };
        Series::Operation { service, name: "x".into(), kind: 2, status: 0 }
    }

    fn rollup(counts: &[(Minute, &str, u64)]) -> Rollup {
        let mut rollup = Rollup::default();
        for (minute, service, count) in counts {
            let figures = rollup.figures(*minute, &calls(service));
            (0..*count).for_each(|_| figures.count(1, false, 0));
        }
        rollup
    }

    /// The samples of the number of calls to a service.
    fn samples(series: &[(Labels, TimeSeries)], service: &str) -> Vec<(f64, i64)> {
        let is_it = |labels: &Labels| {
            labels.get("__name__") == "traces_spanmetrics_calls_total"
                && labels.get("service") == service
        };
        let found = series.iter().find(|(labels, _)| is_it(labels));
        let samples = found.map(|(_, series)| series.samples.clone()).unwrap_or_default();
        samples.iter().map(|sample| (sample.value, sample.timestamp)).collect()
    }

    #[test]
    fn counters_begin_at_zero_and_only_rise() {
        let mut counters = Counters::default();
        let first = counters.count(100, &rollup(&[(100, "a", 3)]));
        assert_eq!(samples(&first, "a"), [(0.0, 100 * MINUTE + 1), (3.0, 101 * MINUTE)]);
        // Two more arrive late, and another service begins.
        let next = counters.count(101, &rollup(&[(100, "a", 5), (101, "a", 1), (101, "b", 1)]));
        assert_eq!(samples(&next, "a"), [(6.0, 102 * MINUTE)]);
        assert_eq!(samples(&next, "b"), [(0.0, 101 * MINUTE + 1), (1.0, 102 * MINUTE)]);
        // Some are deleted.
        let next = counters.count(102, &rollup(&[(100, "a", 1)]));
        assert_eq!(samples(&next, "a"), [(6.0, 103 * MINUTE)]);
    }

    #[test]
    fn series_end_an_hour_after_their_last_span() {
        let mut counters = Counters::default();
        counters.count(100, &rollup(&[(100, "a", 3), (100, "b", 1)]));
        counters.count(130, &rollup(&[(130, "a", 1)]));
        let next = counters.count(160, &Rollup::default());
        assert_eq!(samples(&next, "a"), [(4.0, 161 * MINUTE)]);
        let ended = samples(&next, "b");
        assert_eq!((ended.len(), ended[0].0.to_bits()), (1, STALE.to_bits()));
        assert_eq!(samples(&counters.count(161, &Rollup::default()), "b"), []);
        let again = counters.count(162, &rollup(&[(162, "b", 1)]));
        assert_eq!(samples(&again, "b"), [(0.0, 162 * MINUTE + 1), (1.0, 163 * MINUTE)]);
    }
}

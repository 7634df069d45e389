//! The traffic of `clew demo`: a web shop whose faults take turns, for as long as it runs.
//!
//! Each minute is a [`Scenario`] of its own. Minutes count from the start of the history.
//! A [`ShopIncident`] is an hour of the same shop with chosen faults, to score diagnoses on.

mod encoder;
mod faults;
mod incident;
mod shop;

use clew_model::UnixNanos;
use clew_model::otlp::Signal;
use clew_model::time::{HOUR_MINUTES, MINUTE_NANOS};

use self::encoder::{ShopEncoder, ShopRecord, encode_by_resource};
pub use self::incident::{IncidentTraffic, ShopIncident};
use super::{RandomSystem, Scenario};
use crate::WorkloadRng;

/// The demo begins with so many minutes of history, and never catches up on more.
const HISTORY_MINUTES: u64 = HOUR_MINUTES as u64;

/// Each environment with its requests per second. Only the first has faults.
const ENVIRONMENTS: [(&str, f64); 2] = [("production", 2.0), ("staging", 0.1)];

/// Generates the spans and log records of the shop as time passes.
pub struct DemoTraffic {
    seed: u64,
    system: RandomSystem,
    start: UnixNanos,
    next_minute: u64,
    /// What has been generated, but has not ended yet.
    pending: Vec<ShopRecord>,
}

impl DemoTraffic {
    /// The same seed gives the same history up to the minute of `now`, apart from IDs and times.
    pub fn new(seed: u64, now: UnixNanos) -> DemoTraffic {
        let start =
            UnixNanos((now.0 / MINUTE_NANOS).saturating_sub(HISTORY_MINUTES) * MINUTE_NANOS);
        DemoTraffic { seed, system: shop::build(), start, next_minute: 0, pending: Vec::new() }
    }

    /// OTLP requests with the spans, and with the log records, that have ended since the last call.
    pub fn export(&mut self, now: UnixNanos) -> [Vec<u8>; 2] {
        let current = now.0.saturating_sub(self.start.0) / MINUTE_NANOS;
        for minute in self.next_minute.max(current.saturating_sub(HISTORY_MINUTES))..=current {
            self.generate(minute);
            self.next_minute = minute + 1;
        }
        [Signal::Traces, Signal::Logs].map(|signal| {
            let ended = self.pending.extract_if(.., |of| of.signal == signal && of.end <= now.0);
            encode_by_resource(ended.map(|record| (record.resource, record.bytes)))
        })
    }

    fn generate(&mut self, minute: u64) {
        for (number, (environment, requests_per_second)) in (0..).zip(ENVIRONMENTS) {
            let seed = WorkloadRng::new(self.seed, 2 * minute + number).bits();
            let story_minute = if number == 0 { minute } else { 0 };
            let scenario = Scenario {
                seed,
                system: RandomSystem { requests_per_second, ..self.system.clone() },
                faults: faults::active_in(story_minute, &self.system),
                window: 0..1,
            };
            let start = self.start.0 + minute * MINUTE_NANOS;
            let mut encoder = ShopEncoder::new(&scenario, environment, story_minute, start);
            scenario.run(|trace| encoder.encode(trace, &mut self.pending));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clew_model::Trace;
    use clew_model::otlp::SpanView;
    use clew_model::time::DAY_NANOS;

    use super::*;

    const NOW: UnixNanos = UnixNanos::from_seconds(1_800_000_025);

    /// The ID and the end of each span.
    fn export(traffic: &mut DemoTraffic, now: UnixNanos) -> Vec<(Vec<u8>, u64)> {
        let [spans, logs] = traffic.export(now);
        assert!(!logs.is_empty());
        let spans = Trace::decode(&spans.into()).unwrap().into_iter().flat_map(|trace| trace.spans);
        let describe = |view: SpanView<'_>| (view.span_id.to_vec(), view.end_unix_nanos);
        spans.map(|span| describe(SpanView::parse(&span.bytes).unwrap())).collect()
    }

    #[test]
    fn each_span_is_exported_once_as_soon_as_it_has_ended() {
        let mut traffic = DemoTraffic::new(1, NOW);
        let (mut ids, mut last) = (BTreeSet::new(), 0);
        for now in (0..10).map(|step| UnixNanos(NOW.0 + step * MINUTE_NANOS / 3)) {
            let spans = export(&mut traffic, now);
            assert!(spans.len() > 100);
            assert!(
                spans.into_iter().all(|(id, end)| ids.insert(id) && last < end && end <= now.0)
            );
            last = now.0;
        }
    }

    #[test]
    fn a_machine_that_has_slept_catches_up_on_an_hour() {
        let mut traffic = DemoTraffic::new(1, NOW);
        let history = export(&mut traffic, NOW).len();
        let later = export(&mut traffic, UnixNanos(NOW.0 + 30 * DAY_NANOS)).len();
        assert!(later.abs_diff(history) < history / 10, "{later} after {history}");
    }
}

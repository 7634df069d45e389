//! Records an hour of a small shop, minute by minute and without noise.

use super::*;

pub(super) const WINDOW: Range<Minute> = 1_000..1_060;
pub(super) const ONSET: Minute = 1_050;

/// Counts the events of one minute.
pub(super) struct MinuteRecorder<'a> {
    pub(super) rollup: &'a mut Rollup,
    pub(super) minute: Minute,
    pub(super) class: RequestClass,
}

impl MinuteRecorder<'_> {
    pub(super) fn count(&mut self, series: &RollupSeries, count: u64, ms: u64, failed: bool) {
        for _ in 0..count {
            self.rollup.stats_mut(self.minute, series).count(ms * 1_000_000, failed, 0);
        }
    }

    pub(super) fn visits(&mut self, name: &str, count: u64, ms: u64) {
        self.count(&visit_series(&self.class, name, "work"), count, ms, false);
    }

    pub(super) fn requests(&mut self, name: &str, operation: &str, count: u64, ms: u64) {
        self.class = endpoint(name, operation);
        self.count(&request_series(self.class.clone()), count, ms, false);
        self.visits(name, count, 5);
    }

    pub(super) fn edge(
        &mut self,
        ends: [&str; 2],
        connection: ConnectionType,
        count: u64,
        failed: bool,
    ) {
        self.count(&call_series(ends, connection, CallSide::Server), count, 9, failed);
    }

    /// Calls that have only the client's span.
    pub(super) fn gaps(&mut self, ends: [&str; 2], count: u64, failed: bool) {
        self.count(&gap_series(&self.class, ends, "work"), count, 1, failed);
        self.edge(ends, ConnectionType::Direct, count, failed);
    }

    pub(super) fn calls(&mut self, ends: [&str; 2], count: u64) {
        self.gaps(ends, count, false);
        self.visits(ends[1], count, 5);
    }

    /// Each of 30 messages from `web` waits `lag_ms(minute, number)` for `mailer`.
    pub(super) fn messages(&mut self, own_ms: u64, lag_ms: impl Fn(Minute, u64) -> u64) {
        let series = call_series(["web", "mailer"], ConnectionType::Messaging, CallSide::Queue);
        (0..30).for_each(|number| {
            self.count(&series, 1, 10 + number % 10 + lag_ms(self.minute, number), false)
        });
        self.visits("mailer", 30, own_ms);
    }

    /// The usual number of requests, which differs a little between minutes.
    pub(super) fn load(&self) -> u64 {
        55 + u64::from(self.minute * 7 % 11)
    }

    /// `web` calls `cart` this often, and each of those calls leads to one of `stock`.
    pub(super) fn shop(&mut self, requests: u64, carts: u64) {
        self.requests("web", "buy", requests, 40);
        self.calls(["web", "cart"], carts);
        self.calls(["cart", "stock"], carts);
    }
}

pub(super) fn diagnose_hour(record: impl Fn(&mut MinuteRecorder<'_>)) -> Diagnosis {
    let mut rollup = Rollup::default();
    for minute in WINDOW {
        let class = endpoint("", "");
        record(&mut MinuteRecorder { rollup: &mut rollup, minute, class });
    }
    diagnose_rollup(&rollup, &DiagnosisQuery::new(WINDOW))
}

/// The causes if the shop is normal until `onset`, and then does what `fault` records.
pub(super) fn causes_from(
    onset: Minute,
    fault: impl Fn(&mut MinuteRecorder<'_>, u64),
) -> Vec<Cause> {
    let record = |minute: &mut MinuteRecorder<'_>| match minute.load() {
        load if minute.minute < onset => minute.shop(load, load),
        load => fault(minute, load),
    };
    diagnose_hour(record).causes
}

pub(super) fn sentences(causes: &[Cause]) -> Vec<String> {
    let sentence = |cause: &Cause| {
        cause.sentence().split(" since ").next().unwrap().split(" (").next().unwrap().to_owned()
    };
    causes.iter().map(sentence).collect()
}

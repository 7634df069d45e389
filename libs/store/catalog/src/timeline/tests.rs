//! Tests of the ages that a timeline computes when clocks are wrong.

use proptest::prelude::*;

use super::*;

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;

/// When everything begins.
const EPOCH: u64 = 1_800_000_000;

/// A catalog with timestamps from one clock, and the timeline of one member.
struct ClockModel {
    /// The real time in seconds.
    time: u64,
    /// How far the clock is ahead.
    ahead: i64,
    latest: UnixNanos,
    timeline: Timeline,
}

impl ClockModel {
    fn new() -> ClockModel {
        let latest = UnixNanos::from_seconds(EPOCH);
        let mut timeline = Timeline::begin(latest, latest);
        timeline.observe_agreed_time(latest);
        ClockModel { time: EPOCH, ahead: 0, latest, timeline }
    }

    fn clock(&self) -> UnixNanos {
        UnixNanos::from_seconds(self.time.saturating_add_signed(self.ahead))
    }

    fn true_time(&self) -> UnixNanos {
        UnixNanos::from_seconds(self.time)
    }

    fn advance(&mut self, seconds: u64) {
        self.time += seconds;
        self.timeline.advance(Duration::from_secs(seconds));
    }

    /// Issues a timestamp.
    fn stamp(&mut self) -> UnixNanos {
        self.latest = self.latest.max(self.timeline.stamp(self.clock()));
        self.timeline.observe_issued_stamp(self.latest);
        self.timeline.observe_stamp(self.latest);
        self.latest
    }

    /// Issues a timestamp like a leader of a release without timelines.
    fn old_stamp(&mut self) -> UnixNanos {
        self.latest = self.clock().max(UnixNanos(self.latest.0 + 1));
        self.timeline.observe_stamp(self.latest);
        self.latest
    }

    /// Restarts the process after a downtime.
    fn restart_after(&mut self, seconds: u64) {
        self.time += seconds;
        self.timeline = Timeline::decode(&self.timeline.encode()).unwrap();
        self.timeline.resume();
    }

    fn age(&self, stamp: UnixNanos) -> u64 {
        // Timestamps that would be the same are a nanosecond apart.
        (self.timeline.age(stamp) + Duration::from_micros(1)).as_secs()
    }
}

#[test]
fn without_jumps_ages_are_differences() {
    let mut model = ClockModel::new();
    let first = model.stamp();
    model.advance(DAY);
    let second = model.stamp();
    model.advance(HOUR);
    assert_eq!((model.age(first), model.age(second)), (DAY + HOUR, HOUR));
    assert_eq!(model.age(UnixNanos::from_seconds(EPOCH - DAY)), 2 * DAY + HOUR);
}

#[test]
fn a_clock_that_is_days_ahead_makes_nothing_older_and_coming_back_changes_nothing() {
    let mut model = ClockModel::new();
    let before = model.stamp();
    model.advance(HOUR);
    model.ahead = 20 * DAY as i64;
    let during = model.stamp();
    assert_eq!((model.age(before), model.age(during)), (HOUR, 0));
    model.advance(HOUR);
    model.restart_after(30);
    model.ahead = 0;
    let after = model.stamp();
    assert_eq!(model.age(before), 2 * HOUR);
    model.advance(HOUR);
    assert_eq!((model.age(before), model.age(after)), (3 * HOUR, HOUR));
    assert!(model.age(during) <= 2 * HOUR);
}

#[test]
fn a_small_step_back_does_not_age_later_stamps() {
    let mut model = ClockModel::new();
    let before = model.stamp();
    model.advance(HOUR);
    model.ahead = -50;
    let lease = model.stamp();
    model.advance(20);
    assert_eq!((model.age(before), model.age(lease)), (HOUR + 20, 20));
}

#[test]
fn time_in_which_nothing_ran_counts_once_clocks_agree() {
    let mut model = ClockModel::new();
    let before = model.stamp();
    model.advance(HOUR);
    model.restart_after(21 * DAY);
    let after = model.stamp();
    model.advance(60);
    assert_eq!(model.age(before), HOUR + 60);
    assert_eq!(model.timeline.uncounted(model.true_time()).as_secs(), 21 * DAY);
    model.timeline.observe_agreed_time(model.true_time());
    assert_eq!(model.age(before), 21 * DAY + HOUR + 60);
    assert_eq!(model.age(after), 60, "what came since is as old as before");
    assert_eq!(model.timeline.uncounted(model.true_time()), Duration::ZERO);
}

#[test]
fn the_first_stamps_may_be_wrong() {
    // A release that trusted every clock left a timestamp of next year.
    let (now, wrong) = (EPOCH, EPOCH + 365 * DAY);
    let seconds = UnixNanos::from_seconds;
    let old = seconds(now - DAY);
    let known = Timeline::begin(seconds(wrong), seconds(now));
    assert_eq!((known.age(old).as_secs(), known.age(seconds(wrong)).as_secs()), (DAY, 0));
    // The local clock is equally wrong, until other clocks correct it.
    let mut fooled = Timeline::begin(seconds(wrong), seconds(wrong));
    assert_eq!(fooled.age(old).as_secs(), 366 * DAY);
    fooled.observe_agreed_time(seconds(now));
    assert_eq!(fooled.age(old).as_secs(), DAY);
}

#[derive(Debug, Clone)]
enum Step {
    Run(u64),
    Off(u64),
    Clock(i64),
    Stamp,
    OldStamp,
    Agree,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        prop_oneof![1..300u64, 1..3 * DAY].prop_map(Step::Run),
        prop_oneof![1..300u64, 1..30 * DAY].prop_map(Step::Off),
        prop_oneof![Just(0), -(400 * DAY as i64)..400 * DAY as i64].prop_map(Step::Clock),
        Just(Step::Stamp),
        Just(Step::OldStamp),
        Just(Step::Agree),
    ];
    prop::collection::vec(step, 1..60)
}

proptest! {
    /// No single clock makes anything seem older than it is, except for the jump tolerance, which
    /// applies once to the timestamps and once to the clocks.
    #[test]
    fn nothing_seems_older_than_it_is(steps in steps()) {
        let mut model = ClockModel::new();
        let mut stamped = vec![(model.stamp(), model.time)];
        for step in steps {
            match step {
                Step::Run(seconds) => model.advance(seconds),
                Step::Off(seconds) => model.restart_after(seconds),
                Step::Clock(ahead) => model.ahead = ahead,
                Step::Stamp => {
                    stamped.push((model.stamp(), model.time));
                    prop_assert!(model.age(model.latest) <= 1, "a new lease would be old");
                }
                Step::OldStamp => stamped.push((model.old_stamp(), model.time)),
                Step::Agree => model.timeline.observe_agreed_time(model.true_time()),
            }
            for (stamp, at) in &stamped {
                let (seems, is) = (model.age(*stamp), model.time - at);
                prop_assert!(seems <= is + 2 * CLOCKS_APART_MAX.as_secs(), "{seems} > {is}");
            }
        }
    }

    #[test]
    fn any_bytes_are_a_timeline_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        if let Ok(mut timeline) = Timeline::decode(&bytes) {
            timeline.advance(Duration::MAX);
            timeline.resume();
            timeline.observe_stamp(UnixNanos(u64::MAX));
            timeline.observe_agreed_time(UnixNanos(7));
            let _ = timeline.age(UnixNanos(5));
            prop_assert_eq!(Timeline::decode(&timeline.encode()).unwrap(), timeline);
        }
    }
}

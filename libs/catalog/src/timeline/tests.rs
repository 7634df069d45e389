//! Tests of the ages that a timeline computes when clocks are wrong.

use proptest::prelude::*;

use super::*;

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;

/// When everything begins.
const EPOCH: u64 = 1_800_000_000;

/// A catalog with timestamps from one clock, and the timeline of one member.
struct World {
    /// The real time in seconds.
    time: u64,
    /// How far the clock is ahead.
    ahead: i64,
    latest: UnixNanos,
    timeline: Timeline,
}

impl World {
    fn new() -> World {
        let latest = UnixNanos::from_seconds(EPOCH);
        let mut timeline = Timeline::begin(latest, latest);
        timeline.observe_agreed_time(latest);
        World { time: EPOCH, ahead: 0, latest, timeline }
    }

    fn clock(&self) -> UnixNanos {
        UnixNanos::from_seconds(self.time.saturating_add_signed(self.ahead))
    }

    fn right(&self) -> UnixNanos {
        UnixNanos::from_seconds(self.time)
    }

    fn run(&mut self, seconds: u64) {
        self.time += seconds;
        self.timeline.advance(Duration::from_secs(seconds));
    }

    /// Issues a timestamp.
    fn stamp(&mut self) -> UnixNanos {
        self.latest = self.latest.max(self.timeline.stamp(self.clock()));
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
    fn off(&mut self, seconds: u64) {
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
    let mut world = World::new();
    let first = world.stamp();
    world.run(DAY);
    let second = world.stamp();
    world.run(HOUR);
    assert_eq!((world.age(first), world.age(second)), (DAY + HOUR, HOUR));
    assert_eq!(world.age(UnixNanos::from_seconds(EPOCH - DAY)), 2 * DAY + HOUR);
}

#[test]
fn a_clock_that_is_days_ahead_makes_nothing_older_and_coming_back_changes_nothing() {
    let mut world = World::new();
    let before = world.stamp();
    world.run(HOUR);
    world.ahead = 20 * DAY as i64;
    let during = world.stamp();
    assert_eq!((world.age(before), world.age(during)), (HOUR, 0));
    world.run(HOUR);
    world.off(30);
    world.ahead = 0;
    let after = world.stamp();
    assert_eq!(world.age(before), 2 * HOUR);
    world.run(HOUR);
    assert_eq!((world.age(before), world.age(after)), (3 * HOUR, HOUR));
    assert!(world.age(during) <= 2 * HOUR);
}

#[test]
fn time_in_which_nothing_ran_counts_once_clocks_agree() {
    let mut world = World::new();
    let before = world.stamp();
    world.run(HOUR);
    world.off(21 * DAY);
    let after = world.stamp();
    world.run(60);
    assert_eq!(world.age(before), HOUR + 60);
    assert_eq!(world.timeline.uncounted(world.right()).as_secs(), 21 * DAY);
    world.timeline.observe_agreed_time(world.right());
    assert_eq!(world.age(before), 21 * DAY + HOUR + 60);
    assert_eq!(world.age(after), 60, "what came since is as old as before");
    assert_eq!(world.timeline.uncounted(world.right()), Duration::ZERO);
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
        let mut world = World::new();
        let mut stamped = vec![(world.stamp(), world.time)];
        for step in steps {
            match step {
                Step::Run(seconds) => world.run(seconds),
                Step::Off(seconds) => world.off(seconds),
                Step::Clock(ahead) => world.ahead = ahead,
                Step::Stamp => stamped.push((world.stamp(), world.time)),
                Step::OldStamp => stamped.push((world.old_stamp(), world.time)),
                Step::Agree => world.timeline.observe_agreed_time(world.right()),
            }
            for (stamp, at) in &stamped {
                let (seems, is) = (world.age(*stamp), world.time - at);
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

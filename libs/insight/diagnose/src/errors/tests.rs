//! Groups and trends of made-up failures.

use std::ops::Range;

use clew_model::otlp::SpanView;
use clew_model::otlp::writer::SpanWriter;
use clew_model::semconv::SpanError;
use clew_model::{SpanId, TraceId};
use clew_rollup::{FailureExemplar, FailureSeries, Minute};

use super::*;

const WINDOW: Range<Minute> = 1_000..1_060;
const BASELINE_START: Minute = 940;

fn series(message: &str) -> FailureSeries {
    let span = SpanWriter::new([1; 16], [1; 8]).attribute("error.message", message).finish();
    let error = SpanError::read(&SpanView::parse(&span).unwrap()).describe();
    FailureSeries { fingerprint: Some(error.fingerprint), ..FailureSeries::default() }
}

fn group(
    failures: impl IntoIterator<Item = (Minute, FailureSeries)>,
    weight: f64,
) -> Vec<ErrorGroup> {
    let mut grouper = ErrorGrouper::new(WINDOW.start, 1, true);
    for (minute, series) in failures {
        let period = match minute {
            ..BASELINE_START => ErrorPeriod::History,
            _ if minute < WINDOW.start => ErrorPeriod::Baseline,
            _ => ErrorPeriod::Window,
        };
        grouper.add(
            period,
            FailureCount { series: &series, minute, spans: 1, weight, exemplars: &[] },
        );
    }
    grouper.finish()
}

/// The sizes of the groups of some messages, in ascending order.
fn sizes(messages: impl IntoIterator<Item = String>) -> Vec<u64> {
    let groups = group(messages.into_iter().map(|message| (WINDOW.start, series(&message))), 1.0);
    let mut sizes = Vec::from_iter(groups.iter().map(|group| group.stats.observed));
    sizes.sort_unstable();
    sizes
}

/// The data begins at minute `since`.
fn timeline(since: Minute) -> ErrorTimeline {
    ErrorTimeline {
        window: (since.max(WINDOW.start)..WINDOW.end).collect(),
        baseline_minutes: WINDOW.start.saturating_sub(since) as usize,
        step: 1,
        ..ErrorTimeline::default()
    }
}

/// A word without digits that is different for each number.
fn word(number: u32) -> String {
    number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'k')).collect()
}

#[test]
fn a_word_with_many_variants_is_a_value() {
    let locked =
        (0..50).map(|number| (990 + number, series(&format!("user {} is locked", word(number)))));
    let [locked] = &group(locked, 1.0)[..] else { panic!("there are several groups") };
    assert_eq!(locked.variation.generalize("user ann is locked"), "user * is locked");
    assert_eq!((locked.stats.count(), locked.stats.baseline_count), (40.0, 10.0));
    assert_eq!(sizes((0..9).map(|number| format!("card was {}", word(number % 3)))), [3; 3]);
    let statuses = [400, 401, 402, 403, 404, 409, 429, 500, 502, 503, 504];
    assert_eq!(sizes(statuses.map(|status| format!("status code {status}"))), [1; 11]);
}

#[test]
fn ids_that_look_like_words_join_the_others() {
    let of = |ids: &str| sizes(ids.split(' ').map(|id| format!("no cart {id}")));
    assert_eq!(of("a1 b2 c3 xy zq null null null null"), [4, 5]);
    assert_eq!(of("a1 b2 null"), [1, 2]);
}

#[test]
fn the_same_frames_need_fewer_variants() {
    let thrown = |message: &str| format!("{message}\n\tat shop.Cart.load(Cart.java:7)");
    assert_eq!(sizes(["no user ann", "no user bob", "cart is full"].map(thrown)), [1, 2]);
    assert_eq!(sizes(["reading 'address'", "reading 'coupon'"].map(thrown)), [1, 1]);
    assert_eq!(sizes((0..12).map(|number| thrown(&format!("{0} {0}", word(number))))), [12]);
}

#[test]
fn groups_are_bounded_and_no_failure_is_lost() {
    let of_site = sizes((0..300).map(|number| format!("{0} {0}", word(number))));
    assert_eq!((of_site.len(), of_site[100]), (101, 200));
    let (plain, count) = (series(""), grouper::FINGERPRINTS_MAX + 7);
    let site =
        |number| (WINDOW.start, FailureSeries { operation: word(number).into(), ..plain.clone() });
    let mut groups = group((0..).take(count).map(site), 1.0);
    let sum = groups.pop().unwrap();
    assert_eq!((groups.len(), sum.key, sum.stats.observed), (count - 7, None, 7));
    assert!(groups[0].is_incomplete && !timeline(BASELINE_START).is_new(&sum));
}

/// Returns whether the group is new, and its trend.
fn judge(since: Minute, weight: f64, per_minute: impl Fn(Minute) -> u32) -> (bool, ErrorTrend) {
    let minutes = (since..WINDOW.end).flat_map(|minute| vec![minute; per_minute(minute) as usize]);
    let group = &group(minutes.map(|minute| (minute, series(""))), weight)[0];
    (timeline(since).is_new(group), timeline(since).rate_trend(group))
}

#[test]
fn trends_do_not_need_a_baseline() {
    for since in [940, 998, 1_000, 1_020] {
        let step = |before, after| move |minute| if minute < 1_050 { before } else { after };
        assert_eq!(judge(since, 1.0, step(0, 1)), (true, ErrorTrend::Rising), "{since}");
        assert_eq!(judge(since, 1.0, step(1, 6)), (false, ErrorTrend::Rising), "{since}");
        assert_eq!(judge(since, 1.0, step(6, 1)), (false, ErrorTrend::Falling), "{since}");
        assert_eq!(judge(since, 1.0, step(50, 60)), (false, ErrorTrend::Steady), "{since}");
        let rare = |minute| u32::from((minute - since) % 17 == 1);
        assert_eq!(judge(since, 1_000.0, rare), (false, ErrorTrend::Steady), "{since}");
        let cut_short = |minute| if minute == since || minute == 1_059 { 1 } else { 100 };
        assert_eq!(judge(since, 1.0, cut_short), (false, ErrorTrend::Steady), "{since}");
    }
}

#[test]
fn a_first_failure_is_new_after_a_long_time_without_it_and_never_steady() {
    let once = |minute| u32::from(minute == 1_055);
    assert!(judge(940, 1.0, once).0);
    assert!(judge(1_000, 1.0, once).0);
    let early = |minute| u32::from(minute == 1_010);
    assert_eq!(judge(1_000, 1.0, early), (false, ErrorTrend::Rare));
}

#[test]
fn a_group_is_not_new_if_it_is_known_or_rare_groups_come_and_go() {
    let others = [(950, "gone"), (960, "lost"), (1_030, "once"), (100, "known")];
    let failures = [[(1_010, "often"); 4], [(1_010, "known"); 4], others].concat();
    let groups =
        group(failures.into_iter().map(|(minute, message)| (minute, series(message))), 1.0);
    let new = groups.iter().filter(|group| timeline(BASELINE_START).is_new(group));
    assert_eq!(Vec::from_iter(new.map(|group| group.key)), [series("often").fingerprint]);
    let once = groups.iter().find(|group| group.key == series("once").fingerprint).unwrap();
    assert_eq!(timeline(BASELINE_START).rate_trend(once), ErrorTrend::Rare);
}

#[test]
fn examples_are_the_newest_failures_of_three_traces() {
    let mut stats = GroupStats::default();
    for (start, trace) in [(5, 1), (1, 2), (7, 3), (4, 1), (6, 4), (9, 1), (9, 1), (2, 5)] {
        let (trace_id, span_id) = (TraceId([trace; 16]), SpanId([1; 8]));
        stats.add_examples(&[FailureExemplar { start, trace_id, span_id }]);
    }
    assert_eq!(Vec::from_iter(stats.examples.iter().map(|example| example.start)), [9, 7, 6]);
}

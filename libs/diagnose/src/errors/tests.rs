//! Groups, templates and trends of made-up failures.

use std::ops::Range;

use clew_rollup::{MINUTE_NANOS, Minute};

use super::ParentRelation::{Consumer, Other, Server};
use super::*;

const WINDOW: Range<Minute> = 1_000..1_060;

/// A chain of spans, each the child of the one before.
fn chain(spans: &[(ParentRelation, bool)]) -> Vec<SpanOutcome> {
    let outcome =
        |(at, &(role, failed)): (usize, _)| SpanOutcome { parent: at.checked_sub(1), role, failed };
    spans.iter().enumerate().map(outcome).collect()
}

#[test]
fn a_failure_counts_where_it_began() {
    let origins = |spans: &[_]| find_origins(&chain(spans));
    assert_eq!(origins(&[(Server, true), (Other, true), (Server, true), (Other, false)]), [2]);
    assert_eq!(origins(&[(Server, true), (Other, false), (Other, true)]), [2]);
    assert_eq!(origins(&[(Server, true), (Other, false), (Server, false), (Other, true)]), [0, 3]);
    assert_eq!(origins(&[(Server, true), (Other, false), (Consumer, true)]), [0, 2]);
}

#[test]
fn cycles_and_deep_traces_end() {
    let mut cycle = chain(&[(Other, false), (Other, true), (Other, false)]);
    cycle[0].parent = Some(2);
    assert_eq!((find_origins(&cycle), find_entry_points(&cycle)), (vec![1], vec![0; 3]));
    let deep = chain(&vec![(Other, true); 200_000]);
    assert_eq!(find_origins(&deep), [199_999]);
    assert_eq!(find_entry_points(&deep), vec![0; 200_000]);
}

#[test]
fn values_in_messages_are_masked() {
    for (message, template) in [
        ("order 8123 not found", "order * not found"),
        ("no SKU-7 in 4bf92f35-77b3-4da6-a3ce-929d0e0e4736, deadbeef", "no * in *"),
        ("dial tcp 10.0.3.7:5432: i/o timeout", "dial tcp *: i/o timeout"),
        ("connect [fe80::abcd:1]:443 failed", "connect [*]:* failed"),
        ("expired at 2026-01-31T12:00:00.5+01:00 after 1.5s", "expired at * after *"),
        ("expired Tue, 3 Feb 2026 10:00:00 GMT", "expired * GMT"),
        (r#"can't find 'O'Brien' or "a \" b""#, r#"can't find '*' or "*""#),
        ("GET https://a.example/x?y=z: mail ann.b@example.com.", "GET *: mail *."),
        ("x509: invalid UTF-8", "x509: invalid UTF-8"),
        ("订单12345不存在", "订单*不存在"),
        ("\n boom \r\n\tat Cart.java:12", "boom"),
        ("", ""),
    ] {
        assert_eq!(message_template(message), template);
    }
    assert_eq!(message_template(&"é".repeat(100_000)), "é".repeat(256) + "*");
}

fn failure(minute: Minute, message: &str) -> FailedSpan<'_> {
    let span = FailureExample {
        start_nanos: u64::from(minute) * MINUTE_NANOS,
        trace_id: u128::from(minute).to_be_bytes(),
        span_id: [1; 8],
    };
    FailedSpan { message, span, weight: 1.0, ..FailedSpan::default() }
}

/// A word without digits that is different for each number.
fn word(number: u32) -> String {
    number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'k')).collect()
}

#[test]
fn a_word_with_many_variants_is_a_value() {
    let mut grouper = ErrorGrouper::new(WINDOW);
    for number in 0..50 {
        grouper.add(failure(990 + number, &format!("user {} is locked", word(number))));
        grouper.add(failure(1_001, &format!("card was {}", word(number % 3))));
    }
    let groups = grouper.finish();
    let templates: Vec<&str> = groups.iter().map(|group| group.template.as_str()).collect();
    assert_eq!(templates, ["card was k", "card was l", "card was m", "user * is locked"]);
    let stats = &groups[3].stats;
    assert_eq!((stats.count(), stats.baseline_count, stats.examples.len()), (40.0, 10.0, 3));
    assert_eq!(stats.example_message, format!("user {} is locked", word(49)));
}

#[test]
fn groups_are_bounded_and_no_failure_is_lost() {
    let mut grouper = ErrorGrouper::new(WINDOW);
    for number in 0..300 {
        grouper.add(failure(1_001, &format!("{0} {0}", word(number))));
    }
    for number in 0..11_000 {
        let site = ErrorSite { service: word(number), ..ErrorSite::default() };
        grouper.add(FailedSpan { site, ..failure(1_001, "") });
    }
    let (ungrouped, groups) = (grouper.ungrouped(), grouper.finish());
    assert_eq!(groups.len(), 10_000);
    assert_eq!((groups[0].template.as_str(), groups[0].stats.count()), ("*", 200.0));
    assert_eq!(groups.iter().map(|group| group.stats.count()).sum::<f64>() + ungrouped, 11_300.0);
}

/// Returns whether the group is new, and its trend. The data begins at minute `since`.
fn judge(since: Minute, weight: f64, per_minute: impl Fn(Minute) -> u32) -> (bool, ErrorTrend) {
    let mut grouper = ErrorGrouper::new(WINDOW);
    for minute in since..WINDOW.end {
        (0..per_minute(minute))
            .for_each(|_| grouper.add(FailedSpan { weight, ..failure(minute, "") }));
    }
    let timeline = ErrorTimeline {
        window: (since.max(WINDOW.start)..WINDOW.end).collect(),
        baseline_minutes: WINDOW.start.saturating_sub(since) as usize,
        is_baseline_chosen: false,
    };
    let group = &grouper.finish()[0];
    (timeline.is_new(group), timeline.rate_trend(group))
}

#[test]
fn trends_do_not_need_a_baseline() {
    for since in [940, 998, 1_000, 1_020] {
        let step = |before, after| move |minute| if minute < 1_050 { before } else { after };
        assert_eq!(judge(since, 1.0, step(0, 1)), (true, ErrorTrend::Rising), "{since}");
        assert_eq!(judge(since, 1.0, step(1, 6)), (false, ErrorTrend::Rising), "{since}");
        assert_eq!(judge(since, 1.0, step(6, 1)), (false, ErrorTrend::Falling), "{since}");
        assert_eq!(judge(since, 1.0, step(50, 60)), (false, ErrorTrend::Steady), "{since}");
        let rare = |minute| u32::from(minute % 17 == 0);
        assert_eq!(judge(since, 1_000.0, rare), (false, ErrorTrend::Steady), "{since}");
        let cut_short = |minute| if minute == since || minute == 1_059 { 1 } else { 100 };
        assert_eq!(judge(since, 1.0, cut_short), (false, ErrorTrend::Steady), "{since}");
    }
}

#[test]
fn one_failure_is_only_new_against_a_baseline() {
    let once = |minute| u32::from(minute == 1_055);
    assert!(judge(940, 1.0, once).0);
    assert!(!judge(1_000, 1.0, once).0);
}

#[test]
fn a_rare_group_is_not_new_where_rare_groups_come_and_go() {
    let mut grouper = ErrorGrouper::new(WINDOW);
    let rare = [(950, "gone"), (960, "lost"), (1_030, "once")];
    for (minute, message) in rare.into_iter().chain([(1_010, "often"); 4]) {
        grouper.add(failure(minute, message));
    }
    let timeline =
        ErrorTimeline { window: WINDOW.collect(), baseline_minutes: 60, is_baseline_chosen: false };
    let new = grouper.finish().into_iter().filter(|group| timeline.is_new(group));
    assert_eq!(Vec::from_iter(new.map(|group| group.template)), ["often"]);
}

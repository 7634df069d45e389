//! Tests of the counts that are stored for an SLO.

use std::ops::Range;

use clew_model::id::to_hex;
use serde_json::json;

use super::*;

const NOW: Minute = 20_000 * DAY_MINUTES + 77;

/// Counts spans with ten requests in each minute of `stored`, of which one is bad.
fn count(record: &mut RecordedHistory, part: &MinuteRange, stored: &Range<Minute>) {
    let counts = |start: Minute| {
        let minutes = (start + part.step).min(stored.end).saturating_sub(start.max(stored.start));
        let (good, total) = (f64::from(9 * minutes), f64::from(10 * minutes));
        StepCounts { good, total, spans: 10 * u64::from(minutes), unknown: 0 }
    };
    record.count(part, (part.start..part.end).step_by(part.step as usize).map(counts));
}

/// One round of a querier. Returns the number of minutes with requests.
fn round(record: &mut RecordedHistory, until: Minute, stored: Range<Minute>) -> u32 {
    for part in record.advance(until) {
        count(record, &part, &stored);
    }
    while let Some(part) = record.next_backfill_range() {
        count(record, &part, &stored);
    }
    assert_eq!(RecordedHistory::decode(&record.encode()).as_ref(), Some(&*record));
    let RequestCounts { good, total } = record.history().last(MINUTES_MAX);
    assert_eq!(good * 10, total * 9);
    u32::try_from(total / 10).unwrap()
}

#[test]
fn requests_count_once_and_outlive_their_spans() {
    let (mut record, retention) = (RecordedHistory::new(NOW), 7 * DAY_MINUTES);
    assert!(record.is_backfilling());
    for after in [0, 1, 1, 14, 61, 500, 2 * DAY_MINUTES, 7 * DAY_MINUTES + 3, 12 * DAY_MINUTES] {
        let until = NOW + after;
        assert_eq!(round(&mut record, until, until - retention..until), retention + after);
        assert_eq!(record.uncounted_before(), None);
    }
    let before = record.clone();
    before
        .all_ranges()
        .for_each(|part| count(&mut record, &part, &(NOW + 5..NOW + 12 * DAY_MINUTES)));
    assert_eq!(record, before);
}

#[test]
fn estimates_do_not_replace_exact_counts() {
    let (mut record, part) =
        (RecordedHistory::new(NOW), MinuteRange { start: NOW - 1, end: NOW, step: 1 });
    // Senders sample one in four. Then Clew samples, and at last more spans arrive than there were.
    for (total, spans, expected) in
        [(400.0, 100, 400), (2_000.0, 500, 2_000), (2_710.0, 68, 2_000), (4_800.0, 568, 4_800)]
    {
        record.count(&part, [StepCounts { good: total, total, spans, unknown: 0 }]);
        record = RecordedHistory::decode(&record.encode()).unwrap();
        assert_eq!(record.history().last(5).total, expected);
    }
}

#[test]
fn steps_that_rollups_cannot_decide_are_complete_if_all_spans_were_stored() {
    let part = MinuteRange { start: NOW - 3, end: NOW - 2, step: 1 };
    let mut rollups = SloHistory { until: NOW, ..SloHistory::default() };
    rollups.steps[0].insert(NOW - 3, StepCounts { good: 5.0, total: 5.0, spans: 50, unknown: 30 });
    assert_eq!(rollups.unknown_range(&MinuteRange { start: 0, end: 9, step: 1 }), None);
    assert_eq!(rollups.unknown_range(&part), Some(part.clone()));
    let mut record = RecordedHistory::new(NOW);
    assert!(!record.complete(&rollups).is_complete());
    for (spans, service_spans, expected) in
        [(0, 0, (5, false)), (9, 20, (9, false)), (25, 50, (25, true)), (0, 0, (25, true))]
    {
        let requests = StepCounts { good: 0.0, total: spans as f64, spans, unknown: 0 };
        let stored = BTreeMap::from([(NOW - 3, StoredSpanCounts { requests, service_spans })]);
        record.count_with_rollups(&part, &rollups, &stored);
        let history = RecordedHistory::decode(&record.encode()).unwrap().complete(&rollups);
        assert_eq!((history.last(5).total, history.is_complete()), expected);
    }
}

#[test]
fn expired_requests_keep_their_minutes() {
    let mut record = RecordedHistory::new(NOW);
    round(&mut record, NOW, NOW - 2..NOW);
    let mut rollups = SloHistory { until: NOW, ..SloHistory::default() };
    let moved = StepCounts { spans: 20, unknown: 20, ..StepCounts::default() };
    rollups.steps[0].insert(NOW - NOW % HOUR_MINUTES, moved);
    let history = record.complete(&rollups);
    assert_eq!([1, 5, HOUR_MINUTES].map(|minutes| history.last(minutes).total), [10, 20, 20]);
    assert!(history.is_complete());
}

#[test]
fn late_spans_count() {
    let mut record = RecordedHistory::new(NOW);
    assert_eq!(round(&mut record, NOW, 0..0), 0);
    assert_eq!(round(&mut record, NOW + 1, NOW - 100..NOW), LATE_ARRIVAL_MINUTES);
    assert_eq!(round(&mut record, NOW + READ_AGAIN_AFTER, NOW - 100..NOW), 100);
}

#[test]
fn a_clock_that_was_ahead_loses_and_repeats_nothing() {
    for ahead in [2, 100, 2 * DAY_MINUTES, 400 * DAY_MINUTES] {
        let mut record = RecordedHistory::new(NOW);
        round(&mut record, NOW, NOW - 30 * DAY_MINUTES..NOW);
        round(&mut record, NOW + ahead, NOW - 5 * DAY_MINUTES..NOW);
        assert_eq!(
            round(&mut record, NOW, NOW - 5 * DAY_MINUTES..NOW),
            30 * DAY_MINUTES,
            "{ahead}"
        );
    }
}

#[test]
fn records_stay_small() {
    let mut record = RecordedHistory::new(NOW);
    for until in [NOW, NOW + 80 * DAY_MINUTES, NOW + 160 * DAY_MINUTES] {
        round(&mut record, until, 0..until);
        assert!(record.history().steps().count() <= 7 * 60 + 4 * 24 + 90);
        assert!(!record.is_due(until + 1) && record.is_due(until + 5));
    }
}

/// If either changes, SLOs lose their history in an upgrade.
#[test]
fn keys_and_encoding_are_stable() {
    let key = |name: &str, target: u32| {
        let filter = "{ span.http.route =~ `/a.*` || .b > 1.5 }";
        let document = json!({"filter": filter, "faster_than": "1s", "target": target});
        crate::read_one(name, &document).unwrap().0.key()
    };
    assert_eq!([key("a", 99), key("b", 90)], [13_768_476_803_520_855_839; 2]);
    let mut record = RecordedHistory::new(NOW);
    round(&mut record, NOW, NOW - 2..NOW);
    let mut bytes = record.encode();
    assert_eq!(
        to_hex(&bytes),
        "080110cce8dd0d18c0f3d50d20cde8dd0d28cde8dd0d3a0f0a05cbe8dd0d0112020a0a1a0201013a003a00"
    );
    bytes[1] += 1;
    assert_eq!(RecordedHistory::decode(&bytes), None);
}

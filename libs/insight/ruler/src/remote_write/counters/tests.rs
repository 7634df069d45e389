//! Tests of the counters that remote write sends.

use clew_rollup::{ConnectionType, Dimensions, ServiceIdentity};
use clew_test_features::sampled_cases;
use proptest::prelude::*;

use super::*;

fn service(name: &str) -> ServiceIdentity {
    ServiceIdentity::named(name)
}

fn operation(name: &str) -> RollupSeries {
    RollupSeries::Operation {
        service: service(name),
        name: "x".into(),
        kind: 2,
        status: 0,
        detail: Default::default(),
    }
}

/// Advances the counters to `minute`, reading the spans in chunks of seven minutes.
fn advance(
    counters: &mut CumulativeCounters,
    minute: Minute,
    spans: &[(Minute, RollupSeries, u64)],
    is_complete: bool,
) -> Vec<CounterUpdate> {
    let mut counts = HourlyCounts::new(minute);
    for chunk in counts.minutes().collect::<Vec<_>>().rchunks(7) {
        let mut rollup = Rollup::default();
        for (minute, series, count) in spans.iter().filter(|span| chunk.contains(&span.0)) {
            let stats = rollup.stats_mut(*minute, series);
            (0..*count).for_each(|_| stats.count(1, false, 0));
        }
        counters.observe(&mut counts, &rollup, None);
    }
    counters.advance(counts, is_complete)
}

/// The updates of a minute as text: `a=3`, with `+` for a new counter and `end` for none.
fn show(
    counters: &mut CumulativeCounters,
    minute: Minute,
    spans: &[(Minute, &str, u64)],
    is_complete: bool,
) -> String {
    let spans: Vec<_> = spans.iter().map(|(at, name, n)| (*at, operation(name), *n)).collect();
    let show = |CounterUpdate { series, total, is_new }: CounterUpdate| {
        let total = total.map_or_else(|| "end".to_owned(), |total| total[0].to_string());
        format!(
            "{}{}={total}",
            if is_new { "+" } else { "" },
            SeriesExposition::default().labels(&series)[0].get("service")
        )
    };
    let updates = advance(counters, minute, &spans, is_complete);
    updates.into_iter().map(show).collect::<Vec<_>>().join(" ")
}

#[test]
fn counters_begin_at_zero_and_only_rise() {
    let counters = &mut CumulativeCounters::new(SeriesExposition::default(), usize::MAX);
    assert_eq!(show(counters, 100, &[(100, "a", 3)], true), "+a=3");
    // Two more arrive late, and another service begins.
    let spans = [(100, "a", 5), (101, "a", 1), (101, "b", 1)];
    assert_eq!(show(counters, 101, &spans, true), "a=6 +b=1");
    // Some are deleted, which does not hide new ones.
    let spans = [(100, "a", 1), (101, "b", 1), (102, "a", 2)];
    assert_eq!(show(counters, 102, &spans, true), "a=8 b=1");
    counters.reset();
    assert_eq!(show(counters, 103, &spans, true), "+a=0 +b=0");
}

#[test]
fn spans_count_with_their_sampling_weights_also_as_overflow() {
    let weighted = |weight: f64| {
        let mut series = operation("a");
        if let RollupSeries::Operation { detail, .. } = &mut series {
            detail.dimensions = Dimensions::new([], weight);
        }
        series
    };
    let spans = [(100, weighted(1.0), 3), (100, weighted(4.0), 25), (100, weighted(2.5), 1)];
    for bytes_max in [usize::MAX, 0] {
        let counters = &mut CumulativeCounters::new(SeriesExposition::default(), bytes_max);
        let updates = advance(counters, 100, &spans, true).into_iter();
        assert_eq!(Vec::from_iter(updates.map(|of| of.total.unwrap()[0])), [105.5]);
    }
}

#[test]
fn series_of_an_earlier_sender_continue_from_zero_and_end_an_hour_after_their_last_span() {
    let (counters, spans) = (
        &mut CumulativeCounters::new(SeriesExposition::default(), usize::MAX),
        [(100, "a", 3), (130, "b", 1)],
    );
    assert_eq!(show(counters, 130, &spans, true), "+a=0 +b=1");
    for minute in 131..160 {
        assert_eq!(show(counters, minute, &spans, true), "a=0 b=1");
    }
    assert_eq!(show(counters, 160, &spans, true), "a=end b=1");
    assert_eq!(show(counters, 161, &[(130, "b", 1), (161, "a", 1)], true), "+a=1 b=1");
}

#[test]
fn spans_that_cannot_be_read_for_a_while_count_once() {
    let counters = &mut CumulativeCounters::new(SeriesExposition::default(), usize::MAX);
    let spans = [(90, "a", 50), (101, "a", 4), (101, "b", 1), (102, "a", 2), (102, "a", 1)];
    assert_eq!(show(counters, 100, &[], false), "");
    assert_eq!(show(counters, 101, &spans, true), "+a=4 +b=1");
    assert_eq!(show(counters, 102, &[(102, "a", 2)], false), "a=6 b=1");
    assert_eq!(show(counters, 103, &spans, true), "a=7 b=1");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(256)))]

    /// Series come and go, and spans arrive up to half an hour late.
    #[test]
    fn every_span_counts_once_however_little_memory_there_is(
        arrivals in prop::collection::vec((1..100_u32, 0..30_u32, 0..24_u8, 1..4_u64), 0..40),
        bytes_max in 0..12_000_usize,
    ) {
        let series_for = |number: u8| match number % 2 {
            0 => vec![operation(&number.to_string())],
            _ => Vec::from([CallSide::Client, CallSide::Server].map(|side| {
                let (client, server) = (service("web"), service(&number.to_string()));
                RollupSeries::Call { client, server, connection: ConnectionType::Direct, side, detail: Default::default() }
            })),
        };
        let overflow = [SeriesFamily::Operations, SeriesFamily::Calls].map(RollupSeries::Other);
        let spare: usize = overflow.iter().map(|own| series_memory(own, SeriesExposition::default().labels(own).len())).sum();
        let (mut counters, mut spans) = (CumulativeCounters::new(SeriesExposition::default(), bytes_max), Vec::new());
        let (mut sent, mut increase) = (HashMap::new(), 0.0);
        for minute in 0..100 {
            for (_, delay, number, count) in arrivals.iter().filter(|span| span.0 == minute) {
                let start = 1_000 + minute - delay;
                spans.extend(series_for(*number).into_iter().map(|series| (start, series, *count)));
            }
            for update in advance(&mut counters, 1_000 + minute, &spans, true) {
                let before = sent.remove(&update.series);
                prop_assert_eq!(before.is_none(), update.is_new);
                let is_client = matches!(update.series, RollupSeries::Call { side: CallSide::Client, .. });
                if let Some(total) = update.total {
                    increase += if is_client { 0.0 } else { total[0] - before.unwrap_or(0.0) };
                    sent.insert(update.series, total[0]);
                }
            }
            prop_assert!(counters.bytes() <= bytes_max + spare);
        }
        prop_assert_eq!(increase, arrivals.iter().map(|span| span.3 as f64).sum::<f64>());
    }
}

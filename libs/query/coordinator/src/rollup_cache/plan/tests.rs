//! Tables of what a snapshot has, and of the plans that follow.

use clew_model::time::{DAY_MINUTES, HOUR_MINUTES, HOUR_NANOS};
use clew_rollup::{FamilySet, SeriesFamily, ServiceSet};

use super::*;
use crate::request::encode_range;

const WHOLE: u32 = RollupSelection::WHOLE_RANGE;

fn merged(name: &str, start: Minute, length: u32, resolution: u32) -> MergedRollup {
    let stored = StoredRollup { object: name.into(), bytes: 0..1 };
    MergedRollup { stored, period: RollupPeriod { start, length }, resolution }
}

pub(in crate::rollup_cache) fn run(id: u64, minutes: Range<Minute>) -> Run {
    let (from_minute, until_minute) = (minutes.start, minutes.end);
    Run { id, added_bytes: 1, from_minute, until_minute, ..Run::default() }
}

pub(in crate::rollup_cache) fn describe(terms: &[SumTerm]) -> Vec<String> {
    let describe = |SumTerm { stored, minutes, is_subtracted, .. }: &SumTerm| {
        let name = stored.object.rsplit('/').next().unwrap().trim_start_matches('0');
        format!("{}{name} {minutes:?}", if *is_subtracted { "-" } else { "" })
    };
    terms.iter().map(describe).collect()
}

fn planned(of: &RollupSelection, merged: &[MergedRollup], runs: Option<RecentRuns<'_>>) -> String {
    let plan = SumPlan::new(&TenantId::single(), of, merged, runs);
    let mut parts = describe(&plan.terms);
    parts.extend(plan.from_runs.iter().map(|minutes| format!("newer {minutes:?}")));
    parts.extend(plan.uncovered.iter().map(|minutes| format!("all {minutes:?}")));
    parts.join(", ")
}

fn select(minutes: Range<Minute>, step: u32) -> RollupSelection {
    RollupSelection { minutes, step, ..RollupSelection::ALL }
}

#[test]
fn each_minute_comes_from_the_longest_period_that_has_its_steps() {
    let stored = [
        merged("quarter", 120, 15, 1),
        merged("first", 0, HOUR_MINUTES, 1),
        merged("busy", 120, HOUR_MINUTES, HOUR_MINUTES),
        merged("next", 1440, HOUR_MINUTES, 1),
        merged("day", 0, DAY_MINUTES, HOUR_MINUTES),
    ];
    for (minutes, step, expected) in [
        (0..1440, WHOLE, "day 0..1440"),
        (50..1510, WHOLE, "first 50..60, day 60..1440, next 1440..1500, all 1500..1510"),
        (0..180, 60, "day 0..180"),
        (0..180, 5, "first 0..60, quarter 120..135, all 60..120, all 135..180"),
        (125..170, WHOLE, "quarter 125..135, all 135..170"),
        (2000..2010, 1, "all 2000..2010"),
        (7..7, 1, ""),
    ] {
        assert_eq!(planned(&select(minutes, step), &stored, None), expected);
    }
}

#[test]
fn runs_fill_the_minutes_that_merged_rollups_leave() {
    let hour = [merged("hour", 120, HOUR_MINUTES, 1)];
    let runs = [
        Run { valid_from_minute: 100, ..run(1, 90..190) },
        Run { retracted_bytes: 1, ..run(2, 185..200) },
    ];
    for (minutes, merged, expected) in [
        (150..195, &[][..], "1 150..190, 2 185..195, -2 185..195, newer 150..195"),
        (150..184, &hour, "hour 150..180, 1 180..184, newer 180..184"),
        (
            0..182,
            &hour,
            "hour 120..180, 1 100..120, 1 180..182, newer 100..120, newer 180..182, all 0..100",
        ),
        (0..100, &hour, "all 0..100"),
        (300..310, &hour, "newer 300..310"),
    ] {
        assert_eq!(planned(&select(minutes, 1), merged, Some((&runs, 100))), expected);
    }
}

#[test]
fn only_the_partitions_with_selected_services_are_read() {
    let runs = [0, 1].map(|at| Run { partition: at, partitions: 2, ..run((at + 1).into(), 0..9) });
    let second = RollupSelection { services: ServiceSet::partition(3, 4), ..select(0..9, 1) };
    assert_eq!(planned(&second, &[], Some((&runs, 0))), "2 0..9, newer 0..9");
}

#[test]
fn a_term_is_only_bounded_where_it_is_cut() {
    let read = |minutes| {
        let selection = select(minutes, WHOLE);
        let terms = run_terms(&TenantId::single(), &[run(1, 13..21)], &selection);
        terms[0].selection(&selection).minutes
    };
    assert_eq!([0..60, 14..60, 0..20].map(read), [0..Minute::MAX, 14..Minute::MAX, 0..20]);
}

#[test]
fn head_sums_replace_heads_if_they_are_recent_and_have_all_that_heads_would_add() {
    let [calls, failures] =
        [SeriesFamily::Calls, SeriesFamily::Failures].map(|family| FamilySet::NONE.with(family));
    for (age, families, dimension, minutes, in_heads, expected) in [
        (15, calls, None, 0..900, 800..801, true),
        (16, calls, None, 0..900, 800..801, false),
        (0, failures, None, 0..900, 800..801, false),
        // Late spans are before the first minute of the sums, or within the horizon of that.
        (0, calls, None, 0..900, 500..801, false),
        (0, calls, None, 0..900, 650..801, false),
        (0, calls, None, 600..900, 500..801, true),
        (0, calls, None, 0..400, 500..801, true),
        (0, calls, Some("other"), 600..900, 800..801, false),
        (0, calls, Some("other"), 600..700, 800..801, true),
    ] {
        let head_period = Some(encode_range(time_range(&in_heads)));
        let sums = HeadSums {
            families: calls.bits(),
            from_minute: 600,
            head_period,
            ..Default::default()
        };
        let dimensions = Some(dimension.into_iter().map(Into::into).collect());
        let plan = RollupPlan::new(RollupSelection { families, dimensions, ..select(minutes, 1) });
        let [age, max_age] = [age, 15].map(Duration::from_secs);
        let found = replace_heads((&sums, age), max_age, &plan, HOUR_NANOS);
        assert_eq!(found, expected, "{age:?} {plan:?} {in_heads:?}");
    }
}

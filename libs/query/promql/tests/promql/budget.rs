//! Queries stay within the memory that is reserved for them, and their work is bounded.

use clew_promql::{
    EvalGrid, LabelListing, ListingKind, MetricSchema, PromqlError, PromqlLimits, PromqlPlan,
    PromqlValue, QueryBudget, SeriesLoader,
};
use clew_rollup::{Rollup, SeriesDetail};

use crate::support::{self, CALLS, MINUTE, operation};

const NOW: i64 = 10_000 * MINUTE;
const LIMITS: PromqlLimits = PromqlLimits { series_max: 10_000, values_max: 10_000_000 };

/// Twenty operations with different traffic in the last ten minutes.
fn rollup() -> Rollup {
    let mut rollup = Rollup::default();
    for (minute, spans) in (9_990..10_000).flat_map(|minute| (1..=20).map(move |n| (minute, n))) {
        let series = operation("shop", &spans.to_string(), 0, SeriesDetail::default());
        (0..spans).for_each(|_| rollup.stats_mut(minute, &series).count(1_000_000, false, 1));
    }
    rollup
}

/// Reserves exactly what a step asks for, up to `bytes_max`, until the step succeeds.
fn retry<T>(
    budget: &mut QueryBudget,
    bytes_max: usize,
    mut step: impl FnMut(&mut QueryBudget) -> Result<T, PromqlError>,
) -> Result<T, PromqlError> {
    loop {
        match step(budget) {
            Err(PromqlError::MemoryNotReserved { bytes }) if bytes <= bytes_max => {
                budget.set_reserved_bytes(bytes);
            }
            result => return result,
        }
    }
}

fn evaluate(
    query: &str,
    grid: EvalGrid,
    reserved: usize,
    bytes_max: usize,
) -> Result<PromqlValue, PromqlError> {
    let (plan, budget, rollup) =
        (PromqlPlan::new(query, grid)?, &mut QueryBudget::new(reserved), rollup());
    let mut loader =
        retry(budget, bytes_max, |budget| SeriesLoader::new(&plan, &[], NOW, LIMITS, budget))?;
    for (read, part) in support::reads(&loader, &rollup) {
        retry(budget, bytes_max, |budget| loader.add(&part, &read, budget))?;
    }
    retry(budget, bytes_max, |budget| loader.finish(budget))
}

/// A balanced sum, which stays below the limit on depth.
fn balanced_sum(terms: &[String]) -> String {
    match terms {
        [term] => term.clone(),
        _ => {
            let (left, right) = terms.split_at(terms.len() / 2);
            format!("({}+{})", balanced_sum(left), balanced_sum(right))
        }
    }
}

#[test]
fn repeated_steps_count_nothing_twice() {
    let grid = EvalGrid::range(NOW - 5 * MINUTE, NOW, MINUTE).unwrap();
    for query in [
        format!("{CALLS} - {CALLS} offset 2m"),
        format!("count_values('n', max_over_time({CALLS}[3m]))"),
        "histogram_quantile(0.5, rate(traces_spanmetrics_latency_bucket[2m]))".to_owned(),
    ] {
        let at_once = evaluate(&query, grid, usize::MAX, 0).unwrap();
        assert!(at_once.bytes() > 0);
        assert_eq!(evaluate(&query, grid, 0, usize::MAX).unwrap(), at_once, "{query}");
    }
}

#[test]
fn every_large_allocation_is_reserved_first() {
    let minutes = EvalGrid::range(NOW - 9 * MINUTE, NOW, 500).unwrap();
    let selectors: Vec<String> = (1..=50).map(|at| format!("{CALLS} offset {at}s")).collect();
    let operands = (0..40).fold("vector(1)".to_owned(), |inner, _| format!("vector(1)+({inner})"));
    let changing = "count_values('t', vector(time()))";
    let long = (0..3).fold(CALLS.to_owned(), |inner, _| {
        format!("label_replace({inner}, 'span_name', '{}', 'span_name', '(.*)')", "$1".repeat(30))
    });
    for (query, grid) in [
        (format!("max_over_time({}[1h:1s])", balanced_sum(&selectors)), EvalGrid::instant(NOW)),
        (format!("max_over_time(({operands})[1h:1s])"), EvalGrid::instant(NOW)),
        (format!("max_over_time(({CALLS} @ end())[1h:1s])"), EvalGrid::instant(NOW)),
        (format!("last_over_time({CALLS}[1h:1m])"), EvalGrid::range(NOW, NOW + 9_999, 1).unwrap()),
        (changing.to_owned(), minutes),
        (format!("{CALLS} * on () group_left (t) count_values('t', minute())"), minutes),
        (
            format!("{long} or {}", long.replace(CALLS, "traces_spanmetrics_size_total")),
            EvalGrid::instant(NOW),
        ),
    ] {
        let error = evaluate(&query, grid, 1 << 20, 1 << 20).map(|value| value.bytes());
        assert!(matches!(error, Err(PromqlError::MemoryNotReserved { .. })), "{query}: {error:?}");
    }
}

#[test]
fn selectors_without_series_and_repeated_ones_cost_little() {
    let unknown = format!("max_over_time({}[1d:1s])", balanced_sum(&vec!["a".to_owned(); 240]));
    assert_eq!(
        evaluate(&unknown, EvalGrid::instant(NOW), 16 << 20, 0),
        Ok(PromqlValue::Vector(Vec::new()))
    );
    let repeated =
        PromqlPlan::new(&balanced_sum(&vec![CALLS.to_owned(); 240]), EvalGrid::instant(NOW))
            .unwrap();
    assert_eq!(repeated.selectors().count(), 1);
}

#[test]
fn limits_apply_however_much_memory_there_is() {
    let doubled = (0..30).fold(CALLS.to_owned(), |inner, _| {
        format!("label_join({inner}, 'service', '', 'service', 'service')")
    });
    let grid = EvalGrid::range(NOW - 10_000_000, NOW, 1_000).unwrap();
    for (query, grid, part) in [
        (doubled, EvalGrid::instant(NOW), "bytes in the value of a label"),
        ("quantile_over_time(0.5, vector(1)[1d:1s])".to_owned(), grid, "operations on values"),
        ("count_values('t', vector(time()))".to_owned(), grid, "10000000 values"),
    ] {
        let error = evaluate(&query, grid, usize::MAX, 0).unwrap_err().to_string();
        assert!(error.contains(part), "{query}: {error}");
    }
}

#[test]
fn dropping_the_guard_cancels_the_query() {
    let (plan, mut budget) =
        (PromqlPlan::new(CALLS, EvalGrid::instant(NOW)).unwrap(), QueryBudget::new(1 << 20));
    let guard = budget.cancel_on_drop();
    let mut loader = SeriesLoader::new(&plan, &[], NOW, LIMITS, &mut budget).unwrap();
    drop(guard);
    let (read, part) = support::reads(&loader, &rollup()).remove(0);
    assert_eq!(loader.add(&part, &read, &mut budget), Err(PromqlError::Cancelled));
    assert_eq!(loader.finish(&mut budget), Err(PromqlError::Cancelled));
}

#[test]
fn listings_reserve_memory_first() {
    let (mut listing, rollup) = (
        LabelListing::new(ListingKind::Series, Vec::new(), MetricSchema::default(), 1_000),
        rollup(),
    );
    let budget = &mut QueryBudget::new(10_000);
    assert!(matches!(listing.add(&rollup, budget), Err(PromqlError::MemoryNotReserved { .. })));
    retry(budget, usize::MAX, |budget| listing.add(&rollup, budget)).unwrap();
    assert_eq!(listing.into_series().count(), 20 * 27);
}

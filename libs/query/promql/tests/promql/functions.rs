//! What Prometheus 3 has added or changed. All other functions are compared with a running
//! Prometheus 2, in `services/clew/tests/deploy/monitoring/test_promql.py`.

use clew_promql::{
    EvalGrid, PromqlError, PromqlLimits, PromqlPlan, PromqlValue, QueryBudget, SeriesLoader,
    SeriesRow, format_query,
};

const LIMITS: PromqlLimits = PromqlLimits { series_max: 100, values_max: 100_000 };

/// The values 4, 1, 9, 1, 5 and 9, at 10 to 60 seconds.
const GAUGE: &str = "((vector(4) and vector(time()) == 10) or (vector(9) and vector(time()) % 30 == 0) \
                     or (vector(5) and vector(time()) == 50) or vector(1))";

fn evaluate(query: &str, grid: EvalGrid) -> Result<PromqlValue, PromqlError> {
    let budget = &mut QueryBudget::new(usize::MAX);
    SeriesLoader::new(&PromqlPlan::new(query, grid)?, &[], 0, LIMITS, budget)?.finish(budget)
}

fn show(query: &str, grid: EvalGrid) -> String {
    let join = |values: Vec<Option<f64>>| {
        let text = |value: Option<f64>| value.map_or("_".to_owned(), |value| value.to_string());
        values.into_iter().map(text).collect::<Vec<_>>().join(" ")
    };
    match evaluate(query, grid) {
        Ok(PromqlValue::Scalar(values)) => join(values.into_iter().map(Some).collect()),
        Ok(PromqlValue::Vector(rows) | PromqlValue::Matrix(rows, _)) => {
            let line = |SeriesRow { labels, values }| format!("{labels} {}", join(values));
            rows.into_iter().map(line).collect::<Vec<_>>().join("; ")
        }
        Ok(PromqlValue::String(text)) => text,
        Err(error) => error.to_string(),
    }
}

fn instant(query: &str) -> String {
    show(query, EvalGrid::instant(60_000))
}

/// Series with these values of one label.
fn vector(label: &str, series: &[(&str, f64)]) -> String {
    let one = |(text, value): &(&str, f64)| {
        format!("label_replace(vector({value}), '{label}', '{text}', '', '')")
    };
    format!("({})", series.iter().map(one).collect::<Vec<_>>().join(" or "))
}

#[test]
fn functions_over_time() {
    for (function, expected) in [
        ("count_over_time($)", "6"),
        ("first_over_time($)", "4"),
        ("mad_over_time($)", "3.5"),
        ("ts_of_first_over_time($)", "10"),
        ("ts_of_last_over_time($)", "60"),
        ("ts_of_min_over_time($)", "40"),
        ("ts_of_max_over_time($)", "60"),
        ("double_exponential_smoothing($, 0.5, 0.5)", "6.1328125"),
        // 5 between the samples, 13 before two resets, and 50 seconds extended to 60.
        ("round(increase($), 0.1)", "21.6"),
        ("delta($)", "6"),
    ] {
        let query = function.replace('$', &format!("{GAUGE}[1m:10s]"));
        assert_eq!(instant(&query), format!("{{}} {expected}"), "{function}");
    }
    // A series that starts inside of the range is extended by half a step, but not below zero.
    for (offset, expected) in [(0, "{} 25"), (38, "{} 22")] {
        let counter = format!("(vector(time()) > 30) - {offset}");
        assert_eq!(instant(&format!("round(increase(({counter})[1m:10s]))")), expected);
    }
    // A range does not include its start.
    assert_eq!(instant("vector(time())[20s:10s]"), "{} 50 60");
    assert_eq!(instant("vector(time())[5s:1m] offset 10s"), "");
}

#[test]
fn sums_keep_small_values_and_means_do_not_overflow() {
    let values = vector("a", &[("1", 1e100), ("2", 2.0), ("3", -1e100), ("4", 8.0)]);
    assert_eq!(instant(&format!("sum({values})")), "{} 10");
    let values = vector("a", &[("1", f64::MAX), ("2", f64::MAX)]);
    assert_eq!(instant(&format!("avg({values}) / {}", f64::MAX)), "{} 1");
}

#[test]
fn histograms() {
    let buckets = vector("le", &[("1", 10.0), ("2", 30.0), ("4", 30.0), ("+Inf", 40.0)]);
    for (function, expected) in [
        ("histogram_fraction(0, 1, $)", "{} 0.25"),
        ("histogram_fraction(0.5, 1.5, $)", "{} 0.375"),
        ("histogram_fraction(-Inf, +Inf, $)", "{} 1"),
        ("histogram_fraction(3, 100, $)", "{} 0"),
        ("histogram_fraction(2, 1, $)", "{} 0"),
        ("histogram_fraction(NaN, 1, $)", "{} NaN"),
        ("histogram_quantiles($, 'q', 0.5, 1)", "{q=\"0.5\"} 1.5; {q=\"1.0\"} 4"),
        ("histogram_avg($) or histogram_stddev($) or histogram_stdvar($)", ""),
    ] {
        assert_eq!(instant(&function.replace('$', &buckets)), expected, "{function}");
    }
}

#[test]
fn series_are_sorted_limited_and_filled_in() {
    let versions = vector("v", &[("v10", 1.0), ("v9", 2.0), ("v1.2", 3.0)]);
    let sorted = "{v=\"v1.2\"} 3; {v=\"v9\"} 2; {v=\"v10\"} 1";
    for (query, expected) in [
        ("sort_by_label($, 'v')", sorted),
        ("sort_by_label_desc($, 'x', 'v')", "{v=\"v10\"} 1; {v=\"v9\"} 2; {v=\"v1.2\"} 3"),
        ("count(limitk(2, $))", "{} 2"),
        ("limitk(0, $) or limit_ratio(0, $)", ""),
        ("count(limit_ratio(1, $)) + count(limit_ratio(-1, $))", "{} 6"),
        ("limit_ratio(0.4, $) and limit_ratio(-0.6, $)", ""),
        ("sort_desc(limit_ratio(0.4, $) or limit_ratio(-0.6, $))", sorted),
        ("sort($ < 3) - fill(10) ($ > 1)", "{v=\"v10\"} -9; {v=\"v9\"} 0; {v=\"v1.2\"} 7"),
        ("($ < 3) - fill_left(10) ($ > 1)", "{v=\"v9\"} 0; {v=\"v1.2\"} 7"),
        ("($ < 3) - fill_right(10) ($ > 1)", "{v=\"v10\"} -9; {v=\"v9\"} 0"),
    ] {
        assert_eq!(instant(&query.replace('$', &versions)), expected, "{query}");
    }
}

#[test]
fn queries_know_their_range() {
    let grid = EvalGrid::range(10_000, 30_000, 10_000).unwrap();
    for (query, expected) in [
        ("start()", "10 10 10"),
        ("end()", "30 30 30"),
        ("range() + step()", "30 30 30"),
        ("predict_linear(vector(time())[5s:1s] @ 5, 100)", "{} 110 120 130"),
        ("min_of(time(), 20)", "10 20 20"),
        ("max_of(time(), 20)", "20 20 30"),
        // Series that get the same labels are one series, if their times differ.
        ("label_replace(count_values('t', vector(time())), 't', '', 't', '.*')", "{} 1 1 1"),
    ] {
        assert_eq!(show(query, grid), expected, "{query}");
    }
    assert_eq!(instant("step() + range()"), "0");
}

#[test]
fn invalid_arguments_are_named() {
    for (query, part) in [
        ("label_replace(vector(1), '', 'a', '', '')", "must not be empty"),
        ("label_replace(vector(1), 'a', 'b', 'c', '(')", "invalid regular expression"),
        ("holt_winters(vector(1)[5m:], 1, 0.5)", "between 0 and 1"),
        ("vector(1) or fill(0) vector(2)", "fill"),
        ("a @ 1e300", "@"),
        ("ln(0)", "expects series"),
        ("limitk(vector(1), vector(1))", "expected"),
    ] {
        assert!(instant(query).contains(part), "{query}: {}", instant(query));
    }
    for query in ["a[5m]", "'text'"] {
        let error = show(query, EvalGrid::range(0, 0, 1).unwrap());
        assert!(error.contains("a range query must return"), "{error}");
    }
}

#[test]
fn formatted_queries_stay_valid() {
    assert_eq!(format_query("sum(a{c='d'})by(b) # why").unwrap(), "sum by (b) (a{c=\"d\"})");
    let formatted = format_query("a * ignoring() group_left b").unwrap();
    PromqlPlan::new(&formatted, EvalGrid::instant(0)).unwrap();
    for open in ["(", "abs(", "sum("] {
        let nested = |depth| format!("{}a{}", open.repeat(depth), ")".repeat(depth));
        assert!(format_query(&nested(99)).is_ok());
        assert!(evaluate(&nested(99), EvalGrid::instant(0)).is_ok());
    }
    assert!(matches!(
        format_query(&format!("a{}", "+a".repeat(900))),
        Err(PromqlError::TooLarge { .. })
    ));
    let deepest = format!("{}a{}", "sum(".repeat(660), ")".repeat(660));
    assert!(matches!(format_query(&deepest), Err(PromqlError::TooLarge { .. })));
}

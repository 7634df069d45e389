//! Tests of counting requests in rollups.

use clew_model::semconv::ENVIRONMENT_ATTRIBUTES;
use clew_rollup::{Dimensions, NamePrecision, SeriesDetail, ServiceIdentity};
use clew_traceql::Static;
use serde_json::{Value, json};

use super::*;

fn indicator(mut document: Value) -> RollupIndicator {
    (document["service"], document["target"]) = (json!("shop"), json!(99));
    crate::read_one("a", &document).unwrap().0.indicator()
}

/// Good, all and unknown requests among ten that take 100 ms to 1 s.
fn count(document: Value, name: &str, detail: SeriesDetail) -> (f64, f64, u64) {
    let service = ServiceIdentity::named("shop");
    let series = RollupSeries::Operation { service, name: name.into(), kind: 2, status: 0, detail };
    let mut stats = SeriesStats::default();
    (1..=10).for_each(|at| stats.count(at * 100_000_000, false, 0));
    let counts = indicator(document).count(&series, &stats);
    (counts.good, counts.total, counts.unknown)
}

#[test]
fn requests_are_weighted() {
    let detail = SeriesDetail { dimensions: Dimensions::new([], 2.5), ..SeriesDetail::default() };
    assert_eq!(count(json!({"faster_than": "500ms"}), "a", detail), (12.5, 25.0, 0));
}

#[test]
fn names_with_replaced_ids_may_be_unknown() {
    let detail = || SeriesDetail { precision: NamePrecision::Pattern, ..SeriesDetail::default() };
    for (document, expected) in [
        (json!({"operation": "GET /user/*"}), (10.0, 10.0, 0)),
        (json!({"operation": "POST /order"}), (0.0, 0.0, 0)),
        (json!({"filter": "{ name =~ `GET /user/[0-9]+` }"}), (0.0, 0.0, 10)),
    ] {
        assert_eq!(count(document, "GET /user/*", detail()), expected);
    }
}

#[test]
fn environments_have_two_names() {
    let prod = || json!({"environment": "prod"});
    assert!(indicator(prod()).is_supported(&RollupOptions::DEFAULT));
    assert!(!indicator(prod()).is_supported(&RollupOptions::legacy(false)));
    assert_eq!(count(prod(), "a", SeriesDetail::default()), (0.0, 0.0, 10));
    for (key, value, total) in [(0, "prod", 10.0), (1, "prod", 10.0), (0, "test", 0.0)] {
        let values = [0, 1].map(|at| {
            let value = if at == key { Static::string(value) } else { Static::Nil };
            (AttributeScope::Resource, ENVIRONMENT_ATTRIBUTES[at], value)
        });
        let detail =
            SeriesDetail { dimensions: Dimensions::new(values, 1.0), ..SeriesDetail::default() };
        assert_eq!(count(prod(), "a", detail), (total, total, 0));
    }
}

#[test]
fn only_what_is_needed_is_read() {
    let plain = indicator(json!({}));
    assert_eq!(plain.services(), ServiceSet::Named(vec!["shop".into()]));
    assert!(!plain.needs_detail() && plain.selection().histograms == FamilySet::NONE);
    for filter in ["{ .a = 1 }", "{ span.http.status_code = 500 }", "{ event:name = `x` }"] {
        assert!(!indicator(json!({"filter": filter})).is_supported(&RollupOptions::DEFAULT));
    }
}

#[test]
fn only_round_thresholds_are_exact() {
    let effective = |document| indicator(document).effective_threshold(&RollupOptions::DEFAULT);
    assert_eq!(effective(json!({"faster_than": "300ms"})), None);
    assert_eq!(effective(json!({"filter": "{ duration < 2.5s }"})), None);
    assert_eq!(effective(json!({"faster_than": "750ms"})), Some(754_974_719));
}

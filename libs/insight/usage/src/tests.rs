//! The plan of samples, and the choice of rules. The querier's tests plant the faults.

use clew_model::UnixNanos;
use clew_rollup::{
    MINUTE_NANOS, Rollup, RollupOptions, RollupSeries, ServiceIdentity, ServiceScope,
};

use super::*;

#[test]
fn a_rare_service_is_sampled_by_itself_and_a_flood_for_a_moment() {
    let (mut rollup, mut totals) = (Rollup::default(), UsageTotals::new(100..110, 1));
    for (name, minute, spans) in [("flood", 108, 60_000_000), ("rare", 101, 3)] {
        let (service, name, detail) =
            (ServiceIdentity::named(name), "GET".into(), Default::default());
        let series = RollupSeries::Operation { service, name, kind: 2, status: 0, detail };
        rollup.stats_mut(minute, &series).count = spans;
    }
    totals.add(&rollup);
    let sample = UsageSample::new(&totals, RollupOptions::DEFAULT, UnixNanos(0));
    let mut plan = SamplePlan::new(&ServiceScope::ALL, None);
    let requests =
        Vec::from_iter(std::iter::from_fn(|| plan.next_request(&totals, &sample)).take(99));
    assert_eq!(requests.len(), 6, "it ends even if no trace can be read");
    assert!(requests.iter().all(|request| clew_traceql::parse(&request.query).is_ok()));
    assert_eq!(requests[0].nanos, 108 * MINUTE_NANOS..108 * MINUTE_NANOS + 1_000_000_000);
    assert_eq!(requests[3].query, r#"{ resource.service.name = "rare" }"#);
    assert_eq!(requests[3].nanos, 100 * MINUTE_NANOS..102 * MINUTE_NANOS);
}

#[test]
fn no_rule_drops_what_clew_needs_or_more_than_it_names() {
    let rules = RuleWriter { tenant: None, age_min: "2h".to_owned() };
    for (key, mean_bytes, is_text, expected) in [
        ("body", 3_000, true, Some("cut body to 512")),
        ("body", 3_000, false, Some("drop body")),
        ("db.statement", 300, true, Some("cut db.statement to 128")),
        ("user name", 30, true, Some(r#"drop "user name""#)),
        ("event.id", 30, true, Some(r#"drop "event.id""#)),
        ("http.route", 30, true, None),
        ("level", 5, true, None),
        ("a *", 3_000, true, None),
    ] {
        let rule = rules.shrink_attribute(key, mean_bytes, is_text);
        assert_eq!(rule.as_ref().map(|rule| rule.text.as_str()), expected);
    }
}

#[test]
fn a_sampling_rule_keeps_errors_by_itself() {
    let rules = RuleWriter { tenant: None, age_min: "2h".to_owned() };
    let expected = r#"keep 10% after 2h except errors when { name = "poll" }"#;
    assert_eq!(rules.thin_out(r#"name = "poll""#).text, expected);
}

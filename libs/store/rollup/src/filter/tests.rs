//! A filter is decided where the rollup has enough detail, and never guessed.

use super::*;
use crate::{Dimensions, OVERFLOW_NAME, SeriesDetail, ServiceIdentity};

fn filter(text: &str) -> RollupFilter {
    RollupFilter::new(clew_traceql::parse(text).unwrap().as_filter().unwrap())
}

fn series(service: &str, name: &str, precision: NamePrecision) -> RollupSeries {
    let environment = (AttributeScope::Resource, "deployment.environment", Static::string("prod"));
    let detail = SeriesDetail {
        dimensions: Dimensions::new([environment], 1.0),
        precision,
        ..SeriesDetail::default()
    };
    let service = ServiceIdentity::named(service);
    RollupSeries::Operation { service, name: name.into(), kind: 2, status: 0, detail }
}

#[test]
fn lost_detail_only_matters_if_the_result_depends_on_it() {
    let overflow = series("shop", OVERFLOW_NAME, NamePrecision::Overflow);
    let pattern = series("shop", "GET /user/*", NamePrecision::Pattern);
    let truncated = series("", &"x".repeat(TEXT_BYTES_MAX), NamePrecision::Exact);
    let other = RollupSeries::Other(SeriesFamily::Operations);
    for (series, text, expected) in [
        (&overflow, r#"{ resource.service.name = "shop" && kind = server }"#, Some(true)),
        (&overflow, r#"{ name = "buy" && resource.service.name = "cart" }"#, Some(false)),
        (&overflow, r#"{ name = "buy" || status != error }"#, Some(true)),
        (&overflow, r#"{ name = "buy" }"#, None),
        (&overflow, r#"{ !(name = "<other>") }"#, None),
        (&overflow, r#"{ resource.deployment.environment = "prod" }"#, Some(true)),
        (&overflow, r#"{ resource.service.version = "1" }"#, None),
        (&overflow, r#"{ resource.service.namespace = "eu" }"#, Some(false)),
        (&pattern, r#"{ name = "POST /order" }"#, Some(false)),
        (&pattern, r#"{ name != "GET /health" }"#, Some(true)),
        (&pattern, r#"{ name = "GET /user/7" }"#, None),
        (&pattern, r#"{ name =~ "GET /user/[0-9]+" }"#, None),
        (&pattern, r#"{ name =~ "GET /user/.+" }"#, Some(true)),
        (&pattern, r#"{ name =~ "GET /.*" }"#, Some(true)),
        (&pattern, r#"{ name =~ "POST /.*" }"#, Some(false)),
        (&pattern, r#"{ name =~ "POST /.*|GET /user/1" }"#, None),
        (&pattern, r#"{ name =~ "GETX? /user/1" }"#, None),
        (&truncated, r#"{ name = "buy" }"#, Some(false)),
        (&truncated, r#"{ resource.service.name = "shop" }"#, Some(false)),
        (&truncated, r#"{ resource.service.name = "" }"#, None),
        (&other, r#"{ resource.service.name = "shop" }"#, None),
        (&other, "{ true }", Some(true)),
    ] {
        assert_eq!(filter(text).matches(series), expected, "{text}");
    }
}

#[test]
fn round_thresholds_are_exact_and_others_never_make_a_request_slower() {
    let series = series("shop", "buy", NamePrecision::Exact);
    let mut stats = SeriesStats::default();
    for micros in [299_999, 300_000, 301_000, 499_500, 500_000, 500_001, 749_999, 760_000] {
        stats.count(micros * 1_000, false, 0);
    }
    for (text, matching) in
        [("<= 300ms", 2), ("< 300ms", 1), ("<= 500ms", 5), ("> 500ms", 3), ("<= 750ms", 7)]
    {
        let counts = filter(&format!("{{ duration {text} }}")).count(&series, &stats);
        assert_eq!(counts, MatchCount { matching, unknown: 0 }, "{text}");
    }
}

#[test]
fn a_filter_says_what_it_needs() {
    let either = filter(
        r#"{ (resource.service.name = "b" || resource.service.name = "a") && resource.service.version = "1" }"#,
    );
    assert_eq!(either.services(), ServiceSet::Named(vec!["a".into(), "b".into()]));
    let mut selection = RollupSelection { names: false, ..RollupSelection::ALL };
    either.add_fields_to(&mut selection);
    assert_eq!(
        (selection.names, selection.dimensions),
        (false, Some(vec!["service.version".into()]))
    );
    assert!(
        either.is_supported(&RollupOptions::DEFAULT)
            && !either.is_supported(&RollupOptions::legacy(false))
    );
    assert_eq!(
        filter(r#"{ resource.service.name = "a" || kind = server }"#).services(),
        ServiceSet::All
    );
    assert!(!filter("{ span.http.method = \"GET\" }").is_supported(&RollupOptions::DEFAULT));
}

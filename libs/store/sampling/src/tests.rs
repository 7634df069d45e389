//! Forecasts and proposals, on traces of one span.

use std::time::Duration;

use clew_model::trace::ServiceStats;
use clew_model::{TenantId, TraceId, TraceSummary, UnixNanos};
use clew_rollup::{RequestClass, RequestKind, ServiceIdentity};
use clew_traceql::Query;

use super::*;

const AGE: Duration = Duration::from_secs(7_200);

#[derive(Default)]
struct Traces(Vec<SampledTrace>);

impl Traces {
    /// Adds traces of 100 bytes and 10 ms, and returns them for changes.
    fn add(&mut self, count: usize, service: &str, name: &str) -> &mut [SampledTrace] {
        let first = self.0.len();
        let kind =
            if name == "GET /healthz" { RequestKind::HealthCheck } else { RequestKind::User };
        self.0.extend((first..first + count).map(|number| SampledTrace {
            summary: TraceSummary {
                id: TraceId((number as u128 + 1).to_be_bytes()),
                start: UnixNanos(1),
                end: UnixNanos(10_000_001),
                root_service: Some(service.into()),
                root_name: Some(name.into()),
                span_count: 1,
                error_count: 0,
                services: vec![ServiceStats { name: service.into(), spans: 1, errors: 0 }],
            },
            bytes: 100,
            class: Some(RequestClass {
                service: ServiceIdentity::named(service),
                operation: name.into(),
                kind,
            }),
        }));
        &mut self.0[first..]
    }

    /// 400 health checks, 600 requests of which 20 fail and 10 are slow, and 3 rare ones.
    fn of_a_shop() -> Traces {
        let mut traces = Traces::default();
        traces.add(400, "gateway", "GET /healthz");
        let requests = traces.add(600, "web", "GET /cart");
        requests[..20].iter_mut().for_each(|trace| trace.summary.error_count = 1);
        requests[20..30].iter_mut().for_each(|trace| trace.summary.end = UnixNanos(900_000_000));
        traces.add(3, "web", "POST /admin");
        traces
    }

    fn sample(&self, fixed_share: f64) -> TraceSample<'_> {
        TraceSample::new(&self.0, fixed_share, &match_nothing)
    }
}

/// Queries about `vip` fail.
fn match_nothing(query: &Query, positions: &[usize]) -> Vec<Option<bool>> {
    vec![(!query.to_string().contains("vip")).then_some(false); positions.len()]
}

fn rules<T: AsRef<str>>(texts: &[T]) -> TenantSamplingRules {
    let parsed = SamplingRuleSet::parse(texts).unwrap();
    assert_eq!(parsed.warnings(), []);
    parsed.declared_for(None)
}

fn propose(sample: &mut TraceSample<'_>, target: f64) -> (Vec<String>, SampleForecast) {
    let proposed = sample.propose(target, AGE, &TenantSamplingRules::default()).unwrap();
    let forecast = sample.forecast(&rules(&proposed));
    (proposed, forecast)
}

#[test]
fn a_forecast_has_each_age_and_the_services_that_lose_most() {
    let traces = Traces::of_a_shop();
    let forecast = traces.sample(0.2).forecast(&rules(&[
        "keep none after 1d except errors",
        "keep none after 2h when { trace:rootService = `gateway` }",
    ]));
    let all = forecast.all;
    assert_eq!(
        [all.traces, all.failed_traces, all.slow_traces, all.rare_traces, all.background_traces],
        [1_003, 20, 10, 3, 400]
    );
    let stages = forecast.stages.iter().map(|it| (it.after_seconds, it.kept.traces));
    assert_eq!(Vec::from_iter(stages), [(7_200, 603), (86_400, 20)]);
    assert!((forecast.stored_share() - (0.2 + 0.8 * 20.0 / 1_003.0)).abs() < 1e-9);
    let services = forecast.services.iter().map(|it| (&*it.service, it.spans, it.kept_spans));
    assert_eq!(Vec::from_iter(services), [("web", 603, 20), ("gateway", 400, 0)]);
}

#[test]
fn a_trace_on_which_a_query_fails_stays() {
    let traces = Traces::of_a_shop();
    let texts = ["keep all when { span.vip = true }", "keep none after 2h"];
    assert_eq!(traces.sample(0.0).forecast(&rules(&texts)).stages[0].kept.traces, 1_003);
}

#[test]
fn a_proposal_reaches_its_target_and_keeps_what_matters() {
    let traces = Traces::of_a_shop();
    for target in [0.9, 0.5, 0.25] {
        let (proposed, forecast) = propose(&mut traces.sample(0.1), target);
        assert!((target - 0.02..=target).contains(&forecast.stored_share()), "{forecast:?}");
        let kept = forecast.stages[0].kept;
        assert_eq!([kept.failed_traces, kept.slow_traces, kept.rare_traces], [20, 10, 3]);
        assert!(rules(&proposed).keeps_failed_traces());
        // Requests only go once the health checks are not enough.
        assert_eq!(kept.traces - kept.background_traces == 603, target == 0.9, "{proposed:?}");
    }
    let (proposed, _) = propose(&mut traces.sample(0.1), 0.5);
    assert_eq!(
        proposed[3],
        r#"keep 1% after 2h when { trace:rootService = "gateway" && trace:rootName = "GET /healthz" }"#
    );
    assert!(proposed[4].ends_with(r#""GET /cart" && trace:duration <= 10ms }"#), "{proposed:?}");
}

#[test]
fn a_target_out_of_reach_costs_no_failed_trace() {
    let mut traces = Traces::default();
    traces.add(100, "web", "GET /")[..80].iter_mut().for_each(|it| it.summary.error_count = 1);
    let (_, forecast) = propose(&mut traces.sample(0.0), 0.5);
    assert_eq!(forecast.stages[0].kept.failed_traces, 80);
    assert!(forecast.stored_share() < 0.83);
    assert_eq!(propose(&mut Traces::default().sample(0.0), 0.5).1.stages, []);
}

#[test]
fn a_proposal_has_the_exceptions_of_the_current_rules() {
    let texts = [
        "keep all for shop when {status=error}",
        "keep all for shop when { trace:rootService = `gateway` }",
        "keep 90% after 6h for shop",
    ];
    let current =
        SamplingRuleSet::parse(&texts).unwrap().for_tenant(&TenantId::parse("shop").unwrap());
    let traces = Traces::of_a_shop();
    let mut sample = traces.sample(0.0);
    let proposed = sample.propose(0.6, AGE, &current).unwrap();
    let forecast = sample.forecast(&rules(&proposed));
    assert_eq!(forecast.stages[0].kept.background_traces, 400, "{proposed:?}");
    assert!(forecast.stored_share() <= 0.6);
}

#[test]
fn a_proposal_adds_to_the_current_rules() {
    const PII: &str = "keep none after 2h when { span.pii = true }";
    let traces = Traces::of_a_shop();
    let mut sample = traces.sample(0.0);
    for (last, is_unchanged) in [
        ("keep 1% after 3d", true),
        ("keep none after 2h", true),
        ("keep some after 2h", true),
        ("keep 80% after 2h", false),
        ("keep 80% after 3d except errors", false),
        ("keep 1% after 6h when { trace:rootService = `gateway` }", false),
    ] {
        let current = rules(&[PII, last]);
        let proposed = sample.propose(0.3, AGE, &current).unwrap();
        assert_eq!(proposed[0], PII, "exceptions must not come first");
        assert!(current.missing_from(&rules(&proposed)).is_empty(), "{proposed:?}");
        assert_eq!(proposed.len() == 2, is_unchanged, "{proposed:?}");
        assert!(is_unchanged || sample.forecast(&rules(&proposed)).stored_share() <= 0.3);
    }
}

#[test]
fn a_second_proposal_lowers_the_shares_of_the_first() {
    let traces = Traces::of_a_shop();
    let mut sample = traces.sample(0.0);
    let first = rules(&propose(&mut sample, 0.5).0);
    let second = rules(&sample.propose(0.2, AGE, &first).unwrap());
    assert!(sample.forecast(&second).stored_share() <= 0.2);
    assert_eq!([first.missing_from(&second).len(), second.missing_from(&first).len()], [1, 1]);
}

#[test]
fn a_health_check_with_the_name_of_requests_gets_no_rule() {
    let mut traces = Traces::default();
    traces.add(100, "web", "GET");
    for trace in traces.add(100, "web", "GET") {
        trace.class.as_mut().unwrap().kind = RequestKind::HealthCheck;
    }
    let (proposed, forecast) = propose(&mut traces.sample(0.0), 0.5);
    assert_eq!(proposed.len(), 4, "{proposed:?}");
    assert!(forecast.stored_share() > 0.45);
}

#[test]
fn a_rare_endpoint_that_calls_a_frequent_one_is_protected() {
    let mut traces = Traces::default();
    for (count, name) in [(100, "GET /products"), (3, "GET /report")] {
        for trace in traces.add(count, "web", name) {
            trace.summary.root_service = Some("gateway".into());
        }
    }
    let matcher = |query: &Query, positions: &[usize]| {
        let [is_report, is_products] =
            ["/report", "/products"].map(|path| query.to_string().contains(path));
        Vec::from_iter(positions.iter().map(|at| Some(is_products || is_report && *at >= 100)))
    };
    let (proposed, forecast) = propose(&mut TraceSample::new(&traces.0, 0.0, &matcher), 0.05);
    assert_eq!(forecast.stages[0].kept.rare_traces, 3, "{proposed:?}");
    assert!(forecast.stored_share() <= 0.05);
}

#[test]
fn names_stay_text_and_the_rules_fit_into_the_catalog() {
    let mut traces = Traces::default();
    traces.add(50, "web", "GET /login?token=eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.c2lnbmF0dXJl");
    traces.add(50, "web", "a\" } || { true when \\");
    for number in 0..400 {
        traces.add(10, "web", &format!("GET /v{number}"));
    }
    let (proposed, forecast) = propose(&mut traces.sample(0.0), 0.1);
    assert!(proposed.concat().len() <= 16 << 10 && proposed.len() > 50);
    assert!(!proposed.concat().contains("eyJ") && proposed[3].contains("true when"));
    assert!(forecast.stored_share() > 0.5);
}

#[test]
fn only_some_rules_surely_keep_failed_traces() {
    let errors = "keep all when {status=error}";
    for (texts, keeps) in [
        (&[][..], true),
        (&[errors, "keep none after 2h"], true),
        (&["keep none after 2h except errors"], true),
        (&["keep 1% after 3d", errors, "keep 10% after 6h"], false),
        (&["keep all when { status = error && name = `a` }", "keep 10% after 6h"], false),
        (&["keep 99% after 2h when { name = `a` }"], false),
    ] {
        assert_eq!(rules(texts).keeps_failed_traces(), keeps, "{texts:?}");
    }
}

#[test]
fn any_space_may_surround_the_words_of_a_rule() {
    let plain = SamplingRule::parse("keep 10% after 2h when { status = ok }").unwrap();
    for space in ["\u{a0}", "\t", "\n  "] {
        let rule = SamplingRule::parse(&plain.text().replace(' ', space)).unwrap();
        assert_eq!(
            (rule.keep_ratio, rule.after, &rule.when),
            (plain.keep_ratio, plain.after, &plain.when)
        );
    }
}

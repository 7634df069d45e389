//! The evidence that samples of a small shop give for known faults.

mod conditions;
mod shop;

use clew_rollup::RollupOptions;

use self::shop::{Request, SeededRng};
use super::*;
use crate::diagnosis::CauseKind;

const REQUESTS: u64 = 200;

type Change<'a> = &'a dyn Fn(&mut Request, &mut SeededRng);

fn new_cause(kind: CauseKind, caller: &str, service: &str, operation: &str) -> Cause {
    Cause {
        caller: caller.into(),
        operation: operation.into(),
        is_traced: matches!(service, "orders" | "web"),
        each: (0.02, 0.07),
        ..Cause::new(kind, service.into())
    }
}

fn slow_orders() -> Cause {
    new_cause(CauseKind::OwnTime, "", "orders", "List \"all\"")
}

fn more_queries() -> Cause {
    new_cause(CauseKind::MoreCalls, "orders", "ordersdb", "SELECT")
}

/// `always` changes the requests of both periods, and `fault` those of the second.
fn explain_seeded(seed: u64, mut cause: Cause, always: Change<'_>, fault: Change<'_>) -> Cause {
    let mut dice = SeededRng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let [baseline, now] = [false, true].map(|has_fault| {
        let observe_request = |number| {
            let mut request = Request::usual(number, &mut dice);
            always(&mut request, &mut dice);
            if has_fault {
                fault(&mut request, &mut dice);
            }
            observe(&cause, &request.to_trace(&mut dice), &(0..u64::MAX), &RollupOptions::DEFAULT)
        };
        (0..REQUESTS).flat_map(observe_request).collect()
    });
    let sample = EvidenceSample { now, baseline, ..EvidenceSample::default() };
    let mut queries = Vec::from_iter(suspect_query(&cause, &sample));
    queries.push(candidate_query(&cause));
    add_evidence(&mut cause, &sample);
    for query in queries.iter().chain([&cause.found.query]) {
        assert!(clew_traceql::parse(query).is_ok(), "{query}");
    }
    cause
}

fn explain(cause: Cause, fault: impl Fn(&mut Request)) -> Cause {
    explain_with(cause, |_| {}, fault)
}

/// `always` changes the requests of the baseline, too.
fn explain_with(
    cause: Cause,
    always: impl Fn(&mut Request),
    fault: impl Fn(&mut Request),
) -> Cause {
    explain_seeded(1, cause, &|request, _| always(request), &|request, _| fault(request))
}

fn values(cause: &Cause) -> Vec<String> {
    cause.found.only.iter().map(|only| format!("{}={}", only.attribute, only.value)).collect()
}

/// The numbers of the spans to look at in the bad and in the normal example.
fn example_spans(cause: &Cause) -> [u8; 2] {
    [cause.found.bad_example, cause.found.normal_example].map(|span| span.unwrap().span_id.0[7])
}

#[test]
fn ten_heavy_requests_reveal_their_customer() {
    let cause = explain(more_queries(), |request| {
        if request.number.is_multiple_of(20) {
            (request.customer, request.queries) = (1742, 40);
        }
    });
    assert_eq!(values(&cause), ["span.customer.id=c-1742"]);
    assert_eq!(cause.found.only[0].on, AttributeOwner::Request);
    assert_eq!(cause.attribute_clause(), ", for customer.id = c-1742");
    assert_eq!(
        cause.found.query,
        "({ resource.service.name = \"orders\" && name = \"SELECT\" } | count() >= 40) && \
         ({ resource.service.name = \"web\" && span.customer.id = \"c-1742\" })"
    );
    assert_eq!(example_spans(&cause), [3, 3]);
}

#[test]
fn the_sender_of_a_more_frequent_kind_of_request_is_named() {
    let mix = new_cause(CauseKind::Mix, "", "web", "POST /checkout");
    let cause = explain(mix, |request| request.customer = 7);
    assert_eq!(values(&cause), ["span.customer.id=c-7"]);
}

#[test]
fn cache_misses_became_more_frequent() {
    for misses in [8, 10] {
        let miss = |tenths: u64| {
            move |request: &mut Request| {
                let is_miss = request.number % 10 < tenths;
                (request.cache_hit, request.queries) = (Some(!is_miss), is_miss.into());
            }
        };
        let cause = explain_with(more_queries(), miss(1), miss(misses));
        let expected = format!("; cache.hit = false became more frequent: 10 % -> {misses}0 %");
        assert_eq!(cause.attribute_clause(), expected);
        assert_eq!(values(&cause), ["span.cache.hit=false"]);
        assert_eq!(cause.found.only[0].on, AttributeOwner::Trace);
    }
}

#[test]
fn a_version_in_one_region_is_a_combination() {
    // Of the new pods in that region, there is one or there are two.
    for new_pods in [3, 6] {
        let cause = explain(slow_orders(), |request| {
            if request.pod < new_pods {
                request.version = "2.3";
                request.own_ms[2] = if request.region() == "eu" { 200 } else { 2 };
            }
        });
        assert!(cause.found.combination, "{cause:#?}");
        assert_eq!(
            values(&cause)[..2],
            ["resource.service.version=2.3", "resource.cloud.region=eu"]
        );
        assert_eq!(cause.attribute_clause(), ", only for version 2.3 in region eu");
    }
}

#[test]
fn bad_pods_are_preferred_to_their_region() {
    let slow_pods = |pods: &[u64]| {
        explain(slow_orders(), |request| {
            request.own_ms[2] = if pods.contains(&request.pod) { 200 } else { 2 };
        })
    };
    assert_eq!(values(&slow_pods(&[4])), ["resource.k8s.pod.name=orders-4"]);
    assert_eq!(slow_pods(&[4]).attribute_clause(), ", on one pod (orders-4)");
    assert!(slow_pods(&[4, 5]).attribute_clause().starts_with(", on 2 pods (orders-"));
    assert_eq!(values(&slow_pods(&[1, 4, 7, 10])), ["resource.cloud.region=us"]);
}

#[test]
fn a_rollout_is_named_while_it_lasts_and_afterwards() {
    for (pods, state) in [(5, "is being"), (12, "was")] {
        let cause = explain(slow_orders(), |request| {
            if request.pod < pods {
                (request.version, request.own_ms[2]) = ("2.3", 100);
            }
        });
        assert_eq!(values(&cause), ["resource.service.version=2.3"]);
        let expected = format!(", on version 2.3, which {state} rolled out (0 % -> ");
        assert!(cause.attribute_clause().starts_with(&expected), "{}", cause.attribute_clause());
    }
}

#[test]
fn the_slow_shard_of_a_fan_out_is_named() {
    let call = new_cause(CauseKind::Call, "orders", "shard-3", "SELECT");
    let fan_out = |request: &mut Request| (request.queries, request.slow_shard) = (8, Some(8));
    let cause = explain_with(call, fan_out, |request| request.slow_shard = Some(3));
    assert_eq!(values(&cause), ["span.db.name=shard-3"]);
    assert_eq!(example_spans(&cause)[0], 8);
}

#[test]
fn a_gap_before_each_query_is_a_wait() {
    for cache_hit in [Some(false), None] {
        let always = |request: &mut Request| request.cache_hit = cache_hit;
        let cause = explain_with(slow_orders(), always, |request| request.own_ms[1] = 80);
        assert_eq!((cause.kind, &*cause.callee), (CauseKind::Wait, "ordersdb"));
        assert!(example_spans(&cause).iter().all(|span| *span > 3), "{cause:#?}");
    }
}

#[test]
fn computing_is_no_wait() {
    for own_ms in [[160, 1, 2], [4, 1, 160], [50, 50, 50], [80, 20, 40]] {
        for (cache_hit, queries) in [(Some(false), 2), (None, 1), (None, 2), (None, 9)] {
            let always = |request: &mut Request| {
                (request.cache_hit, request.queries) = (cache_hit, queries);
            };
            let cause = explain_with(slow_orders(), always, |of| of.own_ms = own_ms);
            assert_eq!(cause.kind, CauseKind::OwnTime, "{own_ms:?} {cache_hit:?} {queries}");
        }
    }
}

#[test]
fn more_gaps_of_the_usual_length_are_no_wait() {
    let cause = explain(slow_orders(), |request| request.queries = 60);
    assert_eq!(cause.kind, CauseKind::OwnTime);
    let miss = |tenths: u64| {
        move |request: &mut Request| {
            (request.own_ms[1], request.queries) = (30, (request.number % 10 < tenths).into());
        }
    };
    assert_eq!(explain_with(slow_orders(), miss(1), miss(8)).kind, CauseKind::OwnTime);
}

#[test]
fn a_span_with_the_added_time_is_named() {
    for (name, kind) in
        [("acquire lock", CauseKind::OwnTime), ("pool.getConnection", CauseKind::Wait)]
    {
        let step = |ms| move |request: &mut Request| request.step = Some((name, ms));
        let cause = explain_with(slow_orders(), step(1), step(90));
        assert_eq!((cause.kind, cause.found.slow_span.as_deref()), (kind, Some(name)));
        assert!(example_spans(&cause).iter().all(|span| [5, 7].contains(span)), "{cause:#?}");
    }
}

#[test]
fn the_exception_that_grew_is_named_and_not_the_commonest() {
    let failing = Cause { each: (0.1, 0.15), ..new_cause(CauseKind::Error, "", "orders", "") };
    let background = |request: &mut Request| {
        request.exception = (request.number.is_multiple_of(10)).then_some("Cancelled");
    };
    let cause = explain_with(failing, background, |request| {
        request.exception =
            request.exception.or((request.number % 20 == 1).then_some("NullPointer"));
    });
    assert_eq!(cause.found.exception, "NullPointer");
    assert!(cause.found.message.ends_with("is broken"));
    assert_eq!(values(&cause), [""; 0], "the status code restates the symptom");
    assert!(cause.found.query.ends_with("event.exception.type = \"NullPointer\" }"));
    assert_eq!((cause.found.timeout_ms, cause.found.retried), (None, false));
}

#[test]
fn timeouts_and_retries_are_recognised() {
    for cause in [more_queries(), new_cause(CauseKind::Error, "orders", "ordersdb", "SELECT")] {
        let cause = explain_with(
            cause,
            |request| request.queries = 1,
            |request| {
                if request.number.is_multiple_of(5) {
                    (request.queries, request.timeout_ms) = (2, Some(500));
                }
            },
        );
        let found = &cause.found;
        assert_eq!(
            (&*found.exception, found.timeout_ms, found.retried),
            ("ReadTimeout", Some(500.0), true)
        );
    }
}

#[test]
fn lost_traffic_names_what_is_missing() {
    let cause = explain(new_cause(CauseKind::Traffic, "", "orders", ""), |request| {
        request.pod += u64::from(request.region() == "eu");
    });
    assert!(cause.attribute_clause().starts_with("; region eu became less frequent"), "{cause:#?}");
    assert!(cause.found.normal_example.is_some() && cause.found.bad_example.is_none());
}

#[test]
fn nothing_is_found_by_chance() {
    for seed in 0..40 {
        let every: u64 = [20, 5, 2, 1][usize::try_from(seed % 4).unwrap()];
        let cause = explain_seeded(seed, slow_orders(), &|_, _| {}, &|request, _| {
            request.own_ms[2] = if request.number.is_multiple_of(every) { 200 } else { 2 };
        });
        assert_eq!(values(&cause), [""; 0], "seed {seed}");
    }
}

#[test]
fn a_value_that_always_was_slow_does_not_explain_a_general_slowdown() {
    let always = |request: &mut Request| {
        request.own_ms[2] = if request.is_large { 100 } else { 2 };
    };
    let cause = explain_with(slow_orders(), always, |request| {
        request.own_ms = request.own_ms.map(|ms| ms * 3);
    });
    assert_eq!(values(&cause), [""; 0]);
}

#[test]
fn an_empty_sample_yields_only_a_query() {
    let mut cause = slow_orders();
    add_evidence(&mut cause, &EvidenceSample::default());
    let query = r#"{ resource.service.name = "orders" && name = "List \"all\"" }"#.to_owned();
    let figures = cause.found.figures.clone();
    assert_eq!(figures.spans.as_ref().map(|spans| &spans.q), Some(&query));
    assert_eq!(cause.found, SpanEvidence { query, figures, ..SpanEvidence::default() });
}

#[test]
fn time_before_the_only_query_may_be_a_wait() {
    let one_query = |request: &mut Request| (request.cache_hit, request.queries) = (None, 1);
    let cause = explain_with(slow_orders(), one_query, |request| request.own_ms[1] = 200);
    assert_eq!(cause.kind, CauseKind::OwnTime);
    assert_eq!(
        cause.sentence(),
        "orders waits or computes longer before its call to ordersdb since 00:00 UTC"
    );
}

#[test]
fn the_sample_of_failed_calls_needs_no_span_of_their_server() {
    let refused = new_cause(CauseKind::Error, "web", "orders", "GET");
    assert_eq!(candidate_query(&refused), "{ resource.service.name = \"web\" }");
}

#[test]
fn an_old_version_in_one_region_is_a_combination_even_on_one_pod() {
    let versions = |request: &mut Request| {
        request.version = if request.pod < 3 { "2.3" } else { request.version };
    };
    let cause = explain_with(slow_orders(), versions, |request| {
        if request.pod < 3 && request.region() == "eu" {
            request.own_ms[2] = 200;
        }
    });
    assert_eq!(cause.attribute_clause(), ", only for version 2.3 in region eu");
}

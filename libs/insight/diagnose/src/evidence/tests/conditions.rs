//! What is named as the condition of a fault, and with which figures.

use super::shop::{Request, SeededRng};
use super::{explain, explain_seeded, more_queries, new_cause, values};
use crate::diagnosis::{Cause, CauseKind};

const INSERT: &str = "insert into \"orders\" (id) values ($1)";
const UPDATE: &str = "update \"orders\" set paid = $1";
const SELECT: &str = "select * from \"users\"";

fn failing() -> Cause {
    Cause { each: (0.0, 0.25), ..new_cause(CauseKind::Error, "", "orders", "") }
}

fn slow_queries() -> Cause {
    new_cause(CauseKind::Call, "orders", "ordersdb", "")
}

fn layered(request: &mut Request, _: &mut SeededRng) {
    (request.queries, request.has_header) = (0, true);
    request.statements = vec![(SELECT, 5), (INSERT, 5), (UPDATE, 5)];
}

#[test]
fn what_a_failure_produces_is_not_its_condition() {
    let always = |request: &mut Request, dice: &mut SeededRng| {
        request.customer = request.number % 4;
        request.recorded = vec![
            ("llm.usage.completion_tokens", (1 + dice.below(500)).to_string()),
            ("items.written", dice.below(3).to_string()),
            ("order.state", "placed".to_owned()),
            ("tries", "1".to_owned()),
        ];
    };
    let fail = |request: &mut Request| {
        request.exception = Some("TooLong");
        for (recorded, value) in request.recorded.iter_mut().zip(["0", "0", "aborted", "3"]) {
            recorded.1 = value.to_owned();
        }
        request.recorded.push(("fell.back", "true".to_owned()));
    };
    let of_customer = explain_seeded(1, failing(), &always, &|request, _| {
        if request.customer == 3 {
            fail(request);
        }
    });
    assert_eq!(values(&of_customer), ["span.customer.id=c-3"]);
    let at_random = explain_seeded(1, failing(), &always, &|request, dice| {
        if dice.below(2) == 0 {
            fail(request);
        }
    });
    assert_eq!(values(&at_random), [""; 0]);
}

#[test]
fn an_input_is_a_condition_even_if_it_is_new_or_zero() {
    for (name, value) in [("coupon", "XMAS"), ("basket.lines", "0"), ("feature.fast", "true")] {
        let always = |request: &mut Request, _: &mut SeededRng| {
            let number = request.number % 4;
            request.recorded =
                vec![("coupon", format!("c{number}")), ("basket.lines", number.to_string())];
        };
        let cause = explain_seeded(1, failing(), &always, &|request, _| {
            if request.number.is_multiple_of(4) {
                (request.exception, request.recorded) =
                    (Some("Bug"), vec![(name, value.to_owned())]);
            }
        });
        assert_eq!(values(&cause), [format!("span.{name}={value}")]);
    }
}

#[test]
fn a_cohort_that_is_marked_in_a_header_of_the_root_has_its_own_latency() {
    let cause = explain_seeded(1, slow_queries(), &layered, &|request, _| {
        if request.number.is_multiple_of(10) {
            request.customer = 7;
            request.statements.iter_mut().for_each(|(_, ms)| *ms = 1_500);
        }
    });
    assert_eq!(values(&cause), ["span.http.request.header.tenant=c-7"]);
    let cohort = cause.found.cohort.unwrap();
    assert!((0.09..0.12).contains(&cohort.share), "{cohort:?}");
    assert!((4.0..6.0).contains(&cohort.each.0), "{cohort:?}");
    assert!((1_300.0..1_700.0).contains(&cohort.each.1), "{cohort:?}");
    let headline = cause.headline();
    assert!(headline.contains(" s instead of ") && headline.contains("tenant = c-7"), "{headline}");
}

#[test]
fn a_locked_table_is_named_but_not_the_busiest_of_a_slow_database() {
    let slow = |from: usize| {
        explain_seeded(1, slow_queries(), &layered, &|request, _| {
            request.statements[from..].iter_mut().for_each(|(_, ms)| *ms = 900);
        })
    };
    assert_eq!(slow(1).found.table, "orders");
    assert!(slow(1).headline().contains(" on table orders"), "{}", slow(1).headline());
    assert_eq!(slow(0).found.table, "");
}

#[test]
fn layers_of_a_query_count_once() {
    let mut dice = SeededRng(1);
    let mut request = Request::usual(0, &mut dice);
    layered(&mut request, &mut dice);
    let trace = request.to_trace(&mut dice);
    let options = clew_rollup::RollupOptions::DEFAULT;
    let observe = |cause: &Cause| super::observe(cause, &trace, &(0..u64::MAX), &options);
    assert_eq!(observe(&slow_queries()).len(), 3);
    let visits = observe(&new_cause(CauseKind::MoreCalls, "orders", "ordersdb", "query"));
    assert_eq!((visits[0].value, visits[0].statement.as_deref()), (3.0, Some(INSERT)));
}

#[test]
fn the_step_that_repeats_is_named() {
    let once = |request: &mut Request, _: &mut SeededRng| {
        (request.queries, request.step) = (1, Some(("tool search", 1)));
    };
    let cause = explain_seeded(1, more_queries(), &once, &|request, _| request.queries = 6);
    assert_eq!(cause.evidence_clause(), ", as tool search runs 6 times instead of once");
    assert_eq!(explain(more_queries(), |request| request.queries = 9).found.repeated_step, None);
}

#[test]
fn the_condition_of_a_reason_leaves_out_other_exceptions() {
    let cause = explain(failing(), |request| {
        request.exception =
            [Some("A"), Some("A"), Some("B"), None][usize::try_from(request.number % 4).unwrap()];
    });
    assert_eq!(cause.found.reason_condition, "event.exception.type = \"A\"");
}

#[test]
fn a_refused_connection_is_called_so() {
    let cause = explain(failing(), |request| request.exception = Some("ECONNREFUSED"));
    assert!(cause.headline().contains("connection refused"), "{}", cause.headline());
    assert!(cause.sentence().contains("connection refused"), "{}", cause.sentence());
}

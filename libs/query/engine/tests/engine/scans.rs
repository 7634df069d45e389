//! A block that verifies regular expressions on the fields of its pages finds the same spans as a
//! head, which decodes them.

use clew_block::SpanTable;
use clew_engine::SearchPlan;
use clew_model::wire::{put_bytes_field, put_fixed64_field, put_varint_field};
use clew_proto::query::v1::SearchRequest;
use clew_test_features::sampled_cases;
use proptest::prelude::*;

use super::fixture::{Fixture, complete, plan, put_block};
use super::run;

fn message(number: u32, content: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes_field(&mut out, number, content);
    out
}

/// Short texts, and long ones that differ only beyond what the dictionary has.
fn text() -> impl Strategy<Value = Vec<u8>> {
    (prop::sample::select(vec![0, 300, 300]), "[xy]{0,2}")
        .prop_map(|(length, end)| format!("{}{end}", "-".repeat(length)).into_bytes())
}

/// An attribute. Some have their value before their key, so that a page stores them as raw bytes.
fn attribute() -> impl Strategy<Value = Vec<u8>> {
    let string = || text().prop_map(|text| message(1, &text));
    let array = prop::collection::vec(string().prop_map(|value| message(1, &value)), 0..3);
    let value = prop_oneof![
        6 => string(),
        1 => array.prop_map(|elements| message(5, &elements.concat())),
        1 => Just(vec![2 << 3, 1]),
        1 => Just(vec![3 << 3, 7]),
    ];
    ("[ab]", value, prop::bool::weighted(0.03)).prop_map(|(key, value, is_raw)| {
        let (key, value) = (message(1, key.as_bytes()), message(2, &value));
        if is_raw { [value, key] } else { [key, value] }.concat()
    })
}

/// The fields of a span, except for its IDs and times.
fn span_fields() -> impl Strategy<Value = Vec<u8>> {
    let attributes = |number| {
        let field = attribute().prop_map(move |pair| message(number, &pair));
        prop::collection::vec(field, 0..3).prop_map(|fields| fields.concat())
    };
    let event = (text(), attributes(3))
        .prop_map(|(name, attributes)| message(11, &[message(2, &name), attributes].concat()));
    let events = prop::collection::vec(event, 0..3);
    (text(), attributes(9), events, text(), any::<bool>()).prop_map(
        |(name, attributes, events, status, has_link)| {
            let link = [message(1, &[9; 16]), message(2, &[9; 8])].concat();
            let link = if has_link { message(13, &link) } else { Vec::new() };
            let mut status = message(2, &status);
            put_varint_field(&mut status, 3, 2);
            [message(5, &name), attributes, events.concat(), link, message(15, &status)].concat()
        },
    )
}

fn table(spans: &[Vec<u8>]) -> SpanTable {
    let mut scope = Vec::new();
    for (number, fields) in (2u8..).zip(spans) {
        let mut span = [message(1, &[number / 2; 16]), message(2, &[number; 8])].concat();
        put_fixed64_field(&mut span, 7, u64::from(number));
        put_fixed64_field(&mut span, 8, u64::from(number));
        span.extend_from_slice(fields);
        put_bytes_field(&mut scope, 2, &span);
    }
    let mut table = SpanTable::new(1);
    assert_eq!(table.push(&message(1, &message(2, &scope)).into()).unwrap().rejected, 0);
    table
}

fn query() -> impl Strategy<Value = String> {
    let fields =
        ["span.a", "span.b", ".a", "event.a", "event.b", "name", "statusMessage", "event:name"];
    let patterns = [".*x", ".*xy.*", "-*y?", "x.*", ".*"];
    let condition =
        (prop::sample::select(fields.to_vec()), prop::sample::select(patterns.to_vec()))
            .prop_map(|(field, pattern)| format!("{field} =~ `{pattern}`"));
    let forms = vec![
        "{ A }",
        "{ A && B }",
        "{ A || B || C }",
        "{ (A || B) && C }",
        "{ A && B || A && C }",
        "{ A && !(B) }",
        "{ A } && { B }",
        "{ A && B } || { C }",
        "{ A } !~ { B }",
        "{ A } | count() > 1",
    ];
    (prop::sample::select(forms), prop::collection::vec(condition, 3)).prop_map(|(form, parts)| {
        form.replace('A', &parts[0]).replace('B', &parts[1]).replace('C', &parts[2])
    })
}

#[tokio::test]
async fn an_undecided_filter_decodes_only_the_spans_that_may_match() {
    let event = |text: &str| {
        let pair = [message(1, b"stack"), message(2, &message(1, text.as_bytes()))].concat();
        message(11, &message(3, &pair))
    };
    let spans = Vec::from_iter((0..40).map(|at| match at {
        4 | 11 | 30 => event("at Cart.add"),
        _ => event("at Cart.list"),
    }));
    let fixture = Fixture::new();
    let sources = [fixture.block("block", &table(&spans)).await];
    let plan = plan("{ event.stack =~ `.*add.*` && !(link.a = 1) }", 20);
    let response = fixture.engine.search(&sources, &plan).await.unwrap().response;
    assert_eq!(Vec::from_iter(response.traces.iter().map(|found| found.span_count)), [2; 3]);
    assert_eq!(response.inspected.unwrap().spans, 3);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(256)))]

    #[test]
    fn a_scanned_block_agrees_with_a_head(
        spans in prop::collection::vec(span_fields(), 1..40),
        queries in prop::collection::vec((query(), 1u32..25, 0u64..10), 4),
    ) {
        run(async {
            let (fixture, table) = (Fixture::new(), table(&spans));
            let block = put_block(&fixture.bucket, "block", &table).await;
            let sources = [fixture.head(table), fixture.open_in_parts(block)];
            for (query, limit, start_unix_nanos) in queries {
                let request = SearchRequest {
                    query,
                    limit,
                    start_unix_nanos,
                    spans_per_spanset: 3,
                    ..SearchRequest::default()
                };
                let (plan, mut found) = (SearchPlan::from_request(&request).unwrap(), Vec::new());
                for source in sources.chunks(1) {
                    found.push(complete(fixture.engine.search(source, &plan).await.unwrap()).traces);
                }
                assert_eq!(found[0], found[1], "{}", request.query);
            }
        });
    }
}

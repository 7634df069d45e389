//! Realistic traces, with the stats that a human would expect.

use std::collections::BTreeMap;

use clew_model::otlp::view::kind;

use super::*;
use crate::span::{ERROR, number};
use crate::{Rollup, RollupSelection, RollupSeries, UninstrumentedPeer};

/// Service, name, kind, position of the parent, start and end in milliseconds.
type Row = (&'static str, &'static str, i32, Option<u32>, u64, u64);

const MILLI: u64 = 1_000_000;

fn spans(builder: &mut RollupBuilder, rows: &[Row]) -> Vec<RollupSpan> {
    let span = |(service, name, kind, parent, start, end): &Row| RollupSpan {
        service: builder.service(service, ""),
        name: builder.intern_text(name),
        kind: number(*kind),
        start: start * MILLI,
        nanos: (end - start) * MILLI,
        bytes: 10,
        parent: parent.map_or(RollupParent::Root, RollupParent::Span),
        ..RollupSpan::default()
    };
    rows.iter().map(span).collect()
}

/// The count, the number of failures, and the total duration in milliseconds of each series.
type ShownStats = BTreeMap<String, (u64, u64, u64)>;

fn shown(rollup: &Rollup) -> ShownStats {
    let named = |series: &RollupSeries| match series {
        RollupSeries::Operation { service, name, .. } => format!("{}: {name}", service.name),
        RollupSeries::Call { client, server, connection, side, .. } => {
            format!("{} to {} {connection:?} {side:?}", client.name, server.name)
        }
        RollupSeries::Failure(series) => format!("failure in {}", series.operation),
        RollupSeries::Peer { server, address, .. } => format!("{} at {address}", server.name),
        RollupSeries::Request { class, .. } => format!("request {}", class.operation),
        RollupSeries::Own { class, service, operation, .. } => {
            format!("{}: {} in {operation}", class.operation, service.name)
        }
        RollupSeries::Gap { class, client, server, operation, .. } => {
            format!("{}: {} to {} {operation}", class.operation, client.name, server.name)
        }
        other => format!("{other:?}"),
    };
    let minutes = rollup.minutes().flat_map(|(_, series)| series);
    minutes.map(|(s, f)| (named(s), (f.count, f.errors, f.nanos / MILLI))).collect()
}

fn count(rows: &[Row], change: impl Fn(&mut RollupBuilder, &mut [RollupSpan])) -> ShownStats {
    let mut builder = RollupBuilder::new(RollupSelection::ALL);
    let mut spans = spans(&mut builder, rows);
    change(&mut builder, &mut spans);
    builder.add_trace(&spans);
    let found = shown(&builder.take());
    // The order of the spans does not matter.
    let last = u32::try_from(spans.len() - 1).unwrap();
    let mut turned: Vec<RollupSpan> = spans.iter().rev().copied().collect();
    for span in &mut turned {
        if let RollupParent::Span(parent) = &mut span.parent {
            *parent = last - *parent;
        }
    }
    builder.add_trace(&turned);
    assert_eq!(shown(&builder.take()), found);
    found
}

fn lines(lines: &[(&str, (u64, u64, u64))]) -> ShownStats {
    lines.iter().map(|(name, stats)| ((*name).to_owned(), *stats)).collect()
}

/// Leaves out operations, which are just the spans.
fn without_spans(found: ShownStats, services: &[&str]) -> ShownStats {
    let is_span =
        |name: &str| services.iter().any(|service| name.starts_with(&format!("{service}: ")));
    found.into_iter().filter(|(name, _)| !is_span(name)).collect()
}

#[test]
fn a_gateway_whose_spans_overlap_is_charged_for_its_own_time_only() {
    let found = count(
        &[
            ("gate", "GET /", kind::SERVER, None, 0, 100),
            ("gate", "handler", kind::INTERNAL, Some(0), 0, 100),
            ("gate", "call", kind::CLIENT, Some(0), 10, 90),
            ("shop", "list", kind::SERVER, Some(2), 20, 80),
        ],
        |_, _| {},
    );
    let expected = lines(&[
        ("GET /: gate in GET /", (1, 0, 20)),
        ("GET /: gate to shop list", (1, 0, 20)),
        ("GET /: shop in list", (1, 0, 60)),
        ("gate to shop Direct Client", (1, 0, 80)),
        ("gate to shop Direct Server", (1, 0, 60)),
        ("request GET /", (1, 0, 100)),
        ("user to gate Virtual Client", (1, 0, 100)),
        ("user to gate Virtual Server", (1, 0, 100)),
    ]);
    assert_eq!(without_spans(found.clone(), &["gate", "shop"]), expected);
    assert_eq!((found["gate: handler"], found.len()), ((1, 0, 100), 12));
}

#[test]
fn servers_without_spans_are_known_by_their_clients() {
    let found = count(
        &[
            ("shop", "buy", kind::SERVER, None, 0, 100),
            ("shop", "save", kind::CLIENT, Some(0), 10, 40),
            // A database driver's span and that of the library below it are one call.
            ("shop", "INSERT", kind::CLIENT, Some(1), 12, 40),
            ("shop", "send", kind::PRODUCER, Some(0), 50, 60),
            ("shop", "unknown", kind::CLIENT, Some(0), 55, 70),
        ],
        |builder, spans| {
            set_peer(builder, &mut spans[1], ConnectionType::Database, "orders");
            set_peer(builder, &mut spans[2], ConnectionType::Database, "orders");
            spans[2].status = ERROR;
            set_peer(builder, &mut spans[3], ConnectionType::Messaging, "mails");
        },
    );
    let expected = lines(&[
        ("buy: shop in buy", (1, 0, 50)),
        ("buy: shop to orders INSERT", (1, 1, 28)),
        ("buy: shop to mails send", (1, 0, 10)),
        ("buy: shop to  unknown", (1, 0, 15)),
        ("request buy", (1, 0, 100)),
        ("user to shop Virtual Client", (1, 0, 100)),
        ("user to shop Virtual Server", (1, 0, 100)),
        ("shop to mails Messaging Client", (1, 0, 10)),
        ("shop to mails Messaging Server", (1, 0, 10)),
        ("shop to mails Messaging Sent", (1, 0, 10)),
        ("shop to mails Messaging ViaQueue", (1, 0, 0)),
        ("shop to orders Database Client", (1, 1, 28)),
        ("shop to orders Database Server", (1, 1, 28)),
    ]);
    assert_eq!(without_spans(found, &["shop"]), expected);
}

#[test]
fn nobody_waits_for_a_consumer_that_outlasts_the_request() {
    let found = count(
        &[
            ("shop", "buy", kind::SERVER, None, 0, 100),
            ("shop", "send", kind::PRODUCER, Some(0), 10, 20),
            ("mail", "receive", kind::CONSUMER, Some(1), 35, 115),
        ],
        |_, spans| spans[2].status = ERROR,
    );
    assert_eq!(found["buy: shop in buy"], (1, 0, 90));
    assert_eq!(found["buy: mail in receive"], (1, 1, 80));
    assert_eq!(found["buy: shop to mail receive"], (1, 0, 10));
    assert_eq!(found["shop to mail Messaging Server"], (1, 1, 80));
}

#[test]
fn a_failure_is_that_of_the_service_where_it_began() {
    let rows = [
        ("gate", "GET /", kind::SERVER, None, 0, 100),
        ("gate", "call", kind::CLIENT, Some(0), 10, 90),
        ("shop", "list", kind::SERVER, Some(1), 20, 80),
    ];
    let all_failed = count(&rows, |_, spans| spans.iter_mut().for_each(|s| s.status = ERROR));
    assert_eq!(all_failed["GET /: gate in GET /"].1, 0);
    assert_eq!(all_failed["GET /: gate to shop list"].1, 0);
    assert_eq!(all_failed["GET /: shop in list"].1, 1);
    let cut_off = count(&rows, |_, spans| spans[..2].iter_mut().for_each(|s| s.status = ERROR));
    assert_eq!(cut_off["GET /: gate in GET /"].1, 0);
    assert_eq!(cut_off["GET /: gate to shop list"].1, 1);
    assert_eq!(cut_off["GET /: shop in list"].1, 0);
    assert_eq!(cut_off["gate to shop Direct Server"].1, 1);
}

#[test]
fn odd_parents_lose_no_span() {
    let found = count(
        &[
            ("gate", "GET /", kind::SERVER, None, 0, 10),
            ("shop", "lost", kind::SERVER, Some(0), 3, 8),
            ("shop", "circle", kind::INTERNAL, Some(3), 0, 5),
            ("shop", "circle", kind::INTERNAL, Some(2), 0, 5),
            ("shop", "below", kind::INTERNAL, Some(3), 0, 5),
        ],
        |_, spans| spans[1].parent = RollupParent::Missing,
    );
    // A span whose parent did not arrive still belongs to the trace's request.
    assert_eq!(found["GET /: shop in lost"], (1, 0, 5));
    assert_eq!(found["shop: circle"], (2, 0, 10));
    assert_eq!(found["shop: below"], (1, 0, 5));
    assert!(!found.contains_key("GET /: shop in below"));
    let orphan = [("shop", "lost", kind::SERVER, None, 3, 8)];
    let found = count(&orphan, |_, spans| spans[0].parent = RollupParent::Missing);
    assert_eq!(found[": shop in lost"], (1, 0, 5));
    assert_eq!(found.len(), 2);
}

fn edges(found: &ShownStats) -> Vec<(&str, u64)> {
    let edges =
        found.iter().filter_map(|(name, stats)| Some((name.strip_suffix(" Server")?, stats.0)));
    edges.filter(|(name, _)| !name.starts_with(USER_SERVICE)).collect()
}

fn set_peer(
    builder: &mut RollupBuilder,
    span: &mut RollupSpan,
    connection: ConnectionType,
    name: &str,
) {
    span.peer = Some(UninstrumentedPeer { connection, name: builder.intern_text(name) });
}

#[test]
fn http_requests_below_a_database_span_are_one_database_call() {
    let rows = [
        ("shop", "find", kind::SERVER, None, 0, 100),
        ("shop", "search", kind::CLIENT, Some(0), 10, 40),
        ("shop", "POST", kind::CLIENT, Some(1), 12, 20),
        ("shop", "POST", kind::CLIENT, Some(1), 22, 38),
    ];
    let found = count(&rows, |builder, spans| {
        set_peer(builder, &mut spans[1], ConnectionType::Database, "elasticsearch");
        set_peer(builder, &mut spans[2], ConnectionType::Virtual, "es-1");
    });
    assert_eq!(edges(&found), [("shop to elasticsearch Database", 1)]);
    assert_eq!(found["find: shop to elasticsearch search"], (1, 0, 30));
}

/// The context travels in the messages of the protocol, so the server is not below the HTTP request.
const LAYERS: [Row; 5] = [
    ("agent", "chat", kind::SERVER, None, 0, 100),
    ("agent", "tools/call", kind::CLIENT, Some(0), 10, 90),
    ("agent", "send", kind::CLIENT, Some(1), 11, 89),
    ("kb", "search", kind::SERVER, Some(2), 60, 80),
    ("agent", "POST", kind::CLIENT, Some(2), 50, 85),
];

fn post_to_host(builder: &mut RollupBuilder, spans: &mut [RollupSpan]) {
    let names = ["POST", "try"].map(|name| builder.intern_text(name));
    for span in spans.iter_mut().filter(|span| names.contains(&span.name)) {
        set_peer(builder, span, ConnectionType::Virtual, "kb.local");
    }
}

#[test]
fn layers_of_client_spans_are_one_call() {
    let found = count(&LAYERS, post_to_host);
    assert_eq!(edges(&found), [("agent to kb Direct", 1)]);
    assert_eq!(found["chat: agent to kb search"], (1, 0, 58));
    assert_eq!(found["kb at kb.local"].0, 1);
    let mut rows = LAYERS.to_vec();
    rows.push(("kb", "POST /mcp", kind::SERVER, Some(4), 55, 82));
    assert_eq!(edges(&count(&rows, post_to_host)), [("agent to kb Direct", 1)]);
}

#[test]
fn released_rules_still_count_each_layer() {
    let options = crate::RollupOptions::DEFAULT.with_rules(CountingRules::V4);
    let mut builder = RollupBuilder::new(RollupSelection::ALL).with_options(options);
    let mut spans = spans(&mut builder, &LAYERS);
    post_to_host(&mut builder, &mut spans);
    builder.add_trace(&spans);
    let expected = [("agent to kb Direct", 1), ("agent to kb.local Virtual", 1)];
    assert_eq!(edges(&shown(&builder.take())), expected);
}

#[test]
fn retries_below_one_client_span_are_several_calls() {
    let mut rows = LAYERS.to_vec();
    rows.extend([12, 30].map(|start| ("agent", "try", kind::CLIENT, Some(2), start, start + 5)));
    let found = count(&rows, |builder, spans| {
        post_to_host(builder, spans);
        spans[5..].iter_mut().for_each(|span| span.status = ERROR);
    });
    assert_eq!(edges(&found), [("agent to kb Direct", 1), ("agent to kb.local Virtual", 2)]);
    assert_eq!(found["agent to kb.local Virtual Client"], (2, 2, 10));
    rows.extend([13, 31].map(|start| ("kb", "search", kind::SERVER, Some(2), start, start + 2)));
    assert_eq!(edges(&count(&rows, post_to_host)), [("agent to kb Direct", 3)]);
}

#[test]
fn a_call_to_another_address_is_not_the_transport() {
    let mut rows = LAYERS;
    rows[4] = ("agent", "token", kind::CLIENT, Some(2), 12, 30);
    let found = count(&rows, |builder, spans| {
        set_peer(builder, &mut spans[2], ConnectionType::Virtual, "kb.local");
        set_peer(builder, &mut spans[4], ConnectionType::Virtual, "login");
    });
    assert_eq!(edges(&found), [("agent to kb Direct", 1), ("agent to login Virtual", 1)]);
}

#[test]
fn siblings_from_two_libraries_are_one_call_if_they_take_the_same_time() {
    for (end, calls) in [(88, 1), (20, 2)] {
        let rows = [
            ("agent", "answer", kind::SERVER, None, 0, 100),
            ("agent", "openai.chat", kind::CLIENT, Some(0), 10, 90),
            ("agent", "POST", kind::CLIENT, Some(0), 12, end),
        ];
        let found = count(&rows, |builder, spans| {
            for (span, scope) in spans[1..].iter_mut().zip(["openai", "httpx"]) {
                set_peer(builder, span, ConnectionType::Virtual, "api");
                span.traits.library = crate::service_hash(scope);
            }
        });
        assert_eq!(edges(&found), [("agent to api Virtual", calls)]);
    }
}

#[test]
fn a_consumer_in_a_trace_of_its_own_is_called_by_its_queue() {
    let rows = [
        ("mail", "receive", kind::CONSUMER, None, 0, 100),
        ("mail", "process", kind::CONSUMER, Some(0), 10, 40),
        ("mail", "process", kind::CONSUMER, Some(0), 40, 90),
    ];
    let in_queue = |builder: &mut RollupBuilder, spans: &mut [RollupSpan]| {
        for span in spans {
            set_peer(builder, span, ConnectionType::Messaging, "orders");
        }
    };
    assert_eq!(edges(&count(&rows, in_queue)), [("orders to mail Messaging", 2)]);
    let below_producer = [
        ("shop", "send", kind::PRODUCER, None, 0, 10),
        ("mail", "receive", kind::CONSUMER, Some(0), 250, 300),
        ("mail", "process", kind::CONSUMER, Some(1), 260, 290),
    ];
    let found = count(&below_producer, in_queue);
    assert_eq!(edges(&found), [("shop to mail Messaging", 1)]);
    assert_eq!(found["shop to mail Messaging Queue"], (1, 0, 240));
}

#[test]
fn a_long_span_counts_once_by_either_clock() {
    let mut builder = RollupBuilder::new(RollupSelection::STORED);
    let spans = spans(&mut builder, &[("shop", "hang", kind::SERVER, None, 1, 40 * 60_000 + 1)]);
    builder.add_trace(&spans);
    let stored = builder.take().encode();
    for (clock, minute) in [(crate::SpanClock::Start, 0), (crate::SpanClock::End, 40)] {
        let families =
            crate::FamilySet::from_slice(&[SeriesFamily::Operations, SeriesFamily::Calls]);
        let rollup =
            Rollup::decode(&stored, &RollupSelection { clock, families, ..RollupSelection::ALL })
                .unwrap();
        let cells = Vec::from_iter(rollup.minutes().map(|(minute, cells)| (minute, cells.len())));
        assert_eq!(cells, [(minute, 3)]);
    }
}

#[test]
fn a_span_that_names_its_own_service_is_no_call_unless_it_is_answered() {
    let rows = [
        ("shop", "buy", kind::SERVER, None, 0, 100),
        ("store", "SELECT", kind::CLIENT, Some(0), 0, 30),
        ("shop", "GET", kind::CLIENT, Some(0), 40, 90),
        ("shop", "price", kind::SERVER, Some(2), 41, 89),
    ];
    let found = count(&rows, |builder, spans| {
        set_peer(builder, &mut spans[1], ConnectionType::Virtual, "store");
        set_peer(builder, &mut spans[2], ConnectionType::Virtual, "shop");
    });
    assert_eq!(edges(&found), [("shop to shop Direct", 1), ("shop to store Direct", 1)]);
    assert_eq!(found["buy: store in SELECT"], (1, 0, 30));
}

#[test]
fn the_steps_of_a_driver_are_no_queries() {
    let rows = [
        ("shop", "buy", kind::INTERNAL, None, 0, 100),
        ("shop", "Ping", kind::CLIENT, Some(0), 0, 5),
        ("shop", "SELECT carts", kind::CLIENT, Some(0), 10, 30),
        ("shop", "Execute prepared statement", kind::CLIENT, Some(2), 11, 29),
        ("shop", "Execute statement", kind::CLIENT, Some(0), 40, 50),
    ];
    let found = count(&rows, |builder, spans| {
        for (at, span) in spans.iter_mut().enumerate().skip(1) {
            set_peer(builder, span, ConnectionType::Database, "db");
            let scope = if at == 2 { "jdbc" } else { clew_model::semconv::MYSQL_DRIVER_SCOPE };
            span.traits.library = crate::service_hash(scope);
        }
    });
    assert_eq!(edges(&found), [("shop to db Database", 2)]);
    assert_eq!(found["buy: shop to db SELECT carts"], (1, 0, 20));
    assert_eq!(found["buy: shop to db Ping"], (1, 0, 5));
}

#[test]
fn a_long_step_has_the_repeats_of_its_minutes() {
    let query = |start| ("shop", "SELECT", kind::CLIENT, Some(0), start, start + 5);
    let mut rows = vec![("shop", "buy", kind::SERVER, None, 59_000, 62_000)];
    rows.extend([59_100, 61_000, 59_200, 61_100, 61_200].map(query));
    for step in [1, 5, RollupSelection::WHOLE_RANGE] {
        let mut builder = RollupBuilder::new(RollupSelection { step, ..RollupSelection::ALL });
        let spans = spans(&mut builder, &rows);
        (0..100).for_each(|_| builder.add_trace(&spans));
        let rollup = builder.take();
        let repeats = rollup.family_cells(SeriesFamily::Gaps).map(|(.., stats)| stats.repeated);
        assert_eq!(repeats.sum::<u64>(), 300, "steps of {step} minutes");
    }
}

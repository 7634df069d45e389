//! The requests, visits and gaps of spans as real instrumentations send them.

use std::sync::Arc;

use clew_model::TraceId;
use clew_model::otlp::writer::{SpanWriter, encode_resource};
use clew_model::trace::{ResourceRecord, SpanRecord};

use super::*;
use crate::{
    FamilySet, LinkedSpan, MINUTE_NANOS, Rollup, RollupDirectory, RollupOptions, RollupSelection,
    RollupSeries, RollupWriter, SeriesFamily, ServiceIdentity, ServiceScope, SpanTrees, TraceRoles,
};

/// Service, name, kind, and an attribute as `key=value`.
type Row = (&'static str, &'static str, u8, &'static str);

const PROXIED: [Row; 4] = [
    ("proxy", "GET", SERVER, ""),
    ("proxy", "GET", CLIENT, "server.address=web.internal"),
    ("web", "GET /cart", SERVER, "http.route=/cart"),
    ("stock", "GET /items", SERVER, "http.route=/items"),
];

/// Each span is the child of the one before. The first takes 100 ns, and each further one 20 less.
fn records(rows: &[Row], minute: u64) -> Vec<SpanRecord> {
    let record = |(&(service, name, kind, attribute), depth): (&Row, u64)| {
        let resource = encode_resource([
            ("service.name", service),
            ("service.namespace", "shop"),
            ("deployment.environment", "prod"),
        ]);
        let (mut span, start) =
            (SpanWriter::new([1; 16], (depth + 1).to_be_bytes()), minute * MINUTE_NANOS + 1);
        span.name(name)
            .kind(i32::from(kind))
            .times(start + 10 * depth, start + 100 - 10 * depth)
            .attributes(attribute.split_once('='));
        SpanRecord {
            resource: Arc::new(ResourceRecord {
                bytes: resource.into(),
                ..ResourceRecord::default()
            }),
            scope: Arc::default(),
            bytes: span.finish().into(),
        }
    };
    rows.iter().zip(0..).map(record).collect()
}

fn with_parents(records: &[SpanRecord]) -> Vec<(&SpanRecord, Option<usize>)> {
    records.iter().enumerate().map(|(at, record)| (record, at.checked_sub(1))).collect()
}

/// Also checks that the trace counts the same if every span is in another source.
fn count(rows: &[Row], minute: u64, rules: CountingRules) -> Rollup {
    let new = || {
        RollupBuilder::new(RollupSelection::STORED)
            .with_options(RollupOptions::DEFAULT.with_rules(rules))
    };
    let (records, mut builder) = (records(rows, minute), new());
    let spans = builder.read_records(&with_parents(&records));
    builder.add_trace(&spans);
    let whole = builder.take();
    let fragment = |(record, parent_id): (&SpanRecord, u64)| {
        let mut names = new();
        let parent = if parent_id == 0 { RollupParent::Root } else { RollupParent::Missing };
        let span = RollupSpan { parent, ..names.read_records(&[(record, None)])[0] };
        let trace = (
            TraceId([1; 16]),
            vec![LinkedSpan { span, id: parent_id + 1, parent_id, may_be_part: false }],
        );
        Arc::new(SpanTrees::decode(&SpanTrees::new(names, vec![trace]).encode()).unwrap())
    };
    let mut fragments = Vec::from_iter(records.iter().zip(0..).map(fragment));
    fragments.reverse();
    assert!(builder.add_span_trees(&fragments, |_| true).is_empty());
    assert_eq!(builder.take(), whole);
    whole
}

fn request(rows: &[Row]) -> String {
    let roles = TraceRoles::read(with_parents(&records(rows, 0)), &RollupOptions::DEFAULT);
    let (class, dimensions) = (roles.request(), Default::default());
    assert!(
        count(rows, 0, CountingRules::V2)
            .series()
            .contains(&RollupSeries::Request { class: class.clone(), dimensions })
    );
    assert!(clew_traceql::parse(&format!("{{ {} }}", class.condition())).is_ok());
    format!("{:?} {} {}", class.kind, class.service.name, class.operation)
}

#[test]
fn the_first_server_span_with_a_route_names_the_request() {
    let [proxy, call, web, stock] = PROXIED;
    assert_eq!(request(&PROXIED), "User web GET /cart");
    assert_eq!(request(&[proxy, call]), "User proxy GET");
    assert_eq!(request(&[proxy, ("web", "GET", SERVER, "http.route=/a")]), "User web GET /a");
    assert_eq!(
        request(&[("proxy", "GET /**", SERVER, "http.route=/**"), web]),
        "User web GET /cart"
    );
    assert_eq!(request(&[("rpc", "Cart/Get", SERVER, ""), stock]), "User rpc Cart/Get");
    assert_eq!(request(&[("cron", "clean", INTERNAL, ""), stock]), "User cron clean");
    assert_eq!(request(&[proxy, ("proxy", "send", PRODUCER, ""), stock]), "User proxy GET");
}

#[test]
fn health_checks_and_polling_are_no_requests_of_users() {
    let [proxy, call, web, _] = PROXIED;
    assert_eq!(
        request(&[proxy, ("web", "check", SERVER, "http.route=/health")]),
        "HealthCheck web check"
    );
    assert_eq!(request(&[("web", "GET", SERVER, "url.path=/readyz")]), "HealthCheck web GET");
    assert_eq!(request(&[("mail", "BRPOP", CLIENT, "db.system=redis")]), "Polling mail BRPOP");
    assert_eq!(request(&[("web", "tcp.connect", INTERNAL, "")]), "Polling web tcp.connect");
    assert_eq!(request(&[call, web]), "User web GET /cart");
}

#[test]
fn the_wait_for_a_connection_is_the_time_of_the_caller() {
    let times = |rows: &[Row]| {
        let rollup = count(rows, 0, CountingRules::V2);
        [SeriesFamily::OwnTimes, SeriesFamily::Gaps]
            .map(|family| rollup.family_cells(family).map(|(.., stats)| stats.nanos).sum::<u64>())
    };
    let [query, connect] =
        ["SELECT", "pool.acquire"].map(|name| ("web", name, CLIENT, "db.name=a"));
    assert_eq!(times(&[PROXIED[2], query]), [20, 80]);
    assert_eq!(times(&[PROXIED[2], connect]), [100, 0]);
    assert_eq!(times(&[PROXIED[2], query, connect]), [80, 20]);
}

#[test]
fn a_service_stays_the_same_across_the_upgrade() {
    let mut rollup = count(&PROXIED, 3, CountingRules::V1);
    assert_eq!(rollup.last_minute_of_earlier_rules(), None);
    rollup.merge(count(&PROXIED, 5, CountingRules::V2));
    assert_eq!(rollup.last_minute_of_earlier_rules(), Some(3));
    assert!(rollup.fill_environments_from_dimensions());
    assert!(rollup.fill_environments_from_operations(&rollup.clone()));
    let all = rollup.clone();
    rollup.retain_scope(&ServiceIdentity::new("", "shop", "prod").scope());
    assert_eq!(rollup, all);
    rollup.retain_scope(&ServiceScope { environment: Some("".into()), namespace: None });
    assert!(rollup.is_empty());
}

#[test]
fn totals_are_read_from_tables_of_their_own() {
    let mut rollup = Rollup::default();
    for name in ["GET /cart", "PUT /cart", "GET /search", "POST /orders"] {
        rollup.merge(count(
            &[("web", name, SERVER, ""), ("web", name, CLIENT, ""), PROXIED[3]],
            0,
            CountingRules::V2,
        ));
    }
    let mut writer = RollupWriter::new(RollupOptions::DEFAULT, &[1]).unwrap().with_all_tables();
    writer.add(&rollup).unwrap();
    let stored = writer.finish();
    let directory = RollupDirectory::parse(&stored).unwrap();
    for (family, series) in
        [(SeriesFamily::Requests, 1), (SeriesFamily::OwnTimes, 2), (SeriesFamily::Gaps, 1)]
    {
        let details =
            RollupSelection { families: FamilySet::NONE.with(family), ..RollupSelection::STORED };
        let totals = RollupSelection { names: false, ..details.clone() };
        assert_ne!(directory.ranges(&totals), directory.ranges(&details));
        let read = directory.decode(&stored, &totals).unwrap();
        assert_eq!((read.series().len(), read.count(family)), (series, rollup.count(family)));
    }
}

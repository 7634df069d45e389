//! The requests, visits and gaps of spans as real instrumentations send them.

use std::sync::Arc;

use clew_model::TraceId;
use clew_model::otlp::writer::{SpanWriter, encode_resource};
use clew_model::trace::{ResourceRecord, SpanRecord};

use super::*;
use crate::span::ERROR;
use crate::{
    FamilySet, LinkedSpan, MINUTE_NANOS, Rollup, RollupDirectory, RollupOptions, RollupSelection,
    RollupSeries, RollupWriter, SeriesFamily, SeriesStats, ServiceIdentity, ServiceScope,
    SpanTrees, TraceRoles,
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
        count(rows, 0, CountingRules::LATEST)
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
fn a_programs_own_work_is_no_request_of_users() {
    let [_, call, web, _] = PROXIED;
    let probe = ("web", "GET", SERVER, "url.path=/readyz");
    assert_eq!(request(&[call, probe]), "HealthCheck web GET");
    assert_eq!(
        request(&[("web", "GET ^healthcheck/$", SERVER, "")]),
        "HealthCheck web GET ^healthcheck/$"
    );
    assert_eq!(
        request(&[("web", "GET ^a/(?P<id>.+)/ready$", SERVER, "")]),
        "User web GET ^a/(?P<id>.+)/ready$"
    );
    assert_eq!(request(&[("web", "GET", CLIENT, ""), web]), "Polling web GET /cart");
    let step = ("web", "refresh", INTERNAL, "");
    assert_eq!(request(&[step, step]), "Internal web refresh");
    assert_eq!(request(&[step, ("web", "SELECT", CLIENT, "db.name=a")]), "User web refresh");
}

/// The spans of some rows after a change, counted by the latest rules.
fn count_changed(rows: &[Row], change: impl Fn(&mut RollupBuilder, &mut [RollupSpan])) -> Rollup {
    let mut builder = RollupBuilder::new(RollupSelection::STORED);
    let mut spans = builder.read_records(&with_parents(&records(rows, 0)));
    change(&mut builder, &mut spans);
    builder.add_trace(&spans);
    let rollup = builder.take();
    assert_eq!(Rollup::decode(&rollup.encode(), &RollupSelection::STORED).unwrap(), rollup);
    rollup
}

fn sum(rollup: &Rollup, family: SeriesFamily, amount: fn(&SeriesStats) -> u64) -> u64 {
    rollup.family_cells(family).map(|(.., stats)| amount(stats)).sum()
}

#[test]
fn a_rejection_counts_once_where_it_began() {
    use SeriesFamily::{Gaps, OwnTimes, Requests};
    let code = "http.response.status_code=429";
    let rows =
        [("edge", SERVER), ("edge", CLIENT), ("proxy", SERVER), ("proxy", CLIENT), ("web", SERVER)]
            .map(|(service, kind)| (service, "GET", kind, code));
    let rejected =
        |rollup: &Rollup| [Requests, OwnTimes, Gaps].map(|of| sum(rollup, of, |of| of.rejected));
    assert_eq!(rejected(&count(&rows, 0, CountingRules::V3)), [0, 0, 0]);
    assert_eq!(rejected(&count(&rows, 0, CountingRules::V4)), [1, 1, 0]);
    let marked =
        count_changed(&rows, |_, spans| [1, 3].into_iter().for_each(|at| spans[at].status = ERROR));
    assert_eq!((rejected(&marked), sum(&marked, Gaps, |of| of.errors)), ([1, 0, 1], 1));
    let failed = count_changed(&rows[4..], |_, spans| spans[0].status = ERROR);
    assert_eq!((rejected(&failed), sum(&failed, OwnTimes, |of| of.errors)), ([0, 0, 0], 1));
}

#[test]
fn later_rules_know_more_rejections_and_say_so() {
    for code in [
        "http.response.status_code=400",
        "http.status_code=422",
        "rpc.grpc.status_code=3",
        "rpc.connect_rpc.error_code=unauthenticated",
        "rpc.jsonrpc.error_code=-32602",
    ] {
        for (rules, expected) in [(CountingRules::V4, 0), (CountingRules::V5, 1)] {
            let stored = count(&[("web", "Get", SERVER, code)], 0, rules).encode();
            let rollup = Rollup::decode(&stored, &RollupSelection::STORED).unwrap();
            assert_eq!(sum(&rollup, SeriesFamily::OwnTimes, |of| of.rejected), expected, "{code}");
            assert_eq!(sum(&rollup, SeriesFamily::OwnTimes, |of| of.since_v5), expected);
        }
    }
}

#[test]
fn a_request_of_minutes_is_long_running_unless_it_fails() {
    for (status, kind) in [(0, RequestKind::LongRunning), (ERROR, RequestKind::User)] {
        let rollup = count_changed(&PROXIED[2..3], |_, spans| {
            (spans[0].nanos, spans[0].status) = (10 * MINUTE_NANOS, status)
        });
        let has_kind = |of: &RollupSeries| matches!(of, RollupSeries::Request { class, .. } if class.kind == kind);
        assert!(rollup.series().iter().any(has_kind), "{rollup:?}");
    }
}

#[test]
fn the_wait_for_a_task_is_not_the_own_time_of_its_producer() {
    let queue = "messaging.destination.name=tasks";
    let rows = [PROXIED[2], ("web", "send", PRODUCER, queue), ("worker", "run", CONSUMER, queue)];
    let own_nanos = |task_nanos| {
        let rollup =
            count_changed(&rows, |_, spans| (spans[1].nanos, spans[2].nanos) = (5, task_nanos));
        sum(&rollup, SeriesFamily::OwnTimes, |of| of.nanos) - task_nanos
    };
    assert_eq!([own_nanos(75), own_nanos(10)], [20, 95]);
}

#[test]
fn a_call_has_the_weight_of_its_client() {
    for weights in [[10.0, 10.0, 50.0], [50.0, 50.0, 10.0]] {
        let rollup = count_changed(&PROXIED[..3], |builder, spans| {
            for (span, weight) in spans.iter_mut().zip(weights) {
                span.dimensions = Some(builder.dimensions_for_weight(weight));
            }
        });
        let is_edge =
            |of: &&RollupSeries| matches!(of.family(), SeriesFamily::Calls | SeriesFamily::Gaps);
        assert!(rollup.series().iter().filter(is_edge).all(|of| of.weight() == Some(weights[1])));
    }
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

//! Compares rollups of random traces with a simple count, second by second. The spans are scattered
//! over heads and blocks, and some are sent twice.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{BlockOptions, SpanTable};
use clew_engine::{BlockLocation, QueryLimits, RollupPlan, count_span_trees};
use clew_model::TraceId;
use clew_model::otlp::writer::{SpanWriter, encode_request, encode_resource};
use clew_model::semconv::CountingRules;
use clew_proto::query::v1::MetricsRequest;
use clew_rollup::{
    CallSide, ConnectionType, FamilySet, IdlePeriods, MINUTE_NANOS, RequestClass, RequestKind,
    Rollup, RollupOptions, RollupSelection, RollupSeries, SeriesDetail, SeriesFamily,
    ServiceIdentity, ServiceSet, USER_SERVICE, to_minute,
};
use clew_test_features::sampled_cases;
use proptest::prelude::*;

use super::fixture::{Fixture, complete, encode_block, put_block, put_bytes};
use super::run;
use super::search::limits;
use super::spans::{Resource, SpanModel, TraceModel, span_table};
use super::world::{Layout, World, layouts};

const SECOND: u64 = 1_000_000_000;

/// Spreads the traces over some minutes, in whole seconds.
fn spread(mut layout: Layout) -> Layout {
    for span in layout.traces.iter_mut().flat_map(|trace| &mut trace.spans) {
        span.start *= 5 * SECOND;
        span.duration *= SECOND;
    }
    layout
}

/// Evaluates a trace as slowly and simply as possible.
struct Plain<'a>(&'a TraceModel);

const INTERNAL: u8 = 1;
const SERVER: u8 = 2;
const CLIENT: u8 = 3;
const PRODUCER: u8 = 4;
const CONSUMER: u8 = 5;

fn service(span: &SpanModel) -> ServiceIdentity {
    ServiceIdentity::named(&*span.service())
}

fn call_series(
    client: ServiceIdentity,
    server: &SpanModel,
    connection: ConnectionType,
    side: CallSide,
) -> RollupSeries {
    RollupSeries::Call {
        client,
        server: service(server),
        connection,
        side,
        detail: SeriesDetail::default(),
    }
}

fn calls(span: &SpanModel) -> bool {
    span.kind == CLIENT || span.kind == PRODUCER
}

fn failed(span: &SpanModel) -> bool {
    span.status == 2
}

impl Plain<'_> {
    /// The spans whose ancestors form no cycle.
    fn rooted(&self) -> impl Iterator<Item = &SpanModel> {
        self.0.spans.iter().filter(|span| self.above(span).is_some())
    }

    fn parent(&self, span: &SpanModel) -> Option<&SpanModel> {
        self.0.spans.iter().find(|other| other.id == span.parent)
    }

    /// The ancestors, nearest first. `None` if they form a cycle.
    fn above(&self, span: &SpanModel) -> Option<Vec<&SpanModel>> {
        let mut above: Vec<&SpanModel> = Vec::new();
        let mut at = self.parent(span);
        while let Some(span) = at {
            if above.len() > self.0.spans.len() {
                return None;
            }
            above.push(span);
            at = self.parent(span);
        }
        Some(above)
    }

    fn is_entry(&self, span: &SpanModel) -> bool {
        self.parent(span).is_none_or(|parent| {
            let is_served = span.kind == SERVER || span.kind == CONSUMER;
            service(parent) != service(span) || (calls(parent) && is_served)
        })
    }

    /// The ID of the entry span of the visit that a span belongs to.
    fn visit(&self, span: &SpanModel) -> u8 {
        match self.parent(span) {
            Some(parent) if !self.is_entry(span) => self.visit(parent),
            _ => span.id,
        }
    }

    fn request_kind(&self, root: &SpanModel) -> RequestKind {
        // Each span below the root, with the spans above it.
        let below = self.0.spans.iter().filter_map(|span| Some((span, self.above(span)?)));
        let below = below.filter(|(_, above)| above.last().is_some_and(|top| top.id == root.id));
        let work =
            below.clone().filter(|(span, _)| [SERVER, PRODUCER, CONSUMER].contains(&span.kind));
        let mut first_work = work.filter(|(_, above)| above.iter().all(|of| of.kind != SERVER));
        match root.kind {
            CLIENT
                if first_work.all(|(of, _)| of.kind == SERVER && service(of) == service(root)) =>
            {
                RequestKind::Polling
            }
            CLIENT | SERVER if root.duration > 60 * SECOND && !failed(root) => {
                RequestKind::LongRunning
            }
            INTERNAL if below.clone().all(|(span, _)| span.kind <= INTERNAL) => {
                RequestKind::Internal
            }
            _ => RequestKind::User,
        }
    }

    /// The producers of a visit whose consumers it waited for, with these and that time.
    fn awaited(&self, entry: &SpanModel) -> Vec<(&SpanModel, &SpanModel, Range<u64>)> {
        let period = |span: &SpanModel| span.start..span.start + span.duration;
        let (mut waits, mut idle) = (self.waits(entry), IdlePeriods::default());
        waits.sort_by_key(|span| (span.start, span.duration));
        idle.reset(period(entry), waits.iter().copied().map(period));
        let mut awaited = Vec::new();
        for call in waits.into_iter().filter(|span| calls(span) && self.visit(span) == entry.id) {
            for task in self.served(call).into_iter().filter(|task| Self::is_message(call, task)) {
                let wait = idle.wait_for(period(call).end, &period(task));
                awaited.extend(wait.map(|wait| (call, task, wait)));
            }
        }
        awaited
    }

    fn class(&self, span: &SpanModel) -> RequestClass {
        let class = |root: &SpanModel| RequestClass {
            service: service(root),
            kind: self.request_kind(root),
            operation: Arc::from(root.name.as_str()),
        };
        let top = *self.above(span).unwrap().last().unwrap_or(&span);
        if top.parent == 0 {
            return class(top);
        }
        let roots = self.0.spans.iter().filter(|span| span.parent == 0);
        let first = roots.map(|root| (root.start, class(root))).min();
        first.map_or_else(RequestClass::default, |(_, class)| class)
    }

    /// The entry spans that a span called.
    fn served(&self, caller: &SpanModel) -> Vec<&SpanModel> {
        self.rooted().filter(|span| span.parent == caller.id && self.is_entry(span)).collect()
    }

    fn is_message(caller: &SpanModel, server: &SpanModel) -> bool {
        caller.kind == PRODUCER || server.kind == CONSUMER
    }

    /// The spans during which a visit waits.
    fn waits(&self, entry: &SpanModel) -> Vec<&SpanModel> {
        let mut waits = Vec::new();
        for span in self.rooted().filter(|span| self.visit(span) == entry.id) {
            if calls(span) {
                waits.push(span);
            }
            let servers = self.served(span).into_iter();
            waits.extend(servers.filter(|server| !calls(span) && !Self::is_message(span, server)));
        }
        waits
    }

    fn is_callee_failed(&self, entry: &SpanModel) -> bool {
        self.rooted().filter(|span| self.visit(span) == entry.id).any(|span| {
            (calls(span) && failed(span))
                || self.served(span).iter().any(|s| !Self::is_message(span, s) && failed(s))
        })
    }

    fn count(&self, count: &mut impl FnMut(u64, RollupSeries, u64, bool)) {
        for span in &self.0.spans {
            let operation: Arc<str> = Arc::from(span.name.as_str());
            let series = RollupSeries::Operation {
                service: service(span),
                name: Arc::clone(&operation),
                kind: span.kind,
                status: span.status,
                detail: SeriesDetail::default(),
            };
            count(span.start, series, span.duration, failed(span));
            if self.above(span).is_none() {
                continue;
            }
            let class = self.class(span);
            if span.parent == 0 {
                let series =
                    RollupSeries::Request { class: class.clone(), dimensions: Default::default() };
                count(span.start, series, span.duration, failed(span));
            }
            if span.parent == 0 && span.kind == SERVER {
                let user = ServiceIdentity::named(USER_SERVICE);
                for side in [CallSide::Client, CallSide::Server] {
                    let series = call_series(user.clone(), span, ConnectionType::Virtual, side);
                    count(span.start, series, span.duration, failed(span));
                }
            }
            if self.is_entry(span) {
                let (waits, awaited) = (self.waits(span), self.awaited(span));
                for (call, task, wait) in &awaited {
                    let series = call_series(
                        service(call),
                        task,
                        ConnectionType::Messaging,
                        CallSide::Awaited,
                    );
                    count(call.start, series, wait.end - wait.start, failed(task));
                }
                let is_own = |second: &u64| {
                    let at = span.start + second * SECOND;
                    !waits.iter().any(|wait| wait.start <= at && at < wait.start + wait.duration)
                        && !awaited.iter().any(|(.., wait)| wait.contains(&at))
                };
                let own = (0..span.duration / SECOND).filter(is_own).count() as u64 * SECOND;
                let fault = failed(span) && !self.is_callee_failed(span);
                let service = service(span);
                let series = RollupSeries::Own {
                    class: class.clone(),
                    service,
                    operation,
                    dimensions: Default::default(),
                };
                count(span.start, series, own, fault);
            }
            self.count_calls(span, &class, count);
        }
    }

    fn count_calls(
        &self,
        client: &SpanModel,
        class: &RequestClass,
        count: &mut impl FnMut(u64, RollupSeries, u64, bool),
    ) {
        let gap_series = |server: ServiceIdentity, operation: &str| RollupSeries::Gap {
            class: class.clone(),
            client: service(client),
            server,
            operation: Arc::from(operation),
            dimensions: Default::default(),
        };
        let servers = self.served(client);
        let waited = servers.iter().filter(|server| !Self::is_message(client, server));
        let waited: u64 = waited.map(|server| server.duration).sum();
        for server in &servers {
            let is_message = Self::is_message(client, server);
            let connection =
                if is_message { ConnectionType::Messaging } else { ConnectionType::Direct };
            let call = if calls(client) { client } else { server };
            for (side, span) in [(CallSide::Client, call), (CallSide::Server, server)] {
                let series = call_series(service(client), server, connection, side);
                count(call.start, series, span.duration, failed(call) || failed(server));
            }
            if client.kind == PRODUCER {
                let series = call_series(service(client), server, connection, CallSide::Queue);
                let waited = server.start.saturating_sub(client.start + client.duration);
                count(server.start, series, waited, false);
            }
            if calls(client) {
                let series = gap_series(service(server), &server.name);
                let gap = client.duration.saturating_sub(waited) / servers.len() as u64;
                count(client.start, series, gap, failed(client) && !failed(server));
            }
        }
        let covers = self.0.spans.iter().any(|span| {
            (calls(span) || !self.served(span).is_empty()) && self.visit_has(client, span)
        });
        if calls(client) && servers.is_empty() && !covers {
            let series = gap_series(ServiceIdentity::named(""), &client.name);
            count(client.start, series, client.duration, failed(client));
        }
    }

    /// Whether a span is somewhere below another one in the same visit.
    fn visit_has(&self, above: &SpanModel, span: &SpanModel) -> bool {
        let Some(chain) = self.above(span) else { return false };
        let is_below = chain.iter().any(|other| other.id == above.id);
        is_below && self.visit(span) == self.visit(above)
    }
}

type Shown = BTreeMap<(u32, RollupSeries), (u64, u64, u64, Vec<(u64, u64, u64)>)>;

/// Everything except sizes, for which blocks only have the mean.
fn shown(rollup: &Rollup) -> Shown {
    let all = rollup.minutes().flat_map(|(minute, series)| series.map(move |s| (minute, s)));
    all.map(|(minute, (series, stats))| {
        let durations = stats.durations.buckets().collect();
        let stats = (stats.count, stats.errors, stats.nanos, durations);
        ((minute, series.clone()), stats)
    })
    .collect()
}

fn expected(layout: &Layout, wanted: &RollupSelection) -> Rollup {
    let mut expected = Rollup::default();
    for trace in &layout.traces {
        Plain(trace).count(&mut |start, series, nanos, failed| {
            let place = wanted.aligned_minute(to_minute(start));
            let service = match &series {
                RollupSeries::Operation { service, .. } | RollupSeries::Own { service, .. } => {
                    &service.name
                }
                RollupSeries::Call { client, .. } | RollupSeries::Gap { client, .. } => {
                    &client.name
                }
                RollupSeries::Request { class, .. } => &class.service.name,
                other => panic!("{other:?}"),
            };
            let is_selected =
                wanted.families.contains(series.family()) && wanted.services.contains(service);
            if let Some(place) = place.filter(|_| is_selected) {
                expected.stats_mut(place, &series).count(nanos, failed, 0);
            }
        });
    }
    expected
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(1000)))]

    #[test]
    fn every_span_and_call_counts_once_wherever_it_lies(
        layout in layouts().prop_map(spread),
        from in 0u32..4,
        minutes in 1u32..12,
        step in 1u32..4,
        families in 1u32..32,
        service in prop::option::of(prop::sample::select(vec!["x", "y", USER_SERVICE])),
        small_steps: bool,
    ) {
        let families = FamilySet::from_bits(families);
        let wanted = RollupSelection {
            minutes: from..from + minutes,
            step,
            families,
            histograms: families,
            services: service.map_or(ServiceSet::All, |name| ServiceSet::Named(vec![name.into()])),
            ..RollupSelection::ALL
        };
        let found = run(async { World::build(&layout, limits(small_steps)).await.rollup(&wanted).await });
        prop_assert_eq!(shown(&found), shown(&expected(&layout, &wanted)));
    }

    #[test]
    fn failures_count_as_in_whole_traces_wherever_these_lie(
        layout in layouts().prop_map(spread),
        is_alone: bool,
    ) {
        let failures = FamilySet::NONE.with(clew_rollup::SeriesFamily::Failures);
        let families = if is_alone { failures } else { FamilySet::ALL };
        let wanted = RollupSelection { families, ..RollupSelection::ALL };
        let mut whole = clew_rollup::RollupBuilder::new(wanted.clone());
        for trace in &layout.traces {
            if let Some(trace) = clew_model::Trace::merge(span_table([trace]).fetch(0, u32::MAX)) {
                clew_engine::count_trace(&trace, &mut whole).unwrap();
            }
        }
        let world = async { World::build(&layout, QueryLimits::default()).await.rollup(&wanted).await };
        prop_assert_eq!(shown(&run(world)), shown(&whole.take()));
    }
}

const FILTERS: [&str; 6] = [
    "{}",
    "{ name = `x` }",
    "{ resource.service.name != `y` }",
    "{ status = error || kind = server }",
    "{ name =~ `x.*` && resource.service.name != nil }",
    // Rollups do not have individual durations.
    "{ duration > 5s }",
];

const GROUPS: [&str; 4] = ["resource.service.name", "name", "kind", "status"];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(500)))]

    #[test]
    fn metrics_by_rollups_are_those_by_indexes(
        layout in layouts().prop_map(spread),
        filter in prop::sample::select(FILTERS.to_vec()),
        function in prop::sample::select(vec!["rate", "count_over_time"]),
        by in prop::sample::subsequence(GROUPS.to_vec(), 1..4),
        after in 0u64..3,
        step in prop::sample::select(vec![1u64, 2, 60]),
        steps in 1u32..6,
    ) {
        let request = MetricsRequest {
            query: format!("{filter} | {function}() by ({})", by.join(", ")),
            after_unix_nanos: if step == 60 { 0 } else { after * MINUTE_NANOS },
            step_nanos: step * MINUTE_NANOS,
            steps,
            series_max: 1000,
            ..MetricsRequest::default()
        };
        let series = |rollups| {
            let mut layout = layout.clone();
            layout.rollups = rollups;
            let world = async {
                World::build(&layout, QueryLimits::default()).await.metrics(&request).await.unwrap()
            };
            let series = run(world).into_iter().map(|series| format!("{series:?}"));
            series.collect::<BTreeSet<String>>()
        };
        prop_assert_eq!(series(true), series(false), "{}", request.query);
    }
}

#[tokio::test]
async fn deleted_traces_do_not_count() {
    let span = |id: u8, parent: u8, service: &str| SpanModel {
        id,
        parent,
        kind: if parent == 0 { SERVER } else { CLIENT },
        status: 0,
        start: 10 * SECOND,
        duration: 5 * SECOND,
        name: format!("span {id}"),
        a: None,
        b: None,
        resource: Resource { service: Some(service.to_owned()), a: None },
        events: Vec::new(),
        weight: 0,
    };
    let trace =
        |id, service| TraceModel { id, spans: vec![span(1, 0, service), span(2, 1, service)] };
    let (kept, deleted) = (trace(1, "kept"), trace(2, "deleted"));
    let mut expected = Rollup::default();
    Plain(&kept).count(&mut |start, series, nanos, failed| {
        expected.stats_mut(to_minute(start), &series).count(nanos, failed, 0);
    });
    let fixture = Fixture::new();
    let table = span_table([&kept, &deleted]);
    let mut without_ids = expected.clone();
    without_ids.replace_ids();
    for key in ["new", "old", "plain"] {
        let block = put_block(&fixture.bucket, key, &table).await;
        let block = BlockLocation { deleted: Arc::from([TraceId([2; 16])]), ..block };
        let sources = [fixture.open(block)];
        for replace_ids in [false, true] {
            let plan = RollupPlan::new(RollupSelection::ALL)
                .with_options(RollupOptions { replace_ids, ..RollupOptions::DEFAULT });
            let found = complete(fixture.engine.roll_up(&sources, &plan).await.unwrap());
            let has_ids = !replace_ids && key != "plain";
            let expected = if has_ids { &expected } else { &without_ids };
            assert_eq!(shown(&found.rollup), shown(expected), "{key} {replace_ids}");
        }
    }
}

#[tokio::test]
async fn a_block_is_corrected_by_the_rules_that_it_was_counted_with() {
    let calls = |rollup: &Rollup| {
        let cells = rollup.minutes().flat_map(|(_, cells)| cells);
        Vec::from_iter(cells.filter_map(|(series, stats)| match series {
            RollupSeries::Call { server, side: CallSide::Client, .. } => {
                Some((server.name.to_string(), stats.count))
            }
            _ => None,
        }))
    };
    // Of a key with so many values, the index of a block only has hashes.
    let addresses = Vec::from_iter((0..1_100).map(|at| format!("broker-{at}")));
    let mut table = SpanTable::new(7);
    for id in 1..=20 {
        let mut peer = vec![("messaging.system", "kafka"), ("messaging.destination", "mail")];
        match id {
            2 => peer.extend(addresses.iter().map(|address| ("server.address", address.as_str()))),
            _ => peer.push(("net.peer.name", "broker")),
        }
        table.push(&client(id, &peer)).unwrap();
    }
    // The span trees of these come from the index and from pages.
    let split = [1, 2, 20].map(|id| TraceId([id; 16]));
    let plan = RollupPlan::new(RollupSelection::ALL).with_split(split);
    let fixture = Fixture::new();
    for rules in CountingRules::ALL {
        let queue = if rules >= CountingRules::V2 { "mail" } else { "kafka" };
        let rollup = Some(RollupOptions::DEFAULT.with_rules(rules));
        let block = encode_block(&table, &BlockOptions { rollup, ..BlockOptions::default() });
        let block = put_bytes(&fixture.bucket, &format!("v{}", rules.number()), &block).await;
        let block = BlockLocation { deleted: Arc::from([TraceId([3; 16])]), ..block };
        let sources = [fixture.open(block)];

        let rest = fixture.engine.roll_up(&sources, &plan).await.unwrap().response.rollup;
        assert_eq!(calls(&rest), [(queue.to_owned(), 16)], "{rules:?}");
        let found =
            fixture.engine.span_trees(&sources, &split, plan.options()).await.unwrap().response;
        // The root decodes what is undecided, which is only right if it has the same rules.
        let undecided = if rules == plan.options().rules { found.unjudged.len() } else { 0 };
        let (retracted, _) = count_span_trees(&found.span_trees, &plan, |_| true);
        assert_eq!(calls(&retracted), [(queue.to_owned(), 3 - undecided as u64)], "{rules:?}");
    }
}

/// A client span with attributes that name a server without spans.
fn client(id: u8, peers: &[(&str, &str)]) -> Bytes {
    let span = SpanWriter::new([id; 16], [id; 8])
        .name("call")
        .kind(CLIENT.into())
        .times(SECOND, 3 * SECOND)
        .attributes(peers)
        .finish();
    encode_request(
        &encode_resource([("service.name", "shop"), ("service.namespace", "eu")]),
        [span],
    )
    .into()
}

#[tokio::test]
async fn servers_without_spans_are_named_alike_everywhere() {
    let long = "ü".repeat(200);
    type Case<'a> = (&'a [(&'a str, &'a str)], Option<(&'a str, ConnectionType)>);
    let cases: [Case<'_>; 8] = [
        (
            &[("server.address", "10.0.0.1"), ("peer.service", "mail")],
            Some(("mail", ConnectionType::Virtual)),
        ),
        (
            &[("db.system", "redis"), ("db.namespace", "carts")],
            Some(("carts", ConnectionType::Database)),
        ),
        (&[("db.name", ""), ("db.system", "mysql")], Some(("mysql", ConnectionType::Database))),
        (
            &[("messaging.system", "kafka"), ("messaging.operation", "publish")],
            Some(("kafka", ConnectionType::Messaging)),
        ),
        // A command to a broker is no message.
        (&[("messaging.system", "rabbitmq")], None),
        // If an attribute is repeated, its smallest value counts.
        (&[("peer.service", "b"), ("peer.service", "a")], Some(("a", ConnectionType::Virtual))),
        (&[("peer.service", &long)], Some((&long[..256], ConnectionType::Virtual))),
        (&[("http.method", "GET")], None),
    ];
    let mut expected: Vec<(String, ConnectionType)> = Vec::new();
    let mut table = SpanTable::new(7);
    for (id, (peers, named)) in (1u8..).zip(&cases) {
        table.push(&client(id, peers)).unwrap();
        expected.extend(named.map(|(name, how)| (name.to_owned(), how)));
    }
    expected.sort();
    let fixture = Fixture::new();
    let (new, old) = (fixture.block("new", &table).await, fixture.block("old", &table).await);
    let sources = [new, old, fixture.head(table)];
    let families = FamilySet::from_slice(&[SeriesFamily::Calls]);
    for source in sources {
        let name = Arc::clone(&source.info().name);
        let plan = RollupPlan::new(RollupSelection { families, ..RollupSelection::ALL });
        let found = fixture.engine.roll_up(&[source], &plan).await.unwrap().response.rollup;
        let mut named = Vec::new();
        for (series, stats) in found.minutes().flat_map(|(_, series)| series) {
            let RollupSeries::Call { client, server, connection, side, .. } = series else {
                panic!()
            };
            assert_eq!((&*client.name, &*client.namespace), ("shop", "eu"));
            let nanos = if *side == CallSide::ViaQueue { 0 } else { 2 * SECOND };
            assert_eq!((stats.count, stats.nanos), (1, nanos));
            if *side == CallSide::Client {
                named.push((server.name.to_string(), *connection));
            }
        }
        named.sort();
        assert_eq!(named, expected, "{name}");
    }
}

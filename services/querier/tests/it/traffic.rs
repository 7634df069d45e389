//! Traffic in the hour before the tests' present, for the rules of analyses, SLOs and usage.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use axum::body::Body;
use clew_catalog::{CatalogCommand, FeatureRange, RaiseFeatureLevel};
use clew_model::otlp::view::kind;
use clew_model::time::{MINUTE_NANOS, SECOND_NANOS};
use clew_model::{TenantId, UnixNanos};
use clew_querier::QuerierConfig;
use http::request::Builder;
use http::{Request, StatusCode};
use serde_json::Value;

use crate::cluster::{NOW, Parameters, TestCluster, TestResponse, query_string};
use crate::spans::{MILLI, SpanDraft, encode};

/// The hour, in seconds since 1970. The clock stands a little after its end.
pub(crate) const START: u64 = 1_800_001_800;
pub(crate) const END: u64 = START + 3_600;

/// A cluster with one shard. Spans are appended before the next request.
pub(crate) struct Traffic {
    pub(crate) cluster: TestCluster,
    /// The value of `X-Scope-OrgID`, with multitenancy.
    pub(crate) tenant: Cell<Option<&'static str>>,
    pub(crate) pending: RefCell<Vec<SpanDraft>>,
    draws: Cell<u64>,
}

impl Traffic {
    pub(crate) fn new() -> Traffic {
        Traffic::with(QuerierConfig::default())
    }

    pub(crate) fn with(config: QuerierConfig) -> Traffic {
        let cluster = TestCluster::with(1, config);
        cluster.time.advance(Duration::from_secs(END + 25 - NOW.as_seconds()));
        let raise = RaiseFeatureLevel { to: FeatureRange::SUPPORTED.newest };
        cluster
            .metastore
            .apply_bytes(&CatalogCommand::RaiseFeatureLevel(raise).encode(UnixNanos(1)));
        let (tenant, pending, draws) = Default::default();
        Traffic { cluster, tenant, pending, draws }
    }

    /// The next number of SplitMix64, which is the same in every run.
    pub(crate) fn random(&self) -> u64 {
        self.draws.set(self.draws.get() + 1);
        let mixed = self.draws.get().wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub(crate) fn pick<T: Clone>(&self, items: &[T]) -> T {
        items[usize::try_from(self.random() % items.len() as u64).unwrap()].clone()
    }

    /// The root of a new trace, in the first ten seconds of a minute. Minutes count from [`START`].
    pub(crate) fn root(&self, service: &str, minute: i64) -> SpanDraft {
        let trace_id = (u128::from(self.random()) << 64 | u128::from(self.random())).to_be_bytes();
        let start = minute_start(minute) + (1 + self.random() % 9_000) * MILLI;
        self.child(&SpanDraft { trace_id, start, ..SpanDraft::default() }, service)
    }

    /// A child that starts with its parent.
    pub(crate) fn child(&self, parent: &SpanDraft, service: &str) -> SpanDraft {
        let span = SpanDraft { id: self.random().to_be_bytes(), ..SpanDraft::default() };
        span.below(parent).service(service).name("op").kind(kind::SERVER).ms(1)
    }

    pub(crate) fn add(&self, span: SpanDraft) -> SpanDraft {
        self.pending.borrow_mut().push(span.clone());
        span
    }

    pub(crate) fn add_many(&self, count: usize, make: impl Fn() -> SpanDraft) {
        (0..count).for_each(|_| drop(self.add(make())));
    }

    pub(crate) fn append(&self, spans: &[SpanDraft]) {
        if !spans.is_empty() {
            let tenant = self.tenant.get().map(|name| TenantId::parse(name).unwrap());
            let tenant = tenant.unwrap_or_else(TenantId::single);
            self.cluster.shards[0].append_request(&tenant, encode(spans).into(), false);
        }
    }

    pub(crate) async fn flush(&self) {
        self.append(&self.pending.take());
        self.cluster.shards[0].flush().await;
    }

    async fn send(&self, mut request: Builder, body: Body) -> TestResponse {
        self.append(&self.pending.take());
        if let Some(tenant) = self.tenant.get() {
            request = request.header("x-scope-orgid", tenant);
        }
        self.cluster.send(request.body(body).unwrap()).await
    }

    pub(crate) async fn put_slo(&self, name: &str, slo: &Value) {
        let request = Request::put(format!("/api/slos/{name}"));
        let response = self.send(request, slo.to_string().into()).await;
        assert_eq!(response.status, StatusCode::OK, "{}", response.text());
    }

    pub(crate) async fn try_get(&self, path: &str, parameters: Parameters<'_>) -> TestResponse {
        self.send(Request::get(format!("{path}?{}", query_string(parameters))), Body::empty()).await
    }

    /// The response, which has to be complete.
    pub(crate) async fn get(&self, path: &str, parameters: Parameters<'_>) -> Value {
        let found = self.try_get(path, parameters).await.complete_json();
        assert_ne!(found["status"], "PARTIAL", "{found}");
        found
    }

    /// The same for the hour, unless the parameters have another `start` or `end`.
    pub(crate) async fn get_hour(&self, path: &str, parameters: Parameters<'_>) -> Value {
        let hour: Parameters<'_> = &[("start", &START), ("end", &END)];
        let missing =
            hour.iter().filter(|(name, _)| parameters.iter().all(|given| given.0 != *name));
        self.get(path, &Vec::from_iter(missing.chain(parameters).copied())).await
    }

    pub(crate) async fn assert_refused(&self, path: &str, parameters: Parameters<'_>, cause: &str) {
        let response = self.try_get(path, parameters).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "{cause}: {}", response.text());
        assert!(response.text().contains(cause), "{cause}: {}", response.text());
    }

    /// The sorted IDs of the traces that a query finds since `start`.
    pub(crate) async fn search(&self, query: &Value, start: u64) -> Vec<String> {
        let parameters: Parameters<'_> =
            &[("q", &text(query)), ("start", &start), ("limit", &1_000)];
        let found = self.get_hour("/api/search", parameters).await;
        sorted(
            items(&found["traces"]).iter().map(|trace| format!("{:0>32}", text(&trace["traceID"]))),
        )
    }
}

/// In nanoseconds since 1970.
pub(crate) const fn minute_start(minute: i64) -> u64 {
    (START * SECOND_NANOS).saturating_add_signed(minute * MINUTE_NANOS.cast_signed())
}

pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().ok_or(list).unwrap()
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().ok_or(value).unwrap()
}

pub(crate) fn number(value: &Value) -> f64 {
    value.as_f64().ok_or(value).unwrap()
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).concat()
}

pub(crate) fn sorted<T: Ord>(all: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut all = Vec::from_iter(all);
    all.sort();
    all
}

/// Some fields of an object, with spaces between them. `a/b` is nested, and `-` stands for nothing.
pub(crate) fn row(object: &Value, fields: &str) -> String {
    let cells = fields.split(' ').map(|path| match object.pointer(&format!("/{path}")) {
        None | Some(Value::Null) => "-".to_owned(),
        Some(Value::String(text)) => if text.is_empty() { "-" } else { text }.to_owned(),
        Some(Value::Number(value)) => value.as_f64().unwrap().to_string(),
        Some(other) => other.to_string(),
    });
    Vec::from_iter(cells).join(" ")
}

pub(crate) fn rows(list: &Value, fields: &str) -> Vec<String> {
    items(list).iter().map(|object| row(object, fields)).collect()
}

#[track_caller]
pub(crate) fn assert_near(value: &Value, expected: f64, share: f64) {
    assert!(
        (number(value) - expected).abs() <= share * expected.abs(),
        "{value} is not {expected}"
    );
}

//! Traces of a small shop: `web` calls `orders`, which asks a cache and then its database.

use std::sync::Arc;

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::kind;
use clew_model::otlp::view::status;
use clew_model::otlp::writer::{SpanWriter, encode_resource};
use clew_model::trace::{ResourceRecord, SpanRecord};
use clew_model::{Trace, TraceId};

/// A seeded xorshift generator.
pub(super) struct SeededRng(pub(super) u64);

impl SeededRng {
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 16) % limit
    }

    /// About `ms` milliseconds in microseconds, with a long tail.
    fn around(&mut self, ms: u64) -> u64 {
        ms * (700 + self.below(600)) * if self.below(25) == 0 { 3 } else { 1 }
    }
}

/// What happens in one request. Times are in milliseconds.
#[derive(Default)]
pub(super) struct Request {
    /// Its position in the sample.
    pub(super) number: u64,
    pub(super) customer: u64,
    /// There are twelve pods in three regions.
    pub(super) pod: u64,
    pub(super) version: &'static str,
    pub(super) is_large: bool,
    /// Without a value, there is no cache.
    pub(super) cache_hit: Option<bool>,
    pub(super) queries: u64,
    /// Own time at the start, before each query, and at the end.
    pub(super) own_ms: [u64; 3],
    /// An internal span before each query, and its duration.
    pub(super) step: Option<(&'static str, u64)>,
    /// Each query goes to another shard, and this one is slow.
    pub(super) slow_shard: Option<u64>,
    /// The first query times out after this time.
    pub(super) timeout_ms: Option<u64>,
    pub(super) exception: Option<&'static str>,
    /// Further attributes of the entry span of `orders`.
    pub(super) recorded: Vec<(&'static str, String)>,
    /// The statement of each query in turn, and its duration. Each has a span of a query builder
    /// around that of the driver.
    pub(super) statements: Vec<(&'static str, u64)>,
    /// The root span has the customer in a header, and in nothing else.
    pub(super) has_header: bool,
}

const HEADER: &str = "http.request.header.tenant";

pub(super) const REGIONS: [&str; 3] = ["eu", "us", "ap"];

/// Encodes attributes. Values that look like numbers or booleans get that type.
fn with_type<'a>((key, text): &'a (&str, String)) -> (&'a str, AnyValueView<'a>) {
    let typed =
        text.parse().map(AnyValueView::Bool).or_else(|_| text.parse().map(AnyValueView::Int));
    (key, typed.unwrap_or(AnyValueView::String(text)))
}

#[derive(Default)]
struct Span<'a> {
    /// 1 for the root, 2 for its call, and 3 for the entry span of `orders`.
    id: u64,
    name: &'a str,
    kind: i32,
    /// Start and end in microseconds.
    period: (u64, u64),
    attributes: Vec<(&'a str, String)>,
    exception: Option<&'a str>,
    /// Whether its parent is the span before it, and not the entry span.
    is_nested: bool,
}

impl Span<'_> {
    fn encode(&self, trace: TraceId, dice: &mut SeededRng) -> Vec<u8> {
        let mut out = SpanWriter::new(trace.0, self.id.to_be_bytes());
        let parent = if self.is_nested { self.id - 1 } else { (self.id - 1).min(3) };
        out.parent(parent.to_be_bytes())
            .name(self.name.as_bytes())
            .kind(self.kind)
            .times(self.period.0 * 1_000, self.period.1 * 1_000)
            .attributes(self.attributes.iter().filter(|(key, _)| *key != HEADER).map(with_type));
        for (key, text) in self.attributes.iter().filter(|(key, _)| *key == HEADER) {
            out.attribute(key, std::slice::from_ref(text));
        }
        if let Some(exception) = self.exception {
            let message = format!("order {} is broken", dice.below(100_000));
            out.event(
                0,
                "exception",
                [("exception.type", exception), ("exception.message", &message)],
            )
            .attribute("http.status_code", AnyValueView::Int(500))
            .status(status::ERROR, "");
        }
        out.finish()
    }
}

impl Request {
    pub(super) fn usual(number: u64, dice: &mut SeededRng) -> Request {
        Request {
            number,
            customer: dice.below(3_000),
            pod: dice.below(12),
            version: "2.2",
            is_large: dice.below(4) == 0,
            cache_hit: Some(false),
            queries: 2,
            own_ms: [4, 1, 2],
            ..Request::default()
        }
    }

    pub(super) fn region(&self) -> &'static str {
        REGIONS[usize::try_from(self.pod % 3).unwrap()]
    }

    /// The spans below the entry span of `orders`, and the time at which that ends.
    fn steps(&self, mut time: u64, dice: &mut SeededRng) -> (Vec<Span<'static>>, u64) {
        let mut spans: Vec<Span<'_>> = Vec::new();
        let mut add = |time: &mut u64, micros: u64, span: Span<'static>| {
            let id = 4 + spans.len() as u64;
            spans.push(Span { id, period: (*time, *time + micros), ..span });
            *time += micros;
        };
        let call =
            |name, attributes| Span { name, kind: kind::CLIENT, attributes, ..Span::default() };
        time += dice.around(self.own_ms[0]);
        if let Some(hit) = self.cache_hit {
            let attributes = vec![("db.system", "redis".into()), ("cache.hit", hit.to_string())];
            add(&mut time, dice.around(1), call("GET", attributes));
        }
        for query in 0..self.queries {
            time += dice.around(self.own_ms[1]);
            if let Some((name, ms)) = self.step {
                add(
                    &mut time,
                    dice.around(ms),
                    Span { name, kind: kind::INTERNAL, ..Span::default() },
                );
            }
            let database = self.slow_shard.map_or("ordersdb".into(), |_| format!("shard-{query}"));
            let span = call("SELECT", vec![("db.name", database), ("db.system", "mysql".into())]);
            match self.timeout_ms.filter(|_| query == 0) {
                Some(ms) => {
                    add(&mut time, ms * 1_000, Span { exception: Some("ReadTimeout"), ..span })
                }
                None if self.slow_shard == Some(query) => add(&mut time, dice.around(200), span),
                None => add(&mut time, dice.around(5), span),
            }
        }
        for (statement, ms) in &self.statements {
            let attributes = vec![
                ("db.name", "ordersdb".to_owned()),
                ("db.system", "postgresql".to_owned()),
                ("db.statement", (*statement).to_owned()),
            ];
            let (micros, mut outer_time) = (dice.around(*ms), time);
            add(&mut outer_time, micros, call("raw", attributes.clone()));
            add(&mut time, micros, Span { is_nested: true, ..call("query", attributes) });
        }
        (spans, time + dice.around(self.own_ms[2]))
    }

    pub(super) fn to_trace(&self, dice: &mut SeededRng) -> Trace {
        let id = TraceId((u128::from(dice.below(1 << 40)) << 64 | 1).to_be_bytes());
        let start = 1_000_000;
        let (steps, end) = self.steps(start + 200, dice);
        let route = ["GET /orders", "POST /checkout"][usize::from(dice.below(4) == 0)];
        let mut attributes = vec![
            ("http.route", route.to_owned()),
            (if self.has_header { HEADER } else { "customer.id" }, format!("c-{}", self.customer)),
            ("request.id", format!("r{}", dice.below(1 << 40))),
            ("order.large", self.is_large.to_string()),
        ];
        // Values that have nothing to do with anything.
        for (name, values) in [("a", 2), ("b", 2), ("c", 3), ("d", 3), ("e", 5), ("f", 20)] {
            attributes.push((name, dice.below(values).to_string()));
        }
        let outer = |id: u64, name, kind| Span {
            id,
            name,
            kind,
            period: (start + (id - 1) * 100, end + (3 - id) * 100),
            exception: self.exception,
            ..Span::default()
        };
        let mut spans = vec![
            Span { attributes, ..outer(1, route, kind::SERVER) },
            outer(2, "GET", kind::CLIENT),
            Span { attributes: self.recorded.clone(), ..outer(3, "List \"all\"", kind::SERVER) },
        ];
        spans.extend(steps);
        let resource = |attributes: &[(&str, String)]| {
            let bytes = encode_resource(attributes.iter().map(with_type));
            Arc::new(ResourceRecord { bytes: bytes.into(), ..ResourceRecord::default() })
        };
        let web = resource(&[("service.name", "web".into())]);
        let orders = resource(&[
            ("service.name", "orders".into()),
            ("service.version", self.version.into()),
            ("k8s.pod.name", format!("orders-{}", self.pod)),
            ("cloud.region", self.region().into()),
        ]);
        let record = |span: &Span<'_>| SpanRecord {
            resource: Arc::clone(if span.id < 3 { &web } else { &orders }),
            scope: Arc::default(),
            bytes: span.encode(id, dice).into(),
        };
        Trace { id, spans: spans.iter().map(record).collect() }
    }
}

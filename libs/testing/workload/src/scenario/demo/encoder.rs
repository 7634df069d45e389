//! Gives the skeletons of the demo's shop the attributes, exceptions and log records of real services.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::otlp::view::{kind, status};
use clew_model::otlp::writer::{EncodeValue as _, SpanWriter, encode_request, encode_resource};
use clew_model::otlp::{AnyValueView, Signal};
use clew_model::wire::{put_bytes_field, put_fixed64_field, put_varint_field};
use serde_json::json;

use super::super::{NodeKind, Scenario, SkeletonSpan};
use super::faults::{backlog_nanos, version};
use super::shop::{LLM_HOST, SERVICES};
use crate::WorkloadRng;

/// The severities of OTLP.
const INFO: (u64, &str) = (9, "INFO");
const WARN: (u64, &str) = (13, "WARN");
const ERROR: (u64, &str) = (17, "ERROR");

/// The type, the message and the innermost frame of the exception of `payments`, and of the rare
/// failures of all services.
const BUG: [&str; 3] = [
    "java.lang.NullPointerException",
    "Cannot invoke \"Address.country()\" because \"billingAddress\" is null",
    "TaxRules.rateFor(TaxRules.java:48)",
];
const GLITCH: [&str; 3] = [
    "java.util.concurrent.RejectedExecutionException",
    "all 64 workers are busy",
    "WorkerPool.submit(WorkerPool.java:31)",
];

/// Attributes with their names in older semantic conventions.
const OLD_NAMES: [(&str, &str); 9] = [
    ("db.namespace", "db.name"),
    ("db.query.text", "db.statement"),
    ("db.system.name", "db.system"),
    ("deployment.environment.name", "deployment.environment"),
    ("http.request.method", "http.method"),
    ("http.response.status_code", "http.status_code"),
    ("messaging.operation.type", "messaging.operation"),
    ("server.address", "net.peer.name"),
    ("url.full", "http.url"),
];

pub(super) const FRAMEWORK_FRAMES: &str = "
\tat io.opentelemetry.context.Context.lambda$wrap$1(Context.java:212)
\tat java.base/java.util.concurrent.ThreadPoolExecutor.runWorker(ThreadPoolExecutor.java:1144)
\tat java.base/java.util.concurrent.ThreadPoolExecutor$Worker.run(ThreadPoolExecutor.java:642)
\tat java.base/java.lang.Thread.run(Thread.java:1583)";

/// An encoded span or log record.
pub(super) struct ShopRecord {
    pub(super) signal: Signal,
    pub(super) resource: Arc<[u8]>,
    /// In nanoseconds since 1970.
    pub(super) end: u64,
    pub(super) bytes: Vec<u8>,
}

/// Encodes the traces of one minute in one environment.
pub(super) struct ShopEncoder<'a> {
    scenario: &'a Scenario,
    environment: &'static str,
    /// The minute in the schedule of faults.
    minute: u64,
    start_unix_nanos: u64,
    ids: WorkloadRng,
    /// By node and replica.
    resources: BTreeMap<(usize, u64), Arc<[u8]>>,
}

impl<'a> ShopEncoder<'a> {
    pub(super) fn new(
        scenario: &'a Scenario,
        environment: &'static str,
        minute: u64,
        start_unix_nanos: u64,
    ) -> Self {
        let ids = WorkloadRng::new(scenario.seed ^ start_unix_nanos, u64::MAX);
        let resources = BTreeMap::new();
        ShopEncoder { scenario, environment, minute, start_unix_nanos, ids, resources }
    }

    pub(super) fn encode(&mut self, trace: &[SkeletonSpan], out: &mut Vec<ShopRecord>) {
        let (trace_id, order) = (self.ids.id(), format!("A-{}", self.ids.between(10_000, 99_999)));
        // The ID of each span, and how long it was held up by a queue.
        let mut earlier: Vec<([u8; 8], u64)> = Vec::new();
        for (at, span) in trace.iter().enumerate() {
            let (parent, mut delay) = span.parent.map_or(([0; 8], 0), |parent| earlier[parent]);
            if span.kind == kind::CONSUMER {
                delay += backlog_nanos(self.service(span), self.minute, span.start);
            }
            let (id, start) = (self.ids.id(), self.start_unix_nanos + span.start + delay);
            earlier.push((id, delay));
            let (end, mut writer) = (start + span.nanos, SpanWriter::new(trace_id, id));
            writer.parent(parent).kind(span.kind).times(start, end);
            self.describe(span, &order, false, &mut writer);
            let is_origin =
                span.is_error && !trace.iter().any(|of| of.parent == Some(at) && of.is_error);
            let failure = is_origin.then(|| self.fail(span, end, &mut writer));
            if span.is_error {
                writer.status(status::ERROR, failure.unwrap_or_default());
            }
            let resource = self.resource(span);
            if let Some(line) = self.log_line(span, failure, &order) {
                let bytes = encode_log_record(trace_id, id, end, line);
                out.push(ShopRecord {
                    signal: Signal::Logs,
                    resource: Arc::clone(&resource),
                    end,
                    bytes,
                });
            }
            out.push(ShopRecord { signal: Signal::Traces, resource, end, bytes: writer.finish() });
        }
    }

    fn service(&self, span: &SkeletonSpan) -> &'a str {
        &self.scenario.system.nodes[span.node].name
    }

    fn operation(&self, span: &SkeletonSpan) -> &'a str {
        &self.scenario.system.nodes[span.target.0].operations[span.target.1].name
    }

    /// Writes the name and the attributes, by OpenTelemetry's current or old conventions.
    pub(super) fn describe(
        &self,
        span: &SkeletonSpan,
        order: &str,
        is_old: bool,
        out: &mut SpanWriter,
    ) {
        let key = |name| attribute_name(name, is_old);
        let (target, operation) =
            (&self.scenario.system.nodes[span.target.0], self.operation(span));
        let (peer, code) = (target.name.as_str(), |ok, failed| {
            AnyValueView::Int(if span.is_error { failed } else { ok })
        });
        let (verb, path) = operation.split_once(' ').unwrap_or_default();
        match (span.kind, target.kind) {
            (kind::PRODUCER | kind::CONSUMER, _) => {
                let action = if span.kind == kind::PRODUCER { "send" } else { "process" };
                out.name(format!("{action} {operation}")).attribute("messaging.system", "kafka");
                out.attribute("messaging.destination.name", operation);
                out.attribute(key("messaging.operation.type"), action);
            }
            (_, NodeKind::Database) => {
                out.name(format!("{verb} {peer}")).attribute(key("db.system.name"), "postgresql");
                out.attribute(key("db.namespace"), peer).attribute(key("db.query.text"), operation);
            }
            (_, NodeKind::Cache) => {
                out.name(verb).attribute(key("db.system.name"), "redis");
                out.attribute(key("db.query.text"), operation);
            }
            _ if verb.is_empty() => {
                let (service, method) = operation.split_once('/').unwrap_or_default();
                out.name(operation).attribute("rpc.system", "grpc");
                out.attribute("rpc.service", service).attribute("rpc.method", method);
                out.attribute("rpc.grpc.status_code", code(0, 13));
            }
            (kind::SERVER, _) => {
                out.name(operation).attribute(key("http.request.method"), verb);
                out.attribute("http.route", path);
                out.attribute(key("http.response.status_code"), code(200, 500));
            }
            _ => {
                out.name(verb).attribute(key("http.request.method"), verb);
                out.attribute(key("url.full"), format!("https://{peer}{path}"));
                let failed = if target.kind.is_traced() { 500 } else { 503 };
                out.attribute(key("http.response.status_code"), code(200, failed));
            }
        }
        if span.kind == kind::CLIENT {
            out.attribute(key("server.address"), peer);
        }
        if span.parent.is_none() {
            let tier = if span.customer.is_multiple_of(7) { "business" } else { "standard" };
            out.attribute("customer.id", format!("c-{:04}", span.customer));
            out.attribute("customer.tier", tier);
        }
        if peer == LLM_HOST {
            describe_chat(span, order, out);
        }
    }

    /// Records why a failure began in this span, and returns the message.
    pub(super) fn fail(
        &self,
        span: &SkeletonSpan,
        time: u64,
        out: &mut SpanWriter,
    ) -> &'static str {
        if span.kind == kind::CLIENT {
            return "503 Service Unavailable";
        }
        let [class, message, frame] =
            if span.is_hit && self.service(span) == "payments" { BUG } else { GLITCH };
        let at = format!("\n\tat com.example.{}.", self.service(span));
        let stack = format!(
            "{class}: {message}{at}{frame}{at}Handler.handle(Handler.java:73){FRAMEWORK_FRAMES}"
        );
        put_exception(out, time, class, message, &stack);
        message
    }

    /// What the service logs at the end of a span.
    fn log_line(
        &self,
        span: &SkeletonSpan,
        failure: Option<&str>,
        order: &str,
    ) -> Option<((u64, &'static str), String)> {
        let (operation, ms) = (self.operation(span), span.nanos / 1_000_000);
        if let Some(message) = failure {
            return Some((ERROR, format!("{operation} failed: {message}")));
        }
        Some(match self.service(span) {
            _ if matches!(span.kind, kind::CLIENT | kind::PRODUCER) => return None,
            "checkout" if span.is_error => (WARN, format!("Order {order} was cancelled")),
            _ if span.is_error => return None,
            "catalog" if span.is_hit => {
                (WARN, format!("Compiled the price rules again in {ms} ms"))
            }
            "search" if span.is_hit => (WARN, format!("Paused {ms} ms for garbage collection")),
            "checkout" => (INFO, format!("Order {order} was placed")),
            "payments" => (INFO, format!("Charged the card for order {order}")),
            "notifications" => (INFO, format!("Sent the confirmation of order {order}")),
            "frontend" => (INFO, format!("{operation} took {ms} ms")),
            _ => return None,
        })
    }

    fn resource(&mut self, span: &SkeletonSpan) -> Arc<[u8]> {
        let service = self.service(span);
        let encode = || {
            let version = version(service, self.minute);
            let owner = SERVICES.iter().find(|(name, _)| *name == service).map_or("", |of| of.1);
            // Kubernetes names pods after a hash of their template.
            let template = (service.to_owned() + &version)
                .bytes()
                .fold(7_u32, |hash, byte| hash.wrapping_mul(40_503) ^ u32::from(byte));
            Arc::from(encode_resource([
                ("service.name", service),
                ("service.namespace", "shop"),
                ("service.version", &version),
                ("service.owner", owner),
                ("deployment.environment.name", self.environment),
                ("k8s.namespace.name", &format!("shop-{}", self.environment)),
                ("k8s.pod.name", &format!("{service}-{:05x}-{}", template >> 12, span.replica)),
                ("telemetry.sdk.language", "java"),
            ]))
        };
        Arc::clone(self.resources.entry((span.node, span.replica)).or_insert_with(encode))
    }
}

/// One request with encoded spans or log records, which have the same field numbers. Each comes
/// after its resource.
pub(super) fn encode_by_resource<R: AsRef<[u8]> + Ord, B: AsRef<[u8]>>(
    records: impl Iterator<Item = (R, B)>,
) -> Vec<u8> {
    let mut by_resource: BTreeMap<R, Vec<B>> = BTreeMap::new();
    records.for_each(|(resource, bytes)| by_resource.entry(resource).or_default().push(bytes));
    by_resource.iter().flat_map(|(resource, all)| encode_request(resource.as_ref(), all)).collect()
}

pub(super) fn put_exception(
    out: &mut SpanWriter,
    time: u64,
    class: &str,
    message: &str,
    stack: &str,
) {
    let values = [("type", class), ("message", message), ("stacktrace", stack)];
    out.event(time, "exception", values.map(|(key, value)| (format!("exception.{key}"), value)));
}

pub(super) fn attribute_name(name: &'static str, is_old: bool) -> &'static str {
    OLD_NAMES.iter().find(|(new, _)| is_old && *new == name).map_or(name, |names| names.1)
}

fn describe_chat(span: &SkeletonSpan, order: &str, out: &mut SpanWriter) {
    let message = |role: &str, text: String| {
        json!([{"role": role, "parts": [{"type": "text", "content": text}]}]).to_string()
    };
    let answer = format!("Order {order} left our warehouse yesterday, and arrives on Thursday.");
    out.attributes([
        ("gen_ai.operation.name", "chat"),
        ("gen_ai.request.model", "chat-large-2"),
        ("gen_ai.input.messages", &message("user", format!("Where is my order {order}?"))),
        ("gen_ai.output.messages", &message("assistant", answer)),
    ]);
    let tokens = [("input", 280 + span.customer / 8), ("output", 18)];
    out.attributes(tokens.map(|(side, count)| {
        (format!("gen_ai.usage.{side}_tokens"), AnyValueView::Int(count.into()))
    }));
}

/// The content of a `LogRecord`.
fn encode_log_record(
    trace_id: [u8; 16],
    span_id: [u8; 8],
    time: u64,
    ((severity, level), text): ((u64, &str), String),
) -> Vec<u8> {
    let (mut out, mut body) = (Vec::new(), Vec::new());
    text.encode_value(&mut body);
    put_fixed64_field(&mut out, 1, time);
    put_varint_field(&mut out, 2, severity);
    for (number, bytes) in [(3, level.as_bytes()), (5, &body), (9, &trace_id), (10, &span_id)] {
        put_bytes_field(&mut out, number, bytes);
    }
    out
}

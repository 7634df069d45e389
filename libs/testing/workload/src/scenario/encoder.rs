//! Gives the skeletons of a scenario the IDs and attributes that instrumented programs would.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::{kind, status};
use clew_model::otlp::writer::{SpanWriter, encode_resource};
use clew_model::trace::{ResourceRecord, ScopeRecord, SpanRecord};
use clew_model::{Trace, TraceId};

use super::{FaultTarget, NodeKind, Scenario, SkeletonSpan};
use crate::WorkloadRng;

/// The customers that no fault singles out.
const CUSTOMERS: u16 = 40;

/// Turns the traces of one scenario into OTLP.
pub struct ScenarioEncoder<'a> {
    scenario: &'a Scenario,
    start_unix_nanos: u64,
    ids: WorkloadRng,
    /// By node, replica and version.
    resources: BTreeMap<(usize, u64, &'static str), Arc<ResourceRecord>>,
    scope: Arc<ScopeRecord>,
}

impl<'a> ScenarioEncoder<'a> {
    pub fn new(scenario: &'a Scenario, start_unix_nanos: u64) -> ScenarioEncoder<'a> {
        let ids = WorkloadRng::new(scenario.seed ^ start_unix_nanos, u64::MAX);
        ScenarioEncoder {
            scenario,
            start_unix_nanos,
            ids,
            resources: BTreeMap::new(),
            scope: Arc::default(),
        }
    }

    /// The spans that are sent.
    pub fn encode(&mut self, skeletons: &[SkeletonSpan]) -> Trace {
        let id = TraceId(self.ids.id());
        let span_ids = Vec::from_iter(skeletons.iter().map(|_| self.ids.id::<8>()));
        let sent = skeletons.iter().zip(&span_ids).filter(|(span, _)| span.is_sent);
        let spans = sent.map(|(span, span_id)| {
            let mut writer = SpanWriter::new(id.0, *span_id);
            writer.parent(span.parent.map_or([0; 8], |at| span_ids[at]));
            self.write_span(span, &mut writer);
            let (resource, scope) = (self.resource(span), Arc::clone(&self.scope));
            SpanRecord { resource, scope, bytes: writer.finish().into() }
        });
        Trace { id, spans: spans.collect() }
    }

    fn write_span(&self, span: &SkeletonSpan, writer: &mut SpanWriter) {
        let target = &self.scenario.system.nodes[span.target.0];
        let start = self.start_unix_nanos + span.start;
        writer.name(span.name.unwrap_or(&target.operations[span.target.1].name)).kind(span.kind);
        writer.times(start, start + span.nanos);
        match (span.kind, target.kind) {
            (kind::SERVER, _) if span.parent.is_none() => {
                writer.attribute("customer.id", &*self.customer(span))
            }
            (kind::SERVER | kind::INTERNAL, _) => writer,
            (kind::PRODUCER | kind::CONSUMER, _) => writer.attributes([
                ("messaging.system", "kafka"),
                ("messaging.destination.name", "events"),
            ]),
            (_, NodeKind::Database) => writer
                .attributes([("db.system.name", "postgresql"), ("db.namespace", &target.name)]),
            (_, NodeKind::Cache) => {
                writer.attributes([("db.system.name", "redis"), ("db.namespace", &target.name)])
            }
            _ => writer.attribute("server.address", &*target.name),
        };
        // These follow from a failure, and say nothing about its cause.
        let amount = if span.is_error { 0 } else { 1 + span.nanos.cast_signed() % 200 };
        if span.kind == kind::CLIENT && target.kind == NodeKind::Host {
            writer.attribute("gen_ai.usage.output_tokens", AnyValueView::Int(amount));
        } else if matches!(span.kind, kind::CLIENT | kind::SERVER) {
            writer.attribute("app.result.items", AnyValueView::Int(amount));
        }
        if span.is_rejected {
            let code = AnyValueView::Int(if span.is_hit { 429 } else { 404 });
            writer.attribute("http.response.status_code", code);
        }
        if span.weight > 1 {
            // The threshold of OpenTelemetry: the share of traces that is dropped, in 56 bits.
            let threshold = (1 << 56) - (1_u64 << 56) / u64::from(span.weight);
            writer.trace_state(format!("ot=th:{threshold:014x}"));
        }
        if span.is_error && span.is_rejected {
            writer.status(status::ERROR, "");
        } else if span.is_error {
            let exception = if span.is_hit { "InjectedFault" } else { "RequestFailed" };
            // As a logger that writes to spans does.
            writer.event(start, "failed", [("level", "error")]);
            writer.event(start, "exception", [("exception.type", exception)]);
            writer.status(status::ERROR, "");
        }
    }

    fn customer(&self, span: &SkeletonSpan) -> String {
        let is_singled_out = self.scenario.faults.iter().any(|fault| {
            matches!(fault.target, FaultTarget::Customer(share) if f64::from(span.customer) < 1_000.0 * share)
        });
        format!("c-{}", if is_singled_out { 0 } else { 1 + span.customer % CUSTOMERS })
    }

    fn resource(&mut self, span: &SkeletonSpan) -> Arc<ResourceRecord> {
        let is_released = self.scenario.faults.iter().any(|fault| {
            fault.node == span.node
                && matches!(fault.target, FaultTarget::Version(count) if span.replica < count)
                && fault.seconds.contains(&(span.start as f64 / 1e9))
        });
        let (name, version) =
            (&*self.scenario.system.nodes[span.node].name, if is_released { "2.0" } else { "1.0" });
        let encode = || {
            let pod = format!("{name}-{version}-{}", span.replica);
            let attributes =
                [("service.name", name), ("service.version", version), ("k8s.pod.name", &pod)];
            Arc::new(ResourceRecord {
                bytes: encode_resource(attributes).into(),
                ..ResourceRecord::default()
            })
        };
        Arc::clone(self.resources.entry((span.node, span.replica, version)).or_insert_with(encode))
    }
}

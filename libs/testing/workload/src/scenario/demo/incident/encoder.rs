//! Turns the skeletons of an incident into OTLP, with the faults that only change what spans say.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::{kind, status};
use clew_model::otlp::writer::{NO_ATTRIBUTES, SpanWriter, encode_resource};
use clew_model::time::{MINUTE_NANOS, SECOND_NANOS};

use super::super::encoder::{
    FRAMEWORK_FRAMES, ShopEncoder, attribute_name, encode_by_resource, put_exception,
};
use super::fault::{ExceptionTemplate, ROLLOUT_SECONDS, ShopEffect, ShopFault};
use super::system::{INDEX, WAIT, WORK};
use super::{IncidentTraffic, RequestStream, ShopIncident};
use crate::WorkloadRng;
use crate::scenario::SkeletonSpan;
use crate::scenario::traffic::to_nanos;

const REQUEST_SPANS: usize = 4_000;
const NEW_VERSION: &str = "2.3.0";
/// The region of each pod. The first two are in one, so that a fault of the first pods can be too.
const REGIONS: [&str; 6] =
    ["eu-west-1", "eu-west-1", "us-east-1", "us-east-1", "eu-west-1", "us-east-1"];
/// This consumer starts a trace of its own, with a link to the producer.
const LINKED_CONSUMER: &str = "fraud";
/// A skeleton does all its own work before its first call. This share of it is moved to the end.
const LATE_WORK_SHARE: f64 = 0.55;

/// Where an encoded span is.
#[derive(Clone, Copy)]
struct SpanPlace {
    trace_id: [u8; 16],
    id: [u8; 8],
    /// The time since 1970 that the skeletons of its children count from.
    child_origin: u64,
}

pub(super) struct IncidentEncoder<'a> {
    incident: &'a ShopIncident,
    ids: WorkloadRng,
    /// By service, pod and whether it is new.
    resources: BTreeMap<(String, u64, bool), Arc<[u8]>>,
    /// Spans with their resources.
    spans: Vec<(Arc<[u8]>, Vec<u8>)>,
    affected: Vec<Vec<u64>>,
}

impl RequestStream<'_> {
    fn name(&self, node: usize) -> &str {
        &self.scenario.system.nodes[node].name
    }

    fn fault(&self, effect: ShopEffect, node: usize) -> Option<&ShopFault> {
        self.faults.iter().copied().find(|of| of.effect == effect && of.node == self.name(node))
    }

    /// The fault, if it is in the pod of the span.
    fn pod_fault(&self, effect: ShopEffect, span: &SkeletonSpan) -> Option<&ShopFault> {
        self.fault(effect, span.node).filter(|fault| span.replica < u64::from(fault.pods))
    }

    /// The name and the duration of the span with which a call begins.
    fn connection_step(&self, call: &SkeletonSpan) -> Option<(&'static str, u64)> {
        let steps = [(ShopEffect::Dns, "dns.lookup"), (ShopEffect::Tls, "tls.connect")];
        let step = steps.into_iter().find_map(|(effect, name)| {
            Some((name, to_nanos(self.fault(effect, call.target.0)?.amount)))
        });
        step.filter(|_| call.kind == kind::CLIENT && call.is_hit)
    }
}

impl<'a> IncidentEncoder<'a> {
    pub(super) fn new(incident: &'a ShopIncident) -> Self {
        IncidentEncoder {
            incident,
            ids: WorkloadRng::new(incident.seed ^ incident.end(), u64::MAX),
            resources: BTreeMap::new(),
            spans: Vec::new(),
            affected: vec![Vec::new(); incident.faults.len()],
        }
    }

    pub(super) fn add(&mut self, stream: &RequestStream<'_>) {
        let shop = ShopEncoder::new(&stream.scenario, "production", 0, stream.start);
        stream.scenario.run(|trace| {
            let starts = self.encode(stream, &shop, trace);
            self.record_affected(stream, trace, &starts);
        });
    }

    pub(super) fn finish(self) -> IncidentTraffic {
        let IncidentEncoder { spans, affected, .. } = self;
        let requests = spans
            .chunks(REQUEST_SPANS)
            .map(|spans| encode_by_resource(spans.iter().map(|(resource, span)| (resource, span))));
        IncidentTraffic { requests: requests.collect(), spans: spans.len(), affected }
    }

    /// Returns the start of each span.
    fn encode(
        &mut self,
        stream: &RequestStream<'_>,
        shop: &ShopEncoder<'_>,
        trace: &[SkeletonSpan],
    ) -> Vec<u64> {
        let root = SpanPlace { trace_id: self.ids.id(), id: [0; 8], child_origin: stream.start };
        let (mut places, mut starts) = (Vec::<SpanPlace>::new(), Vec::new());
        for (at, span) in trace.iter().enumerate() {
            let parent = span.parent.map_or(root, |parent| places[parent]);
            let origin = parent.child_origin + self.lag_nanos(stream, span);
            let (service, target) = (stream.name(span.node), stream.name(span.target.0));
            let is_linked = span.kind == kind::CONSUMER && service == LINKED_CONSUMER;
            let trace_id = if is_linked { self.ids.id() } else { parent.trace_id };
            let children = || trace.iter().filter(move |of| of.parent == Some(at));
            let step = stream.connection_step(span);
            let child_origin = match (span.kind, children().next()) {
                (kind::SERVER | kind::CONSUMER, Some(first)) => {
                    origin
                        - WorkloadRng::scale_nanos(
                            first.start.saturating_sub(span.start),
                            LATE_WORK_SHARE,
                        )
                }
                // A skeleton has half of the delay of a call on the way back.
                _ => origin + step.map_or(0, |(_, nanos)| nanos / 2),
            };
            let id = self.ids.id();
            places.push(SpanPlace { trace_id, id, child_origin });
            starts.push(origin + span.start);
            if target == WAIT || origin + span.start + span.nanos > self.incident.end() {
                continue;
            }

            let skew = stream.pod_fault(ShopEffect::Skew, span).map_or(0.0, |fault| fault.amount);
            // Only one of the two is above zero.
            let start = origin + span.start + to_nanos(skew) - to_nanos(-skew);
            let (end, mut out) = (start + span.nanos, SpanWriter::new(trace_id, id));
            if is_linked {
                out.link(parent.trace_id, parent.id, NO_ATTRIBUTES);
            } else {
                out.parent(parent.id);
            }
            if target == WORK {
                let work = &stream.scenario.system.nodes[span.target.0].operations[span.target.1];
                out.kind(kind::INTERNAL).name(&work.name);
            } else {
                let customer = stream.customer.unwrap_or(span.customer);
                shop.describe(
                    &SkeletonSpan { customer, ..*span },
                    "",
                    has_old_conventions(service),
                    out.kind(span.kind),
                );
            }
            if target == "productcache" {
                // Only a miss is followed by another call.
                let is_hit = trace.get(at + 1).is_none_or(|next| next.parent != span.parent);
                out.attribute("cache.hit", AnyValueView::Bool(is_hit));
            }
            if service == INDEX {
                out.attribute("search.shard", AnyValueView::Int(span.replica.cast_signed() + 1));
            }
            if span.is_error {
                let message = match children().any(|child| child.is_error) {
                    true => String::new(),
                    false => self.throw(stream, shop, span, end, &mut out),
                };
                out.status(status::ERROR, message);
            }
            let resource = self.resource(stream, span, trace[0].start);
            if let Some((name, nanos)) = step {
                let mut child = SpanWriter::new(trace_id, self.ids.id());
                child.parent(id).kind(kind::INTERNAL).name(name).times(start, start + nanos);
                self.spans.push((Arc::clone(&resource), child.finish()));
            }
            self.spans.push((resource, out.times(start, end).finish()));
        }
        starts
    }

    /// How much longer than usual the message of a consumer has waited.
    fn lag_nanos(&self, stream: &RequestStream<'_>, span: &SkeletonSpan) -> u64 {
        let fault =
            stream.fault(ShopEffect::Lag, span.node).filter(|_| span.kind == kind::CONSUMER);
        let lag_ms = fault.map_or(0.0, |fault| fault.amount);
        // The last message to be received before the end has waited for the whole amount.
        let sent = (self.incident.end() - self.incident.onset()).saturating_sub(to_nanos(lag_ms));
        to_nanos(lag_ms * span.start as f64 / sent.max(MINUTE_NANOS) as f64)
    }

    /// Records why a failure began in this span, and returns the message.
    fn throw(
        &mut self,
        stream: &RequestStream<'_>,
        shop: &ShopEncoder<'_>,
        span: &SkeletonSpan,
        time: u64,
        out: &mut SpanWriter,
    ) -> String {
        let mut faults =
            stream.faults.iter().filter(|fault| fault.shows_in(span, &stream.scenario.system));
        let is_own =
            |fault: &ShopFault| (fault.effect == ShopEffect::Fail) != (span.kind == kind::CLIENT);
        let template = faults.find_map(|fault| fault.exception.as_ref().filter(|_| is_own(fault)));
        let Some(ExceptionTemplate { class, message, frames }) = template else {
            return shop.fail(span, time, out).to_owned();
        };
        let message = message
            .replace("{number}", &self.ids.between(10_000, 999_999).to_string())
            .replace("{id}", &format!("{:016x}", self.ids.bits()));
        let stack =
            format!("{class}: {message}\n\tat {}{FRAMEWORK_FRAMES}", frames.join("\n\tat "));
        put_exception(out, time, class, &message, &stack);
        message
    }

    /// `request_start` counts from the start of the stream.
    fn resource(
        &mut self,
        stream: &RequestStream<'_>,
        span: &SkeletonSpan,
        request_start: u64,
    ) -> Arc<[u8]> {
        let (service, pod) = (stream.name(span.node), span.replica);
        let is_new = stream.pod_fault(ShopEffect::Release, span).is_some()
            && request_start >= to_nanos(1_000.0 * ROLLOUT_SECONDS) * pod;
        let encode = || {
            let (version, template) =
                if is_new { (NEW_VERSION, "6f8b4") } else { ("2.2.4", "7d9c5") };
            let region = REGIONS[usize::try_from(pod).unwrap_or(0) % REGIONS.len()];
            Arc::from(encode_resource([
                ("service.name", service),
                ("service.namespace", "shop"),
                ("service.version", version),
                (
                    attribute_name("deployment.environment.name", has_old_conventions(service)),
                    "production",
                ),
                ("cloud.region", region),
                ("k8s.namespace.name", "shop-production"),
                ("k8s.pod.name", &format!("{service}-{template}-{}", pod + 1)),
                ("host.name", &format!("node-{}", pod + 6 * u64::from(service < "i"))),
                ("telemetry.sdk.language", "java"),
            ]))
        };
        Arc::clone(self.resources.entry((service.to_owned(), pod, is_new)).or_insert_with(encode))
    }

    fn record_affected(
        &mut self,
        stream: &RequestStream<'_>,
        trace: &[SkeletonSpan],
        starts: &[u64],
    ) {
        let onset = self.incident.onset();
        for (fault, affected) in self.incident.faults.iter().zip(&mut self.affected) {
            let Some(at) =
                trace.iter().position(|span| fault.shows_in(span, &stream.scenario.system))
            else {
                continue;
            };
            if fault.is_loss() && stream.start < onset {
                // About as many requests are missing as there were in the same time before the onset.
                affected.push((onset + onset.saturating_sub(starts[at])) / SECOND_NANOS);
            } else if !fault.is_loss() && stream.faults.iter().any(|of| std::ptr::eq(*of, fault)) {
                affected.push(starts[at] / SECOND_NANOS);
            }
        }
    }
}

/// True for about a third of the services.
fn has_old_conventions(service: &str) -> bool {
    service.len().is_multiple_of(3)
}

//! The write path of one request: decode, check, divide by shard, deliver, acknowledge.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_model::otlp::request::repair_exceeds;
use clew_model::otlp::{
    IgnoredFields, RejectReason, Rejections, ScanLimits, ScannedRequest, Signal, json_copy_len,
    repair_utf8, scan, transcode_json, unwrap_trace_response,
};
use clew_model::{TenantId, UnixNanos};
use clew_redaction::GROWTH_MAX;
use clew_runtime::CpuPhase;
use parking_lot::Mutex;

use crate::admission::AdmissionPermit;
use crate::content_encoding::ContentEncoding;
use crate::context::{IngestContext, SignalPipeline};
use crate::deliver::Delivery;
use crate::error::PushError;
use crate::pending::AcceptedRequest;
use crate::plan::NoWritableShard;
use crate::rate::TenantRates;
use crate::request_sizes::RequestSizes;
use crate::translator::SpanTranslator;

/// Larger bodies are checked and divided off the async threads; this much takes about a fifth of a
/// millisecond.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// For a request that is only too large after its repair.
pub(crate) const REPAIRED_FORM: &str = "with its invalid UTF-8 replaced";

/// The result of an accepted request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushOutcome {
    pub signal: Signal,
    /// Spans or log records that are durable now.
    pub accepted: u64,
    /// Those that can never be stored, by reason.
    pub rejected: Rejections,
    /// Log records that Clew does not keep, by reason. They are no reason for a partial success.
    pub filtered: Rejections,
    /// Unknown fields that may have had spans.
    pub ignored: IgnoredFields,
}

impl PushOutcome {
    fn total(&self) -> u64 {
        self.accepted + self.rejected.total() + self.filtered.total()
    }
}

/// The encoding of a body after decompression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyFormat {
    Protobuf(Signal),
    Json(Signal),
    /// Another protocol than OTLP.
    Translated(SpanTranslator),
}

impl BodyFormat {
    pub(crate) fn signal(self) -> Signal {
        match self {
            BodyFormat::Protobuf(signal) | BodyFormat::Json(signal) => signal,
            BodyFormat::Translated(_) => Signal::Traces,
        }
    }
}

/// A request, independent of its protocol.
pub(crate) struct PushRequest {
    pub(crate) tenant: TenantId,
    /// The body before decompression.
    pub(crate) raw: Bytes,
    pub(crate) coding: ContentEncoding,
    pub(crate) format: BodyFormat,
    /// When the client stops waiting, on the monotonic clock.
    pub(crate) deadline: Option<Duration>,
    /// Already covers `raw`.
    pub(crate) permit: AdmissionPermit,
}

/// A request that is divided by shard, if it has any spans to store.
struct PreparedPush {
    outcome: PushOutcome,
    delivery: Option<Delivery>,
}

impl IngestContext {
    /// Ingests a request. When this succeeds, every accepted span is durable.
    ///
    /// # Errors
    /// Nothing is acknowledged, but some spans may have been stored.
    pub(crate) async fn ingest(
        self: &Arc<Self>,
        incoming: PushRequest,
    ) -> Result<PushOutcome, PushError> {
        let tenant = incoming.tenant.clone();
        let result = self.with_deadline(incoming.deadline, self.accept(incoming)).await;
        match &result {
            Ok(outcome) if outcome.signal == Signal::Traces => {
                self.refusals.record(&tenant, false, self.deps.clock.monotonic());
            }
            Ok(_) => {}
            Err(refusal) => {
                tracing::debug!(%tenant, reason = refusal.reason(), %refusal, "refused a request");
            }
        }
        result
    }

    async fn accept(self: &Arc<Self>, incoming: PushRequest) -> Result<PushOutcome, PushError> {
        let PreparedPush { outcome, delivery } = self.prepare(incoming).await?;
        let Some(delivery) = delivery else { return Ok(outcome) };
        // A separate task: if the client goes away, the request is still finished, and its bytes
        // are counted until then.
        let ingest = self.clone();
        let sending = async move {
            let (clock, patience) = (ingest.deps.clock.clone(), ingest.append_timeout());
            clock.timeout(patience, delivery.run(ingest.clone())).await.unwrap_or_else(|| {
                ingest.metrics.append_failures.with_label_values(&["timeout"]).inc();
                let message = format!("a shard did not answer within {patience:?}");
                Err(ingest.unavailable("append_timeout", &message))
            })
        };
        self.deps.tasks.run(sending).await??;
        Ok(outcome)
    }

    async fn prepare(self: &Arc<Self>, incoming: PushRequest) -> Result<PreparedPush, PushError> {
        let map = self.router.map();
        let ready = map.newest().is_some_and(|newest| self.rings.is_ready(newest.generation()));
        // A compressed body may expand to any size.
        let small =
            incoming.coding == ContentEncoding::Identity && incoming.raw.len() <= INLINE_BYTES_MAX;
        if small && ready {
            return self.prepare_blocking(incoming);
        }
        let ingest = self.clone();
        self.deps.tasks.compute(move || ingest.prepare_blocking(incoming)).await?
    }

    fn prepare_blocking(&self, incoming: PushRequest) -> Result<PreparedPush, PushError> {
        let _cpu = self.deps.cpu.measure(CpuPhase::Receive);
        let PushRequest { tenant, raw, coding, format, mut permit, deadline } = incoming;
        let received = self.deps.clock.now_unix();
        let signal = format.signal();
        let SignalPipeline { scan_limits: limits, byte_rates, .. } = self.pipeline(signal);
        let body = coding.decode(raw, limits.request_bytes_max, &mut permit)?;
        let mut untranslated = Rejections::default();
        let (body, mut ignored) = match format {
            BodyFormat::Protobuf(Signal::Traces) => {
                (unwrap_trace_response(body), IgnoredFields::default())
            }
            BodyFormat::Protobuf(Signal::Logs) => (body, IgnoredFields::default()),
            BodyFormat::Json(_) => rewrite_json(signal, &body, limits, &mut permit)?,
            BodyFormat::Translated(translator) => {
                let (otlp, rejected) =
                    translator.rewrite(body, limits.request_bytes_max, &mut permit)?;
                untranslated = rejected;
                (otlp, IgnoredFields::default())
            }
        };
        let (rates, received_bytes) = (self.router.rates(&tenant), body.len() as u64);
        let now = self.deps.clock.monotonic();
        byte_rates.take(&tenant, rates.bytes(signal, &self.config), received_bytes, now)?;
        let (mut growth, mut filtered) = (Vec::new(), Rejections::default());
        let body = match signal {
            Signal::Traces => {
                let body = self.redact(&tenant, signal, body, &mut permit)?;
                self.apply_failure_rules(&tenant, body, &mut permit)?
            }
            Signal::Logs => {
                let logs = self.translate_logs(&tenant, body, received, &mut permit)?;
                (growth, untranslated, filtered) = (logs.growth, logs.rejected, logs.filtered);
                logs.carriers.into()
            }
        };
        let mut scan = scan_repaired(body, limits, &mut permit)?;
        for (reason, spans, example) in untranslated.iter() {
            (0..spans).for_each(|_| scan.rejected.add(reason, &example));
        }
        ignored.merge(std::mem::take(&mut scan.ignored));
        let outcome = PushOutcome {
            signal,
            accepted: scan.spans.len() as u64,
            rejected: std::mem::take(&mut scan.rejected),
            filtered,
            ignored,
        };
        match signal {
            Signal::Traces => {
                self.limit_spans(&tenant, rates, received_bytes, &outcome)?;
                self.count(&tenant, received_bytes, &scan, &outcome);
            }
            Signal::Logs => {
                self.metrics.record_logs(
                    &tenant,
                    received_bytes,
                    outcome.total(),
                    [&outcome.rejected, &outcome.filtered],
                );
            }
        }
        let delivery = match outcome.accepted {
            0 => None,
            _ => {
                let sizes = RequestSizes::measure(&scan, &growth);
                Some(self.plan_delivery(
                    tenant,
                    signal,
                    received,
                    deadline,
                    (scan, sizes),
                    permit,
                )?)
            }
        };
        Ok(PreparedPush { outcome, delivery })
    }

    /// Applies the tenant's redaction rules.
    pub(crate) fn redact(
        &self,
        tenant: &TenantId,
        signal: Signal,
        body: Bytes,
        permit: &mut AdmissionPermit,
    ) -> Result<Bytes, PushError> {
        let redaction = self.redaction.current();
        let Some(rules) = redaction.for_tenant(tenant) else { return Ok(body) };
        let Some(pending) = rules.prefilter(&body) else { return Ok(body) };
        // Rules look at repaired copies of texts.
        check_repaired_size(&body, &self.pipeline(signal).scan_limits)?;
        let longest = GROWTH_MAX * body.len();
        permit.grow(longest)?;
        let redacted = pending.apply(signal);
        self.redaction.record_matches(&redaction, &redacted);
        self.metrics.record_redacted(tenant, &redacted.counts);
        let before = body.len();
        let body = redacted.body.map_or(body, Bytes::from);
        permit.shrink((before + longest).saturating_sub(body.len()));
        Ok(body)
    }

    fn limit_spans(
        &self,
        tenant: &TenantId,
        rates: TenantRates,
        bytes: u64,
        outcome: &PushOutcome,
    ) -> Result<(), PushError> {
        let (spans, spans_max) = (outcome.total(), self.config.spans_max);
        if spans > spans_max as u64 {
            return Err(PushError::TooManySpans { spans, spans_max });
        }
        let now = self.deps.clock.monotonic();
        let taken = self.span_rates.take(tenant, rates.spans(&self.config), spans, now);
        if taken.is_err() {
            // Otherwise the byte limit could refuse a client that retries at the time it was told.
            self.traces.byte_rates.refund(tenant, bytes);
        }
        taken
    }

    fn count(&self, tenant: &TenantId, bytes: u64, scan: &ScannedRequest, outcome: &PushOutcome) {
        let metrics = self.metrics.tenant(tenant);
        metrics.bytes_received.inc_by(bytes);
        metrics.spans_received.inc_by(outcome.total());
        metrics.attributes.lock().count(scan);
        for (reason, spans, example) in outcome.rejected.iter() {
            self.metrics.record_rejected(&metrics, reason.as_str(), spans);
            tracing::debug!(%tenant, %reason, spans, example, "rejected spans");
        }
        if let Some(warning) = outcome.ignored.warning(outcome.signal) {
            tracing::debug!(%tenant, warning, "ignored fields");
        }
    }

    fn plan_delivery(
        &self,
        tenant: TenantId,
        signal: Signal,
        received: UnixNanos,
        deadline: Option<Duration>,
        (mut scan, sizes): (ScannedRequest, RequestSizes),
        mut permit: AdmissionPermit,
    ) -> Result<Delivery, PushError> {
        let map = self.router.map();
        let newest = map
            .newest()
            .ok_or_else(|| self.unavailable("no_shard_map", "the cluster has no shards yet"))?;
        let ring = self.rings.tenant(newest, &tenant);
        let spans = std::mem::take(&mut scan.spans);
        permit.grow(size_of_val(spans.as_slice()) + sizes.memory_bytes())?;
        let parts = self.partition_by_shard(&scan, &spans, &ring, &BTreeSet::new());
        let parts = parts.map_err(|NoWritableShard { home }| {
            self.metrics.append_failures.with_label_values(&["no_leader"]).inc();
            let message = format!("neither shard {home} nor its alternatives have a leader");
            self.unavailable("no_leader", &message)
        })?;
        self.check_size(&parts)?;
        let filtered_logs = Mutex::new(match signal {
            Signal::Traces => self.filtered_logs.take(&tenant),
            Signal::Logs => Vec::new(),
        });
        let request = AcceptedRequest {
            filtered_logs,
            tenant,
            signal,
            received,
            scan,
            sizes,
            generation: newest.generation(),
            permit: Mutex::new(permit),
        };
        Ok(Delivery { request: Arc::new(request), deadline, ring, parts })
    }
}

fn rewrite_json(
    signal: Signal,
    json: &Bytes,
    limits: &ScanLimits,
    permit: &mut AdmissionPermit,
) -> Result<(Bytes, IgnoredFields), PushError> {
    // Protobuf is shorter than the JSON of the same data.
    let needed = json.len() + json_copy_len(json, limits);
    permit.grow(needed)?;
    let (protobuf, ignored) = transcode_json(signal, json, limits)?;
    permit.shrink((json.len() + needed).saturating_sub(protobuf.len()));
    Ok((protobuf.into(), ignored))
}

/// Scans the body for spans. If one has invalid UTF-8, which is rare, the body is repaired and
/// scanned again.
fn scan_repaired(
    body: Bytes,
    limits: &ScanLimits,
    permit: &mut AdmissionPermit,
) -> Result<ScannedRequest, PushError> {
    let scanned = scan(&body, limits)?;
    if scanned.rejected.count_for(RejectReason::NotUtf8) == 0 {
        return Ok(scanned);
    }
    drop(scanned);
    check_repaired_size(&body, limits)?;
    let longest = 3 * body.len();
    permit.grow(longest)?;
    let repaired = Bytes::from(repair_utf8(&body));
    permit.shrink((body.len() + longest).saturating_sub(repaired.len()));
    drop(body);
    Ok(scan(&repaired, limits)?)
}

fn check_repaired_size(body: &[u8], limits: &ScanLimits) -> Result<(), PushError> {
    let bytes_max = limits.request_bytes_max;
    if repair_exceeds(body, bytes_max) {
        return Err(PushError::TooLarge { form: REPAIRED_FORM, bytes_max });
    }
    Ok(())
}

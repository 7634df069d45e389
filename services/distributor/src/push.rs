//! The write path of one request: decode, check, divide by shard, pack, append, acknowledge.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_model::otlp::request::ScannedSpan;
use clew_model::otlp::{
    IgnoredFields, RejectReason, Rejections, ScanLimits, ScannedRequest, json_copy_len,
    repair_utf8, scan, transcode_json, unwrap_trace_response,
};
use clew_model::{TenantId, UnixNanos};
use clew_redaction::{GROWTH_MAX, TenantRedactionRules};
use clew_runtime::{CpuPhase, Deps};

use crate::admission::{AdmissionController, AdmissionPermit};
use crate::body::BodyLimits;
use crate::compression::ContentEncoding;
use crate::config::DistributorConfig;
use crate::deliver::Delivery;
use crate::error::PushError;
use crate::metrics::IngestMetrics;
use crate::plan::{self, NoWritableShard, PackedBatch, ShardBatch};
use crate::rate::{RateLimiter, TenantRates};
use crate::redaction::RedactionSource;
use crate::ring_cache::{RingCache, TenantShardLookup};
use crate::router::WriteRouter;

/// Larger bodies are checked and packed off the async threads; this much takes about a fifth of a
/// millisecond.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// What became of a request that was taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushOutcome {
    /// Spans that are durable now.
    pub accepted: u64,
    /// Spans that can never be stored, by reason.
    pub rejected: Rejections,
    /// Unknown fields that may have had spans.
    pub ignored: IgnoredFields,
}

impl PushOutcome {
    /// All spans of the request.
    fn spans(&self) -> u64 {
        self.accepted + self.rejected.total()
    }
}

/// The form of a body, compression aside.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyFormat {
    Protobuf,
    Json,
}

/// A request as its protocol hands it over.
pub(crate) struct PushRequest {
    pub(crate) tenant: TenantId,
    /// The body as it came.
    pub(crate) raw: Bytes,
    pub(crate) coding: ContentEncoding,
    pub(crate) format: BodyFormat,
    /// When the client stops waiting, on the monotonic clock.
    pub(crate) deadline: Option<Duration>,
    /// What the request holds of the limits: `raw` is counted.
    pub(crate) hold: AdmissionPermit,
}

/// Everything requests share.
pub(crate) struct IngestContext {
    pub(crate) config: DistributorConfig,
    pub(crate) multitenancy_enabled: bool,
    pub(crate) deps: Deps,
    pub(crate) router: Arc<dyn WriteRouter>,
    pub(crate) admission: Arc<AdmissionController>,
    pub(crate) metrics: IngestMetrics,
    pub(crate) byte_rates: RateLimiter,
    pub(crate) span_rates: RateLimiter,
    pub(crate) redaction: RedactionSource,
    pub(crate) scan_limits: ScanLimits,
    pub(crate) tables: RingCache,
}

/// A request that is packed, if it has any spans to store.
struct PreparedPush {
    outcome: PushOutcome,
    delivery: Option<Delivery>,
}

impl IngestContext {
    /// Takes a request. When this answers, every accepted span is durable.
    ///
    /// # Errors
    /// Why nothing is acknowledged. Some spans may be stored all the same.
    pub(crate) async fn ingest(
        self: &Arc<Self>,
        incoming: PushRequest,
    ) -> Result<PushOutcome, PushError> {
        let tenant = incoming.tenant.clone();
        let result = match incoming.deadline {
            None => self.accept(incoming).await,
            Some(deadline) => {
                let clock = &self.deps.clock;
                let left = deadline.saturating_sub(clock.monotonic());
                let taken = clock.timeout(left, self.accept(incoming)).await;
                taken.unwrap_or(Err(PushError::Deadline))
            }
        };
        if let Err(refusal) = &result {
            tracing::debug!(%tenant, reason = refusal.reason(), %refusal, "refused a request");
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
        let sent = self.deps.tasks.run(sending).await;
        sent.unwrap_or_else(|error| Err(PushError::Internal(error.to_string())))?;
        Ok(outcome)
    }

    async fn prepare(self: &Arc<Self>, incoming: PushRequest) -> Result<PreparedPush, PushError> {
        let map = self.router.map();
        let ready = map.newest().is_some_and(|newest| self.tables.is_ready(newest.generation()));
        // What is compressed may be large.
        let small =
            incoming.coding == ContentEncoding::Identity && incoming.raw.len() <= INLINE_BYTES_MAX;
        if small && ready {
            return self.prepare_now(incoming);
        }
        let ingest = self.clone();
        let prepared = self.deps.tasks.compute(move || ingest.prepare_now(incoming)).await;
        prepared.unwrap_or_else(|error| Err(PushError::Internal(error.to_string())))
    }

    fn prepare_now(&self, incoming: PushRequest) -> Result<PreparedPush, PushError> {
        let _cpu = self.deps.cpu.measure(CpuPhase::Receive);
        let PushRequest { tenant, raw, coding, format, mut hold, .. } = incoming;
        let received = self.deps.clock.now_unix();
        let body = coding.decode(raw, self.scan_limits.request_bytes_max, &mut hold)?;
        let (body, mut ignored) = match format {
            BodyFormat::Protobuf => (unwrap_trace_response(body), IgnoredFields::default()),
            BodyFormat::Json => self.rewrite_json(&body, &mut hold)?,
        };
        let (rates, received_bytes) = (self.router.rates(&tenant), body.len() as u64);
        let now = self.deps.clock.monotonic();
        self.byte_rates.take(&tenant, rates.bytes(&self.config), received_bytes, now)?;
        let redaction = self.redaction.current();
        let body = match redaction.for_tenant(&tenant) {
            None => body,
            Some(rules) => self.redact(&tenant, rules, body, &mut hold)?,
        };
        let mut scan = self.scan(body, &mut hold)?;
        ignored.merge(std::mem::take(&mut scan.ignored));
        let outcome = PushOutcome {
            accepted: scan.spans.len() as u64,
            rejected: std::mem::take(&mut scan.rejected),
            ignored,
        };
        self.limit_spans(&tenant, rates, received_bytes, &outcome)?;
        self.count(&tenant, received_bytes, &scan, &outcome);
        let delivery = match outcome.accepted {
            0 => None,
            _ => Some(self.pack_first(tenant, received, scan, hold)?),
        };
        Ok(PreparedPush { outcome, delivery })
    }

    fn rewrite_json(
        &self,
        json: &Bytes,
        hold: &mut AdmissionPermit,
    ) -> Result<(Bytes, IgnoredFields), PushError> {
        // Protobuf is shorter than the JSON of the same data.
        let needed = json.len() + json_copy_len(json, &self.scan_limits);
        hold.grow(needed)?;
        let (protobuf, ignored) = transcode_json(json, &self.scan_limits)?;
        hold.shrink((json.len() + needed).saturating_sub(protobuf.len()));
        Ok((protobuf.into(), ignored))
    }

    /// Removes what must not be stored.
    fn redact(
        &self,
        tenant: &TenantId,
        rules: &TenantRedactionRules,
        body: Bytes,
        hold: &mut AdmissionPermit,
    ) -> Result<Bytes, PushError> {
        let longest = GROWTH_MAX * body.len();
        hold.grow(longest)?;
        let Some(redacted) = rules.apply(&body) else {
            hold.shrink(longest);
            return Ok(body);
        };
        hold.shrink((body.len() + longest).saturating_sub(redacted.body.len()));
        self.metrics.record_redacted(tenant, &redacted.counts);
        Ok(redacted.body.into())
    }

    /// Finds the spans. Those with text that is not UTF-8 are mended first, which few requests
    /// need.
    fn scan(&self, body: Bytes, hold: &mut AdmissionPermit) -> Result<ScannedRequest, PushError> {
        let scanned = scan(&body, &self.scan_limits)?;
        if scanned.rejected.count_for(RejectReason::NotUtf8) == 0 {
            return Ok(scanned);
        }
        drop(scanned);
        let longest = 3 * body.len();
        hold.grow(longest)?;
        let mended = Bytes::from(repair_utf8(&body));
        hold.shrink((body.len() + longest).saturating_sub(mended.len()));
        drop(body);
        Ok(scan(&mended, &self.scan_limits)?)
    }

    fn limit_spans(
        &self,
        tenant: &TenantId,
        rates: TenantRates,
        bytes: u64,
        outcome: &PushOutcome,
    ) -> Result<(), PushError> {
        let (spans, spans_max) = (outcome.spans(), self.config.spans_max);
        if spans > spans_max as u64 {
            return Err(PushError::TooManySpans { spans, spans_max });
        }
        let now = self.deps.clock.monotonic();
        let taken = self.span_rates.take(tenant, rates.spans(&self.config), spans, now);
        if taken.is_err() {
            // Otherwise the bytes may be missing when the client comes back as it is told.
            self.byte_rates.refund(tenant, bytes);
        }
        taken
    }

    fn count(&self, tenant: &TenantId, bytes: u64, scan: &ScannedRequest, outcome: &PushOutcome) {
        let metrics = self.metrics.tenant(tenant);
        metrics.bytes_received.inc_by(bytes);
        metrics.spans_received.inc_by(outcome.spans());
        metrics.attributes.lock().count(scan);
        for (reason, spans, example) in outcome.rejected.iter() {
            self.metrics.record_rejected(&metrics, reason.as_str(), spans);
            tracing::debug!(%tenant, %reason, spans, example, "rejected spans");
        }
        if let Some(warning) = outcome.ignored.warning() {
            tracing::debug!(%tenant, warning, "ignored fields");
        }
    }

    fn pack_first(
        &self,
        tenant: TenantId,
        received: UnixNanos,
        mut scan: ScannedRequest,
        mut hold: AdmissionPermit,
    ) -> Result<Delivery, PushError> {
        let map = self.router.map();
        let newest = map
            .newest()
            .ok_or_else(|| self.unavailable("no_shard_map", "the cluster has no shards yet"))?;
        let shards = self.router.tenant_shards(&tenant).unwrap_or(0);
        let shards = usize::try_from(shards).unwrap_or(usize::MAX);
        let places = self.tables.tenant(newest, &tenant, shards);
        let spans = std::mem::take(&mut scan.spans);
        hold.grow(size_of_val(spans.as_slice()))?;
        let parts = self.partition_by_shard(&scan, &spans, &places, &BTreeSet::new());
        let parts = parts.map_err(|NoWritableShard { home }| {
            self.metrics.append_failures.with_label_values(&["no_leader"]).inc();
            let message = format!("neither shard {home} nor its alternatives have a leader");
            self.unavailable("no_leader", &message)
        })?;
        drop(spans);
        let batches = self.pack(&mut scan, parts, &mut hold)?;
        let is_settling = self.router.is_settling(places.generation());
        Ok(Delivery { tenant, received, scan, places, is_settling, batches, hold })
    }

    /// Divides spans by shard; see [`plan::partition_by_shard`].
    pub(crate) fn partition_by_shard(
        &self,
        scan: &ScannedRequest,
        spans: &[ScannedSpan],
        places: &TenantShardLookup,
        avoid: &BTreeSet<clew_ring::ShardId>,
    ) -> Result<Vec<ShardBatch>, NoWritableShard> {
        let bytes_max = self.config.batch_bytes_max.as_usize();
        let leader = |shard| self.router.leader(shard);
        plan::partition_by_shard(
            scan,
            spans,
            |trace_id| places.candidate_shards(trace_id),
            leader,
            avoid,
            bytes_max,
        )
    }

    /// Packs parts; see [`plan::pack`].
    pub(crate) fn pack(
        &self,
        scan: &mut ScannedRequest,
        parts: Vec<ShardBatch>,
        hold: &mut AdmissionPermit,
    ) -> Result<Vec<PackedBatch>, PushError> {
        plan::pack(scan, parts, self.config.batches_bytes_max(), hold)
    }

    fn unavailable(&self, reason: &'static str, message: &str) -> PushError {
        let (message, retry_after) = (message.to_owned(), self.retry_after());
        PushError::Unavailable { reason, message, retry_after }
    }

    /// How long shards may take to acknowledge a request.
    pub(crate) fn append_timeout(&self) -> Duration {
        self.config.append_timeout.0
    }

    /// The hint for failures of unknown duration.
    pub(crate) fn retry_after(&self) -> Duration {
        self.config.retry_after.0
    }

    /// What a body may be, with `framing` bytes around it.
    pub(crate) fn body_limits(&self, framing: usize) -> BodyLimits {
        let bytes_max = self.config.body_bytes_max.as_usize().saturating_add(framing);
        BodyLimits {
            bytes_max,
            timeout: self.config.body_timeout.0,
            stall_max: self.config.body_stall_max.0,
            retry_after: self.retry_after(),
        }
    }
}

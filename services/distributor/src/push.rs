//! The write path of one request: decode, check, divide by shard, pack, append, acknowledge.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_model::otlp::request::ScannedSpan;
use clew_model::otlp::{
    IgnoredFields, RejectReason, Rejections, Scan, ScanLimits, json_copy_len, mend_text, scan,
    transcode_json, unwrap_trace_response,
};
use clew_model::{TenantId, UnixNanos};
use clew_node::{Deps, Phase};
use clew_redaction::{GROWTH_MAX, Rules};

use crate::admission::{Admission, Hold};
use crate::body::BodyLimits;
use crate::coding::Coding;
use crate::config::Config;
use crate::deliver::Delivery;
use crate::metrics::IngestMetrics;
use crate::places::{PlaceTables, TenantPlaces};
use crate::plan::{self, NoPlace, Packed, Part};
use crate::rate::{RateLimit, TenantRates};
use crate::redaction::Redaction;
use crate::refusal::Refusal;
use crate::router::Router;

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
pub(crate) enum Format {
    Protobuf,
    Json,
}

/// A request as its protocol hands it over.
pub(crate) struct Incoming {
    pub(crate) tenant: TenantId,
    /// The body as it came.
    pub(crate) raw: Bytes,
    pub(crate) coding: Coding,
    pub(crate) format: Format,
    /// When the client stops waiting, on the monotonic clock.
    pub(crate) deadline: Option<Duration>,
    /// What the request holds of the limits: `raw` is counted.
    pub(crate) hold: Hold,
}

/// Everything requests share.
pub(crate) struct Ingest {
    pub(crate) config: Config,
    pub(crate) multitenancy_enabled: bool,
    pub(crate) deps: Deps,
    pub(crate) router: Arc<dyn Router>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) metrics: IngestMetrics,
    pub(crate) byte_rates: RateLimit,
    pub(crate) span_rates: RateLimit,
    pub(crate) redaction: Redaction,
    pub(crate) scan_limits: ScanLimits,
    pub(crate) tables: PlaceTables,
}

/// A request that is packed, if it has any spans to store.
struct Prepared {
    outcome: PushOutcome,
    delivery: Option<Delivery>,
}

impl Ingest {
    /// Takes a request. When this answers, every accepted span is durable.
    ///
    /// # Errors
    /// Why nothing is acknowledged. Some spans may be stored all the same.
    pub(crate) async fn ingest(
        self: &Arc<Self>,
        incoming: Incoming,
    ) -> Result<PushOutcome, Refusal> {
        let tenant = incoming.tenant.clone();
        let result = match incoming.deadline {
            None => self.take(incoming).await,
            Some(deadline) => {
                let clock = &self.deps.clock;
                let left = deadline.saturating_sub(clock.monotonic());
                let taken = clock.timeout(left, self.take(incoming)).await;
                taken.unwrap_or(Err(Refusal::Deadline))
            }
        };
        if let Err(refusal) = &result {
            tracing::debug!(%tenant, reason = refusal.reason(), %refusal, "refused a request");
        }
        result
    }

    async fn take(self: &Arc<Self>, incoming: Incoming) -> Result<PushOutcome, Refusal> {
        let Prepared { outcome, delivery } = self.prepare(incoming).await?;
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
        sent.unwrap_or_else(|error| Err(Refusal::Internal(error.to_string())))?;
        Ok(outcome)
    }

    async fn prepare(self: &Arc<Self>, incoming: Incoming) -> Result<Prepared, Refusal> {
        let map = self.router.map();
        let ready = map.newest().is_some_and(|newest| self.tables.is_ready(newest.generation()));
        // What is compressed may be large.
        let small = incoming.coding == Coding::Identity && incoming.raw.len() <= INLINE_BYTES_MAX;
        if small && ready {
            return self.prepare_now(incoming);
        }
        let ingest = self.clone();
        let prepared = self.deps.tasks.compute(move || ingest.prepare_now(incoming)).await;
        prepared.unwrap_or_else(|error| Err(Refusal::Internal(error.to_string())))
    }

    fn prepare_now(&self, incoming: Incoming) -> Result<Prepared, Refusal> {
        let _cpu = self.deps.cpu.measure(Phase::Receive);
        let Incoming { tenant, raw, coding, format, mut hold, .. } = incoming;
        let received = self.deps.clock.now_unix();
        let body = coding.decode(raw, self.scan_limits.request_bytes_max, &mut hold)?;
        let (body, mut ignored) = match format {
            Format::Protobuf => (unwrap_trace_response(body), IgnoredFields::default()),
            Format::Json => self.rewrite_json(&body, &mut hold)?,
        };
        let (rates, received_bytes) = (self.router.rates(&tenant), body.len() as u64);
        let now = self.deps.clock.monotonic();
        self.byte_rates.take(&tenant, rates.bytes(&self.config), received_bytes, now)?;
        let redaction = self.redaction.current();
        let body = match redaction.of(&tenant) {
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
        Ok(Prepared { outcome, delivery })
    }

    fn rewrite_json(
        &self,
        json: &Bytes,
        hold: &mut Hold,
    ) -> Result<(Bytes, IgnoredFields), Refusal> {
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
        rules: &Rules,
        body: Bytes,
        hold: &mut Hold,
    ) -> Result<Bytes, Refusal> {
        let longest = GROWTH_MAX * body.len();
        hold.grow(longest)?;
        let Some(redacted) = rules.apply(&body) else {
            hold.shrink(longest);
            return Ok(body);
        };
        hold.shrink((body.len() + longest).saturating_sub(redacted.body.len()));
        self.metrics.redacted(tenant, &redacted.counts);
        Ok(redacted.body.into())
    }

    /// Finds the spans. Those with text that is not UTF-8 are mended first, which few requests
    /// need.
    fn scan(&self, body: Bytes, hold: &mut Hold) -> Result<Scan, Refusal> {
        let scanned = scan(&body, &self.scan_limits)?;
        if scanned.rejected.of(RejectReason::NotUtf8) == 0 {
            return Ok(scanned);
        }
        drop(scanned);
        let longest = 3 * body.len();
        hold.grow(longest)?;
        let mended = Bytes::from(mend_text(&body));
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
    ) -> Result<(), Refusal> {
        let (spans, spans_max) = (outcome.spans(), self.config.spans_max);
        if spans > spans_max as u64 {
            return Err(Refusal::TooManySpans { spans, spans_max });
        }
        let now = self.deps.clock.monotonic();
        let taken = self.span_rates.take(tenant, rates.spans(&self.config), spans, now);
        if taken.is_err() {
            // Otherwise the bytes may be missing when the client comes back as it is told.
            self.byte_rates.give_back(tenant, bytes);
        }
        taken
    }

    fn count(&self, tenant: &TenantId, bytes: u64, scan: &Scan, outcome: &PushOutcome) {
        let metrics = self.metrics.tenant(tenant);
        metrics.bytes_received.inc_by(bytes);
        metrics.spans_received.inc_by(outcome.spans());
        metrics.attributes.lock().count(scan);
        for (reason, spans, example) in outcome.rejected.iter() {
            self.metrics.rejected(&metrics, reason.as_str(), spans);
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
        mut scan: Scan,
        mut hold: Hold,
    ) -> Result<Delivery, Refusal> {
        let map = self.router.map();
        let newest = map
            .newest()
            .ok_or_else(|| self.unavailable("no_shard_map", "the cluster has no shards yet"))?;
        let shards = self.router.tenant_shards(&tenant).unwrap_or(0);
        let shards = usize::try_from(shards).unwrap_or(usize::MAX);
        let places = self.tables.tenant(newest, &tenant, shards);
        let spans = std::mem::take(&mut scan.spans);
        hold.grow(size_of_val(spans.as_slice()))?;
        let parts = self.divide(&scan, &spans, &places, &BTreeSet::new());
        let parts = parts.map_err(|NoPlace { home }| {
            self.metrics.append_failures.with_label_values(&["no_leader"]).inc();
            let message = format!("neither shard {home} nor its alternatives have a leader");
            self.unavailable("no_leader", &message)
        })?;
        drop(spans);
        let batches = self.pack(&mut scan, parts, &mut hold)?;
        let is_settling = self.router.is_settling(places.generation());
        Ok(Delivery { tenant, received, scan, places, is_settling, batches, hold })
    }

    /// Divides spans by shard; see [`plan::divide`].
    pub(crate) fn divide(
        &self,
        scan: &Scan,
        spans: &[ScannedSpan],
        places: &TenantPlaces,
        avoid: &BTreeSet<clew_ring::ShardId>,
    ) -> Result<Vec<Part>, NoPlace> {
        let bytes_max = self.config.batch_bytes_max.as_usize();
        let leader = |shard| self.router.leader(shard);
        plan::divide(scan, spans, |trace_id| places.of(trace_id), leader, avoid, bytes_max)
    }

    /// Packs parts; see [`plan::pack`].
    pub(crate) fn pack(
        &self,
        scan: &mut Scan,
        parts: Vec<Part>,
        hold: &mut Hold,
    ) -> Result<Vec<Packed>, Refusal> {
        plan::pack(scan, parts, self.config.batches_bytes_max(), hold)
    }

    fn unavailable(&self, reason: &'static str, message: &str) -> Refusal {
        let (message, retry_after) = (message.to_owned(), self.retry_after());
        Refusal::Unavailable { reason, message, retry_after }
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

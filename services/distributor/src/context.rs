//! The settings, limits and caches that all requests share.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use clew_bucket::Bucket;
use clew_model::TenantId;
use clew_model::logs::Severity;
use clew_model::otlp::request::ScannedSpan;
use clew_model::otlp::{ScanLimits, ScannedRequest, Signal};
use clew_ring::{ShardId, TenantRing};
use clew_runtime::{Deps, RateLimitedLog};

use crate::admission::AdmissionController;
use crate::body::BodyLimits;
use crate::combine::RequestCombiner;
use crate::config::DistributorConfig;
use crate::error::PushError;
use crate::filtered_logs::FilteredLogCounter;
use crate::metrics::IngestMetrics;
use crate::payloads::PayloadQueue;
use crate::plan::{self, NoWritableShard, RequestPart};
use crate::rate::RateLimiter;
use crate::redaction::RedactionSource;
use crate::refusals::RefusalTracker;
use crate::ring_cache::RingCache;
use crate::router::WriteRouter;
use crate::tenant_types::TenantTypeCache;

/// The state that all requests share.
pub(crate) struct IngestContext {
    pub(crate) config: DistributorConfig,
    pub(crate) multitenancy_enabled: bool,
    pub(crate) deps: Deps,
    pub(crate) router: Arc<dyn WriteRouter>,
    pub(crate) bucket: Bucket,
    pub(crate) payloads: PayloadQueue,
    pub(crate) metrics: IngestMetrics,
    pub(crate) refusals: RefusalTracker,
    pub(crate) span_rates: RateLimiter,
    pub(crate) redaction: RedactionSource,
    pub(crate) rings: RingCache,
    pub(crate) types: TenantTypeCache,
    pub(crate) severity_min: Severity,
    pub(crate) filtered_logs: FilteredLogCounter,
    pub(crate) warnings: RateLimitedLog,
    pub(crate) traces: SignalPipeline,
    pub(crate) logs: SignalPipeline,
}

/// The limits and queues of one signal. They are separate, so that logs never displace spans.
pub(crate) struct SignalPipeline {
    pub(crate) admission: Arc<AdmissionController>,
    pub(crate) body_bytes_max: usize,
    pub(crate) scan_limits: ScanLimits,
    pub(crate) byte_rates: RateLimiter,
    pub(crate) combiner: RequestCombiner,
}

impl IngestContext {
    pub(crate) fn pipeline(&self, signal: Signal) -> &SignalPipeline {
        match signal {
            Signal::Traces => &self.traces,
            Signal::Logs => &self.logs,
        }
    }

    /// Counts a refused export, with its tenant if that is known.
    pub(crate) fn record_refused_export(
        &self,
        signal: Signal,
        tenant: Option<&TenantId>,
        refusal: &PushError,
    ) {
        self.metrics.record_refused_export(signal, tenant, refusal);
        if let Some(tenant) =
            tenant.filter(|_| signal == Signal::Traces && !refusal.is_caused_by_sender())
        {
            self.refusals.record(tenant, true, self.deps.clock.monotonic());
        }
    }

    /// Divides spans by shard; see [`plan::partition_by_shard`].
    pub(crate) fn partition_by_shard(
        &self,
        scan: &ScannedRequest,
        spans: &[ScannedSpan],
        ring: &TenantRing,
        avoid: &BTreeSet<ShardId>,
    ) -> Result<Vec<RequestPart>, NoWritableShard> {
        let bytes_max = self.config.batch_bytes_max.as_usize();
        plan::partition_by_shard(scan, spans, ring, &*self.router, avoid, bytes_max)
    }

    /// Refuses a request whose parts are too large together, as each repeats its resources.
    pub(crate) fn check_size(&self, parts: &[RequestPart]) -> Result<(), PushError> {
        let bytes_max = self.config.batches_bytes_max();
        if parts.iter().map(|part| part.raw_bytes).sum::<usize>() > bytes_max {
            return Err(PushError::TooLarge { form: "after regrouping by shard", bytes_max });
        }
        Ok(())
    }

    pub(crate) fn unavailable(&self, reason: &'static str, message: &str) -> PushError {
        let (message, retry_after) = (message.to_owned(), self.retry_after());
        PushError::Unavailable { reason, message, retry_after }
    }

    /// Gives up `work` at the client's deadline, which is on the monotonic clock.
    pub(crate) async fn with_deadline<T>(
        &self,
        deadline: Option<Duration>,
        work: impl Future<Output = Result<T, PushError>>,
    ) -> Result<T, PushError> {
        let Some(deadline) = deadline else { return work.await };
        let left = deadline.saturating_sub(self.deps.clock.monotonic());
        self.deps.clock.timeout(left, work).await.unwrap_or(Err(PushError::Deadline))
    }

    /// How long shards may take to acknowledge a request.
    pub(crate) fn append_timeout(&self) -> Duration {
        self.config.append_timeout.0
    }

    /// The retry hint for failures of unknown duration.
    pub(crate) fn retry_after(&self) -> Duration {
        self.config.retry_after.0
    }

    /// The limits for a body with `framing` extra bytes.
    pub(crate) fn body_limits(&self, signal: Signal, framing: usize) -> BodyLimits {
        let bytes_max = self.pipeline(signal).body_bytes_max.saturating_add(framing);
        BodyLimits {
            bytes_max,
            timeout: self.config.body_timeout.0,
            stall_max: self.config.body_stall_max.0,
            retry_after: self.retry_after(),
        }
    }
}

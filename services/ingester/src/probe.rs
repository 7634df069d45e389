//! Tells other shards and compactors which [moved traces](crate::moved) may have spans here.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_catalog::ObjectKey;
use clew_cluster_client::PROBE_TRACES_MAX;
use clew_model::{TenantId, TimeInterval, TraceId, UnixNanos, inject_bug};
use clew_proto::shard::v1::{ProbeRequest, probe_request};

use crate::IngesterError;
use crate::head::HeadSegment;
use crate::late::{LateSpanDetector, widen};
use crate::late_check::LateTrace;
use crate::shard::Shard;
use crate::split::RecentFlushes;

/// What is known about the probed traces of one tenant.
struct TenantProbe {
    tenant: TenantId,
    /// In the order of the request.
    ids: Vec<TraceId>,
    found: BTreeSet<TraceId>,
    /// The others that may be in older blocks.
    late: Vec<LateTrace>,
}

impl Shard {
    /// Whether each trace of the request may have spans in this shard.
    pub(crate) async fn probe(&self, request: ProbeRequest) -> Result<Vec<bool>, IngesterError> {
        let ProbeRequest { generation, read_blocks, tenants, watermark, includes_logs, .. } =
            request;
        if tenants.iter().map(|tenant| tenant.traces.len()).sum::<usize>() > PROBE_TRACES_MAX {
            return Err(invalid(format!("it has more than {PROBE_TRACES_MAX} traces")));
        }
        // In this order, every entry is either in the head by now, or will be applied under that
        // generation.
        self.wait_for_generation(generation).await?;
        self.ready().await?;
        let epoch = self.head_epoch();
        self.cut(self.incarnation.0).await?;
        let (segments, recent) = (self.head.unflushed(), self.recent.clone());
        let flushes = watermark.map(|after| self.flushes_before_head(after)).transpose()?;
        inject_bug!("bug::probe_without_head", let segments = Vec::new());
        let now = self.deps.clock.now_unix();
        let in_memory = move || -> Result<Vec<_>, IngesterError> {
            tenants
                .iter()
                .map(|tenant| {
                    probe_memory(tenant, &segments, &recent, flushes.as_deref(), includes_logs, now)
                })
                .collect()
        };
        let probes = self.deps.tasks.urgent().compute(in_memory).await??;
        let needs_blocks = read_blocks && probes.iter().any(|probe| !probe.late.is_empty());
        let objects = if needs_blocks { Some(self.list_objects().await?) } else { None };
        let mut may_hold = Vec::new();
        for TenantProbe { tenant, ids, mut found, late } in probes {
            match &objects {
                Some(objects) => {
                    found.extend(self.find_in_older_blocks(objects, &tenant, late).await?)
                }
                None => found.extend(late.iter().map(|trace| trace.id)),
            }
            may_hold.extend(ids.iter().map(|id| found.contains(id)));
        }
        if !self.is_leading() || self.head_epoch() != epoch {
            return Err(IngesterError::TimedOut("the head to be rebuilt"));
        }
        Ok(may_hold)
    }

    /// The flushes between a watermark and the head. Other recent filters may still have traces
    /// that sampling has removed since.
    fn flushes_before_head(&self, watermark: u64) -> Result<Vec<ObjectKey>, IngesterError> {
        let (head_from, _) = self.head.oldest();
        match self.recent.covering(self.incarnation, watermark, head_from.max(watermark)) {
            Some(flushes) if self.recent.is_complete() => {
                Ok(flushes.iter().map(|object| object.key).collect())
            }
            _ => Err(IngesterError::TimedOut("the filters of recent flushes")),
        }
    }
}

/// Looks at segments, recent filters and the times of older blocks. Spans pass through them in the
/// same order, so none is missed on its way.
fn probe_memory(
    request: &probe_request::Tenant,
    segments: &[Arc<HeadSegment>],
    recent: &RecentFlushes,
    only_flushes: Option<&[ObjectKey]>,
    includes_logs: bool,
    now: UnixNanos,
) -> Result<TenantProbe, IngesterError> {
    let tenant = TenantId::parse(&request.tenant).map_err(|error| invalid(error.to_string()))?;
    let ids = request.traces.iter().map(|trace| TraceId::from_wire(&trace.trace_id));
    let ids: Vec<TraceId> =
        ids.collect::<Option<_>>().ok_or_else(|| invalid("a trace ID is invalid".to_owned()))?;
    let is_found = |id: &TraceId| {
        segments.iter().any(|segment| segment.holds(&tenant, id))
            || includes_logs && segments.iter().any(|segment| segment.holds_logs(&tenant, id))
            || match only_flushes {
                Some(flushes) => recent.may_hold_in(&tenant, id, flushes),
                None => recent.may_hold(&tenant, id),
            }
    };
    let found: BTreeSet<TraceId> = ids.iter().copied().filter(is_found).collect();
    let mut late = Vec::new();
    if let Some(detector) =
        LateSpanDetector::new(recent, &tenant, now).filter(|_| only_flushes.is_none())
    {
        for (id, trace) in ids.iter().zip(&request.traces) {
            let period = TimeInterval { start: trace.start_unix_nanos, end: trace.end_unix_nanos };
            if detector.may_have_late_spans(period) && !found.contains(id) {
                late.push(LateTrace { id: *id, reach: widen(period, recent.horizon()) });
            }
        }
    }
    Ok(TenantProbe { tenant, ids, found, late })
}

fn invalid(reason: String) -> IngesterError {
    IngesterError::Decode { what: "the probe", reason }
}

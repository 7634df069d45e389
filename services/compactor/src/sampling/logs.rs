//! Reads the log records of a job's traces, for rules that look at events or text.

use std::collections::BTreeMap;

use clew_model::{Trace, TraceId};

use super::fetch::fetch_fragments;
use super::tenant_job::TenantJob;
use super::traces::TraceRecord;
use crate::CompactorError;
use crate::pages::InputBlock;

/// The log blocks next to the spans of the traces, and those of the shard with detached records of
/// them.
pub(super) async fn open_log_blocks(
    job: &TenantJob<'_>,
    with_fragments: &[InputBlock],
    traces: &[TraceRecord],
) -> Result<Vec<InputBlock>, CompactorError> {
    if !job.rules.reads_events() {
        return Ok(Vec::new());
    }
    let bucket = job.context.bucket;
    let mut blocks = InputBlock::open_logs(bucket, job.inputs).await?;
    blocks.extend(InputBlock::open_logs(bucket, with_fragments).await?);
    let around = job.spec.around.as_deref().unwrap_or_default();
    for object in around.iter().chain(&job.spec.inputs) {
        let logs = object.block(&job.tenant_spec.tenant).and_then(|block| block.log_block());
        if let Some(logs) = logs.filter(|logs| logs.splits > 0)
            && object.shard() == job.spec.shard
            && blocks.iter().all(|known| known.object != object.key)
        {
            let logs = InputBlock::open(bucket, object.key, logs).await?;
            let is_own = |id| traces.binary_search_by_key(id, |trace| trace.id).is_ok();
            if logs.block.split_ids().ids().iter().any(is_own) {
                blocks.push(logs);
            }
        }
    }
    Ok(blocks)
}

/// The merged carriers of the traces with these ascending IDs.
pub(super) async fn fetch_logs(
    job: &TenantJob<'_>,
    blocks: &[InputBlock],
    ids: &[TraceId],
) -> Result<BTreeMap<TraceId, Trace>, CompactorError> {
    let mut fragments: BTreeMap<TraceId, Vec<Trace>> = BTreeMap::new();
    for block in blocks {
        for fragment in fetch_fragments(job.context, block, ids).await? {
            fragments.entry(fragment.id).or_default().push(fragment);
        }
    }
    let merge = move || {
        fragments.into_iter().filter_map(|(id, all)| Some((id, Trace::merge(all)?))).collect()
    };
    job.context.throttle.compute(merge).await
}

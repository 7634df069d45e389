//! Merges the blocks of one tenant: pages in, finished blocks out.
//!
//! The work runs in short steps off the async threads, each on the pages that have been read, so
//! that a job can be throttled or stopped in between.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{
    BlockError, BlockMerger, BlockMeta, BlockOptions, BlockOrigin, BlockWriter, CompactionMeta,
    MergeStep, MergedTrace, PageRequest, TraceFlags,
};
use clew_bucket::Bucket;
use clew_catalog::{DeletionCounts, DeletionId, JobSpec, ObjectKey, TenantJobSpec};
use clew_engine::DeletedNames;
use clew_model::{ErrorKind, TraceId};
use clew_rollup::Rollup;
use futures::future::try_join_all;

use crate::CompactorError;
use crate::context::MergeContext;
use crate::deleted_names::{deleted_names, erase_absent_keys};
use crate::deleted_traces::{DeletedTraces, deleted_traces, find_deletion};
use crate::log_merge::LogMerge;
use crate::metrics::CompactorMetrics;
use crate::pages::{InputBlock, StoredPage, corrupt_input_at};
use crate::sampling::TenantSampler;
use crate::split_flags::SplitTraceDetector;

/// A finished block.
pub(crate) struct OutputBlock {
    pub(crate) bytes: Vec<u8>,
    /// The lowest and the highest trace id, if the tenant's traces lie in several blocks.
    pub(crate) ids: Option<(TraceId, TraceId)>,
}

/// A resumable merge of one tenant's blocks.
pub(crate) struct TenantMerge {
    /// The blocks with spans, and then the log blocks.
    inputs: Vec<InputBlock>,
    work: Option<Box<MergeState>>,
    options: BlockOptions,
    meta: BlockMeta,
    deleted_names: DeletedNames,
    /// Whether a deletion of traces applies to an input.
    deletes_traces: bool,
    /// That of the inputs, until the first block takes it.
    usage: Rollup,
    /// The number of blocks finished so far.
    parts: usize,
}

/// The state that moves between the async and the blocking threads.
struct MergeState {
    merge: BlockMerger,
    /// The spans of the next trace, while the records of earlier ones are written.
    next: Option<Box<MergedTrace>>,
    logs: LogMerge,
    objects: Vec<ObjectKey>,
    excluded: Vec<DeletedTraces>,
    split_detector: SplitTraceDetector,
    sampling: Option<Box<TenantSampler>>,
    limits: (u32, u64),
    writer: BlockWriter,
    ids: Option<(TraceId, TraceId)>,
    counts: MergeStats,
}

#[derive(Debug, Default)]
struct MergeStats {
    spans: u64,
    duplicates: u64,
    joined: u64,
    cleared: u64,
    removed: BTreeMap<DeletionId, (u64, u64)>,
}

/// Why a step of the merge ended.
enum MergeYield {
    Pages(Vec<PageRequest>),
    Full,
    End,
}

impl TenantMerge {
    pub(crate) async fn open(
        context: &MergeContext<'_>,
        spec: &JobSpec,
        tenant_spec: &TenantJobSpec,
        mut inputs: Vec<InputBlock>,
    ) -> Result<TenantMerge, CompactorError> {
        let tenant = tenant_spec.tenant.clone();
        let split_detector = SplitTraceDetector::load(context, spec, &tenant, &inputs).await?;
        let sampling =
            Box::pin(TenantSampler::prepare(context, spec, tenant_spec, &inputs)).await?;
        let logs = InputBlock::open_logs(context.bucket, &inputs).await?;
        let usage = context.read_usage(&inputs).await?;
        let (config, is_sampled) = (context.config, sampling.is_some());
        let rollup = context.rollup_options(&inputs);
        // Only checkpoints need to know.
        let is_recounted =
            inputs.iter().filter_map(|input| input.rules).any(|rules| rules != rollup.rules);
        let options = context.block_options(rollup);
        let deletions = spec.deletions.iter().filter(|deletion| deletion.tenant == tenant);
        let meta = BlockMeta {
            tenant: tenant.clone(),
            origin: BlockOrigin { shard: u64::from(spec.shard.0), ..BlockOrigin::default() },
            lineage: inputs.iter().map(|input| input.object.to_string()).collect(),
            compaction_meta: CompactionMeta {
                is_downsampled: is_sampled,
                is_recounted,
                last_deletion: deletions.map(|deletion| deletion.id.0).max().unwrap_or(0),
                ..context.compaction_meta.clone()
            },
        };
        let limits = match &sampling {
            Some(sampling) if sampling.rollups.is_single_block() => (u32::MAX, u64::MAX),
            _ => (config.block_spans_max, config.block_bytes_max.0),
        };
        let merge = BlockMerger::new(inputs.iter().map(|input| input.block.clone()).collect())
            .with_conflict_marks(options.conflict_marks);
        let work = MergeState {
            merge: if is_sampled { merge.with_fragment_reports() } else { merge },
            next: None,
            logs: LogMerge::new(context, spec, &tenant, &logs, is_sampled),
            objects: inputs.iter().map(|input| input.object).collect(),
            excluded: inputs.iter().map(|of| deleted_traces(spec, &tenant, of.object)).collect(),
            split_detector,
            sampling,
            limits,
            writer: new_writer(context, &options, &meta)?,
            ids: None,
            counts: MergeStats::default(),
        };
        let deletes_traces = work.excluded.iter().any(|traces| !traces.is_empty());
        let (work, deleted_names) = (Some(Box::new(work)), deleted_names(spec, &tenant));
        inputs.extend(logs);
        Ok(TenantMerge {
            inputs,
            work,
            options,
            meta,
            deleted_names,
            deletes_traces,
            usage,
            parts: 0,
        })
    }

    /// The next finished block; `None` at the end.
    pub(crate) async fn next(
        &mut self,
        context: &MergeContext<'_>,
        removed: &mut BTreeMap<DeletionId, DeletionCounts>,
    ) -> Result<Option<OutputBlock>, CompactorError> {
        let mut pages: Vec<(PageRequest, StoredPage)> = Vec::new();
        while let Some(work) = self.work.take() {
            let (mut work, pause) =
                context.throttle.compute(move || advance(work, pages)).await??;
            match pause {
                MergeYield::Pages(requests) => {
                    pages = self.read(context.bucket, &requests).await?;
                    self.work = Some(work);
                }
                MergeYield::Full => {
                    let fresh = new_writer(context, &self.options, &self.meta)?;
                    let full = std::mem::replace(&mut work.writer, fresh);
                    let (ids, sampling) = (work.ids.take(), work.sampling.take());
                    let (bytes, sampling) =
                        self.finish_block(context, full, sampling, false).await?;
                    work.sampling = sampling;
                    self.work = Some(work);
                    self.parts += 1;
                    return Ok(bytes.map(|bytes| OutputBlock { bytes, ids }));
                }
                MergeYield::End => {
                    work.logs.record_metrics(context.metrics);
                    let MergeState { writer, ids, counts, sampling, .. } = *work;
                    record_stats(context.metrics, counts, removed);
                    if let Some(sampling) = &sampling {
                        sampling.record_metrics(context.metrics);
                    }
                    let (bytes, _) = self.finish_block(context, writer, sampling, true).await?;
                    let ids = ids.filter(|_| self.parts > 0);
                    return Ok(bytes.map(|bytes| OutputBlock { bytes, ids }));
                }
            }
        }
        Ok(None)
    }

    /// Finishes a block, unless it would be empty. If traces are sampled, its rollup also counts dropped
    /// ones, and the last block lists them.
    async fn finish_block(
        &mut self,
        context: &MergeContext<'_>,
        mut writer: BlockWriter,
        mut sampling: Option<Box<TenantSampler>>,
        is_last: bool,
    ) -> Result<(Option<Vec<u8>>, Option<Box<TenantSampler>>), CompactorError> {
        let replaces_ids = context.config.rollups.replace_ids;
        let (deleted_names, deletes_traces) = (self.deleted_names.clone(), self.deletes_traces);
        let mut usage = std::mem::take(&mut self.usage);
        let finish = move || {
            if deletes_traces {
                erase_absent_keys(&mut usage, &mut writer);
            }
            let mut is_empty = writer.spans() == 0 && writer.logs().is_none();
            let usage = deleted_names.erase(usage, false);
            if let Some(sampling) = &mut sampling {
                let mut rollup =
                    deleted_names.erase(sampling.rollups.finish_block(is_last), replaces_ids);
                is_empty &= rollup.is_empty() && sampling.removed.is_empty();
                rollup.add_usage(usage);
                writer.keep_rollup(&rollup, sampling.rollups.period())?;
                if is_last {
                    writer.set_removed_traces(std::mem::take(&mut sampling.removed));
                }
            } else {
                writer.add_usage(usage);
            }
            let bytes = (!is_empty).then(|| writer.finish()).transpose()?;
            Ok::<_, BlockError>((bytes, sampling))
        };
        Ok(context.throttle.compute(finish).await??)
    }

    async fn read(
        &mut self,
        bucket: &Bucket,
        requests: &[PageRequest],
    ) -> Result<Vec<(PageRequest, StoredPage)>, CompactorError> {
        let reads = self.inputs.iter_mut().enumerate().filter_map(|(at, input)| {
            let request = *requests.iter().find(|request| request.input == at)?;
            Some(async move { Ok((request, input.page(bucket, request.page).await?)) })
        });
        try_join_all(reads.collect::<Vec<_>>()).await
    }
}

fn new_writer(
    context: &MergeContext<'_>,
    options: &BlockOptions,
    meta: &BlockMeta,
) -> Result<BlockWriter, CompactorError> {
    Ok(BlockWriter::new(options, meta.clone(), context.deps.rng.next_u64())?)
}

/// Supplies the pages and merges until more are needed or the block is full.
fn advance(
    mut work: Box<MergeState>,
    pages: Vec<(PageRequest, StoredPage)>,
) -> Result<(Box<MergeState>, MergeYield), CompactorError> {
    for (request, stored) in pages {
        match request.input.checked_sub(work.objects.len()) {
            Some(input) => work.logs.take_page(PageRequest { input, ..request }, &stored)?,
            None => work.take_page(request, &stored)?,
        }
    }
    loop {
        if work.next.is_none() {
            let step = work.merge.step();
            match step.map_err(|failure| work.damaged(failure.input, failure.error))? {
                MergeStep::Pages(requests) => return Ok((work, MergeYield::Pages(requests))),
                MergeStep::Trace(merged) => work.next = Some(merged),
                MergeStep::End => {}
            }
        }
        if let Some(mut requests) = work.logs.advance()? {
            requests.iter_mut().for_each(|request| request.input += work.objects.len());
            return Ok((work, MergeYield::Pages(requests)));
        }
        let next = work.next.iter().map(|merged| merged.id).chain(work.logs.next_id()).min();
        let Some(id) = next else { return Ok((work, MergeYield::End)) };
        work.write(id)?;
        let (spans_max, bytes_max) = work.limits;
        let is_full = |of: &BlockWriter| of.spans() >= spans_max || of.span_bytes() >= bytes_max;
        if is_full(&work.writer) || work.writer.logs().is_some_and(is_full) {
            return Ok((work, MergeYield::Full));
        }
    }
}

impl MergeState {
    fn take_page(
        &mut self,
        request: PageRequest,
        stored: &StoredPage,
    ) -> Result<(), CompactorError> {
        let Some(block) = self.merge.block(request.input) else { return Ok(()) };
        let page = block.page(request.page, &stored.packed, &stored.columns);
        let page = page.map_err(|error| self.damaged(request.input, error))?;
        let excluded = &self.excluded[request.input];
        if let Some(sampling) = &mut self.sampling {
            let ids = page.traces().map(|(id, _)| id);
            for id in ids.filter(|id| find_deletion(excluded, id).is_some()) {
                let fragment = page.trace(&id, block.records());
                let fragment = fragment
                    .map_err(|error| corrupt_input_at(&self.objects, request.input, error))?;
                sampling.rollups.subtract_deleted(request.input, fragment);
            }
        }
        let removed = &mut self.counts.removed;
        let supplied = self.merge.supply(request.input, page, |trace, spans| {
            let Some(deletion) = find_deletion(excluded, trace) else { return true };
            let sums = removed.entry(deletion).or_default();
            sums.0 += 1;
            sums.1 += spans as u64;
            false
        });
        supplied.map_err(|error| self.damaged(request.input, error))
    }

    /// Writes the spans and the log records of the next trace.
    fn write(&mut self, id: TraceId) -> Result<(), CompactorError> {
        let spans = self.next.take_if(|next| next.id == id);
        let logs = self.logs.take(id, spans.is_some())?;
        let is_kept = match &spans {
            Some(spans) => self.write_spans(spans, logs.as_deref())?,
            None => logs.is_some(),
        };
        match logs {
            Some(logs) if is_kept => self.writer.push_logs(&logs)?,
            Some(logs) => self.logs.count_sampled(&logs),
            None => {}
        }
        if is_kept {
            self.ids = Some((self.ids.map_or(id, |(first, _)| first), id));
        }
        Ok(())
    }

    /// Returns whether sampling keeps the trace.
    fn write_spans(
        &mut self,
        merged: &MergedTrace,
        logs: Option<&MergedTrace>,
    ) -> Result<bool, CompactorError> {
        let counts = &mut self.counts;
        counts.duplicates += merged.duplicates;
        counts.joined += u64::from(merged.fragments > 1);
        let split = merged.split && self.split_detector.may_hold(&merged.id);
        counts.cleared += u64::from(merged.split && !split);
        let mut marks = TraceFlags { split, ..TraceFlags::default() };
        if let Some(sampling) = &mut self.sampling {
            let Some(weight) = sampling.decide(merged, logs, split)? else { return Ok(false) };
            marks.weight = weight;
        }
        counts.spans += merged.spans as u64;
        self.writer.push_merged(merged, marks).map_err(|error| match merged.only_input() {
            Some(input) if matches!(error.kind(), ErrorKind::Corrupt | ErrorKind::Invalid) => {
                self.damaged(input, error)
            }
            _ => error.into(),
        })?;
        Ok(true)
    }

    /// Attributes an error to an input.
    fn damaged(&self, input: usize, error: BlockError) -> CompactorError {
        corrupt_input_at(&self.objects, input, error)
    }
}

fn record_stats(
    metrics: &CompactorMetrics,
    counts: MergeStats,
    removed: &mut BTreeMap<DeletionId, DeletionCounts>,
) {
    metrics.spans.inc_by(counts.spans);
    metrics.duplicate_spans.inc_by(counts.duplicates);
    metrics.joined_traces.inc_by(counts.joined);
    metrics.cleared_marks.inc_by(counts.cleared);
    for (deletion, (traces, spans)) in counts.removed {
        metrics.dropped_traces.with_label_values(&["deletion"]).inc_by(traces);
        let sum =
            removed.entry(deletion).or_insert(DeletionCounts { deletion, traces: 0, spans: 0 });
        sum.traces += traces;
        sum.spans += spans;
    }
}

/// Whether an input has to be rewritten: one of its blocks contains a deleted trace, or it has dead
/// bytes.
pub(crate) async fn needs_rewrite(
    bucket: &Bucket,
    spec: &JobSpec,
    input: &Arc<clew_catalog::ObjectMeta>,
) -> Result<bool, CompactorError> {
    if input.dead_bytes() > 0 {
        return Ok(true);
    }
    for entry in &input.tenants {
        let excluded = deleted_traces(spec, &entry.tenant, input.key);
        if excluded.is_empty() {
            continue;
        }
        for entry in std::iter::once(entry.clone()).chain(entry.log_block()) {
            let opened = InputBlock::open(bucket, input.key, entry).await?;
            if excluded.iter().any(|(id, _)| opened.block.filter().contains(id)) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

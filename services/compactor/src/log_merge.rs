//! Merges the log blocks of a tenant, in step with its spans.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{BlockError, BlockMerger, MergeStep, MergedTrace, PageRequest};
use clew_catalog::{FeatureLevel, JobSpec, ObjectKey};
use clew_model::logs::{cap_records, drop_orphans, is_error, mark_dropped};
use clew_model::{TenantId, TraceId, inject_bug};

use crate::CompactorError;
use crate::context::MergeContext;
use crate::deleted_traces::{DeletedTraces, deleted_traces, find_deletion};
use crate::metrics::CompactorMetrics;
use crate::orphan_logs::{OrphanCause, OrphanTraces};
use crate::pages::{InputBlock, StoredPage, corrupt_input_at};

pub(crate) struct LogMerge {
    merge: BlockMerger,
    objects: Vec<ObjectKey>,
    deleted: Vec<DeletedTraces>,
    orphans: Arc<OrphanTraces>,
    records_max: usize,
    /// Whether the feature level lets dropped records leave a mark.
    marks_dropped: bool,
    /// The carriers of the next trace.
    next: Option<Box<MergedTrace>>,
    /// The number of dropped records, by reason.
    dropped: BTreeMap<&'static str, usize>,
}

impl LogMerge {
    pub(crate) fn new(
        context: &MergeContext<'_>,
        spec: &JobSpec,
        tenant: &TenantId,
        inputs: &[InputBlock],
        is_sampled: bool,
    ) -> LogMerge {
        let deleted = |input: &InputBlock| {
            inject_bug!("bug::logs_outlive_deletion", return Vec::new());
            deleted_traces(spec, tenant, input.object)
        };
        let merge = BlockMerger::new(inputs.iter().map(|input| input.block.clone()).collect());
        LogMerge {
            merge: if is_sampled { merge.with_fragment_reports() } else { merge },
            objects: inputs.iter().map(|input| input.object).collect(),
            deleted: inputs.iter().map(deleted).collect(),
            orphans: context.orphan_logs.traces.get(tenant).cloned().unwrap_or_default(),
            records_max: context.config.log_cap.0 as usize,
            marks_dropped: context.topology.feature_level >= FeatureLevel::DROPPED_LOG_MARKS,
            next: None,
            dropped: BTreeMap::new(),
        }
    }

    pub(crate) fn take_page(
        &mut self,
        request: PageRequest,
        stored: &StoredPage,
    ) -> Result<(), CompactorError> {
        let PageRequest { input, page } = request;
        let Some(block) = self.merge.block(input) else { return Ok(()) };
        let page = block.page(page, &stored.packed, &stored.columns);
        let (deleted, dropped) =
            (&self.deleted[input], self.dropped.entry("deletion").or_default());
        let keep = |trace: &TraceId, records: usize| {
            let is_deleted = find_deletion(deleted, trace).is_some();
            *dropped += if is_deleted { records } else { 0 };
            !is_deleted
        };
        let supplied = page.and_then(|page| self.merge.supply(input, page, keep));
        supplied.map_err(|error| corrupt_input_at(&self.objects, input, error))
    }

    /// Moves on to the next trace, or returns the pages that are needed for that.
    pub(crate) fn advance(&mut self) -> Result<Option<Vec<PageRequest>>, CompactorError> {
        if self.next.is_none() {
            let step = self.merge.step();
            match step
                .map_err(|failed| corrupt_input_at(&self.objects, failed.input, failed.error))?
            {
                MergeStep::Pages(requests) => return Ok(Some(requests)),
                MergeStep::Trace(carriers) => self.next = Some(carriers),
                MergeStep::End => {}
            }
        }
        Ok(None)
    }

    /// `None` at the end.
    pub(crate) fn next_id(&self) -> Option<TraceId> {
        self.next.as_ref().map(|carriers| carriers.id)
    }

    /// The carriers that a trace keeps if sampling keeps the trace.
    pub(crate) fn take(
        &mut self,
        id: TraceId,
        has_spans: bool,
    ) -> Result<Option<Box<MergedTrace>>, BlockError> {
        let Some(mut carriers) = self.next.take_if(|next| next.id == id) else { return Ok(None) };
        match self.orphans.get(&id).filter(|_| !has_spans) {
            Some(OrphanCause::Sampled) => {
                self.count_sampled(&carriers);
                return Ok(None);
            }
            Some(OrphanCause::NeverArrived) => {
                let dropped = self.dropped.entry("no_spans").or_default();
                carriers.edit(|all| {
                    let before = all.spans.len();
                    match self.marks_dropped {
                        true => *dropped += drop_orphans(all),
                        false => all.spans.retain(is_error),
                    }
                    *dropped += before - all.spans.len();
                })?;
            }
            None => {}
        }
        if carriers.spans > self.records_max {
            carriers.edit(|all| {
                cap_records(all, self.records_max, usize::MAX);
                if self.marks_dropped {
                    mark_dropped(all);
                }
            })?;
        }
        Ok(Some(carriers).filter(|carriers| carriers.spans > 0))
    }

    pub(crate) fn count_sampled(&mut self, carriers: &MergedTrace) {
        *self.dropped.entry("sampling").or_default() += carriers.spans;
    }

    pub(crate) fn record_metrics(&self, metrics: &CompactorMetrics) {
        for (reason, records) in &self.dropped {
            metrics.dropped_log_records.with_label_values(&[*reason]).inc_by(*records as u64);
        }
    }
}

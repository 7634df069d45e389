//! The flush protocol: a prefix of the log becomes one registered object, and then the log drops
//! it.
//!
//! The steps: seal at index N, build, upload under a new key, register by compare-and-set of the
//! shard's watermark to N, advance the log's watermark, drop the segment from the head. A crash
//! between any two steps neither loses nor repeats anything. An object that was not registered is
//! never read, and the next leader skips a registered one, because it starts at the watermark of
//! the catalog. If the result of a step is unknown, it is repeated with the same object.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_block::{
    Block, BlockMeta, BlockOptions, BlockOrigin, CompactionMeta, TablePrefix, TraceFilter,
    write_block_with_logs,
};
use clew_catalog::{CommitFlush, FeatureLevel, FlushOutcome, ObjectKey, ObjectMeta, TenantBlock};
use clew_model::semconv::CountingRules;
use clew_model::{ErrorKind, TenantId, inject_bug};
use clew_raft::LogId;
use clew_rollup::Rollup;
use clew_runtime::{Backoff, CpuPhase};

use crate::IngesterError;
use crate::append::crash_point;
use crate::head::HeadSegment;
use crate::overflow::TenantOverflow;
use crate::sections::SectionBytes;
use crate::shard::{FlushDependency, LeadershipEnd, Shard, log_position};
use crate::split::RecentFlush;

/// Delays before a failed step is repeated.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));

/// A built object that is not in the bucket yet.
struct BuiltObject {
    bytes: Bytes,
    blocks: Vec<TenantBlock>,
    filters: BTreeMap<TenantId, TraceFilter>,
    sections: SectionBytes,
    overflow: Vec<TenantOverflow>,
    spans: u64,
}

/// The result of registering a flushed object.
enum RegistrationOutcome {
    /// The object is in the catalog.
    Registered,
    /// Another leader has advanced the watermark, or the catalog is older than the log.
    OtherWatermark,
    /// The catalog will never accept the object.
    Refused(&'static str),
}

impl Shard {
    /// Loads the filters of earlier flushes, then flushes what is sealed, oldest first.
    pub(crate) async fn run_flush_loop(
        &self,
        watermark: u64,
    ) -> Result<LeadershipEnd, IngesterError> {
        let mut loaded = self.try_load_recent(watermark).await;
        loop {
            match self.head.oldest_sealed() {
                Some(segment) => {
                    if let Some(ended) = self.flush(&segment).await? {
                        return Ok(ended);
                    }
                    // The flush shows that the bucket is reachable again.
                    loaded = loaded || self.try_load_recent(watermark).await;
                }
                None => self.sealed.notified().await,
            }
        }
    }

    async fn flush(
        &self,
        segment: &Arc<HeadSegment>,
    ) -> Result<Option<LeadershipEnd>, IngesterError> {
        let Some(mut through) = segment.last_entry() else { return Ok(None) };
        crash_point("flush::sealed");
        self.set_flush_dependency(FlushDependency::Filters);
        self.mark_late_traces(segment).await;
        self.set_flush_dependency(FlushDependency::Probes);
        self.mark_moved_traces(segment).await?;
        self.set_flush_dependency(FlushDependency::Build);
        let built = match self.timed("build", self.build(segment.clone())).await {
            Ok(built) => built,
            Err(error) => return self.handle_build_failure(segment, error).await,
        };
        crash_point("flush::built");
        inject_bug!("bug::seal_too_far", through.index = self.group.status().applied_index);
        inject_bug!("bug::purge_first", self.advance_log_watermark(through).await?);
        inject_bug!("bug::list_drained_first", self.log_flushed_traces(segment).await?);
        let from = segment.from;
        inject_bug!("flush::late", let from = 0);
        let random = self.deps.rng.next_u64();
        let key = ObjectKey::flush(self.shard, self.incarnation, through.index, random);
        let upload =
            self.deps.cpu.measure_future(CpuPhase::Upload, self.upload(&key, &built.bytes));
        self.set_flush_dependency(FlushDependency::Bucket);
        self.timed("upload", upload).await;
        crash_point("flush::uploaded");
        let object = ObjectMeta {
            key,
            size: built.bytes.len() as u64,
            from,
            through: log_position(through),
            level: 0,
            created_at: self.deps.clock.now_unix(),
            data_at: self.deps.clock.now_unix(),
            revision: 0,
            tenants: built.blocks,
        };
        self.set_flush_dependency(FlushDependency::Metastore);
        match self.timed("register", self.register(&object)).await {
            RegistrationOutcome::Registered => {}
            RegistrationOutcome::OtherWatermark => return Ok(Some(LeadershipEnd::Restart)),
            RegistrationOutcome::Refused(reason) => {
                self.report_stopped(reason);
                return Ok(Some(LeadershipEnd::Stopped));
            }
        }
        crash_point("flush::registered");
        tracing::info!(
            shard = self.shard.0,
            object = %object.key,
            from = object.from,
            through = through.index,
            spans = built.spans,
            bytes = object.size,
            "flushed"
        );
        self.metrics.flushes.inc();
        self.metrics.flushed_spans.inc_by(built.spans);
        self.metrics.flushed_bytes.inc_by(object.size);
        for (section, bytes) in built.sections.iter() {
            self.metrics.section_bytes.with_label_values(&[section]).inc_by(bytes);
        }
        built.overflow.iter().for_each(|overflow| self.report_overflow(overflow));
        // The filter is added before the segment is removed, so a trace is always seen in one of
        // them.
        let (object, seen) = (Arc::new(object), self.deps.clock.monotonic());
        self.recent.push(RecentFlush { object, filters: built.filters, seen });
        self.set_flush_dependency(FlushDependency::Log);
        self.advance_log_watermark(through).await?;
        crash_point("flush::log_told");
        self.log_flushed_traces(segment).await?;
        self.head.drop_through(through.index);
        self.update_watermark(through.index);
        self.segment_size.grow();
        crash_point("flush::dropped");
        Ok(None)
    }

    async fn build(&self, segment: Arc<HeadSegment>) -> Result<BuiltObject, IngesterError> {
        // A shard only opens once this node knows the topology, and with it the feature level.
        let level = self.topology.borrow().feature_level;
        let rollup = self.config.rollups.with_rules(level.counting_rules());
        inject_bug!("flush::old_rules", let rollup = rollup.with_rules(CountingRules::V1));
        let mut counted = BTreeMap::new();
        for (tenant, table) in segment.tables() {
            let source = table.source(
                "a flush",
                table.rows(),
                Duration::ZERO,
                &self.flush_tasks,
                &self.deps.cpu,
            );
            // If this fails, the writer counts the spans itself.
            if let Ok(Some(rollup)) = source.finish_rollup(&rollup).await {
                counted.insert(tenant, rollup);
            }
        }
        let options = BlockOptions {
            page_level: self.config.flush.zstd_level,
            rollup: Some(rollup),
            span_types: level >= FeatureLevel::SPAN_TYPES,
            ..BlockOptions::default()
        };
        inject_bug!("flush::old_index", let options = BlockOptions { nesting: false, ..options });
        let origin = BlockOrigin {
            shard: u64::from(self.shard.0),
            incarnation: self.incarnation.0,
            from: segment.from,
            through: segment.last_entry().map_or(0, |last| last.index),
        };
        let arrived = self.deps.clock.now_unix().0;
        let compaction_meta = CompactionMeta { arrived, ..CompactionMeta::default() };
        let cpu = self.deps.cpu.clone();
        let work = move || {
            crash_point("flush::building");
            let _cpu = cpu.measure(CpuPhase::Build);
            build_object(&segment, counted, &options, origin, &compaction_meta)
        };
        self.flush_tasks.compute(work).await?
    }

    /// Uploads the object, retrying for as long as the bucket is down.
    async fn upload(&self, key: &ObjectKey, bytes: &Bytes) {
        let mut failures = 0;
        let name = key.to_string();
        while let Err(error) = self.bucket.put_new(&name, bytes.clone()).await {
            self.set_upload_failure(Some(&error));
            let message = error.to_string();
            tokio::select! {
                biased;
                () = self.retry("upload", &message, &mut failures) => {}
                // Somebody may be waiting to hear whether the bucket has room again.
                () = self.flush_requested.notified() => {}
            }
        }
        self.set_upload_failure(None);
    }

    async fn register(&self, object: &ObjectMeta) -> RegistrationOutcome {
        let mut failures = 0;
        // Once the watermark has passed a damaged entry, no leader would come across it again.
        while let Err(error) = self.record_gaps().await {
            self.retry("register", &error.to_string(), &mut failures).await;
        }
        loop {
            let request = CommitFlush { object: object.clone() };
            match self.metastore.apply(request).await {
                Ok(FlushOutcome::Applied | FlushOutcome::AlreadyApplied) => {
                    return RegistrationOutcome::Registered;
                }
                Ok(FlushOutcome::IncarnationClosed { .. }) => {
                    return RegistrationOutcome::Refused("the shard already has a newer log");
                }
                Ok(
                    FlushOutcome::Superseded { .. }
                    | FlushOutcome::UnknownShard
                    | FlushOutcome::OutOfOrder { .. },
                ) => return RegistrationOutcome::OtherWatermark,
                Err(error) if error.kind() == ErrorKind::Invalid => {
                    tracing::error!(shard = self.shard.0, %error, "the catalog refused a flush");
                    return RegistrationOutcome::Refused("the catalog refuses the object");
                }
                Err(error) => self.retry("register", &error.to_string(), &mut failures).await,
            }
        }
    }

    async fn advance_log_watermark(&self, through: LogId) -> Result<(), IngesterError> {
        self.group.advance_watermark(through, self.config.append_timeout.0).await?;
        Ok(())
    }

    async fn retry(&self, step: &'static str, error: &str, failures: &mut u32) {
        self.metrics.flush_failures.with_label_values(&[step]).inc();
        tracing::warn!(shard = self.shard.0, step, error, "a step of a flush failed, trying again");
        self.deps.clock.sleep(BACKOFF.delay(*failures)).await;
        *failures = failures.saturating_add(1);
    }

    async fn timed<T>(&self, step: &str, work: impl Future<Output = T>) -> T {
        let started = self.deps.clock.monotonic();
        let output = work.await;
        let taken = self.deps.clock.monotonic().saturating_sub(started);
        let seconds = self.metrics.flush_seconds.with_label_values(&[step]);
        seconds.observe(taken.as_secs_f64());
        output
    }

    /// Returns whether the filters of earlier flushes could be loaded. Until they are, every trace
    /// is marked as split, which is correct but more expensive.
    async fn try_load_recent(&self, watermark: u64) -> bool {
        self.set_flush_dependency(FlushDependency::Filters);
        let loaded = self.load_recent(watermark).await;
        if let Err(error) = &loaded {
            tracing::warn!(shard = self.shard.0, %error, "cannot load the filters of recent flushes");
        }
        loaded.is_ok()
    }
}

/// One object with a block for every tenant of the segment. The traces of some may be `counted`.
fn build_object(
    segment: &HeadSegment,
    mut counted: BTreeMap<TenantId, Rollup>,
    options: &BlockOptions,
    origin: BlockOrigin,
    compaction_meta: &CompactionMeta,
) -> Result<BuiltObject, IngesterError> {
    inject_bug!(
        "flush::one_entry",
        if origin.through > origin.from + 1 {
            return Err(
                clew_block::BlockError::Limit { what: "entries, says a test", limit: 1 }.into()
            );
        }
    );
    let minor_options = BlockOptions { text_index: false, ..options.clone() };
    let mut blocks = Vec::new();
    let mut filters = BTreeMap::new();
    let (mut sections, mut overflow) = (SectionBytes::default(), Vec::new());
    for (tenant, tables) in segment.tables() {
        let table = tables.table.read();
        let rows = TablePrefix { table: &table, rows_max: table.row_count() };
        let (lineage, compaction_meta) = (Vec::new(), compaction_meta.clone());
        let meta = BlockMeta { tenant: tenant.clone(), origin, lineage, compaction_meta };
        let (logs, counted) = (tables.logs.get().map(|logs| logs.read()), counted.remove(&tenant));
        let options = if tables.is_minor() { &minor_options } else { options };
        let block = write_block_with_logs(&[rows], logs.as_deref(), counted, options, meta)?;
        let block = Bytes::from(block);
        let opened = Block::open(&block)?;
        filters.insert(tenant.clone(), TraceFilter::clone(opened.filter()));
        sections.add(opened.footer());
        overflow.push(TenantOverflow::read(&opened, &block)?);
        // The bytes would be copied if they were still shared.
        drop(opened);
        blocks.push((tenant, Vec::from(block)));
    }
    let (bytes, blocks) = clew_block::pack(blocks)?;
    let spans = blocks.iter().map(|entry| entry.spans).sum();
    Ok(BuiltObject { bytes: Bytes::from(bytes), blocks, filters, sections, overflow, spans })
}

//! Writes runs. A large one is divided by service, and each querier sums and uploads a partition.

use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

use clew_engine::{RollupPlan, SplitSet};
use clew_proto::query::v1::leaf_request::LeafOperation;
use clew_proto::query::v1::rollup_checkpoint::Run;
use clew_proto::query::v1::{WriteRunRequest, WriteRunResponse};
use clew_rollup::{FamilySet, Minute, RollupSelection, SHORT_STEP_MINUTES};
use clew_runtime::{Rng, ServiceError};
use futures::stream::{self, StreamExt, TryStreamExt};

use super::keys::run_key;
use crate::error::invalid_request;
use crate::fanout::block_placer::BlockClient;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::rollup_cache::RollupReader;
use crate::rollup_cache::encode::{SumSpec, require_complete, select_all};
use crate::rollup_cache::plan::{HEAD_SUMS_LEVEL, run_services, run_terms};
use crate::rollup_cache::reader::SumError;
use crate::rollup_cache::store::merge_error;
use crate::routing::PeerQuerier;
use crate::timeout::with_timeout;

/// A query about all services reads each partition, and each of them joins the split traces again.
const PARTITIONS_MAX: u64 = 16;

/// The expected size of a partition is at most the memory of a query divided by this.
const OBJECT_MEMORY_DIVISOR: u64 = 3;

/// The longest step of a run. With a step of an hour, it would repeat its largest tables to save half of the
/// cells.
const LONG_STEP_MINUTES: u32 = 30;

/// What goes into a run.
#[derive(Clone, Copy)]
pub(super) enum RunInput<'a> {
    /// The sources of the scope that are not summed. These traces are split, although they have no mark.
    Sources(&'a SplitSet),
    Runs(&'a [Run]),
}

pub(super) struct RunSpec<'a> {
    pub(super) input: RunInput<'a>,
    pub(super) minutes: Range<Minute>,
    pub(super) families: FamilySet,
    pub(super) level: u32,
    /// About how large it will be.
    pub(super) bytes: u64,
}

/// What one run of a tenant tells about the next.
#[derive(Default)]
pub(super) struct RunHistory {
    /// See `QueryContext::encode_sum`.
    passes: AtomicU32,
    /// Counts the partitions, so that the queriers take turns.
    turns: AtomicU32,
}

/// Whether two entries of a manifest are partitions of the same run.
pub(super) const fn is_same_run(one: &Run, other: &Run) -> bool {
    one.partition < other.partition && one.created_unix_nanos == other.created_unix_nanos
}

#[derive(Clone, Copy)]
pub(crate) struct RunWriter<'a> {
    pub(crate) reader: RollupReader<'a>,
    pub(crate) rng: &'a Rng,
}

impl RunWriter<'_> {
    /// Returns the partitions that have cells.
    pub(super) async fn write(
        self,
        spec: RunSpec<'_>,
        history: &RunHistory,
    ) -> Result<Vec<Run>, ServiceError> {
        let context = self.reader.scope.context;
        let queriers = context.placer.available(&context.router.queriers());
        let wanted = spec.bytes / context.config.merge_rollups_above.0.max(1);
        // An object is held in memory until it is uploaded.
        let fitting = spec.bytes.div_ceil(context.reads.query_limit() / OBJECT_MEMORY_DIVISOR);
        let is_divisible = !queriers.is_empty();
        let partitions = wanted.min(queriers.len() as u64).max(fitting * u64::from(is_divisible));
        let partitions = partitions.clamp(1, PARTITIONS_MAX);
        let partitions = u32::try_from(partitions).unwrap_or(1);
        let (options, created_unix_nanos) = (context.rollup_options(), context.clock.now_unix().0);
        let all = RollupSelection { families: spec.families, ..select_all(spec.minutes, &options) };
        let passes = history.passes.load(Ordering::Relaxed).max(1);
        let writes = (0..partitions).map(|partition| {
            let run = Run {
                level: spec.level,
                created_unix_nanos,
                partition,
                partitions,
                ..Run::default()
            };
            let selection = RollupSelection { services: run_services(&run), ..all.clone() };
            let plan = RollupPlan::new(selection).with_options(options.clone());
            let turn = history.turns.fetch_add(1, Ordering::Relaxed) as usize;
            let peer = queriers.get(turn % queriers.len().max(1));
            async move {
                match self.delegate(peer, spec.input, &plan, run, passes).await? {
                    Some(written) => Ok(written),
                    None => self.write_partition(spec.input, &plan, run, passes).await,
                }
            }
        });
        let writes = stream::iter(Vec::from_iter(writes)).buffered(queriers.len().max(1));
        let written: Vec<WriteRunResponse> = writes.try_collect().await?;
        let passes = written.iter().map(|partition| partition.passes).max();
        history.passes.store(passes.unwrap_or(1), Ordering::Relaxed);
        Ok(written.into_iter().filter_map(|partition| partition.run).collect())
    }

    /// `None` if this querier has to write the partition itself.
    async fn delegate(
        self,
        peer: Option<&PeerQuerier>,
        input: RunInput<'_>,
        plan: &RollupPlan,
        run: Run,
        passes: u32,
    ) -> Result<Option<WriteRunResponse>, ServiceError> {
        let Some(peer) = peer.filter(|peer| peer.channel.is_some()) else { return Ok(None) };
        let (scope, none) = (self.reader.scope, SplitSet::default());
        let empty = scope.snapshot.with_sources(Vec::new(), |_| false);
        let (scope, split, merged_runs) = match input {
            RunInput::Sources(split) => (scope, split, Vec::new()),
            RunInput::Runs(runs) => (scope.with_snapshot(&empty), &none, runs.to_vec()),
        };
        let leaf_operation = LeafOperation::Rollup(plan.request());
        let sources = Some(scope.encode_sources(leaf_operation, split, &MissingSources::default()));
        let request = WriteRunRequest { sources, merged_runs, run: Some(run), passes };
        let call = |mut client: BlockClient| async move {
            Ok(client.write_run(request).await?.into_inner())
        };
        let context = scope.context;
        let call = Box::pin(context.call_peer(peer, call));
        with_timeout(&context.clock, context.config.query_timeout.0, call).await.unwrap_or_else(
            || {
                context.placer.record_failure(&peer.node);
                Ok(None)
            },
        )
    }

    /// Writes a partition for the querier that keeps the checkpoints.
    pub(crate) async fn serve(
        self,
        leaf_operation: LeafOperation,
        split: &SplitSet,
        request: &WriteRunRequest,
    ) -> Result<WriteRunResponse, ServiceError> {
        let (LeafOperation::Rollup(plan), Some(run)) = (leaf_operation, request.run) else {
            return Err(invalid_request("a run needs a rollup query and a level"));
        };
        let plan = RollupPlan::from_request(&plan)?;
        let input = match request.merged_runs.as_slice() {
            [] => RunInput::Sources(split),
            runs => RunInput::Runs(runs),
        };
        self.write_partition(input, &plan, run, request.passes.max(1)).await
    }

    async fn write_partition(
        self,
        input: RunInput<'_>,
        plan: &RollupPlan,
        run: Run,
        mut passes: u32,
    ) -> Result<WriteRunResponse, ServiceError> {
        let RollupReader { store, scope: scope @ QueryScope { context, snapshot, .. }, .. } =
            self.reader;
        let read = |plan: RollupPlan| async move {
            let (selection, mut missing) = (plan.selection(), MissingSources::default());
            let sum = match input {
                RunInput::Sources(split) => {
                    scope.with_range(plan.range()).roll_up(&plan, split, &mut missing).await
                }
                RunInput::Runs(runs) => {
                    let terms = run_terms(&snapshot.tenant, runs, selection);
                    match self.reader.add_terms(&terms, selection).await {
                        Ok((sum, _)) => Ok(sum),
                        Err(SumError::Failed(error)) => Err(error),
                        Err(SumError::Unreadable(_)) => Err(merge_error("a run is gone").into()),
                    }
                }
            };
            require_complete(sum, &missing)
        };
        let steps: &[u32] = match run.level {
            0 | HEAD_SUMS_LEVEL => &[1],
            _ => &[1, SHORT_STEP_MINUTES, LONG_STEP_MINUTES],
        };
        let mut blocks = match input {
            RunInput::Sources(_) => snapshot.select_blocks(plan.range(), |_| true),
            RunInput::Runs(_) => Vec::new(),
        };
        blocks.retain(|block| !block.is_summed && !snapshot.is_increment());
        let spec = SumSpec { tenant: &snapshot.tenant, plan, steps, blocks: &blocks };
        let sum = context.encode_sum(spec, &mut passes, &|plan| Box::pin(read(plan))).await?;
        context.metrics.run_partitions.inc();
        let Some(minutes) = sum.minutes else { return Ok(WriteRunResponse { run: None, passes }) };
        let run = Run {
            id: self.rng.next_u64(),
            added_bytes: sum.added.len() as u64,
            retracted_bytes: sum.retracted.len() as u64,
            from_minute: minutes.start,
            until_minute: minutes.end,
            ..run
        };
        let mut body = sum.added;
        body.extend(sum.retracted);
        store.put(&run_key(&snapshot.tenant, &run), body).await?;
        Ok(WriteRunResponse { run: Some(run), passes })
    }
}

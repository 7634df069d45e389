//! Computes rollups. Leaves count the traces that are in one place, and the root counts split
//! traces.

use async_trait::async_trait;
use clew_model::{TenantId, Trace, TraceId};
use clew_node::Problem;
use clew_node::reads::{self, Hold};
use clew_proto::query::v1::Inspected;
use clew_query::{RolledUp, RollupPlan, SplitSet, count_skeletons};
use clew_rollup::{Rollup, Wanted};

use super::gather::is_too_much;
use super::heads::sift;
use super::missing::Missing;
use super::question::{Detail, Fetch, RollUp};
use super::run::{Read, Step};
use super::snapshot::{BlockRef, Snapshot};
use super::whole::{ToGather, count_sound};
use super::{Answer, Root, StepCost};
use crate::ask::TimeRange;

/// Number of traces whose skeletons are requested in one step. This is large, because each step
/// reads the names of all spans in every place again.
const SKELETONS_AT_ONCE: usize = 4096;

/// Rollups of several tenants.
#[derive(Debug)]
pub(crate) struct Rollups {
    pub(crate) rollup: Rollup,
    /// The memory reserved for them.
    pub(crate) hold: Hold,
}

/// A question about rollups. All of its parts read the same cut.
struct RollingUp {
    plan: RollupPlan,
    range: TimeRange,
}

#[async_trait]
impl Read for RollingUp {
    type Value = (RolledUp, Hold);

    async fn read(
        &self,
        root: &Root,
        snapshot: &Snapshot,
        last: bool,
        missing: &mut Missing,
    ) -> Result<Step<Self::Value>, Problem> {
        let range = self.range;
        snapshot.miss_known(range, missing);
        let split = root.split_set(snapshot, range, missing).await?;
        let plan = self.plan.with_split(split.ids().iter().copied());
        // Every span counts by its own start, so there are none in blocks outside of the range.
        let mut blocks = snapshot.blocks_left(range, 0, false, missing);
        let is_near = |kept: &&BlockRef| range.overlaps(kept.block.min_time, kept.block.max_time);
        blocks.extend(snapshot.rollups.iter().filter(is_near).cloned());
        let question = RollUp(&plan);
        let (of_blocks, heads) = futures::join!(
            root.ask_blocks(snapshot, &blocks, &question, missing),
            root.ask_heads(snapshot, &question)
        );
        let of_blocks = of_blocks?;
        let Step::Done(heads) = sift(heads, last, missing)? else { return Ok(Step::Moved) };
        let parts: Vec<RolledUp> =
            of_blocks.into_iter().chain(heads.into_iter().map(|(_, part)| part)).collect();
        let mut hold = reads::hold();
        hold.set(parts.iter().map(RolledUp::bytes).sum()).await?;
        let mut rolled_up = RolledUp::default();
        parts.into_iter().for_each(|part| rolled_up.absorb(part));
        // There is no limit on spans that were counted by indexes.
        root.check_cost(&Inspected { spans: 0, ..rolled_up.inspected })?;
        let gathering = Gathering { root, snapshot, range, last, plan: &plan };
        match gathering.run(&mut rolled_up, &mut hold, missing).await? {
            Step::Done(()) => Ok(Step::Done((rolled_up, hold))),
            Step::Moved => Ok(Step::Moved),
        }
    }
}

/// The traces in F.
#[derive(Clone, Copy)]
struct Gathering<'a> {
    root: &'a Root,
    snapshot: &'a Snapshot,
    range: TimeRange,
    last: bool,
    plan: &'a RollupPlan,
}

impl Gathering<'_> {
    /// Counts them from indexes or, if these are not sufficient, from their spans.
    async fn run(
        self,
        rolled_up: &mut RolledUp,
        hold: &mut Hold,
        missing: &mut Missing,
    ) -> Result<Step<()>, Problem> {
        let split: SplitSet = std::mem::take(&mut rolled_up.split).into_iter().collect();
        for ids in split.ids().chunks(SKELETONS_AT_ONCE) {
            let Step::Done(part) = self.by_skeletons(ids, missing).await? else {
                return Ok(Step::Moved);
            };
            rolled_up.absorb(part);
            hold.set(rolled_up.bytes()).await?;
        }
        self.by_spans(rolled_up, hold, missing).await
    }

    /// The result lists the traces that could not be counted.
    async fn by_skeletons(
        self,
        ids: &[TraceId],
        missing: &mut Missing,
    ) -> Result<Step<RolledUp>, Problem> {
        let Gathering { root, snapshot, range, last, plan } = self;
        let (wanted, mut lacks) = (Fetch { ids, detail: Detail::Skeletons }, Missing::default());
        let found = match root.gather_fragments(snapshot, wanted, range, last, &mut lacks).await {
            Ok(Step::Done(found)) => found,
            Ok(Step::Moved) => return Ok(Step::Moved),
            Err(problem) if is_too_much(&problem) => {
                return Ok(Step::Done(RolledUp { split: ids.to_vec(), ..RolledUp::default() }));
            }
            Err(problem) => return Err(problem),
        };
        missing.merge(lacks);
        // Places that run an earlier release respond with spans.
        let decoded = found.traces.iter().map(|trace| trace.id);
        let (rest, plan) = (SplitSet::from_iter(decoded.chain(found.unjudged)), plan.clone());
        let count = move || {
            let is_wanted = |id: &TraceId| !rest.contains(id);
            let (rollup, mut split) = count_skeletons(&found.skeletons, &plan, is_wanted);
            split.extend(rest.ids());
            RolledUp { rollup, split, inspected: found.inspected }
        };
        root.compute(count).await.map(Step::Done)
    }

    /// Gathers the remaining traces a few at a time, and counts them.
    async fn by_spans(
        self,
        rolled_up: &mut RolledUp,
        hold: &mut Hold,
        missing: &mut Missing,
    ) -> Result<Step<()>, Problem> {
        let Gathering { root, snapshot, range, last, plan } = self;
        let mut ids = std::mem::take(&mut rolled_up.split);
        ids.sort_unstable();
        let mut cost = StepCost::new("gather split traces", ids.len());
        let mut waiting = ToGather::new(&ids);
        loop {
            let next = root.next_whole(snapshot, &mut waiting, range, last, missing).await?;
            let whole = match next {
                Step::Done(Some(whole)) => whole,
                Step::Done(None) => return Ok(Step::Done(())),
                Step::Moved => return Ok(Step::Moved),
            };
            for part in root.roll_up_traces(whole.traces, plan, missing).await? {
                cost.add(0, Some(&part.inspected));
                root.check_cost(&cost.inspected)?;
                rolled_up.absorb(part);
            }
            hold.set(rolled_up.bytes()).await?;
        }
    }
}

impl Root {
    /// The rollups of `tenants`.
    ///
    /// # Errors
    /// [`Problem`] if a limit is exceeded, or if nothing can be read.
    pub(crate) async fn rollups(
        &self,
        tenants: &[TenantId],
        wanted: &Wanted,
    ) -> Result<Answer<Rollups>, Problem> {
        let plan = RollupPlan::new(wanted.clone()).replacing_ids(self.config.replace_ids);
        let clew_query::TimeRange { start, end } = plan.range();
        let rolling_up = RollingUp { plan, range: TimeRange { start, end } };
        let (of_tenants, missing) = self.run(tenants, &rolling_up).await?;
        let (mut sum, mut holds) = (RolledUp::default(), Vec::new());
        for (rolled_up, hold) in of_tenants {
            sum.absorb(rolled_up);
            holds.push(hold);
        }
        let mut hold = reads::hold();
        hold.grow(sum.bytes()).await?;
        Ok(Answer { value: Rollups { rollup: sum.rollup, hold }, missing })
    }

    /// Counts whole traces. Damaged ones are reported as missing, and do not affect the others.
    pub(crate) async fn roll_up_traces(
        &self,
        traces: Vec<Trace>,
        plan: &RollupPlan,
        missing: &mut Missing,
    ) -> Result<Vec<RolledUp>, Problem> {
        count_sound(traces, missing, |traces| self.blocks.engine().rollup_of(traces, plan)).await
    }
}

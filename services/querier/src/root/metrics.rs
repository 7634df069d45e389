//! Runs metrics queries. Leaves count the spans of traces that are in one place, and the root
//! counts those of split traces. Together, they become series.

use async_trait::async_trait;
use clew_block::Grid;
use clew_model::TenantId;
use clew_node::Problem;
use clew_node::reads::{self, Hold};
use clew_proto::query::v1::{Inspected, MetricsRequest};
use clew_query::{Measured, MetricsPlan, QueryError, SplitSet};
use clew_traceql::ast::{Body, MetricsExpr, MetricsQuery, Query};
use clew_traceql::series::Series;

use super::blocks::problem_of;
use super::heads::sift;
use super::missing::Missing;
use super::question::Measure;
use super::run::{Read, Step};
use super::search::{Explanation, Reach};
use super::snapshot::Snapshot;
use super::whole::{ToGather, count_sound};
use super::{Answer, Root, SeriesProgress, StepCost};
use crate::ask::{MetricsAsk, TimeRange};

/// Number of blocks per querier that are read at a time. Their results are merged, and shown to
/// streaming clients, before the next ones are read.
const BLOCKS_AT_ONCE: usize = 128;

/// Series with more values than this are not shown while the query runs, only in the final
/// response.
const SHOWN_VALUES_MAX: u64 = 40_000;

/// The result of a metrics query.
#[derive(Debug)]
pub(crate) struct Counted {
    pub(crate) series: Vec<Series>,
    pub(crate) inspected: Inspected,
    pub(crate) reach: Reach,
    pub(crate) explanation: Explanation,
    /// The memory reserved for it.
    pub(crate) hold: Hold,
}

/// One function of a query.
struct Part {
    request: MetricsRequest,
    plan: MetricsPlan,
}

/// A compiled metrics query. All of its functions read the same cut.
struct Measuring<'a> {
    parts: &'a [Part],
    range: TimeRange,
    progress: &'a SeriesProgress,
    shown: Option<&'a MetricsAsk>,
}

/// The results for one tenant, by function.
struct OfTenant {
    measured: Vec<Measured>,
    reach: Reach,
    costs: Vec<StepCost>,
    /// The memory reserved for them.
    hold: Hold,
}

impl OfTenant {
    /// Reserves memory for the current state, and for `more` bytes.
    async fn make_room(&mut self, more: u64) -> Result<(), Problem> {
        let kept = self.measured.iter().map(Measured::bytes).sum::<u64>();
        Ok(self.hold.set(kept.saturating_add(more)).await?)
    }
}

#[async_trait]
impl Read for Measuring<'_> {
    type Value = OfTenant;

    async fn read(
        &self,
        root: &Root,
        snapshot: &Snapshot,
        last: bool,
        missing: &mut Missing,
    ) -> Result<Step<OfTenant>, Problem> {
        let range = self.range;
        snapshot.miss_known(range, missing);
        let (split, nanos) = root.timed(root.split_set(snapshot, range, missing)).await;
        let split = split?;
        let named = split.ids().len() as u64;
        let listed = StepCost { kept: named, nanos, ..StepCost::new("list split traces", 0) };
        let mut of_tenant = OfTenant {
            measured: Vec::new(),
            reach: Reach::default(),
            costs: vec![listed],
            hold: reads::hold(),
        };
        let (progress, shown) = (self.progress, self.shown);
        for part in self.parts {
            let counting = Counting { root, snapshot, range, last, part, progress, shown };
            let Step::Done(measured) = counting.run(&split, missing, &mut of_tenant).await? else {
                return Ok(Step::Moved);
            };
            of_tenant.measured.push(measured);
        }
        Ok(Step::Done(of_tenant))
    }
}

/// One function of a query on one cut.
#[derive(Clone, Copy)]
struct Counting<'a> {
    root: &'a Root,
    snapshot: &'a Snapshot,
    range: TimeRange,
    last: bool,
    part: &'a Part,
    progress: &'a SeriesProgress,
    /// The request, if its series can be shown while the query runs.
    shown: Option<&'a MetricsAsk>,
}

impl Counting<'_> {
    async fn run(
        self,
        split: &SplitSet,
        missing: &mut Missing,
        of_tenant: &mut OfTenant,
    ) -> Result<Step<Measured>, Problem> {
        let plan = &self.part.plan;
        let split = split.ids().iter().copied();
        if !plan.is_local() {
            return self.apart(&plan.with_split(split), missing, of_tenant).await;
        }
        let plan = plan.telling(split);
        let Step::Done(measured) = self.ask(&plan, missing, of_tenant).await? else {
            return Ok(Step::Moved);
        };
        let repeated = measured.repeated();
        if repeated.is_empty() {
            return Ok(Step::Done(measured));
        }
        self.apart(&plan.with_split(repeated), missing, of_tenant).await
    }

    /// Leaves count the traces outside of F, and this process counts those in F.
    async fn apart(
        self,
        plan: &MetricsPlan,
        missing: &mut Missing,
        of_tenant: &mut OfTenant,
    ) -> Result<Step<Measured>, Problem> {
        let Step::Done(mut measured) = self.ask(plan, missing, of_tenant).await? else {
            return Ok(Step::Moved);
        };
        let Counting { root, snapshot, range, last, progress, .. } = self;
        let gathering =
            Gathering { root, snapshot, range, last, plan, progress, measured: &mut measured };
        match gathering.run(missing, of_tenant).await? {
            Step::Done(cost) => of_tenant.costs.push(cost),
            Step::Moved => return Ok(Step::Moved),
        }
        Ok(Step::Done(measured))
    }

    /// Counts in all places.
    async fn ask(
        self,
        plan: &MetricsPlan,
        missing: &mut Missing,
        of_tenant: &mut OfTenant,
    ) -> Result<Step<Measured>, Problem> {
        let Counting { root, snapshot, range, last, part, progress, .. } = self;
        let wide = !plan.split().is_empty() && !plan.judges_spans();
        let blocks = snapshot.blocks_left(range, root.horizon(), wide, missing);
        of_tenant.reach = Reach::of(&blocks);
        progress.expect(blocks.len() + snapshot.cuts.len());
        let request = plan.request(&part.request);
        let question = Measure { request: &request, plan };
        let mut sum = Sum::new(plan, blocks.len());
        let queriers = root.router.queriers().len().max(1);
        let mut rounds = blocks.chunks(BLOCKS_AT_ONCE * queriers);
        let newest = rounds.next().unwrap_or_default();
        let ((of_newest, blocks_nanos), (heads, heads_nanos)) = futures::join!(
            root.timed(root.ask_blocks(snapshot, newest, &question, missing)),
            root.timed(root.ask_heads(snapshot, &question))
        );
        let Step::Done(heads) = sift(heads, last, missing)? else { return Ok(Step::Moved) };
        let mut of_heads = StepCost::new("count in heads", heads.len());
        of_heads.nanos = heads_nanos;
        let heads: Vec<Measured> = heads.into_iter().map(|(_, part)| part).collect();
        heads.iter().for_each(|part| of_heads.add(0, Some(&part.inspected)));
        sum.add(heads, of_tenant).await?;
        progress.advance(snapshot.cuts.len());
        self.add_blocks(&mut sum, of_newest?, blocks_nanos, of_tenant).await?;
        progress.advance(newest.len());
        for blocks in rounds {
            self.show(&sum.measured).await?;
            let asked = root.ask_blocks(snapshot, blocks, &question, missing);
            let (parts, nanos) = root.timed(asked).await;
            self.add_blocks(&mut sum, parts?, nanos, of_tenant).await?;
            progress.advance(blocks.len());
        }
        self.show(&sum.measured).await?;
        of_tenant.costs.extend([sum.cost, of_heads]);
        Ok(Step::Done(sum.measured))
    }

    async fn add_blocks(
        self,
        sum: &mut Sum,
        parts: Vec<Measured>,
        nanos: u64,
        of_tenant: &mut OfTenant,
    ) -> Result<(), Problem> {
        sum.cost.nanos = sum.cost.nanos.saturating_add(nanos);
        parts.iter().for_each(|part| sum.cost.add(0, Some(&part.inspected)));
        // There is no limit on spans that were counted by indexes.
        self.root.check_cost(&Inspected { spans: 0, ..sum.cost.inspected })?;
        sum.add(parts, of_tenant).await
    }

    /// Shows the current results to streaming clients.
    async fn show(self, measured: &Measured) -> Result<(), Problem> {
        let Some(ask) = self.shown.filter(|_| self.progress.is_awaited()) else { return Ok(()) };
        if measured.values().is_ok_and(|values| values <= SHOWN_VALUES_MAX) {
            let (measured, expr, window) = (measured.clone(), ask.expr.clone(), ask.window);
            let finish = move || measured.finish(window).map(|own| expr.combine(vec![own]));
            let mut series = self.root.compute(finish).await?.map_err(problem_of)?;
            // Clients keep every exemplar that they receive, but better ones may still be found.
            series.iter_mut().for_each(|series| series.exemplars.clear());
            self.progress.tell(series);
        }
        Ok(())
    }
}

/// The sum of the results so far.
struct Sum {
    measured: Measured,
    /// The cost of blocks.
    cost: StepCost,
}

impl Sum {
    fn new(plan: &MetricsPlan, blocks: usize) -> Sum {
        Sum { measured: Measured::none(plan), cost: StepCost::new("count in blocks", blocks) }
    }

    async fn add(&mut self, parts: Vec<Measured>, of: &mut OfTenant) -> Result<(), Problem> {
        let more = parts.iter().map(Measured::bytes).sum::<u64>();
        of.make_room(self.measured.bytes().saturating_add(more)).await?;
        for part in parts {
            self.measured.absorb(part).map_err(problem_of)?;
        }
        of.make_room(self.measured.bytes()).await
    }
}

/// The traces in F, for one function.
struct Gathering<'a> {
    root: &'a Root,
    snapshot: &'a Snapshot,
    range: TimeRange,
    last: bool,
    plan: &'a MetricsPlan,
    progress: &'a SeriesProgress,
    measured: &'a mut Measured,
}

impl Gathering<'_> {
    /// Gathers them a few at a time, and counts their spans.
    async fn run(
        self,
        missing: &mut Missing,
        of_tenant: &mut OfTenant,
    ) -> Result<Step<StepCost>, Problem> {
        let Gathering { root, snapshot, range, last, plan, progress, measured } = self;
        let mut ids = std::mem::take(&mut measured.split);
        ids.sort_unstable();
        ids.dedup();
        let mut cost = StepCost::new("gather split traces", ids.len());
        let mut waiting = ToGather::new(&ids);
        progress.expect(waiting.steps());
        loop {
            let next = root.next_whole(snapshot, &mut waiting, range, last, missing);
            let (next, nanos) = root.timed(next).await;
            cost.nanos = cost.nanos.saturating_add(nanos);
            let whole = match next? {
                Step::Done(Some(whole)) => whole,
                Step::Done(None) => return Ok(Step::Done(cost)),
                Step::Moved => return Ok(Step::Moved),
            };
            let count = |traces| root.blocks.engine().metrics_of(traces, &whole.weights, plan);
            for part in count_sound(whole.traces, missing, count).await? {
                cost.add(0, Some(&part.inspected));
                root.check_cost(&cost.inspected)?;
                measured.absorb(part).map_err(problem_of)?;
            }
            of_tenant.make_room(measured.bytes()).await?;
            progress.advance(1);
        }
    }
}

impl Root {
    /// The series of a metrics query over the spans of `tenants`.
    ///
    /// # Errors
    /// [`Problem`] if the query is invalid or exceeds a limit, or if nothing can be read.
    pub(crate) async fn metrics(
        &self,
        tenants: &[TenantId],
        ask: &MetricsAsk,
        progress: &SeriesProgress,
    ) -> Result<Answer<Counted>, Problem> {
        let parts = ask.expr.queries().into_iter().map(|query| self.part_of(query, ask));
        let parts = parts.collect::<Result<Vec<_>, _>>().map_err(problem_of)?;
        let shown = (tenants.len() == 1 && ask.grows()).then_some(ask);
        let measuring = Measuring { parts: &parts, range: ask.range(), progress, shown };
        let (of_tenants, missing) = self.run(tenants, &measuring).await?;
        let (mut reach, mut explanation) = (Reach::default(), Explanation::default());
        for part in &parts {
            if parts.len() > 1 {
                explanation.plan.push(format!("for {}", part.request.query));
            }
            explanation.plan.extend(part.plan.explain());
        }
        let mut sums: Vec<Measured> = parts.iter().map(|part| Measured::none(&part.plan)).collect();
        let mut holds = Vec::new();
        for OfTenant { measured, reach: of_tenant, costs, hold } in of_tenants {
            reach.add(of_tenant);
            holds.push(hold);
            explanation.steps.extend(costs);
            for (sum, measured) in sums.iter_mut().zip(measured) {
                sum.absorb(measured).map_err(problem_of)?;
            }
        }
        let mut inspected = StepCost::new("all", 0);
        sums.iter().for_each(|sum| inspected.add(0, Some(&sum.inspected)));
        let values = sums.iter().map(Measured::values).sum::<Result<u64, _>>();
        let mut hold = reads::hold();
        hold.grow(values.map_err(problem_of)?.saturating_mul(size_of::<f64>() as u64)).await?;
        let (expr, window) = (ask.expr.clone(), ask.window);
        let finish = move || {
            let each: Result<_, _> = sums.into_iter().map(|sum| sum.finish(window)).collect();
            each.map(|each| expr.combine(each))
        };
        let series: Vec<Series> = self.compute(finish).await?.map_err(problem_of)?;
        drop(holds);
        let inspected = inspected.inspected;
        let value = Counted { series, inspected, reach, explanation, hold };
        Ok(Answer { value, missing })
    }

    /// For each filter, the number of spans that pass it in each step. All read the same cut.
    ///
    /// # Errors
    /// [`Problem`] if a limit is exceeded, or if nothing can be read.
    pub(crate) async fn count_spans<const N: usize>(
        &self,
        tenant: &TenantId,
        filters: &[String; N],
        grid: Grid,
        as_stored: bool,
    ) -> Result<Answer<[Vec<f64>; N]>, Problem> {
        let part = |filter: &String| {
            let query = format!("{filter} | count_over_time()");
            let request = MetricsRequest { query, series_max: 1, as_stored, ..Default::default() };
            self.part(request, grid).map_err(problem_of)
        };
        let parts = filters.iter().map(part).collect::<Result<Vec<_>, _>>()?;
        let (range, progress) = (TimeRange::of(grid), &SeriesProgress::default());
        let measuring = Measuring { parts: &parts, range, progress, shown: None };
        let (of_tenants, missing) = self.run(std::slice::from_ref(tenant), &measuring).await?;
        let measured = of_tenants.into_iter().flat_map(|of_tenant| of_tenant.measured);
        let series: Result<Vec<_>, _> = measured.map(|one| one.finish(grid.step())).collect();
        let mut series = series.map_err(problem_of)?.into_iter();
        let mut next = || Some(series.next()?.pop()?.values);
        Ok(Answer { value: std::array::from_fn(|_| next().unwrap_or_default()), missing })
    }

    fn part_of(&self, query: &MetricsQuery, ask: &MetricsAsk) -> Result<Part, QueryError> {
        let expr = MetricsExpr::Query(Box::new(query.clone()));
        let request = MetricsRequest {
            query: Query { body: Body::Metrics(expr), hints: Vec::new() }.to_string(),
            exemplars: ask.exemplars,
            series_max: ask.series_max,
            as_stored: ask.as_stored,
            ..MetricsRequest::default()
        };
        self.part(request, ask.grid)
    }

    fn part(&self, request: MetricsRequest, grid: Grid) -> Result<Part, QueryError> {
        let limits = &self.config.query;
        let request = MetricsRequest {
            after_unix_nanos: grid.after(),
            step_nanos: grid.step(),
            steps: grid.count(),
            weight_attribute: limits.weight_attribute.clone(),
            ..request
        };
        let plan = MetricsPlan::from_request(&request, limits.samples_max)?;
        Ok(Part { request, plan })
    }
}

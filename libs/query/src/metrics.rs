//! TraceQL metrics: aggregates of the spans that a query selects, over time.
//!
//! A leaf counts the spans of traces that are stored entirely with it, from the index alone if
//! possible. For traces in F, it returns only the IDs of those that may count. The root gathers
//! these traces and [counts](Engine::metrics_of) them as a whole. So every span counts once,
//! wherever it is stored and however often it was sent. Partial results can be
//! [merged](Measured::absorb) in any order, and become [series](Measured::finish) at the end.

mod bucket;
mod cells;
mod columns;
mod compare;
mod counts;
mod error;
mod examples;
mod finish;
mod lanes;
mod loose;
mod plan;
mod rows;
mod scan;
mod sketch;
mod spans;
mod stored;
mod tally;
mod told;
mod wire;

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::{Trace, TraceId};
use clew_node::reads;
use clew_proto::query::v1::Inspected;
use futures::stream::{self, StreamExt};
use parking_lot::Mutex;

use self::counts::Counts;
use self::error::MeasureError;
pub use self::plan::MetricsPlan;
pub use self::rows::OfSource;
pub(crate) use self::rows::measure;
use self::spans::measure_trace;
pub(crate) use self::stored::measure_rollup;
pub(crate) use self::told::Told;
use crate::QueryError;
use crate::engine::{Engine, Meter, Outcome, add_inspected, failures};
use crate::found::JudgeError;
use crate::ids::ids_of;
use crate::source::SpanSource;
use crate::weight::traces_bytes;

/// A partial result of a metrics query.
#[derive(Debug, Clone)]
pub struct Measured {
    plan: MetricsPlan,
    counts: Counts,
    /// Traces in F that may count.
    pub split: Vec<TraceId>,
    told: Told,
    pub inspected: Inspected,
}

impl Measured {
    pub fn none(plan: &MetricsPlan) -> Measured {
        Measured {
            plan: plan.clone(),
            counts: Counts::none(plan),
            split: Vec::new(),
            told: Told::default(),
            inspected: Inspected::default(),
        }
    }

    /// The traces with a span that was counted twice. The query has to be repeated
    /// [without](MetricsPlan::with_split) them.
    pub fn repeated(&self) -> Vec<TraceId> {
        self.told.repeated()
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> u64 {
        let split = size_of_val::<[TraceId]>(&self.split);
        (self.counts.bytes() + self.told.bytes() + split) as u64
    }

    /// Merges another partial result into this one.
    ///
    /// # Errors
    /// [`QueryError`] if there are too many series or values.
    pub fn absorb(&mut self, other: Measured) -> Result<(), QueryError> {
        self.split.extend(other.split);
        self.told.absorb(other.told);
        add_inspected(&mut self.inspected, &other.inspected);
        self.counts.absorb(&self.plan, other.counts)
    }
}

impl Engine {
    /// Runs a metrics query on the sources.
    ///
    /// # Errors
    /// [`QueryError`] if the query fails as a whole. Sources that cannot be read are reported in
    /// the outcome.
    pub async fn metrics(
        &self,
        sources: &[Arc<dyn SpanSource>],
        plan: &MetricsPlan,
    ) -> Result<Outcome<Measured>, QueryError> {
        let meter = Mutex::new(Meter::new(&self.limits, sources));
        let mut failed = BTreeMap::new();
        let mut measured = Measured::none(plan);
        let mut hold = reads::hold();
        let range = plan.selection().range;
        let is_asked = |at: &usize| {
            let info = sources[*at].info();
            !plan.is_empty()
                && (!plan.judges_spans() || range.overlaps(info.min_time, info.max_time))
        };
        let mut asked: Vec<usize> = (0..sources.len()).filter(is_asked).collect();
        // Series grow more cheaply at their end.
        asked.sort_by_key(|at| sources[*at].info().min_time);
        let meter = &meter;
        let mut answers = stream::iter(asked)
            .map(|at| async move { (at, self.measure(sources[at].as_ref(), plan, meter).await) })
            .buffer_unordered(self.limits.sources_at_once.max(1));
        while let Some((at, answer)) = answers.next().await {
            match answer {
                Ok(OfSource { counts, split, told, .. }) => {
                    measured.split.extend(split);
                    measured.told.absorb(told);
                    measured.counts.absorb(plan, counts)?;
                    hold.set(measured.bytes()).await?;
                }
                Err(error) => {
                    failed.insert(at, error.of_source()?);
                }
            }
        }
        drop(answers);
        measured.inspected = meter.lock().snapshot();
        Ok(Outcome { response: measured, failed: failures(sources, failed) })
    }

    /// Runs the query on one source. Traces that its index cannot judge are decoded.
    async fn measure(
        &self,
        source: &dyn SpanSource,
        plan: &MetricsPlan,
        meter: &Mutex<Meter<'_>>,
    ) -> Result<OfSource, QueryError> {
        let mut measured = source.measure(plan).await?;
        meter.lock().counted(measured.rows);
        let mut hold = reads::hold();
        for ordinals in measured.undecided.chunks(self.limits.batch_traces_max.max(1)) {
            let traces = source.fetch(ordinals).await?;
            hold.set(traces_bytes(&traces)).await?;
            meter.lock().decoded(&traces)?;
            let weights = match plan.is_as_stored() {
                true => Vec::new(),
                false => source.weights(&ids_of(&traces)).await?,
            };
            let part = self.count(traces, weights, plan, &source.info().name).await?;
            measured.counts.absorb(plan, part)?;
        }
        Ok(measured)
    }

    /// Counts whole, merged traces: the last step, for the traces in F that the root has gathered.
    /// `weights` has the traces that stand for others, which were removed with age.
    ///
    /// # Errors
    /// [`QueryError`] if the query does not fit the data, a trace is damaged, or a limit is
    /// exceeded.
    pub async fn metrics_of(
        &self,
        traces: Vec<Trace>,
        weights: &BTreeMap<TraceId, u64>,
        plan: &MetricsPlan,
    ) -> Result<Measured, QueryError> {
        let mut meter = Meter::new(&self.limits, &[]);
        meter.decoded(&traces)?;
        let name = Arc::from("gathered traces");
        let weight = |trace: &Trace| weights.get(&trace.id).copied().unwrap_or(1);
        let weights = traces.iter().map(weight).collect();
        let counts = self.count(traces, weights, plan, &name).await?;
        Ok(Measured { counts, inspected: meter.finish(), ..Measured::none(plan) })
    }

    async fn count(
        &self,
        traces: Vec<Trace>,
        weights: Vec<u64>,
        plan: &MetricsPlan,
        source: &Arc<str>,
    ) -> Result<Counts, QueryError> {
        let (plan, source) = (plan.clone(), Arc::clone(source));
        let count = move || {
            let mut counts = Counts::none(&plan);
            let weights = weights.into_iter().chain(std::iter::repeat(1));
            for (trace, weight) in traces.iter().zip(weights) {
                measure_trace(trace, weight, &plan, &mut counts).map_err(|error| match error {
                    MeasureError::Query(error) => error,
                    MeasureError::Judge(JudgeError::Evaluate(error)) => QueryError::Evaluate(error),
                    MeasureError::Judge(JudgeError::Damaged(error)) => QueryError::Damaged {
                        source_name: Arc::clone(&source),
                        reason: error.to_string(),
                    },
                })?;
            }
            Ok(counts)
        };
        self.tasks.compute(count).await?
    }
}

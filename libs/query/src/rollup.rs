//! Rollups: the number of spans, calls and requests in each minute, computed from indexes.
//!
//! As with [metrics](crate::metrics), a leaf counts the traces that are stored entirely with it,
//! and returns the IDs of traces in F that may count. The root counts each of these as a whole,
//! from its [skeletons](count_skeletons) or else from its [spans](Engine::rollup_of). Only
//! `clew_rollup` decides how a trace counts, whether its spans come from an index or are decoded.

mod deleted_names;
mod plan;
mod rows;
mod skeletons;
mod spans;
mod sum;

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::wire::WireError;
use clew_model::{Trace, TraceId};
use clew_node::reads;
use clew_proto::query::v1::{Inspected, RollupResponse};
use clew_rollup::{Rollup, SERIES_MAX, Wanted};
use futures::stream::{self, StreamExt};

pub use self::deleted_names::{DELETED_NAME, DeletedNames};
pub use self::plan::RollupPlan;
pub use self::rows::OfIndex;
pub(crate) use self::rows::roll_up;
pub(crate) use self::skeletons::find_skeletons;
pub use self::skeletons::{FoundSkeletons, count_skeletons};
pub use self::spans::count_trace;
pub use self::sum::RollupSum;
use crate::QueryError;
use crate::engine::{Engine, Meter, Outcome, add_inspected, failures};
use crate::ids::{decode_ids, encode_ids};
use crate::source::SpanSource;
use crate::weight::traces_bytes;

/// A partial result.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RolledUp {
    pub rollup: Rollup,
    /// Traces in F that may count.
    pub split: Vec<TraceId>,
    pub inspected: Inspected,
}

impl RolledUp {
    /// Approximate size in memory.
    pub fn bytes(&self) -> u64 {
        (self.rollup.bytes() + size_of_val::<[TraceId]>(&self.split)) as u64
    }

    pub fn absorb(&mut self, other: RolledUp) {
        self.rollup.absorb(other.rollup);
        self.rollup.bound(SERIES_MAX);
        self.split.extend(other.split);
        add_inspected(&mut self.inspected, &other.inspected);
    }

    pub fn encode(&self) -> RollupResponse {
        RollupResponse {
            rollup: self.rollup.encode(&[1]).into(),
            split_candidates: encode_ids(&self.split).into(),
            inspected: Some(self.inspected),
        }
    }

    /// Decodes the response of a leaf.
    ///
    /// # Errors
    /// [`QueryError`] if the response is malformed.
    pub fn decode(response: &RollupResponse) -> Result<RolledUp, QueryError> {
        let rollup = Rollup::decode(&response.rollup, &Wanted::ALL);
        Ok(RolledUp {
            rollup: rollup.map_err(|e| QueryError::bad("the response of a leaf", e.to_string()))?,
            split: decode_ids(&response.split_candidates)?,
            inspected: response.inspected.unwrap_or_default(),
        })
    }
}

impl Engine {
    /// Counts the traces of the sources.
    ///
    /// # Errors
    /// [`QueryError`] if a limit is exceeded. Sources that cannot be read are reported in the
    /// outcome.
    pub async fn roll_up(
        &self,
        sources: &[Arc<dyn SpanSource>],
        plan: &RollupPlan,
    ) -> Result<Outcome<RolledUp>, QueryError> {
        let mut meter = Meter::new(&self.limits, sources);
        let (mut rolled_up, mut failed) = (RolledUp::default(), BTreeMap::new());
        let (mut hold, sum) = (reads::hold(), RollupSum::default());
        let range = plan.range();
        let is_asked = |at: &usize| {
            let info = sources[*at].info();
            range.overlaps(info.min_time, info.max_time)
        };
        let asked: Vec<usize> = (0..sources.len()).filter(is_asked).collect();
        let shared = &sum;
        let mut answers = stream::iter(asked)
            .map(|at| async move { (at, sources[at].roll_up(plan, shared).await) })
            .buffer_unordered(self.limits.sources_at_once.max(1));
        while let Some((at, answer)) = answers.next().await {
            let rest =
                async { self.complete(sources[at].as_ref(), plan, answer?, &mut meter).await };
            match rest.await {
                Ok(RolledUp { rollup, split, .. }) => {
                    if !rollup.is_empty() || rollup.is_without_ids() {
                        let sum = sum.clone();
                        self.tasks.compute(move || sum.add(rollup)).await?;
                    }
                    rolled_up.split.extend(split);
                    hold.set(sum.bytes() + rolled_up.bytes()).await?;
                }
                Err(error) => {
                    failed.insert(at, error.of_source()?);
                }
            }
        }
        drop(answers);
        (rolled_up.rollup, rolled_up.inspected) = (sum.take(), meter.finish());
        Ok(Outcome { response: rolled_up, failed: failures(sources, failed) })
    }

    /// Decodes the traces of a source for which its index is not sufficient, and adds them to the
    /// others.
    async fn complete(
        &self,
        source: &dyn SpanSource,
        plan: &RollupPlan,
        OfIndex { rollup, undecided, split, spans }: OfIndex,
        meter: &mut Meter<'_>,
    ) -> Result<RolledUp, QueryError> {
        meter.counted(spans);
        let (mut part, mut hold) =
            (RolledUp { rollup, split, ..RolledUp::default() }, reads::hold());
        for ordinals in undecided.chunks(self.limits.batch_traces_max.max(1)) {
            let traces = source.fetch(ordinals).await?;
            hold.set(traces_bytes(&traces)).await?;
            meter.decoded(&traces)?;
            let rollup = self.count_decoded(traces, plan, &source.info().name).await?;
            part.absorb(RolledUp { rollup, ..RolledUp::default() });
        }
        Ok(part)
    }

    /// Counts whole, merged traces: the last step, for the traces in F that the root has gathered.
    ///
    /// # Errors
    /// [`QueryError`] if a trace is damaged or a limit is exceeded.
    pub async fn rollup_of(
        &self,
        traces: Vec<Trace>,
        plan: &RollupPlan,
    ) -> Result<RolledUp, QueryError> {
        let mut meter = Meter::new(&self.limits, &[]);
        meter.decoded(&traces)?;
        let rollup = self.count_decoded(traces, plan, &Arc::from("gathered traces")).await?;
        Ok(RolledUp { rollup, split: Vec::new(), inspected: meter.finish() })
    }

    async fn count_decoded(
        &self,
        traces: Vec<Trace>,
        plan: &RollupPlan,
        source: &Arc<str>,
    ) -> Result<Rollup, QueryError> {
        let plan = plan.clone();
        let counted = self.tasks.compute(move || count_traces(&traces, &plan)).await?;
        counted.map_err(|error| QueryError::Damaged {
            source_name: Arc::clone(source),
            reason: error.to_string(),
        })
    }
}

/// Counts whole, merged traces.
pub(crate) fn count_traces(traces: &[Trace], plan: &RollupPlan) -> Result<Rollup, WireError> {
    let mut counter = plan.counter();
    for trace in traces {
        count_trace(trace, &mut counter)?;
    }
    let mut rollup = counter.take();
    rollup.bound(SERIES_MAX);
    Ok(rollup)
}

//! Thins out the traces of a tenant while its blocks are merged.
//!
//! A trace goes or stays as a whole. If parts of it may be in other blocks, it stays until a merge
//! has joined them. What stays knows how many traces it stands for, and rollups still have those
//! that went. The merged block names those, too, so that spans that come later go after them.

mod elsewhere;
mod judge;
mod late;
mod rollups;
mod rules;

use std::collections::{BTreeMap, BTreeSet};

use clew_block::{BlockError, Merged, RemovedTraces, TraceTable};
use clew_catalog::JobSpec;
use clew_model::{TenantId, Trace, TraceId};
use clew_sampling::{Class, Draw, Share};

pub(crate) use self::elsewhere::SplitLists;
pub use self::judge::{Fate, Trial};
use self::judge::{Judge, Verdict};
use self::late::Late;
use self::rollups::Rollups;
pub(crate) use self::rules::Settings;
use self::rules::Terms;
use crate::CompactorError;
use crate::merge::Context;
use crate::metrics::CompactorMetrics;
use crate::pages::InputBlock;

/// What metrics show in the place of a rule for spans that came after the rest of their trace had
/// gone.
const LATE: &str = "late spans";

/// How the traces of a tenant are thinned out in a job.
pub(crate) struct Sampling {
    /// Nothing if no trace goes now.
    judge: Option<Judge>,
    /// What is known of the traces of each input, ascending.
    known: Vec<Vec<Known>>,
    pub(crate) rollups: Rollups,
    /// The traces that went, now and earlier.
    pub(crate) removed: RemovedTraces,
    /// Traces of the inputs of which the rest went earlier.
    late: BTreeSet<TraceId>,
    /// What became of the traces of each rule, by its text.
    counts: BTreeMap<String, Counts>,
    waiting: u64,
    /// What a span takes in the bucket, on average.
    bytes_per_span: f64,
}

/// What the table of an input tells of a trace.
struct Known {
    id: TraceId,
    weight: f32,
    class: Option<Class>,
    verdict: Verdict,
}

#[derive(Default)]
struct Counts {
    kept: Spans,
    dropped: Spans,
}

#[derive(Default)]
struct Spans {
    traces: u64,
    spans: u64,
}

impl Sampling {
    /// What thinning out the inputs takes; nothing if no trace goes and none ever went.
    pub(crate) async fn prepare(
        context: &Context<'_>,
        spec: &JobSpec,
        tenant: &TenantId,
        inputs: &[InputBlock],
    ) -> Result<Option<Box<Sampling>>, CompactorError> {
        let Terms { rules, bytes_per_day, daily_bytes } = context.rules.of(spec, tenant);
        let first = rules.ages().first().copied().filter(|first| *first <= spec.age);
        let is_due = !spec.age.is_zero() && first.is_some();
        if !is_due && !inputs.iter().any(InputBlock::is_thinned) {
            return Ok(None);
        }
        let mut judge = None;
        if is_due {
            let least = context.config.sampling.traces_per_hour_min;
            let elsewhere = elsewhere::ids(context, spec, tenant).await?;
            judge = elsewhere.map(|ids| Judge::new(rules, spec.age, least, ids));
            if judge.is_none() {
                tracing::warn!(job = %spec.job, %tenant, "no traces are removed: it is not known \
                    which of them have parts in other blocks");
            }
        }
        let mut known = Vec::with_capacity(inputs.len());
        let (mut rollups, mut removed) = (Rollups::default(), RemovedTraces::default());
        let mut late = Late::new(context, first.filter(|_| is_due));
        for input in inputs {
            let table = input.trace_table(context.bucket).await?;
            let read = move || {
                late.add(&table);
                let known = known_of(&table, judge.as_mut());
                (judge, late, known)
            };
            let piece = async { context.deps.tasks.compute(read).await };
            let read;
            (judge, late, read) = context.throttle.paced(piece).await?;
            known.push(read);
            rollups.add(input.rollup(context.bucket).await?, input)?;
            removed.absorb(&input.removed(context.bucket).await?);
        }
        if let Some(judge) = &mut judge {
            judge.settle(bytes_per_day, daily_bytes);
        }
        let late = late.follow(context, spec, tenant, &removed).await?;
        let sum = |of: fn(&InputBlock) -> u64| inputs.iter().map(of).sum::<u64>();
        #[allow(clippy::cast_precision_loss, reason = "an estimate")]
        let bytes_per_span =
            sum(|input| input.place.length) as f64 / sum(|input| input.place.spans).max(1) as f64;
        let (counts, waiting) = (BTreeMap::new(), 0);
        let sampling =
            Sampling { judge, known, rollups, removed, late, counts, waiting, bytes_per_span };
        Ok(Some(Box::new(sampling)))
    }

    /// How many traces this one stands for from now on; nothing if it goes. `split` tells whether
    /// parts of it may be elsewhere.
    pub(crate) fn judge(
        &mut self,
        merged: &Merged,
        split: bool,
    ) -> Result<Option<f32>, BlockError> {
        self.rollups.count(merged)?;
        let inputs = merged.pieces.iter().map(|(input, _)| *input).chain(merged.only_input());
        let found: Vec<&Known> = inputs.filter_map(|input| self.find(input, &merged.id)).collect();
        let weight = found.iter().map(|known| known.weight).fold(1.0, f32::max);
        if self.late.contains(&merged.id) {
            count(&mut self.counts, LATE, merged.spans, false);
            return Ok(None);
        }
        let Some(judge) = &self.judge else { return Ok(Some(weight)) };
        if judge.has_to_wait(&merged.id, split) {
            self.waiting += 1;
            return Ok(Some(weight));
        }
        let (verdict, class) = match found.as_slice() {
            [only] if only.verdict != Verdict::Unknown => (only.verdict, only.class),
            _ => judge.decoded(&merged.trace()?),
        };
        let Verdict::Rule(rule) = verdict else { return Ok(Some(weight)) };
        let share = match (judge.share(rule), class) {
            (Share::NONE, _) => Share::NONE,
            (share, Some(class)) => share.max(judge.classes.share(class)),
            (share, None) => share,
        };
        let draw = Draw::of(&merged.id);
        let stays = share.has(draw);
        let text = rule.and_then(|at| judge.rules.iter().nth(at)).map_or("", |rule| rule.text());
        let weight = weight.max(share.weight(draw));
        count(&mut self.counts, text, merged.spans, stays);
        if !stays {
            self.removed.add(&merged.id);
        }
        Ok(stays.then_some(weight))
    }

    fn find(&self, input: usize, id: &TraceId) -> Option<&Known> {
        let known = self.known.get(input)?;
        known.get(known.binary_search_by(|known| known.id.cmp(id)).ok()?)
    }

    /// Takes a deleted trace out, as far as an input has it.
    pub(crate) fn forget(&mut self, input: usize, piece: Trace) {
        self.rollups.forget(input, piece);
    }

    pub(crate) fn note(&self, metrics: &CompactorMetrics) {
        metrics.waiting_traces.inc_by(self.waiting);
        for (rule, Counts { kept, dropped }) in &self.counts {
            for (outcome, Spans { traces, spans }) in [("kept", kept), ("dropped", dropped)] {
                #[allow(
                    clippy::cast_possible_truncation,
                    clippy::cast_precision_loss,
                    clippy::cast_sign_loss,
                    reason = "an estimate, and never negative"
                )]
                let bytes = (*spans as f64 * self.bytes_per_span) as u64;
                metrics.sampled_traces.with_label_values(&[rule, outcome]).inc_by(*traces);
                metrics.sampled_bytes.with_label_values(&[rule, outcome]).inc_by(bytes);
            }
            metrics.dropped_traces.with_label_values(&["sampling"]).inc_by(dropped.traces);
        }
    }
}

fn count(counts: &mut BTreeMap<String, Counts>, rule: &str, spans: usize, stays: bool) {
    if !counts.contains_key(rule) {
        counts.insert(rule.to_owned(), Counts::default());
    }
    if let Some(Counts { kept, dropped }) = counts.get_mut(rule) {
        let counts = if stays { kept } else { dropped };
        counts.traces += 1;
        counts.spans += spans as u64;
    }
}

fn known_of(table: &TraceTable, mut judge: Option<&mut Judge>) -> Vec<Known> {
    let known = table.entries().map(|entry| {
        let (verdict, class) = match &mut judge {
            Some(judge) => judge.read(entry),
            None => (Verdict::Unknown, None),
        };
        Known { id: entry.id(), weight: entry.weight(), class, verdict }
    });
    known.collect()
}

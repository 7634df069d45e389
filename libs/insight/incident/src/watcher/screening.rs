//! Runs the detectors on sums: on all recent ones, or on those around a few services.

use std::ops::Range;
use std::sync::Arc;

use clew_diagnose::{
    Cause, CauseKind, Diagnosis, DiagnosisInput, DiagnosisQuery, QueueEdge, SegmentRollup,
    TimeSegment, diagnose, find_linked_queues, screen,
};
use clew_rollup::{ConnectionType, Minute, Rollup, RollupSeries, ServiceSet};

use super::{WatchStep, environment_query};
use crate::schedule::LIVE_MINUTES;
use crate::source::WatchSource;
use crate::sums::{READ_MINUTES, RecentSums};

/// The lag of a consumer that links to its producer is only in spans. So many such queues are
/// sampled at a time, in turn.
const LINKED_QUEUES_MAX: usize = 16;

/// Selects what it takes to judge some services: their calls, and the visits and requests of their
/// environment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ServiceFocus {
    pub(super) environment: Arc<str>,
    pub(super) services: ServiceSet,
    pub(super) has_names: bool,
}

/// The sums with which some faults are compared.
#[derive(Debug)]
pub(super) struct FrozenBaseline {
    focus: ServiceFocus,
    pub(super) minutes: Range<Minute>,
    pub(super) rollup: Rollup,
}

pub(super) struct BaselineComparison {
    /// By their onsets.
    pub(super) causes: Vec<Cause>,
    /// The recent minutes with spans.
    pub(super) active_minutes: Vec<Minute>,
    pub(super) baseline: FrozenBaseline,
}

impl ServiceFocus {
    fn select(&self, sums: &Rollup, minutes: &Range<Minute>) -> Rollup {
        sums.subset(minutes, |series| match series {
            RollupSeries::Request { class, .. } => class.service.environment == self.environment,
            RollupSeries::Own { service, .. } => service.environment == self.environment,
            RollupSeries::Gap { client, server, .. }
            | RollupSeries::Call { client, server, .. } => {
                // Only its producers tell a consumer that has stopped from one that is idle.
                let is_message = matches!(
                    series,
                    RollupSeries::Call { connection: ConnectionType::Messaging, .. }
                );
                [client, server].iter().any(|end| {
                    end.environment == self.environment
                        && (is_message || self.services.contains(&end.name))
                })
            }
            _ => false,
        })
    }
}

pub(super) const fn by_minute(rollup: Rollup, minutes: Range<Minute>) -> SegmentRollup {
    SegmentRollup { segment: TimeSegment { minutes, step: 1 }, rollup }
}

fn queues_in_turn(mut queues: Vec<QueueEdge>, turn: Minute) -> Vec<QueueEdge> {
    queues.sort_by(|a, b| (&a.consumer, &a.source).cmp(&(&b.consumer, &b.source)));
    let turns = queues.len().div_ceil(LINKED_QUEUES_MAX).max(1);
    queues.into_iter().skip(turn as usize % turns).step_by(turns).collect()
}

impl<S: WatchSource> WatchStep<'_, S> {
    /// The causes in all recent sums.
    pub(super) async fn screen_recent(&mut self) -> Result<Vec<Cause>, S::Error> {
        let (mut sums, end) = (self.watcher.sums.take(), self.minutes.end);
        let parts = vec![by_minute(std::mem::take(&mut sums.rollup), sums.minutes.clone())];
        let query = DiagnosisQuery::new(end.saturating_sub(READ_MINUTES)..end);
        let (causes, parts) =
            self.screen(parts, query, ServiceSet::All, self.minutes.clone()).await?;
        parts.into_iter().for_each(|part| sums.rollup = part.rollup);
        self.watcher.sums = sums;
        Ok(causes)
    }

    /// A diagnosis from the recent sums alone, without evidence from spans.
    pub(super) async fn diagnose_recent(
        &mut self,
        mut query: DiagnosisQuery,
    ) -> Result<Diagnosis, S::Error> {
        query.window.end = query.window.end.min(self.watcher.sums.minutes.end);
        let job = move |sums: &mut RecentSums| {
            let mut rollup = sums.rollup.clone();
            rollup.retain_scope(&query.scope);
            let totals = vec![by_minute(rollup, sums.minutes.clone())];
            let input =
                DiagnosisInput { totals, now: Some(sums.minutes.end), ..DiagnosisInput::default() };
            diagnose(&input, &query, &ServiceSet::All)
        };
        self.compute_on_sums(job).await
    }

    /// Returns the causes, and gives the sums back.
    async fn screen(
        &self,
        totals: Vec<SegmentRollup>,
        query: DiagnosisQuery,
        services: ServiceSet,
        recent: Range<Minute>,
    ) -> Result<(Vec<Cause>, Vec<SegmentRollup>), S::Error> {
        let is_routine = services == ServiceSet::All && recent.len() <= LIVE_MINUTES as usize;
        let turn = (self.is_live && is_routine).then_some(recent.end);
        let job = move || (find_linked_queues(&totals, &query, &services), totals, query, services);
        let (linked_queues, totals, query, services) = self.source.compute(job).await?;
        let mut input =
            DiagnosisInput { totals, now: Some(query.window.end), ..DiagnosisInput::default() };
        if !linked_queues.is_empty() {
            let queues = queues_in_turn(linked_queues, recent.end);
            input.lags = match self.source.sample_lags(&query, &queues, recent).await {
                // A new backlog can wait for the next minute, and must not hold up other faults.
                // But without its lags, a known one would seem to be over.
                Err(_) if services == ServiceSet::All => Vec::new(),
                lags => lags?,
            };
        }
        let job = move || (screen(&input, &query, &services, turn), input);
        let (mut causes, input) = self.source.compute(job).await?;
        // With more of the expensive requests, each is as fast as ever.
        causes.retain(|cause| cause.kind != CauseKind::Mix);
        Ok((causes, input.totals))
    }

    /// Compares the recent minutes from `first` on with a baseline, whose sums may be `known`. The lags
    /// of linked queues are only sampled from `unknown` on.
    pub(super) async fn compare_with_baseline(
        &mut self,
        (focus, minutes): (ServiceFocus, Range<Minute>),
        known: Option<FrozenBaseline>,
        (first, unknown): (Minute, Minute),
    ) -> Result<BaselineComparison, S::Error> {
        let before = match known {
            Some(known) if known.focus == focus => Some(known.rollup),
            _ if self.watcher.sums.covers(&minutes) => None,
            _ => Some(self.read(&focus, minutes.clone()).await?),
        };
        let sums = &self.watcher.sums;
        let window = sums.minutes.start.max(minutes.end).max(first)..sums.minutes.end;
        let query = environment_query(&focus.environment, window.clone(), Some(minutes.clone()));
        let baseline = minutes.clone();
        let select = move |sums: &mut RecentSums| {
            let before = before.unwrap_or_else(|| focus.select(&sums.rollup, &baseline));
            let recent = by_minute(focus.select(&sums.rollup, &window), window);
            (recent, by_minute(before, baseline), focus)
        };
        let (recent, before, focus) = self.compute_on_sums(select).await?;
        let active_minutes = Vec::from_iter(recent.rollup.indexed().map(|of| of.0));
        let unknown = unknown.max(query.window.start)..query.window.end;
        let (mut causes, mut parts) =
            self.screen(vec![recent, before], query, focus.services.clone(), unknown).await?;
        causes.sort_by_key(|cause| cause.minutes.start);
        let rollup = parts.pop().map(|part| part.rollup).unwrap_or_default();
        let baseline = FrozenBaseline { focus, minutes, rollup };
        Ok(BaselineComparison { causes, active_minutes, baseline })
    }

    /// Reads earlier sums, and keeps what is in focus.
    async fn read(&self, focus: &ServiceFocus, minutes: Range<Minute>) -> Result<Rollup, S::Error> {
        let mut all = Rollup::default();
        for start in minutes.clone().step_by(READ_MINUTES as usize) {
            let (part, focus) = (start..minutes.end.min(start + READ_MINUTES), focus.clone());
            let (sums, _) =
                self.source.sums(part.clone(), &ServiceSet::All, focus.has_names).await?;
            all.merge(self.source.compute(move || focus.select(&sums, &part)).await?);
        }
        Ok(all)
    }
}

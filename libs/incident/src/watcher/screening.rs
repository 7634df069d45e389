//! Runs the detectors on sums: on all recent ones, or on those around a few services.

use std::ops::Range;
use std::sync::Arc;

use clew_diagnose::{
    Cause, CauseKind, CauseUnit, Diagnosis, DiagnosisInput, DiagnosisQuery, QueueEdge,
    ScreeningResult, SegmentRollup, TimeSegment, diagnose, screen,
};
use clew_rollup::{ConnectionType, Minute, Rollup, RollupSeries, ServiceSet};

use super::{STRIDE_MINUTES, WatchStep};
use crate::schedule::LIVE_MINUTES;
use crate::source::WatchSource;
use crate::sums::READ_MINUTES;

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

impl ServiceFocus {
    pub(super) fn select(&self, sums: &Rollup, minutes: &Range<Minute>) -> Rollup {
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
        let query = DiagnosisQuery::new(end.saturating_sub(STRIDE_MINUTES)..end);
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
        let sums = self.watcher.sums.take();
        query.window.end = query.window.end.min(sums.minutes.end);
        let job = move || {
            let mut rollup = sums.rollup.clone();
            rollup.retain_scope(&query.scope);
            let totals = vec![by_minute(rollup, sums.minutes.clone())];
            let input =
                DiagnosisInput { totals, now: Some(sums.minutes.end), ..DiagnosisInput::default() };
            (diagnose(&input, &query, &ServiceSet::All), sums)
        };
        let (mut diagnosis, sums) = self.source.compute(job).await?;
        self.watcher.sums = sums;
        // Some of these sums may have been partial too, so their counts say nothing about traffic.
        diagnosis.causes.retain(|cause| cause.unit != CauseUnit::PerMinute);
        Ok(diagnosis)
    }

    /// Returns the causes, and gives the sums back.
    pub(super) async fn screen(
        &self,
        totals: Vec<SegmentRollup>,
        query: DiagnosisQuery,
        services: ServiceSet,
        recent: Range<Minute>,
    ) -> Result<(Vec<Cause>, Vec<SegmentRollup>), S::Error> {
        let input =
            DiagnosisInput { totals, now: Some(query.window.end), ..DiagnosisInput::default() };
        let is_routine = services == ServiceSet::All && recent.len() <= LIVE_MINUTES as usize;
        let turn = (self.is_live && is_routine).then_some(recent.end);
        let job = move || (screen(&input, &query, &services, turn), input, query, services);
        let (result, mut input, query, services) = self.source.compute(job).await?;
        let ScreeningResult { mut causes, linked_queues } = result;
        if !linked_queues.is_empty() {
            let queues = queues_in_turn(linked_queues, recent.end);
            input.lags = match self.source.sample_lags(&query, &queues, recent).await {
                // A new backlog can wait for the next minute, and must not hold up other faults.
                // But without its lags, a known one would seem to be over.
                Err(_) if services == ServiceSet::All => Vec::new(),
                lags => lags?,
            };
        }
        if !input.lags.is_empty() {
            let job = move || (screen(&input, &query, &services, turn).causes, input);
            (causes, input) = self.source.compute(job).await?;
        }
        // With more of the expensive requests, each is as fast as ever.
        causes.retain(|cause| cause.kind != CauseKind::Mix);
        Ok((causes, input.totals))
    }

    /// Reads the earlier sums of some services, and keeps what is in focus.
    pub(super) async fn read(
        &self,
        focus: &ServiceFocus,
        services: &ServiceSet,
        minutes: Range<Minute>,
    ) -> Result<Rollup, S::Error> {
        let mut all = Rollup::default();
        for start in minutes.clone().step_by(READ_MINUTES as usize) {
            let (part, focus) = (start..minutes.end.min(start + READ_MINUTES), focus.clone());
            let sums = self.source.sums(part.clone(), services, focus.has_names).await?;
            all.merge(self.source.compute(move || focus.select(&sums, &part)).await?);
        }
        Ok(all)
    }
}

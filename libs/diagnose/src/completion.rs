//! Completes a diagnosis of latency and errors: adds causes in traffic and queues, says who is
//! affected, and divides the change among the causes.

use std::ops::Range;

use clew_rollup::{Minute, Rollup};

use crate::DiagnosisQuery;
use crate::affected::{RequestMetric, RequestMetricCalculator, RequestMetricSeries};
use crate::diagnosis::{Cause, CauseKind, CauseUnit, Diagnosis, Symptom};
use crate::growth::to_f64;
use crate::queue_lag::{QueueEdge, find_queue_edges};
use crate::series_index::SeriesIndex;
use crate::traffic_drop::{SystemActivity, find_traffic_drops};

/// A consumer may fall silent this many minutes before or after its messages are seen to be late.
const LAG_MARGIN_MINUTES: u32 = 3;

/// What is known about all requests, whatever the causes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RequestOverview {
    /// The minutes that were asked about.
    pub window: Range<Minute>,
    /// Only if there are no causes, which have their own.
    pub series: Option<RequestMetricSeries>,
    /// The minutes at the end of the window, if all traffic has stopped.
    pub silence: Option<Range<Minute>>,
    /// Whether there are no spans at all, neither in the window nor in the baseline.
    pub is_empty: bool,
}

/// What a rollup was computed from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RollupCoverage {
    /// All spans up to this minute, which is the current one.
    AllUntil(Minute),
    /// A sample of traces, whose counts say nothing about traffic.
    Sample,
}

impl Diagnosis {
    /// Adds all that the rollup tells beyond [`diagnose`](crate::diagnose). Returns the queues that
    /// may lag, whose causes the caller [adds](Diagnosis::add_queue_causes) after reading spans.
    pub fn complete(
        &mut self,
        rollup: &Rollup,
        query: &DiagnosisQuery,
        coverage: RollupCoverage,
    ) -> Vec<QueueEdge> {
        let index = SeriesIndex::new(rollup);
        let is_wanted = |symptom: Symptom| query.about.is_none_or(|about| about == symptom);
        self.overview.window = query.window.clone();
        if self.changed.minutes.is_empty() {
            self.changed.minutes = query.window.clone();
        }
        let mut queues = Vec::new();
        if let RollupCoverage::AllUntil(now) = coverage {
            let activity = SystemActivity::new(&index);
            self.overview.is_empty = index.minutes.is_empty();
            // The minutes between a given baseline and the window have not been read.
            let is_known = |silence: &Range<Minute>| {
                query.baseline.is_none() || silence.start > query.window.start
            };
            self.overview.silence =
                activity.silence_before(query.window.end.min(now)).filter(is_known);
            for cause in find_traffic_drops(&index, &activity, query, &self.causes) {
                self.causes.retain(|other| !is_remainder(&index, &cause, other));
                self.insert_cause(cause);
            }
            if is_wanted(Symptom::Latency) {
                queues = find_queue_edges(&index, query);
            }
        }
        self.causes.retain(|cause| is_wanted(cause.about()));
        let is_sample = coverage == RollupCoverage::Sample;
        let figures = RequestMetricCalculator { index: &index, query, is_sample };
        self.causes.iter_mut().for_each(|cause| figures.add_to(cause));
        if self.causes.is_empty() {
            self.overview.series = figures.series_of_all(match query.about {
                Some(Symptom::Traffic) if !is_sample => RequestMetric::PerMinute,
                _ if self.changed.about == Symptom::Errors => RequestMetric::ErrorRate,
                _ if query.quantile < 0.7 => RequestMetric::P50,
                _ if query.quantile < 0.95 => RequestMetric::P90,
                _ => RequestMetric::P99,
            });
        }
        self.divide_shares();
        queues
    }

    /// Adds backlogs. They replace drops in the traffic of their consumers.
    pub fn add_queue_causes(&mut self, causes: Vec<Cause>) {
        for cause in causes {
            let Range { start, end } = cause.minutes;
            self.causes.retain(|other| {
                other.unit != CauseUnit::PerMinute
                    || other.service != cause.service
                    || other.minutes.start > end.saturating_add(LAG_MARGIN_MINUTES)
                    || start > other.minutes.end.saturating_add(LAG_MARGIN_MINUTES)
            });
            self.insert_cause(cause);
        }
        self.divide_shares();
    }

    /// Inserts a cause in traffic or a queue before the other causes that involve its service, and
    /// removes those that are mere side effects.
    fn insert_cause(&mut self, cause: Cause) {
        self.causes.retain(|other| {
            let is_concurrent =
                other.minutes.start < cause.minutes.end && cause.minutes.start < other.minutes.end;
            let is_side_effect = match other.kind {
                // If one kind of request is missing, all others have a larger share.
                CauseKind::Mix => true,
                // Messages that are not consumed yet count as calls to the queue.
                CauseKind::MoreCalls => {
                    cause.kind == CauseKind::Queue && other.service == cause.queue
                }
                _ => false,
            };
            !(is_concurrent && is_side_effect)
        });
        let is_related = |other: &Cause| {
            other.service == cause.service
                || (cause.kind == CauseKind::Queue && other.caller == cause.service)
                || (other.kind == CauseKind::Error
                    && !other.is_traced
                    && other.caller == cause.caller)
        };
        let at = self.causes.iter().position(is_related).unwrap_or(self.causes.len());
        self.causes.insert(at, cause);
    }

    /// Sets the exclusive shares, so that those of one symptom add up to at most 1.
    fn divide_shares(&mut self) {
        let is_queue = |cause: &Cause| cause.kind == CauseKind::Queue;
        let waiting = |cause: &Cause| match (&cause.affected, cause.unit) {
            (Some(affected), CauseUnit::Ms) => to_f64(affected.requests) * affected.now,
            _ => 1.0,
        };
        // No request waits for a queue, so queues have a share only if nothing else got slower.
        let has_slower =
            self.causes.iter().any(|of| of.about() == Symptom::Latency && !is_queue(of));
        let all: f64 = self.causes.iter().filter(|of| is_queue(of)).map(waiting).sum();
        for cause in self.causes.iter_mut().filter(|cause| is_queue(cause)) {
            cause.share = if has_slower { 0.0 } else { waiting(cause) / all.max(1.0) };
        }
        for symptom in [Symptom::Latency, Symptom::Errors, Symptom::Traffic] {
            let causes = self.causes.iter().filter(|cause| cause.about() == symptom);
            let sum: f64 = causes.map(|cause| cause.share).sum();
            for cause in self.causes.iter_mut().filter(|cause| cause.about() == symptom) {
                cause.exclusive_share = cause.share / sum.max(1.0);
                cause.exclusive_ms_per_request = cause.ms_per_request / sum.max(1.0);
            }
        }
    }
}

/// Whether `slow` only looks slower because `drop` has taken its quick requests away: it takes no
/// more time per minute than before.
fn is_remainder(index: &SeriesIndex<'_>, drop: &Cause, slow: &Cause) -> bool {
    let series = index.service(&slow.service);
    let series = match slow.kind {
        CauseKind::OwnTime => &series.visits,
        CauseKind::Call | CauseKind::Wait => &series.incoming_gaps,
        _ => return false,
    };
    let per_minute = |minutes: Range<Minute>| {
        to_f64(index.totals(series, &minutes).nanos) / to_f64(minutes.len().max(1) as u64)
    };
    slow.service != drop.service
        && slow.minutes.start.saturating_add(1) >= drop.minutes.start
        && slow.minutes.start < drop.minutes.end
        && index.downstream_of(&drop.service).contains(&*slow.service)
        && per_minute(slow.minutes.clone()) <= per_minute(index.extent().start..slow.minutes.start)
}

#[cfg(test)]
mod tests;

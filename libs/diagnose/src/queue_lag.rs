//! Detects messages that wait longer than usual for their consumer.
//!
//! Lag is the time from the end of the producer's span to the start of the consumer's, so it has
//! the difference between two clocks in it. Only growth by several seconds counts.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{CallSide, ConnectionType, DurationHistogram, Minute, Rollup, RollupSeries};

use crate::DiagnosisQuery;
use crate::affected::{AffectedRequests, RequestMetric, RequestMetricSeries, chart_minutes};
use crate::counts::{median, poisson_deviance};
use crate::diagnosis::{Cause, CauseKind};
use crate::growth::to_f64;
use crate::series_index::SeriesIndex;

const NANOS_PER_MS: f64 = 1e6;

/// A message is late if it waited this many times as long as usual, and this many milliseconds
/// longer. A clock that is set by a second or two does not get there.
const LATE: (f64, f64) = (3.0, 2_500.0);

/// A step of up to this many milliseconds is clock skew if it delays all messages alike, to within
/// this share. Real backlogs grow and shrink.
const SKEW: (f64, f64) = (10_000.0, 0.05);

/// A minute lags if at least this share of its messages is late, as with one stuck partition.
const LATE_SHARE_MIN: f64 = 0.1;

/// A backlog has at least this many late messages.
const LATE_MESSAGES_MIN: f64 = 5.0;

/// Below this [deviance](poisson_deviance), the number of late messages may be due to chance.
const DEVIANCE_MIN: f64 = 20.0;

/// With this many other backlogs of a similar size, backlogs are normal for a queue.
const RECURRENCES_MAX: usize = 2;

/// The messages from one source to one consumer.
#[derive(Debug, Clone, PartialEq)]
pub struct QueueEdge {
    /// The queue if the edge is linked, and otherwise the producer.
    pub source: Arc<str>,
    pub consumer: Arc<str>,
    /// Whether the consumers' spans are in other traces than the producers'. Rollups then lack the
    /// lag.
    pub is_linked: bool,
    /// The number of consumers' spans in each minute that has any, in ascending order.
    pub messages: Vec<(Minute, u64)>,
}

impl QueueEdge {
    /// The number of consumers' spans in some minutes.
    pub fn count(&self, minutes: &Range<Minute>) -> u64 {
        self.messages.iter().filter(|(minute, _)| minutes.contains(minute)).map(|of| of.1).sum()
    }

    /// The range from the first to the last minute with messages.
    pub fn extent(&self) -> Range<Minute> {
        let ends = self.messages.first().zip(self.messages.last());
        ends.map_or(0..0, |(first, last)| first.0..last.0.saturating_add(1))
    }
}

/// The lag in milliseconds above which a message is late.
fn late_threshold(usual_ms: f64) -> f64 {
    (LATE.0 * usual_ms).max(usual_ms + LATE.1)
}

/// The usual one of some values per minute. A backlog may fill most of the minutes, or the first.
fn usual_value(values: &[(Minute, f64)], query: &DiagnosisQuery) -> f64 {
    let median_of = |values: &[(Minute, f64)]| median(values.iter().map(|(_, value)| *value));
    match &query.baseline {
        Some(baseline) => {
            median(values.iter().filter(|of| baseline.contains(&of.0)).map(|of| of.1))
        }
        None => median_of(&values[..values.len().div_ceil(4)]).min(median_of(values)),
    }
}

/// The edges that need a closer look: those whose mean lag has grown, by descending growth, and
/// then all linked ones, the busiest first.
pub(crate) fn find_queue_edges(index: &SeriesIndex<'_>, query: &DiagnosisQuery) -> Vec<QueueEdge> {
    let within = query.service.as_deref().map(|service| index.downstream_of(service));
    // The series of the consumers' spans, and those of their lag.
    let mut pairs = BTreeMap::<(&Arc<str>, &Arc<str>), [Vec<usize>; 2]>::new();
    for (at, series) in index.series.iter().enumerate() {
        if let RollupSeries::Call { client, server, side, connection, .. } = series
            && *connection == ConnectionType::Messaging
            && *side != CallSide::Client
            && index.is_traced(&server.name)
            && within.as_ref().is_none_or(|within| within.contains(&*server.name))
        {
            let sides = pairs.entry((&client.name, &server.name)).or_default();
            sides[usize::from(*side == CallSide::Queue)].push(at);
        }
    }
    let mut edges = Vec::new();
    for ((source, consumer), [spans, lags]) in pairs {
        let is_linked = lags.is_empty();
        let mut sums = BTreeMap::<Minute, (u64, f64)>::new();
        for (minute, stats) in index.cells(if is_linked { &spans } else { &lags }, &index.extent())
        {
            let sum = sums.entry(minute).or_default();
            *sum = (sum.0.saturating_add(stats.count), sum.1 + to_f64(stats.nanos) / NANOS_PER_MS);
        }
        sums.retain(|_, (count, _)| *count > 0);
        let messages = sums.iter().map(|(minute, (count, _))| (*minute, *count)).collect();
        let (source, consumer) = (Arc::clone(source), Arc::clone(consumer));
        let edge = QueueEdge { source, consumer, is_linked, messages };
        let means = Vec::from_iter(sums.iter().map(|(at, (count, ms))| (*at, ms / to_f64(*count))));
        let usual = usual_value(&means, query);
        let in_window = means.iter().filter(|(minute, _)| query.window.contains(minute));
        let growth = in_window.map(|(_, ms)| ms - usual).fold(0.0, f64::max);
        let count = to_f64(edge.count(&query.window));
        if is_linked && count >= LATE_MESSAGES_MIN {
            edges.push((count, edge));
        } else if !is_linked && growth >= LATE_SHARE_MIN * (late_threshold(usual) - usual) {
            edges.push((growth / late_threshold(usual), edge));
        }
    }
    edges.sort_by(|a, b| a.1.is_linked.cmp(&b.1.is_linked).then(b.0.total_cmp(&a.0)));
    edges.into_iter().map(|(_, edge)| edge).collect()
}

/// How long the messages of an edge waited, by the minute in which they were consumed. It may be a
/// sample.
#[derive(Debug, Clone, Default)]
pub struct LagHistory {
    lags: BTreeMap<Minute, DurationHistogram>,
}

/// The messages of one or more minutes.
#[derive(Debug, Clone)]
struct LagPeriod {
    minutes: Range<Minute>,
    messages: f64,
    late: f64,
    /// The highest 95th percentile of a minute.
    peak_ms: f64,
}

impl LagPeriod {
    fn late_share(&self) -> f64 {
        self.late / self.messages
    }
}

fn quantile_ms(lags: &DurationHistogram, quantile: f64) -> Option<f64> {
    Some(to_f64(lags.quantile(quantile)?) / NANOS_PER_MS)
}

/// The number of lags above a threshold.
fn count_late(lags: &DurationHistogram, threshold_ms: f64) -> f64 {
    let late = lags.buckets().filter(|(low, ..)| to_f64(*low) / NANOS_PER_MS > threshold_ms);
    late.map(|(.., count)| to_f64(count)).sum()
}

impl LagHistory {
    /// Adds the lags of edges that are not linked to their histories. The rollup must have the
    /// histograms of calls.
    pub fn add_rollup(histories: &mut [LagHistory], edges: &[QueueEdge], rollup: &Rollup) {
        let names = edges.iter().map(|edge| (&edge.source, &edge.consumer));
        let positions = BTreeMap::from_iter(names.zip(0..histories.len()));
        let edge_of = Vec::from_iter(rollup.series().iter().map(|series| match series {
            RollupSeries::Call { client, server, side: CallSide::Queue, .. } => {
                positions.get(&(&client.name, &server.name)).copied()
            }
            _ => None,
        }));
        for (minute, cells) in rollup.indexed() {
            for (series, stats) in cells.filter(|(_, stats)| stats.count > 0) {
                if let Some(at) = edge_of[series] {
                    histories[at].lags.entry(minute).or_default().merge(&stats.durations);
                }
            }
        }
    }

    pub fn add(&mut self, consumed: Minute, lag_nanos: u64) {
        self.lags.entry(consumed).or_default().count(lag_nanos);
    }

    /// The last minute before `minute` that has messages.
    pub fn minute_before(&self, minute: Minute) -> Option<Minute> {
        self.lags.range(..minute).next_back().map(|(minute, _)| *minute)
    }

    /// How many times the threshold for late messages the highest lag in the window is. A few
    /// messages are enough to tell whether a larger sample is worth reading.
    pub fn suspicion(&self, query: &DiagnosisQuery) -> f64 {
        let highest = self.by_minute(1.0);
        let in_window = highest.iter().filter(|(minute, _)| query.window.contains(minute));
        in_window.map(|(_, ms)| *ms).fold(0.0, f64::max)
            / late_threshold(usual_value(&highest, query))
    }

    fn by_minute(&self, quantile: f64) -> Vec<(Minute, f64)> {
        let value = |(minute, lags): (&Minute, _)| Some((*minute, quantile_ms(lags, quantile)?));
        self.lags.iter().filter_map(value).collect()
    }

    fn sum(&self, minutes: &Range<Minute>) -> DurationHistogram {
        let minutes = minutes.start..minutes.end.max(minutes.start);
        DurationHistogram::sum(self.lags.range(minutes).map(|(_, lags)| lags))
    }

    /// Runs of minutes that lag. A single minute without lag does not end one.
    fn backlogs(&self, threshold_ms: f64) -> Vec<LagPeriod> {
        let (mut backlogs, mut normal_minutes) = (Vec::<LagPeriod>::new(), 0);
        for (minute, lags) in &self.lags {
            let (messages, late) = (to_f64(lags.total()), count_late(lags, threshold_ms));
            if late < LATE_SHARE_MIN * messages {
                normal_minutes += 1;
                continue;
            }
            let (end, peak_ms) = (minute.saturating_add(1), quantile_ms(lags, 0.95).unwrap_or(0.0));
            match backlogs.last_mut().filter(|_| normal_minutes <= 1) {
                Some(backlog) => {
                    backlog.minutes.end = end;
                    backlog.messages += messages;
                    backlog.late += late;
                    backlog.peak_ms = backlog.peak_ms.max(peak_ms);
                }
                None => backlogs.push(LagPeriod { minutes: *minute..end, messages, late, peak_ms }),
            }
            normal_minutes = 0;
        }
        backlogs
    }

    /// Whether the late messages are all late by the same few seconds.
    fn is_clock_step(lags: &DurationHistogram, threshold_ms: f64, usual_ms: f64) -> bool {
        let late_share = count_late(lags, threshold_ms) / to_f64(lags.total());
        let [low, high] =
            [0.9, 0.1].map(|above| quantile_ms(lags, 1.0 - above * late_share).unwrap_or_default());
        high <= SKEW.0 && high - low <= SKEW.1 * high + 2.0 * usual_ms
    }

    /// The largest backlog in the window, if it is unusual. The cause lacks what only spans tell:
    /// the operation, and the queue or the producer. `step` is the distance between samples.
    pub fn find_cause(&self, edge: &QueueEdge, query: &DiagnosisQuery, step: u32) -> Option<Cause> {
        let usual_ms = usual_value(&self.by_minute(0.9), query);
        let threshold_ms = late_threshold(usual_ms);
        let backlogs = self.backlogs(threshold_ms);
        let window = &query.window;
        let overlaps =
            |of: &&LagPeriod| of.minutes.start < window.end && window.start < of.minutes.end;
        let size = |of: &LagPeriod| of.late * of.peak_ms;
        let backlog =
            backlogs.iter().filter(overlaps).max_by(|a, b| size(a).total_cmp(&size(b)))?;
        let is_similar = |of: &&LagPeriod| {
            2.0 * of.peak_ms >= backlog.peak_ms && 2.0 * of.late_share() >= backlog.late_share()
        };
        let onset = backlog.minutes.start;
        let before = self.sum(&query.baseline.clone().unwrap_or(0..onset));
        let now = self.sum(&backlog.minutes);
        let usual_share =
            (count_late(&before, threshold_ms) + 0.5) / (to_f64(before.total()) + 1.0);
        let expected = usual_share * backlog.messages;
        let deviance = poisson_deviance(backlog.late, expected);
        if backlog.late < LATE_MESSAGES_MIN.max(2.0 * expected)
            || deviance < DEVIANCE_MIN
            || backlogs.iter().filter(is_similar).count() > RECURRENCES_MAX
            || LagHistory::is_clock_step(&now, threshold_ms, usual_ms)
        {
            return None;
        }
        // The median, unless only a part of the messages is late.
        let quantile = if backlog.late_share() > 0.6 { 0.5 } else { 0.95 };
        let during = self.by_minute(quantile).into_iter();
        let worst = during.filter(|of| backlog.minutes.contains(&of.0)).map(|of| of.1);
        let each = (quantile_ms(&before, quantile)?, worst.fold(0.0, f64::max));
        let shown = chart_minutes(window, &edge.extent(), Some(onset));
        let value = |step: &Range<Minute>| quantile_ms(&self.sum(step), quantile);
        let (producer, queue) = match edge.is_linked {
            true => (Arc::default(), Arc::clone(&edge.source)),
            false => (Arc::clone(&edge.source), Arc::default()),
        };
        Some(Cause {
            caller: producer,
            queue,
            minutes: backlog.minutes.clone(),
            each,
            evidence: deviance.sqrt(),
            affected: Some(AffectedRequests {
                service: Arc::clone(&edge.consumer),
                operation: Arc::default(),
                figure: RequestMetric::Lag,
                before: each.0,
                now: each.1,
                requests: edge.count(&backlog.minutes),
            }),
            series: Some(RequestMetricSeries::new(
                RequestMetric::Lag,
                shown,
                step,
                (each.0, Some(onset)),
                value,
            )),
            ..Cause::new(CauseKind::Queue, Arc::clone(&edge.consumer))
        })
    }
}

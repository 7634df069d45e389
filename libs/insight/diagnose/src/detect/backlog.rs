//! Detects messages that wait longer than usual for their consumer.
//!
//! Lag is the time from the end of the producer's span to the start of the consumer's, so it has
//! the difference between two clocks in it. Only growth by several seconds counts.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_rollup::{DurationHistogram, MINUTE_NANOS, Minute};

use super::CauseCandidate;
use crate::diagnosis::{CauseKind, CauseUnit};
use crate::harm::lag_harm;
use crate::input::{DiagnosisInput, DiagnosisQuery, LagHistory, QueueEdge};
use crate::stats::{
    FaultPeriod, NANOS_PER_MS, Proportion, median, ratio, score_needed, to_count, to_f64, top,
};
use crate::table::{CallCells, DiagnosisTable, FaultSite};
use crate::thresholds::{LATE, LATE_SHARE_MIN, RECURRENCES_MAX, SIGNIFICANCE, SKEW, TRACES_MIN};

/// An earlier backlog is like this one if it has this share of its peak and of its late messages.
const SIMILAR_BACKLOG_SHARE: f64 = 0.4;

/// The median shows a lag if less than this share of the messages is on time.
const PUNCTUAL_SHARE_MAX: f64 = 0.4;

/// The share of late messages must grow by this factor.
const LATE_GROWTH_MIN: f64 = 2.0;

/// Shows the lag if only a part of the messages is late.
const TAIL_QUANTILE: f64 = 1.0 - LATE_SHARE_MIN / 2.0;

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

/// The messages to each selected consumer.
fn message_sites<'a>(
    table: &'a DiagnosisTable<'a>,
) -> impl Iterator<Item = (FaultSite, &'a CallCells<'a>)> {
    let all = table.services.iter().enumerate().flat_map(|(source, node)| {
        node.calls.iter().map(move |(consumer, calls)| (FaultSite::calls(source, *consumer), calls))
    });
    all.filter(|(site, calls)| {
        calls.is_messaging
            && table.is_traced(site.service)
            && table.services[site.service].is_selected
    })
}

/// The edges that need a closer look, the busiest first: all linked ones, and up to `grown_max` whose
/// mean lag has grown.
pub(crate) fn find_queue_edges(table: &DiagnosisTable<'_>, grown_max: usize) -> Vec<QueueEdge> {
    let (query, mut edges, mut grown) = (table.query, Vec::new(), Vec::new());
    for (site, calls) in message_sites(table) {
        let is_linked = calls.lags.is_empty();
        let totals = table.timeline.by_step(calls.consumed());
        let steps = table.timeline.steps.iter().map(|step| step.start).zip(totals);
        let steps = BTreeMap::from_iter(steps.filter(|(_, totals)| totals.count > 0.0));
        let edge = QueueEdge {
            source: table.identity(site.observer()).clone(),
            consumer: table.identity(site.service).clone(),
            is_linked,
            messages: steps.iter().map(|(minute, of)| (*minute, to_count(of.count))).collect(),
        };
        let means = Vec::from_iter(steps.iter().map(|(minute, of)| (*minute, of.mean_ms())));
        let usual = usual_value(&means, query);
        // The share of a step's messages that would have to be late to give its mean.
        let late =
            steps.iter().filter(|(minute, _)| query.window.contains(minute)).map(|(_, of)| {
                let share = (of.mean_ms() - usual) / (late_threshold(usual) - usual);
                if share < LATE_SHARE_MIN { 0.0 } else { share.min(1.0) * of.count }
            });
        match late.sum::<f64>() {
            _ if to_f64(edge.count(&query.window)) < TRACES_MIN => {}
            _ if is_linked => edges.push(edge),
            0.0 => {}
            late => grown.push((edge, late)),
        }
    }
    edges.extend(top(grown, grown_max));
    edges.sort_by_cached_key(|edge| std::cmp::Reverse(edge.count(&query.window)));
    edges
}

pub(super) fn find_backlogs(
    table: &DiagnosisTable<'_>,
    input: &DiagnosisInput,
) -> Vec<CauseCandidate> {
    let (timeline, edges) = (&table.timeline, message_sites(table).count());
    let find = |(site, calls): (FaultSite, &CallCells<'_>)| {
        let ends = (table.identity(site.observer()), table.identity(site.service));
        let sampled = input.lags.iter().find(|(edge, _)| (&edge.source, &edge.consumer) == ends);
        let mut history = sampled.map(|(_, history)| history.clone()).unwrap_or_default();
        for cell in calls.lags.iter().filter(|cell| cell.stats.count > 0) {
            history
                .lags
                .entry(timeline.steps[cell.step].start)
                .or_default()
                .merge(&cell.stats.durations);
            history.step =
                history.step.max(timeline.steps[cell.step].end - timeline.steps[cell.step].start);
        }
        let backlog = history.find_backlog(table.query, edges)?;
        let first = timeline.position(backlog.minutes.start)?;
        // Only a message that is on time ends a backlog.
        let end = match history
            .lags
            .range(backlog.minutes.end..table.query.window.end.max(backlog.minutes.end))
            .next()
        {
            Some(_) => timeline.position(backlog.minutes.end - 1)? + 1,
            None => timeline.len(),
        };
        let period = FaultPeriod::new(timeline.baseline_start, first..end.max(first + 1));
        let affected = backlog.late_share * period.totals(calls.consumed())[1].count;
        let added_ms = affected * (backlog.lag_ms.1 - backlog.lag_ms.0);
        Some(CauseCandidate {
            each: backlog.lag_ms,
            affected,
            requests: affected,
            added_ms,
            harm: lag_harm(affected, added_ms),
            queues: Vec::from_iter(site.caller.filter(|source| !table.is_traced(*source))),
            backlog: Some(backlog),
            ..CauseCandidate::new(CauseKind::Queue, CauseUnit::Ms, site, period)
        })
    };
    message_sites(table).filter_map(find).collect()
}

/// Minutes in which messages waited unusually long.
#[derive(Debug, Clone)]
pub struct QueueBacklog {
    pub minutes: Range<Minute>,
    /// Before, and in the worst minute.
    pub(crate) lag_ms: (f64, f64),
    pub(crate) history: LagHistory,
    quantile: f64,
    late_share: f64,
}

impl QueueBacklog {
    pub(crate) fn lag_ms_in(&self, minutes: &Range<Minute>) -> Option<f64> {
        quantile_ms(&self.history.sum(|minute| minutes.contains(minute)), self.quantile)
    }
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
    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        self.lags.values().map(|lags| 2 * size_of_val(lags) + lags.bytes()).sum()
    }

    pub fn add(&mut self, consumed: Minute, lag_nanos: u64) {
        self.lags.entry(consumed).or_default().count(lag_nanos);
    }

    /// Whether any message has waited long enough to be late in a queue that is usually empty.
    pub fn may_be_late(&self) -> bool {
        self.lags.values().any(|lags| count_late(lags, late_threshold(0.0)) > 0.0)
    }

    /// The last minute before `minute` that has messages.
    pub fn minute_before(&self, minute: Minute) -> Option<Minute> {
        self.lags.range(..minute).next_back().map(|(minute, _)| *minute)
    }

    /// The highest lag in the window, divided by the threshold for late messages. A few
    /// messages are enough to tell whether a larger sample is worth reading.
    pub fn suspicion(&self, query: &DiagnosisQuery) -> f64 {
        let highest = self.by_minute(1.0);
        let in_window = highest.iter().filter(|(minute, _)| query.window.contains(minute));
        // If the whole window lags, only the first of these minutes is normal.
        let first = highest.first().map_or(0.0, |(_, ms)| *ms);
        in_window.map(|(_, ms)| *ms).fold(0.0, f64::max)
            / late_threshold(usual_value(&highest, query).min(first))
    }

    fn by_minute(&self, quantile: f64) -> Vec<(Minute, f64)> {
        let value = |(minute, lags): (&Minute, _)| Some((*minute, quantile_ms(lags, quantile)?));
        self.lags.iter().filter_map(value).collect()
    }

    fn sum(&self, is_wanted: impl Fn(&Minute) -> bool) -> DurationHistogram {
        let wanted = self.lags.iter().filter(|(minute, _)| is_wanted(minute));
        DurationHistogram::sum(wanted.map(|(_, lags)| lags))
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
            let (end, peak_ms) =
                (minute.saturating_add(1), quantile_ms(lags, TAIL_QUANTILE).unwrap_or(0.0));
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

    /// The share of late messages among those that were sent in the first half of a baseline. Unlike
    /// those that were consumed then, they show a lag that is as old as the data.
    fn late_share_when_sent(&self, baseline: &Range<Minute>, threshold_ms: f64) -> f64 {
        let minutes = Vec::from_iter(self.lags.keys().filter(|at| baseline.contains(at)));
        let [first, .., end] = minutes[..minutes.len().div_ceil(2)] else { return 0.0 };
        let mut sent = Proportion::default();
        for (consumed, lags) in &self.lags {
            for (nanos, .., count) in lags.buckets() {
                let minute = u64::from(*consumed).saturating_sub(nanos / MINUTE_NANOS);
                if (u64::from(*first)..u64::from(*end)).contains(&minute) {
                    let is_late = to_f64(nanos) / NANOS_PER_MS > threshold_ms;
                    sent.hits += if is_late { to_f64(count) } else { 0.0 };
                    sent.trials += to_f64(count);
                }
            }
        }
        sent.rate()
    }

    /// The latest unusual backlog in the window. The more `edges` are tested, the more often one has
    /// late messages by chance.
    pub fn find_backlog(&self, query: &DiagnosisQuery, edges: usize) -> Option<QueueBacklog> {
        let usual_ms = usual_value(&self.by_minute(1.0 - LATE_SHARE_MIN), query);
        let threshold_ms = late_threshold(usual_ms);
        let backlogs = self.backlogs(threshold_ms);
        let test = |backlog: &LagPeriod| {
            let is_similar = |of: &&LagPeriod| {
                of.peak_ms >= SIMILAR_BACKLOG_SHARE * backlog.peak_ms
                    && of.late_share() >= SIMILAR_BACKLOG_SHARE * backlog.late_share()
            };
            let similar = Vec::from_iter(backlogs.iter().filter(is_similar));
            let baseline = query.baseline.clone().unwrap_or(0..backlog.minutes.start);
            let before = self.sum(|at| {
                baseline.contains(at) && !similar.iter().any(|of| of.minutes.contains(at))
            });
            let now = self.sum(|minute| backlog.minutes.contains(minute));
            // Their share also grows if the punctual ones stay away.
            let [steps_before, steps] = [&baseline, &backlog.minutes]
                .map(|of| self.lags.keys().filter(|at| of.contains(at)).count() as f64);
            let usual_count = count_late(&before, threshold_ms) * ratio(steps, steps_before);
            let during =
                Proportion { hits: count_late(&now, threshold_ms), trials: to_f64(now.total()) };
            let trials = to_f64(before.total());
            let usual_share = ratio(count_late(&before, threshold_ms), trials)
                .max(ratio(usual_count, during.trials))
                .max(self.late_share_when_sent(&baseline, threshold_ms).min(LATE_SHARE_MIN));
            let usual = Proportion { hits: usual_share * trials, trials };
            if during.hits < TRACES_MIN
                || during.rate() < LATE_GROWTH_MIN * usual_share
                || during.score_over(usual, 0.0)
                    < score_needed(edges * self.lags.len(), SIGNIFICANCE)
                || similar.len() > RECURRENCES_MAX
                || LagHistory::is_clock_step(&now, threshold_ms, usual_ms)
            {
                return None;
            }
            let late_share = backlog.late_share();
            let quantile = if 1.0 - late_share < PUNCTUAL_SHARE_MAX { 0.5 } else { TAIL_QUANTILE };
            let during = self.by_minute(quantile).into_iter();
            let worst = during.filter(|of| backlog.minutes.contains(&of.0)).map(|of| of.1);
            let lag_ms = (quantile_ms(&before, quantile)?, worst.fold(0.0, f64::max));
            Some(QueueBacklog {
                minutes: backlog.minutes.clone(),
                lag_ms,
                history: self.clone(),
                quantile,
                late_share,
            })
        };
        let Range { start, end } = query.window;
        backlogs
            .iter()
            .rev()
            .filter(|of| of.minutes.start < end && start < of.minutes.end)
            .find_map(test)
    }
}

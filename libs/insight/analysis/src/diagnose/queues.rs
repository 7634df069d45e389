//! Finds queues in which messages wait.
//!
//! If a consumer's span is a child of its producer's, rollups have the lag, and spans only give the
//! queue's name and examples. If it links to its producer from another trace, a few messages of
//! every such queue are read first, and more only of those that look late.

mod messages;

use std::collections::BTreeSet;
use std::ops::Range;

use clew_coordinator::MissingSources;
use clew_diagnose::{
    Cause, CauseKind, CauseUnit, DiagnosisQuery, LagHistory, QueueEdge, SpanLocation,
};
use clew_rollup::{Minute, to_minute};
use clew_runtime::ServiceError;

use self::messages::{EdgeSampler, MessageProbe, QueueEdgeMessage, message_query};
use crate::reader::TenantReader;

/// Maximum number of linked edges that are sampled.
const LINKED_EDGES_MAX: usize = 1_000;

/// Maximum number of linked edges that get a closer look.
const SUSPECTS_MAX: usize = 4;

/// Number of lag probes for consumers that link to their producers: the total, and the minimum and
/// maximum for each consumer.
const SCREENING_PROBES: (usize, usize, usize) = (200, 2, 12);

/// Number of traces per probe: in the first look, in the closer one, and where the lag matters most.
const TRACES: (u32, u32, u32) = (3, 5, 12);

/// The closer look divides the window into this many steps.
const STEPS: u32 = 24;

/// It also probes this many of the latest minutes, and this many times in the baseline.
const EXTRA_PROBES: usize = 4;

/// Maximum number of probes that narrow down the onset.
const ONSET_PROBES: usize = 8;

/// Number of traces of each kind in the response.
const EXAMPLES: usize = 3;

/// The edges that may lag, and the messages that were read of the linked ones.
#[derive(Default)]
pub(super) struct QueueSample {
    pub(super) edges: Vec<QueueEdge>,
    /// Of the edges that got a closer look.
    pub(super) lags: Vec<(QueueEdge, LagHistory)>,
    messages: Vec<QueueEdgeMessage>,
}

/// Up to `count` of the minutes of a range in which an edge has messages, evenly spread, including
/// the last.
fn spread_minutes(edge: &QueueEdge, range: &Range<Minute>, count: usize) -> Vec<Minute> {
    let minutes = edge.messages.iter().map(|(minute, _)| *minute);
    let minutes = Vec::from_iter(minutes.filter(|minute| range.contains(minute)));
    let count = count.min(minutes.len());
    (1..=count).map(|at| minutes[at * minutes.len() / count - 1]).collect()
}

const fn location(message: &QueueEdgeMessage) -> SpanLocation {
    SpanLocation { trace_id: message.consumed.trace_id, span_id: message.consumed.span_id }
}

fn lag_history(messages: &[QueueEdgeMessage], edge: usize) -> LagHistory {
    let mut history = LagHistory::default();
    for message in messages.iter().filter(|message| message.edge == edge) {
        history.add(to_minute(message.consumed.consumed_at), message.lag_nanos);
    }
    history
}

/// The linked edges of which a few messages in some minutes look late.
pub(super) async fn find_late_edges(
    reader: TenantReader<'_>,
    edges: &[QueueEdge],
    minutes: &Range<Minute>,
    missing: &mut MissingSources,
) -> Result<Vec<QueueEdge>, ServiceError> {
    let mut probes = Vec::new();
    for (at, edge) in edges.iter().enumerate() {
        let spread = spread_minutes(edge, minutes, EXTRA_PROBES).into_iter();
        probes.extend(spread.map(|minute| MessageProbe::new(at, minute, TRACES.0)));
    }
    let messages = EdgeSampler::new(reader, edges).sample(probes, missing).await?;
    let late = (0..edges.len()).filter(|at| lag_history(&messages, *at).may_be_late());
    Ok(late.map(|at| edges[at].clone()).collect())
}

impl QueueSample {
    /// Approximate size in memory.
    pub(super) fn bytes(&self) -> usize {
        let lags: usize = self.lags.iter().map(|(_, lags)| lags.bytes()).sum();
        lags + size_of_val(self.edges.as_slice()) + size_of_val(self.messages.as_slice())
    }

    /// `edges` are sorted by priority.
    pub(super) async fn read(
        reader: TenantReader<'_>,
        query: &DiagnosisQuery,
        edges: Vec<QueueEdge>,
        missing: &mut MissingSources,
    ) -> Result<QueueSample, ServiceError> {
        let (mut edges, nested): (Vec<_>, Vec<_>) = edges.into_iter().partition(|of| of.is_linked);
        if edges.len() > LINKED_EDGES_MAX {
            let why = format!("only the {LINKED_EDGES_MAX} busiest are sampled");
            missing.add("overflow", "the rarest queues".to_owned(), why);
            edges.truncate(LINKED_EDGES_MAX);
        }
        let mut sampler = EdgeSampler::new(reader, &edges);
        let mut messages = sampler.sample(screening_probes(query, &edges), missing).await?;
        // Most queues are usually empty, and then their baseline is of no interest.
        let waiting = (0..edges.len()).filter(|at| lag_history(&messages, *at).may_be_late());
        let probes = waiting.filter_map(|at| baseline_probe(query, &edges[at], at)).collect();
        messages.extend(sampler.sample(probes, missing).await?);
        let suspicion = |at| (lag_history(&messages, at).suspicion(query), at);
        let mut suspects = Vec::from_iter((0..edges.len()).map(suspicion).filter(|of| of.0 > 1.0));
        suspects.sort_by(|a, b| b.0.total_cmp(&a.0));
        let suspects = Vec::from_iter(suspects.into_iter().take(SUSPECTS_MAX).map(|(_, at)| at));
        let (probes, steps): (Vec<_>, Vec<_>) =
            suspects.iter().map(|at| close_probes(query, &edges[*at], *at)).unzip();
        messages.extend(sampler.sample(probes.concat(), missing).await?);
        let probes = suspects
            .iter()
            .flat_map(|at| onset_probes(query, &edges[*at], *at, &messages))
            .collect();
        messages.extend(sampler.sample(probes, missing).await?);
        let lags = Vec::from_iter(suspects.into_iter().zip(steps).map(|(at, step)| {
            let mut history = lag_history(&messages, at);
            history.step = step;
            (edges[at].clone(), history)
        }));
        edges.extend(nested);
        Ok(QueueSample { edges, lags, messages })
    }

    /// The position of the edge whose lag a cause is about.
    pub(super) fn edge_of(&self, cause: &Cause) -> Option<usize> {
        self.edges.iter().position(|QueueEdge { source, consumer, .. }| {
            (cause.kind, cause.unit) == (CauseKind::Queue, CauseUnit::Ms)
                && consumer.name == cause.service
                && cause.admits(consumer)
                && [&cause.queue, &cause.caller].contains(&&source.name)
        })
    }

    /// Adds the names and the examples that messages give.
    pub(super) async fn describe(
        &self,
        reader: TenantReader<'_>,
        cause: &mut Cause,
        at: usize,
        missing: &mut MissingSources,
    ) -> Result<(), ServiceError> {
        let edge = &self.edges[at];
        if edge.is_linked {
            add_examples(cause, at, &self.messages);
            return Ok(());
        }
        let minutes = [
            spread_minutes(edge, &cause.normal_minutes, 2),
            spread_minutes(edge, &cause.minutes, 3),
        ]
        .concat();
        let probes =
            minutes.into_iter().map(|minute| MessageProbe::new(at, minute, TRACES.2)).collect();
        let messages = EdgeSampler::new(reader, &self.edges).sample(probes, missing).await?;
        add_examples(cause, at, &messages);
        Ok(())
    }
}

/// The minutes to compare with. Without earlier data, that is the beginning of the window.
fn baseline(query: &DiagnosisQuery, edge: &QueueEdge) -> Range<Minute> {
    let Range { start, end } = edge.extent();
    let early = start + (end - start).div_ceil(4);
    query.baseline.clone().unwrap_or(start..early.max(query.window.start).min(end))
}

/// The probes between the last normal one and the first that is late.
fn onset_probes(
    query: &DiagnosisQuery,
    edge: &QueueEdge,
    at: usize,
    messages: &[QueueEdgeMessage],
) -> Vec<MessageProbe> {
    let history = lag_history(messages, at);
    let Some(onset) = history.find_backlog(query, 1).map(|backlog| backlog.minutes.start) else {
        return Vec::new();
    };
    let unknown = history.minute_before(onset).map_or(onset, |normal| normal + 1)..onset;
    let minutes = spread_minutes(edge, &unknown, ONSET_PROBES).into_iter();
    minutes.map(|minute| MessageProbe::new(at, minute, TRACES.1)).collect()
}

fn baseline_probe(query: &DiagnosisQuery, edge: &QueueEdge, at: usize) -> Option<MessageProbe> {
    let minute = *spread_minutes(edge, &baseline(query, edge), 2).first()?;
    Some(MessageProbe::new(at, minute, TRACES.0))
}

/// Some probes of each edge in the window, including its end.
fn screening_probes(query: &DiagnosisQuery, edges: &[QueueEdge]) -> Vec<MessageProbe> {
    let (all, fewest, most) = SCREENING_PROBES;
    let count = (all / edges.len().max(1)).clamp(fewest, most);
    let mut probes = Vec::new();
    for (at, edge) in edges.iter().enumerate() {
        let minutes = spread_minutes(edge, &query.window, count - 1);
        probes.extend(minutes.into_iter().map(|minute| MessageProbe::new(at, minute, TRACES.0)));
    }
    probes
}

/// The probes for a closer look, and the number of minutes between most of them.
fn close_probes(query: &DiagnosisQuery, edge: &QueueEdge, at: usize) -> (Vec<MessageProbe>, u32) {
    let (window, extent) = (&query.window, edge.extent());
    let shown = window.start.max(extent.start)..window.end.min(extent.end);
    let step = shown.end.saturating_sub(shown.start).div_ceil(STEPS).max(1);
    let steps = shown.clone().step_by(step as usize);
    let steps = steps.map(|start| start..start.saturating_add(step).min(shown.end));
    let spread = steps.flat_map(|step| spread_minutes(edge, &step, 1));
    let spread = spread.chain(spread_minutes(edge, &baseline(query, edge), EXTRA_PROBES));
    let latest = edge.messages.iter().rev().map(|(minute, _)| *minute);
    let latest = latest.filter(|minute| shown.contains(minute)).take(EXTRA_PROBES);
    let probes = spread.map(|minute| MessageProbe::new(at, minute, TRACES.1));
    (probes.chain(latest.map(|minute| MessageProbe::new(at, minute, TRACES.2))).collect(), step)
}

fn add_examples(cause: &mut Cause, edge: usize, messages: &[QueueEdgeMessage]) {
    let sorted = |minutes: &Range<Minute>| {
        let is_wanted = |of: &&QueueEdgeMessage| {
            of.edge == edge && minutes.contains(&to_minute(of.consumed.consumed_at))
        };
        let mut sorted = Vec::from_iter(messages.iter().filter(is_wanted));
        sorted.sort_by_key(|message| (message.lag_nanos, message.consumed.trace_id));
        sorted
    };
    let mut late = sorted(&cause.minutes);
    late.reverse();
    let Some(worst) = late.first().copied() else { return };
    let is_alike = |of: &&QueueEdgeMessage| of.consumed.queue == worst.consumed.queue;
    late.retain(|of| is_alike(of) && of.lag_nanos >= worst.lag_nanos / 4);
    let mut normal = sorted(&cause.normal_minutes);
    normal.retain(|of| is_alike(of) && of.lag_nanos < worst.lag_nanos / 4);
    // The median comes first.
    normal.truncate(normal.len().div_ceil(2));
    normal.reverse();
    let trace_ids = |messages: &[&QueueEdgeMessage]| {
        let mut seen = BTreeSet::new();
        let ids = messages.iter().map(|message| message.consumed.trace_id);
        ids.filter(|id| seen.insert(*id)).take(EXAMPLES).collect()
    };
    if !worst.consumed.queue.is_empty() {
        cause.queue = worst.consumed.queue.clone();
    }
    cause.caller = worst.producer.clone();
    cause.operation = worst.consumed.operation.clone();
    if let Some(affected) = &mut cause.affected {
        affected.operation = worst.consumed.operation.clone();
    }
    let found = &mut cause.found;
    found.query = message_query(&worst.consumed);
    found.bad_example = Some(location(worst));
    found.normal_example = normal.first().map(|message| location(message));
    (found.slow_traces, found.normal_traces) = (trace_ids(&late), trace_ids(&normal));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_are_spread_over_the_minutes_with_messages() {
        let messages = (10..22).chain([40]).map(|minute| (minute, 5)).collect();
        let edge = QueueEdge {
            source: Default::default(),
            consumer: Default::default(),
            is_linked: true,
            messages,
        };
        assert_eq!(spread_minutes(&edge, &(0..30), 3), [13, 17, 21]);
        assert_eq!(spread_minutes(&edge, &(20..50), 9), [20, 21, 40]);
        assert!(spread_minutes(&edge, &(25..30), 3).is_empty());
    }
}

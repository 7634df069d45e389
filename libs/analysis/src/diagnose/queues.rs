//! Finds queues in which messages wait.
//!
//! If a consumer's span is a child of its producer's, rollups have the lag, and spans only give the
//! queue's name and examples. If it links to its producer from another trace, a few messages of
//! every such queue are read first, and more only of those that look late.

mod messages;

use std::collections::BTreeSet;
use std::ops::Range;

use clew_coordinator::MissingSources;
use clew_diagnose::{Cause, DiagnosisQuery, LagHistory, QueueEdge, SpanLocation};
use clew_rollup::{FamilySet, Minute, RollupSelection, SeriesFamily, ServiceSet, to_minute};
use clew_runtime::ServiceError;

use self::messages::{EdgeMessage, EdgeSampler, MessageProbe, message_query};
use crate::reader::TenantReader;

/// Maximum number of linked edges that are sampled.
const LINKED_EDGES_MAX: usize = 1_000;

/// Maximum number of edges of either kind that get a closer look.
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

pub(super) struct QueueInspector<'a> {
    pub(super) reader: TenantReader<'a>,
    pub(super) query: &'a DiagnosisQuery,
}

/// Up to `count` of the minutes of a range in which an edge has messages, evenly spread, including
/// the last.
fn spread_minutes(edge: &QueueEdge, range: &Range<Minute>, count: usize) -> Vec<Minute> {
    let minutes = edge.messages.iter().map(|(minute, _)| *minute);
    let minutes = Vec::from_iter(minutes.filter(|minute| range.contains(minute)));
    let count = count.min(minutes.len());
    (1..=count).map(|at| minutes[at * minutes.len() / count - 1]).collect()
}

const fn location(message: &EdgeMessage) -> SpanLocation {
    SpanLocation { trace_id: message.consumed.trace_id, span_id: message.consumed.span_id }
}

fn lag_history(messages: &[EdgeMessage], edge: usize) -> LagHistory {
    let mut history = LagHistory::default();
    for message in messages.iter().filter(|message| message.edge == edge) {
        history.add(to_minute(message.consumed.consumed_at), message.lag_nanos);
    }
    history
}

impl QueueInspector<'_> {
    /// The causes among `edges`, which are sorted by priority.
    pub(super) async fn find_causes(
        &self,
        edges: Vec<QueueEdge>,
        missing: &mut MissingSources,
    ) -> Result<Vec<Cause>, ServiceError> {
        let (mut linked, nested): (Vec<_>, Vec<_>) = edges.into_iter().partition(|of| of.is_linked);
        if linked.len() > LINKED_EDGES_MAX {
            let why = format!("only the {LINKED_EDGES_MAX} busiest are sampled");
            missing.add("overflow", "the rarest queues".to_owned(), why);
            linked.truncate(LINKED_EDGES_MAX);
        }
        let mut causes = self.inspect_nested(&nested, missing).await?;
        causes.extend(self.inspect_linked(&linked, missing).await?);
        causes.sort_by(|a, b| b.each.1.total_cmp(&a.each.1));
        Ok(causes)
    }

    fn sampler<'a>(&'a self, edges: &'a [QueueEdge]) -> EdgeSampler<'a> {
        EdgeSampler::new(self.reader, edges)
    }

    /// The minutes to compare with. Without earlier data, that is the beginning of the window.
    fn baseline(&self, edge: &QueueEdge) -> Range<Minute> {
        let Range { start, end } = edge.extent();
        let early = start + (end - start).div_ceil(4);
        self.query.baseline.clone().unwrap_or(start..early.max(self.query.window.start).min(end))
    }

    async fn inspect_nested(
        &self,
        edges: &[QueueEdge],
        missing: &mut MissingSources,
    ) -> Result<Vec<Cause>, ServiceError> {
        let extents = edges.iter().map(QueueEdge::extent);
        let Some(minutes) = extents.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end)) else {
            return Ok(Vec::new());
        };
        // A baseline may be weeks before the window.
        let ranges = match &self.query.baseline {
            Some(baseline) => vec![baseline.clone(), self.query.window.clone()],
            None => vec![minutes],
        };
        let consumers = BTreeSet::from_iter(edges.iter().map(|edge| edge.consumer.clone()));
        let mut histories = vec![LagHistory::default(); edges.len()];
        for minutes in ranges {
            let selection = RollupSelection {
                minutes,
                families: FamilySet::from_slice(&[SeriesFamily::Calls]),
                servers: ServiceSet::Named(consumers.iter().cloned().collect()),
                ..RollupSelection::ALL
            };
            let response = self.reader.rollups(&selection).await?;
            missing.merge(response.missing);
            let (rollups, edges) = (response.value, edges.to_vec());
            let add = move || {
                // The closure owns the reservation of the rollup, too.
                let rollups = &rollups;
                LagHistory::add_rollup(&mut histories, &edges, &rollups.rollup);
                histories
            };
            histories = self.reader.compute(add).await?;
        }
        let found = edges.iter().zip(&histories).enumerate();
        let found =
            found.filter_map(|(at, (edge, of))| Some((at, of.find_cause(edge, self.query, 1)?)));
        let mut causes = Vec::from_iter(found);
        causes.truncate(SUSPECTS_MAX);
        let mut probes = Vec::new();
        for (at, cause) in &causes {
            let normal = spread_minutes(&edges[*at], &self.normal_minutes(cause), 2);
            let minutes = normal.into_iter().chain(spread_minutes(&edges[*at], &cause.minutes, 3));
            probes.extend(minutes.map(|minute| MessageProbe::new(*at, minute, TRACES.2)));
        }
        let messages = self.sampler(edges).sample(probes, missing).await?;
        Ok(causes.into_iter().map(|(at, cause)| self.describe(cause, at, &messages)).collect())
    }

    async fn inspect_linked(
        &self,
        edges: &[QueueEdge],
        missing: &mut MissingSources,
    ) -> Result<Vec<Cause>, ServiceError> {
        let (query, mut sampler) = (self.query, self.sampler(edges));
        let mut messages = sampler.sample(self.screening_probes(edges), missing).await?;
        let suspicion = |at| (lag_history(&messages, at).suspicion(query), at);
        let mut suspects = Vec::from_iter((0..edges.len()).map(suspicion).filter(|of| of.0 > 1.0));
        suspects.sort_by(|a, b| b.0.total_cmp(&a.0));
        let mut causes = Vec::new();
        for (_, at) in suspects.into_iter().take(SUSPECTS_MAX) {
            let (probes, step) = self.close_probes(&edges[at], at);
            messages.extend(sampler.sample(probes, missing).await?);
            let history = lag_history(&messages, at);
            let Some(rough) = history.find_cause(&edges[at], query, step) else { continue };
            let onset = rough.minutes.start;
            let unknown = history.minute_before(onset).map_or(onset, |normal| normal + 1)..onset;
            let minutes = spread_minutes(&edges[at], &unknown, ONSET_PROBES).into_iter();
            let probes = minutes.map(|minute| MessageProbe::new(at, minute, TRACES.1)).collect();
            messages.extend(sampler.sample(probes, missing).await?);
            let cause = lag_history(&messages, at).find_cause(&edges[at], query, step);
            causes.push(self.describe(cause.unwrap_or(rough), at, &messages));
        }
        Ok(causes)
    }

    /// One probe in the baseline of each edge, and some in the window, including its end.
    fn screening_probes(&self, edges: &[QueueEdge]) -> Vec<MessageProbe> {
        let (all, fewest, most) = SCREENING_PROBES;
        let count = (all / edges.len().max(1)).clamp(fewest, most);
        let mut probes = Vec::new();
        for (at, edge) in edges.iter().enumerate() {
            let mut minutes = spread_minutes(edge, &self.baseline(edge), 2);
            minutes.truncate(1);
            minutes.extend(spread_minutes(edge, &self.query.window, count - 1));
            probes
                .extend(minutes.into_iter().map(|minute| MessageProbe::new(at, minute, TRACES.0)));
        }
        probes
    }

    /// The probes for a closer look, and the number of minutes between most of them.
    fn close_probes(&self, edge: &QueueEdge, at: usize) -> (Vec<MessageProbe>, u32) {
        let (window, extent) = (&self.query.window, edge.extent());
        let shown = window.start.max(extent.start)..window.end.min(extent.end);
        let step = shown.end.saturating_sub(shown.start).div_ceil(STEPS).max(1);
        let steps = shown.clone().step_by(step as usize);
        let steps = steps.map(|start| start..start.saturating_add(step).min(shown.end));
        let spread = steps.flat_map(|step| spread_minutes(edge, &step, 1));
        let spread = spread.chain(spread_minutes(edge, &self.baseline(edge), EXTRA_PROBES));
        let latest = edge.messages.iter().rev().map(|(minute, _)| *minute);
        let latest = latest.filter(|minute| shown.contains(minute)).take(EXTRA_PROBES);
        let probes = spread.map(|minute| MessageProbe::new(at, minute, TRACES.1));
        (probes.chain(latest.map(|minute| MessageProbe::new(at, minute, TRACES.2))).collect(), step)
    }

    fn normal_minutes(&self, cause: &Cause) -> Range<Minute> {
        self.query.baseline.clone().unwrap_or(0..cause.minutes.start)
    }

    /// Adds the names and the examples that the sampled messages of an edge give.
    fn describe(&self, mut cause: Cause, edge: usize, messages: &[EdgeMessage]) -> Cause {
        let sorted = |minutes: &Range<Minute>| {
            let is_wanted = |of: &&EdgeMessage| {
                of.edge == edge && minutes.contains(&to_minute(of.consumed.consumed_at))
            };
            let mut sorted = Vec::from_iter(messages.iter().filter(is_wanted));
            sorted.sort_by_key(|message| (message.lag_nanos, message.consumed.trace_id));
            sorted
        };
        let mut late = sorted(&cause.minutes);
        late.reverse();
        let Some(worst) = late.first().copied() else { return cause };
        let is_alike = |of: &&EdgeMessage| of.consumed.queue == worst.consumed.queue;
        late.retain(|of| is_alike(of) && of.lag_nanos >= worst.lag_nanos / 4);
        let mut normal = sorted(&self.normal_minutes(&cause));
        normal.retain(|of| is_alike(of) && of.lag_nanos < worst.lag_nanos / 4);
        // The median comes first.
        normal.truncate(normal.len().div_ceil(2));
        normal.reverse();
        let trace_ids = |messages: &[&EdgeMessage]| {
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
        cause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_are_spread_over_the_minutes_with_messages() {
        let messages = (10..22).chain([40]).map(|minute| (minute, 5)).collect();
        let edge =
            QueueEdge { source: "q".into(), consumer: "c".into(), is_linked: true, messages };
        assert_eq!(spread_minutes(&edge, &(0..30), 3), [13, 17, 21]);
        assert_eq!(spread_minutes(&edge, &(20..50), 9), [20, 21, 40]);
        assert!(spread_minutes(&edge, &(25..30), 3).is_empty());
    }
}

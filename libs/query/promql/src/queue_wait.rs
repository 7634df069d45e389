//! Estimates how long messages wait if their producers are in other traces, which rollups cannot
//! know. A sample gives the distribution, and the rollups give the number of messages.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{CallSide, ConnectionType, RollupSeries, SeriesStats, ServiceIdentity};

/// If a period has no sampled message, this many of the nearest ones stand in.
const NEAREST_MESSAGES: usize = 4;

/// The time at which a message was consumed, in milliseconds, and its wait in nanoseconds.
type SampledWait = (i64, u64);

/// The waits of some messages, by their queue and their consumer.
#[derive(Debug, Clone, Default)]
pub struct QueueWaitSample {
    by_queue: HashMap<ServiceIdentity, HashMap<ServiceIdentity, Vec<SampledWait>>>,
    messages: usize,
}

impl QueueWaitSample {
    /// Adds a message that was consumed at `time`, in milliseconds since 1970. Its queue has several
    /// names if these differ between the rules of rollups.
    pub fn add(
        &mut self,
        queue_names: impl IntoIterator<Item = ServiceIdentity>,
        consumer: &ServiceIdentity,
        time: i64,
        nanos: u64,
    ) {
        self.messages += 1;
        // A series only has an environment if that was selected.
        let environments = BTreeSet::from([Arc::default(), Arc::clone(&consumer.environment)]);
        for queue in queue_names {
            for environment in &environments {
                let [queue, consumer] = [&queue, consumer].map(|of| ServiceIdentity {
                    environment: Arc::clone(environment),
                    ..of.clone()
                });
                self.by_queue
                    .entry(queue)
                    .or_default()
                    .entry(consumer)
                    .or_default()
                    .push((time, nanos));
            }
        }
    }

    fn edge(&self, series: &RollupSeries) -> Option<&[SampledWait]> {
        let RollupSeries::Call {
            client,
            server,
            connection: ConnectionType::Messaging,
            side: CallSide::Server,
            ..
        } = series
        else {
            return None;
        };
        self.by_queue.get(client)?.get(server).map(Vec::as_slice)
    }

    /// Whether some of the messages that a series counts were sampled.
    pub(crate) fn covers(&self, series: &RollupSeries) -> bool {
        self.edge(series).is_some()
    }

    /// The sampled waits that stand for the messages of a series in a period.
    pub fn waits(&self, series: &RollupSeries, period: &Range<i64>) -> Option<SeriesStats> {
        let distance = |time: i64| (period.start - time).max(time - period.end).max(0);
        let mut messages = self.edge(series)?.to_vec();
        messages.sort_unstable_by_key(|message| (distance(message.0), *message));
        let within = messages.partition_point(|(time, _)| distance(*time) == 0);
        let mut waits = SeriesStats::default();
        let used = if within > 0 { within } else { NEAREST_MESSAGES };
        messages.iter().take(used).for_each(|(_, nanos)| waits.count(*nanos, false, 0));
        Some(waits)
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let messages = self.messages;
        (messages > 0).then(|| {
            format!(
                "the wait of messages whose producer is in another trace is an estimate from a \
                 sample of {messages}; consumers that are not in the sample are missing: select \
                 them by the label server"
            )
        })
    }
}

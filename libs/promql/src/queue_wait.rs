//! Estimates how long messages wait if their producers are in other traces, which rollups cannot
//! know. A sample gives the distribution, and the rollups give the number of messages.

use std::collections::HashMap;

use clew_rollup::{CallSide, ConnectionType, RollupSeries, SeriesStats, ServiceIdentity};

/// The waits of some messages, by their queue and their consumer.
#[derive(Debug, Clone, Default)]
pub struct QueueWaitSample(HashMap<ServiceIdentity, HashMap<ServiceIdentity, SeriesStats>>);

impl QueueWaitSample {
    pub fn add(&mut self, queue: ServiceIdentity, consumer: ServiceIdentity, nanos: u64) {
        self.0.entry(queue).or_default().entry(consumer).or_default().count(nanos, false, 0);
    }

    /// The sampled waits of the messages that a series counts.
    pub(crate) fn waits(&self, series: &RollupSeries) -> Option<&SeriesStats> {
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
        self.0.get(client)?.get(server)
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let edges = self.0.values().flat_map(HashMap::values);
        let messages: u64 = edges.map(|waits| waits.count).sum();
        (messages > 0).then(|| {
            format!(
                "the wait of messages whose producer is in another trace is an estimate from a \
                 sample of {messages}, for the whole range; edges that are not in the sample are \
                 missing: select them by the label server"
            )
        })
    }
}

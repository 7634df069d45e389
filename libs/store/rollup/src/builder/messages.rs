//! Counts messages by their queue. Tempo's service graph, which the other sides of calls follow, has no
//! queue between a producer and a consumer in one trace.

use clew_model::semconv::CountingRules;

use super::walker::TraceWalker;
use super::{InternedSeries, RollupBuilder};
use crate::families::SeriesFamily;
use crate::series::{CallSide, ConnectionType, SeriesTiming};
use crate::span::{PRODUCER, RollupSpan, ServiceId};

impl RollupBuilder {
    /// Counts a message whose consumer has a parent. With several consumers, it is only sent once.
    pub(super) fn count_delivery(
        &mut self,
        parent: &RollupSpan,
        consumer: &RollupSpan,
        is_first: bool,
    ) {
        let producer = Some(parent).filter(|span| span.is_call());
        // If the two disagree, the producer's name is also that of the messages that still wait.
        let named = producer
            .into_iter()
            .chain([consumer])
            .find(|span| span.has_connection(ConnectionType::Messaging));
        let Some((peer, service)) = named.and_then(|span| Some((span.peer?, span.service))) else {
            return;
        };
        let queue = self.peer_service(peer.name, service);
        self.count_message((queue, consumer.service), CallSide::Consumed, consumer);
        let Some(producer) = producer else { return };
        if is_first {
            self.count_message((producer.service, queue), CallSide::Sent, producer);
        }
        // It has the time and the weight of the call.
        let call = RollupSpan { start: producer.start, nanos: 0, ..*consumer };
        self.count_message((producer.service, consumer.service), CallSide::ViaQueue, &call);
        if producer.kind == PRODUCER {
            let wait =
                RollupSpan { nanos: consumer.start.saturating_sub(producer.end()), ..*consumer };
            self.count_message((queue, consumer.service), CallSide::Waited, &wait);
        }
    }

    /// Adds the [tasks that visits waited for](super::idle) to their waits.
    pub(super) fn count_awaited_tasks(&mut self, spans: &[RollupSpan], walk: &mut TraceWalker) {
        let TraceWalker { deliveries, waits, visits, idle, .. } = walk;
        if deliveries.is_empty() {
            return;
        }
        deliveries.sort_unstable();
        waits.sort_unstable();
        let calls = waits.len();
        for of_visit in deliveries.chunk_by(|a, b| a.0 == b.0) {
            let visit = of_visit[0].0;
            let entry = &spans[visits[visit as usize].entry];
            let first = waits[..calls].partition_point(|wait| wait.0 < visit);
            let own = waits[first..calls].iter().take_while(|wait| wait.0 == visit);
            idle.reset(entry.start..entry.end(), own.map(|(_, start, end)| *start..*end));
            for (producer, consumer) in of_visit.iter().map(|of| (&spans[of.1], &spans[of.2])) {
                let Some(wait) = idle.wait_for(producer.end(), &(consumer.start..consumer.end()))
                else {
                    continue;
                };
                waits.push((visit, wait.start, wait.end));
                let task =
                    RollupSpan { start: producer.start, nanos: wait.end - wait.start, ..*consumer };
                self.count_message((producer.service, consumer.service), CallSide::Awaited, &task);
            }
        }
    }

    /// Counts a message of which the trace has only one side.
    pub(super) fn count_unpaired_message(
        &mut self,
        ends: (ServiceId, ServiceId),
        side: CallSide,
        span: &RollupSpan,
    ) {
        self.count_message(ends, side, span);
        self.count_message(ends, CallSide::ViaQueue, &RollupSpan { nanos: 0, ..*span });
    }

    pub(super) fn count_message(
        &mut self,
        (client, server): (ServiceId, ServiceId),
        side: CallSide,
        span: &RollupSpan,
    ) {
        let since = if side.is_by_queue() { CountingRules::V2 } else { CountingRules::V1 };
        if self.trace_rules >= since && self.is_selected(SeriesFamily::Calls) {
            let series = InternedSeries::Call {
                client,
                server,
                connection: ConnectionType::Messaging,
                side,
                dimensions: self.call_dimensions(span),
                timing: SeriesTiming::Once,
            };
            self.count(span.start, client, series, span.nanos, span.failed(), 0);
        }
    }
}

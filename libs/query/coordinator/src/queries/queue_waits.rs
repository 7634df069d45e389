//! Estimates how long the messages of linked consumers wait, from a sample of a whole time range.

use std::ops::Range;

use clew_engine::{ConsumedMessage, MessageOrigin};
use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_promql::QueueWaitSample;
use clew_rollup::{ServiceIdentity, ServiceSet};
use clew_runtime::ServiceError;
use clew_traceql::conditions::{all_of, any_of, service_equals};
use futures::future::BoxFuture;

use super::messages::{ConsumerSearch, HAS_LINK, MessageSampler, SampledMessage};
use crate::coordinator::QueryCoordinator;
use crate::partial::missing::MissingSources;

/// The range is divided into up to this many slices, because a search finds the newest traces.
const SLICES_MAX: u64 = 16;
const SLICE_NANOS_MIN: u64 = 30_000_000_000;

/// Number of consumers' traces in a sample.
const TRACES: u64 = 256;

impl QueryCoordinator {
    /// A sample of the messages that `consumers` received in a range of milliseconds since 1970.
    /// Sources that cannot be read only make it smaller.
    pub fn sample_queue_waits<'a>(
        &'a self,
        tenants: &'a [TenantId],
        consumers: &'a ServiceSet,
        millis: Range<i64>,
    ) -> BoxFuture<'a, Result<QueueWaitSample, ServiceError>> {
        Box::pin(async move {
            let nanos = |millis: i64| u64::try_from(millis).unwrap_or(0).saturating_mul(1_000_000);
            let (start, end) = (nanos(millis.start), nanos(millis.end.min(self.now_millis() + 1)));
            let range = TimeRange { start: UnixNanos(start), end: UnixNanos(end) };
            let linked_queues = |message: &ConsumedMessage| {
                let is_linked = matches!(message.origin, MessageOrigin::Link(..));
                (is_linked && !message.queue_nodes.is_empty()).then(|| message.queue_nodes.clone())
            };
            let (searches, mut sampler) =
                (slice_searches(consumers, start..end), MessageSampler::new(self, tenants));
            sampler.search(&searches, range, linked_queues, &mut MissingSources::default()).await?;
            let mut sample = QueueWaitSample::default();
            for SampledMessage { edge: names, consumed, lag_nanos, .. } in
                sampler.take(range).await?
            {
                let time = i64::try_from(consumed.consumed_at / 1_000_000).unwrap_or(i64::MAX);
                sample.add(
                    names.into_iter().map(ServiceIdentity::named),
                    &consumed.consumer,
                    time,
                    lag_nanos,
                );
            }
            Ok(sample)
        })
    }
}

/// Searches all over the range for traces in which one of the consumers has a span with a link.
fn slice_searches(consumers: &ServiceSet, Range { start, end }: Range<u64>) -> Vec<ConsumerSearch> {
    let mut conditions = vec!["kind = consumer".to_owned(), HAS_LINK.to_owned()];
    if let ServiceSet::Named(names) = consumers {
        conditions.push(any_of(names.iter().map(|name| service_equals(name))));
    }
    let (condition, length) = (all_of(conditions), end.saturating_sub(start));
    let slices = length.div_ceil(SLICE_NANOS_MIN).min(SLICES_MAX);
    let search = |slice| {
        let [start, end] = [slice, slice + 1].map(|at| UnixNanos(start + length / slices * at));
        let traces = u32::try_from(TRACES / slices).unwrap_or(1);
        ConsumerSearch { condition: condition.clone(), range: TimeRange { start, end }, traces }
    };
    (0..slices).map(search).collect()
}

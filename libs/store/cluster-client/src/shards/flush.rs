//! Flushes all shards, and follows their leaders when these change.

use std::time::Duration;

use clew_catalog::{ShardId, SharedTopology};
use clew_model::ErrorKind;
use clew_proto::shard::v1::FlushRequest;
use clew_runtime::error::is_service_status;
use clew_runtime::{Clock, ServiceError};
use futures::future::{BoxFuture, join_all};
use tokio::sync::watch;

use super::{ShardClient, unavailable};

const RETRY_DELAY: Duration = Duration::from_millis(200);

/// How long a leader may fail before a successor is no longer expected.
const ELECTION_WAIT: Duration = Duration::from_secs(20);

/// Less than the minute for which a leader waits for its flush, so that this wait is not repeated.
const RETRY_PERIOD: Duration = Duration::from_secs(55);

/// Allows for an election and that minute, because only the leader can say what holds it up.
const TIMEOUT: Duration = Duration::from_secs(90);

impl ShardClient {
    /// Completes when all spans that were acknowledged before are in registered blocks.
    ///
    /// # Errors
    /// [`ServiceError`] with a shard that was not flushed, its leader and the cause.
    pub fn flush_all(&self) -> BoxFuture<'_, Result<(), ServiceError>> {
        let shards: Vec<ShardId> = self.topology.borrow().shards.keys().copied().collect();
        let flushes = join_all(shards.into_iter().map(|shard| self.flush_with_retries(shard)));
        Box::pin(async move { flushes.await.into_iter().collect::<Result<(), ServiceError>>() })
    }

    async fn flush_with_retries(&self, shard: ShardId) -> Result<(), ServiceError> {
        let leader_of = move |topology: &SharedTopology| {
            let lead = topology.shards.get(&shard)?.lead.as_ref()?;
            Some((lead.term, lead.leader))
        };
        let flush =
            follow_leader(&self.clock, self.topology.clone(), leader_of, || self.try_flush(shard));
        let mut error = match self.clock.timeout(TIMEOUT, Box::pin(flush)).await {
            Some(Ok(())) => return Ok(()),
            Some(Err(error)) => error,
            None => unavailable("its leader has not responded in time"),
        };
        let topology = self.topology.borrow().clone();
        let leader = leader_of(&topology).and_then(|(_, id)| topology.node_for_replica(id));
        let place = leader.map(|leader| format!(" on node {}", leader.node)).unwrap_or_default();
        error.message = format!("shard {}{place}: {}", shard.0, error.message);
        Err(error)
    }

    async fn try_flush(&self, shard: ShardId) -> Result<(), ServiceError> {
        // A log that was closed meanwhile has nothing left to flush.
        if !self.topology.borrow().shards.contains_key(&shard) {
            return Ok(());
        }
        let mut leader = self.leader(shard)?;
        match leader.flush(FlushRequest { shards: vec![shard.0] }).await {
            Ok(flushed) if flushed.get_ref().shards.is_empty() => Err(unavailable("it has moved")),
            Ok(_) => Ok(()),
            Err(status) if is_service_status(&status) => Err(status.into()),
            Err(status) => {
                let message = format!("the node does not respond ({})", status.message());
                Err(ServiceError::new(ErrorKind::Unavailable, "shard_unavailable", message))
            }
        }
    }
}

/// Repeats `call` while another leader may help. A call is abandoned when the leader changes,
/// because a frozen node never responds, and one of release 0.4.0 only after a minute.
async fn follow_leader<T, L: PartialEq, F: Future<Output = Result<(), ServiceError>>>(
    clock: &Clock,
    mut topology: watch::Receiver<T>,
    leader_of: impl Fn(&T) -> L,
    call: impl Fn() -> F,
) -> Result<(), ServiceError> {
    let retry_until = clock.monotonic() + RETRY_PERIOD;
    loop {
        let leader = leader_of(&topology.borrow_and_update());
        let moved = async {
            while topology.changed().await.is_ok() {
                if leader_of(&topology.borrow_and_update()) != leader {
                    return;
                }
            }
            std::future::pending::<()>().await;
        };
        let attempts = async {
            let mut deadline = retry_until;
            loop {
                let Err(error) = call().await else { return Ok(()) };
                let now = clock.monotonic();
                deadline = deadline.min(now + ELECTION_WAIT);
                // No election replaces a wrong bucket.
                if error.kind != ErrorKind::Unavailable
                    || error.reason == "bucket"
                    || now >= deadline
                {
                    return Err(error);
                }
                clock.sleep(RETRY_DELAY).await;
            }
        };
        tokio::select! {
            biased;
            result = attempts => return result,
            () = moved => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use clew_model::UnixNanos;
    use clew_runtime::clock::ManualTime;
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_flush_goes_on_at_the_next_leader() {
        for is_frozen in [true, false] {
            let clock = ManualTime::at(UnixNanos(1)).clock();
            let (leader, topology) = watch::channel(1_u8);
            let call = || {
                let node = *leader.borrow();
                async move {
                    match node {
                        1 if is_frozen => pending::<Result<(), ServiceError>>().await,
                        1 => Err(unavailable("it has moved")),
                        _ => Ok(()),
                    }
                }
            };
            let mut flush = Box::pin(follow_leader(&clock, topology, u8::clone, call));
            assert_eq!(flush.as_mut().now_or_never(), None);
            leader.send_replace(2);
            assert_eq!(flush.now_or_never(), Some(Ok(())));
        }
    }

    #[test]
    fn without_a_successor_the_cause_is_reported() {
        let time = ManualTime::at(UnixNanos(1));
        let (clock, (_leader, topology)) = (time.clock(), watch::channel(1_u8));
        let call = || ready(Err(unavailable("it has no leader")));
        let mut flush = Box::pin(follow_leader(&clock, topology, u8::clone, call));
        assert_eq!(flush.as_mut().now_or_never(), None);
        time.advance(ELECTION_WAIT);
        assert_eq!(flush.now_or_never(), Some(Err(unavailable("it has no leader"))));
    }

    #[test]
    fn a_wrong_bucket_is_not_tried_again() {
        let clock = ManualTime::at(UnixNanos(1)).clock();
        let (_leader, topology) = watch::channel(1_u8);
        let refusal = || ServiceError::new(ErrorKind::Unavailable, "bucket", "another bucket");
        let flush = follow_leader(&clock, topology, u8::clone, || ready(Err(refusal())));
        assert_eq!(flush.now_or_never(), Some(Err(refusal())));
    }
}

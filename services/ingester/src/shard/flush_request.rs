//! A flush that a caller waits for. It ends with the leadership, and says what held it up.

use std::time::Duration;

use clew_bucket::{BucketError, bucket_failure_cause};
use tokio::sync::watch;

use super::Shard;
use crate::IngesterError;

/// How long a flush request waits. The flush continues anyway.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(60);

/// What a flush is waiting for.
#[derive(Debug, Clone, Copy)]
pub(crate) enum FlushDependency {
    Filters,
    Probes,
    Build,
    Bucket,
    Metastore,
    Log,
}

impl FlushDependency {
    fn as_str(self) -> &'static str {
        match self {
            FlushDependency::Filters => "the filters of earlier flushes",
            FlushDependency::Probes => "the probes of other shards",
            FlushDependency::Build => "the blocks to be built",
            FlushDependency::Bucket => "the bucket",
            FlushDependency::Metastore => "the metastore",
            FlushDependency::Log => "the log of the shard",
        }
    }
}

/// A failed attempt to upload the object of a flush.
#[derive(Debug, Clone)]
pub(super) struct UploadFailure {
    cause: String,
    /// Whether it only ends when an operator acts.
    is_lasting: bool,
}

/// The cause of the next failure for which waiting does not help.
async fn next_lasting_failure(mut failures: watch::Receiver<Option<UploadFailure>>) -> String {
    while failures.changed().await.is_ok() {
        let failure = failures.borrow_and_update().clone();
        if let Some(failure) = failure.filter(|failure| failure.is_lasting) {
            return failure.cause;
        }
    }
    std::future::pending().await
}

impl Shard {
    /// Seals the head and waits until it is registered, for at most [`FLUSH_TIMEOUT`].
    pub(crate) async fn flush_now(&self) -> Result<u64, IngesterError> {
        let mut awaited = Some(FlushDependency::Bucket);
        let flushed =
            self.deps.clock.timeout(FLUSH_TIMEOUT, self.seal_and_wait(&mut awaited)).await;
        let awaited = awaited.unwrap_or_else(|| *self.flush_dependency.lock());
        let failure = self.upload_failure.borrow().clone();
        flushed.unwrap_or(Err(match (awaited, failure) {
            (FlushDependency::Bucket, Some(failure)) => IngesterError::Upload(failure.cause),
            _ => IngesterError::TimedOut(awaited.as_str()),
        }))
    }

    pub(crate) fn set_upload_failure(&self, error: Option<&BucketError>) {
        self.upload_failure.send_replace(error.map(|error| {
            let message = error.to_string();
            UploadFailure {
                cause: bucket_failure_cause(&message).unwrap_or(message),
                is_lasting: matches!(error, BucketError::Full { .. } | BucketError::Denied { .. }),
            }
        }));
    }

    pub(crate) fn set_flush_dependency(&self, dependency: FlushDependency) {
        *self.flush_dependency.lock() = dependency;
    }

    /// Sets `awaited` to `None` while it waits for the flush loop.
    async fn seal_and_wait(
        &self,
        awaited: &mut Option<FlushDependency>,
    ) -> Result<u64, IngesterError> {
        // A flush to the wrong bucket can never succeed, so fail at once.
        if let Err(error @ BucketError::Refused { .. }) = self.bucket.check_owner().await {
            return Err(error.into());
        }
        loop {
            *awaited = Some(FlushDependency::Log);
            self.ready().await?;
            let mut leading = self.leading.subscribe();
            if !*leading.borrow_and_update() {
                continue;
            }
            self.consumed(self.group.read_index().await?).await?;
            self.consumed(self.end_type_epoch().await?).await?;
            let head = self.head.clone();
            let through = match self.deps.tasks.compute(move || head.seal()).await? {
                Some(through) => through.index,
                // Nothing to seal: wait for the flushes in progress.
                None => self.head.active().from,
            };
            let failures = self.upload_failure.subscribe();
            self.sealed.notify_one();
            self.flush_requested.notify_waiters();
            *awaited = None;
            let is_flushed = tokio::select! {
                biased;
                flushed = wait_until_flushed(leading, self.head.flushed(), through) => flushed?,
                cause = next_lasting_failure(failures) => return Err(IngesterError::Upload(cause)),
            };
            if is_flushed {
                return Ok(through);
            }
        }
    }
}

/// Returns `false` once `leading` has changed. That takes precedence, because a head that was
/// emptied before it was sealed looks as if it were flushed.
async fn wait_until_flushed(
    mut leading: watch::Receiver<bool>,
    mut flushed: watch::Receiver<u64>,
    through: u64,
) -> Result<bool, IngesterError> {
    let reached = async { flushed.wait_for(|at| *at >= through).await.map(drop) };
    let is_flushed = tokio::select! {
        biased;
        changed = leading.changed() => changed.map(|()| false),
        reached = reached => reached.map(|()| true),
    };
    is_flushed.map_err(|_| IngesterError::Stopping)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn the_wait_ends_with_the_flush_or_the_leadership() {
        for (still_leads, watermark) in [(true, 7), (false, 3), (false, 7)] {
            let (leading, flushed) = (watch::Sender::new(true), watch::Sender::new(3));
            let mut wait =
                Box::pin(wait_until_flushed(leading.subscribe(), flushed.subscribe(), 7));
            assert!(wait.as_mut().now_or_never().is_none());
            if !still_leads {
                leading.send_replace(false);
            }
            flushed.send_replace(watermark);
            assert_eq!(wait.now_or_never().unwrap().unwrap(), still_leads);
        }
    }
}

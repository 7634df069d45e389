//! A timeout for deciding that a leader does not respond.
//!
//! If this process is short of CPU, the request and its response wait in its own queues. A plain
//! timeout would blame the leader, and a burst of queries would make all their results partial.

use std::pin::pin;
use std::time::Duration;

use clew_runtime::Clock;

const TICK: Duration = Duration::from_millis(50);

/// The output of `future`, or `None` if `limit` passes first. Time is counted in short sleeps. They
/// end late while this process is too busy to run, and that time does not count.
pub(crate) async fn with_timeout<F: Future>(
    clock: &Clock,
    limit: Duration,
    future: F,
) -> Option<F::Output> {
    let (mut future, mut left) = (pin!(future), limit);
    loop {
        let output = clock.timeout(left.min(TICK), &mut future).await;
        left = left.saturating_sub(TICK);
        if output.is_some() || left.is_zero() {
            return output;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use clew_model::UnixNanos;
    use clew_runtime::clock::ManualTime;
    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn time_in_which_the_process_did_not_run_does_not_count() {
        let time = ManualTime::at(UnixNanos(0));
        let clock = time.clock();
        let mut waiting = pin!(with_timeout(&clock, 3 * TICK, std::future::pending::<()>()));
        for passed in [TICK, Duration::from_secs(60), TICK] {
            assert!(poll!(&mut waiting).is_pending());
            time.advance(passed);
        }
        assert_eq!(poll!(&mut waiting), Poll::Ready(None));
        assert_eq!(with_timeout(&clock, Duration::ZERO, async { 7 }).await, Some(7));
    }
}

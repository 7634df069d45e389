//! The signal to stop, passed down to everything that runs.

use tokio_util::sync::CancellationToken;

/// A cancellation token. Stopping a parent stops its children, but not the other way round.
#[derive(Debug, Clone, Default)]
pub struct StopToken(CancellationToken);

impl StopToken {
    /// A token that is not stopped.
    pub fn new() -> StopToken {
        StopToken::default()
    }

    /// A token that stops with this one, and can also be stopped alone.
    pub fn child(&self) -> StopToken {
        StopToken(self.0.child_token())
    }

    /// Sends the signal.
    pub fn stop(&self) {
        self.0.cancel();
    }

    /// Whether the signal was given.
    pub fn is_stopped(&self) -> bool {
        self.0.is_cancelled()
    }

    /// Completes once the signal is given.
    pub async fn stopped(&self) {
        self.0.cancelled().await;
    }

    /// The output of `future`, or `None` if the signal comes first.
    pub async fn run_until_stopped<F: Future>(&self, future: F) -> Option<F::Output> {
        tokio::select! {
            biased;
            () = self.stopped() => None,
            output = future => Some(output),
        }
    }
}

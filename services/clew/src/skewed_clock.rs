//! A skewed wall clock for tests: `FAILPOINTS=clock::ahead=return(SECONDS)`, negative for one that
//! is behind.

use std::time::Duration;

use clew_model::UnixNanos;
use clew_runtime::Clock;
use clew_runtime::clock::TimeSource;
use futures::future::BoxFuture;

/// The system clock, skewed if the failpoint is set.
pub(crate) fn clock() -> Clock {
    fail::fail_point!("clock::ahead", |seconds| {
        let seconds: i64 = seconds.and_then(|seconds| seconds.parse().ok()).unwrap_or(0);
        Clock::new(SkewedTime {
            inner: Clock::system(),
            ahead: seconds.saturating_mul(1_000_000_000),
        })
    });
    Clock::system()
}

#[allow(dead_code, reason = "only a failpoint makes one, and a release has none")]
struct SkewedTime {
    inner: Clock,
    ahead: i64,
}

impl TimeSource for SkewedTime {
    fn now_unix(&self) -> UnixNanos {
        UnixNanos(self.inner.now_unix().0.saturating_add_signed(self.ahead))
    }

    fn monotonic(&self) -> Duration {
        self.inner.monotonic()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let inner = self.inner.clone();
        Box::pin(async move { inner.sleep(duration).await })
    }
}

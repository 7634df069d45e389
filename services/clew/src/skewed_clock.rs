//! A wall clock that is wrong, for tests: `FAILPOINTS=clock::ahead=return(SECONDS)`, negative for
//! one that is behind.

use std::time::Duration;

use clew_model::UnixNanos;
use clew_runtime::Clock;
use clew_runtime::clock::TimeSource;
use futures::future::BoxFuture;

/// The system's clock, unless a test has it wrong.
pub(crate) fn clock() -> Clock {
    fail::fail_point!("clock::ahead", |seconds| {
        let seconds: i64 = seconds.and_then(|seconds| seconds.parse().ok()).unwrap_or(0);
        Clock::new(SkewedTime {
            right: Clock::system(),
            ahead: seconds.saturating_mul(1_000_000_000),
        })
    });
    Clock::system()
}

#[cfg_attr(not(feature = "failpoints"), allow(dead_code, reason = "only a failpoint makes one"))]
struct SkewedTime {
    right: Clock,
    ahead: i64,
}

impl TimeSource for SkewedTime {
    fn now_unix(&self) -> UnixNanos {
        UnixNanos(self.right.now_unix().0.saturating_add_signed(self.ahead))
    }

    fn monotonic(&self) -> Duration {
        self.right.monotonic()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let right = self.right.clone();
        Box::pin(async move { right.sleep(duration).await })
    }
}

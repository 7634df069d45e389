//! The object store's clock, from the `Date` header of its responses, including errors.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use clew_model::UnixNanos;
use clew_runtime::Clock;
use object_store::client::HttpResponse;
use parking_lot::Mutex;

/// The time of the latest response, extrapolated with the monotonic clock. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct ServerTime {
    clock: Clock,
    /// The `Date` of the latest response, and its arrival on the monotonic clock.
    last: Arc<Mutex<Option<(UnixNanos, Duration)>>>,
}

impl ServerTime {
    pub(crate) fn new(clock: &Clock) -> ServerTime {
        ServerTime { clock: clock.clone(), last: Arc::default() }
    }

    /// `None` until a response has had a date.
    pub(crate) fn now(&self) -> Option<UnixNanos> {
        let (reported, at) = (*self.last.lock())?;
        let since = self.clock.monotonic().saturating_sub(at).as_nanos();
        let since = u64::try_from(since).unwrap_or(u64::MAX);
        Some(UnixNanos(reported.0.saturating_add(since)))
    }

    pub(crate) fn observe(&self, response: &HttpResponse) {
        let header = |name| response.headers().get(name)?.to_str().ok();
        // A cached response may have any date.
        if header("age").is_some() {
            return;
        }
        let Some(reported) = header("date").and_then(|date| httpdate::parse_http_date(date).ok())
        else {
            return;
        };
        let since_epoch = reported.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let reported = UnixNanos::from_seconds(since_epoch.as_secs());
        *self.last.lock() = Some((reported, self.clock.monotonic()));
    }
}

#[cfg(test)]
mod tests {
    use clew_runtime::clock::ManualTime;
    use object_store::client::HttpResponseBody;

    use super::*;

    #[test]
    fn the_latest_date_header_sets_the_time() {
        let manual = ManualTime::at(UnixNanos::from_seconds(5));
        let time = ServerTime::new(&manual.clock());
        let receive = |headers: &[(&'static str, &'static str)]| {
            let mut response = HttpResponse::new(HttpResponseBody::from(String::new()));
            for (name, value) in headers {
                response.headers_mut().insert(*name, value.parse().unwrap());
            }
            time.observe(&response);
            manual.advance(Duration::from_secs(3));
            time.now().map(UnixNanos::as_seconds)
        };
        assert_eq!(receive(&[]), None);
        assert_eq!(receive(&[("date", "yesterday")]), None);
        assert_eq!(receive(&[("date", "Sun, 06 Nov 1994 08:49:37 GMT")]), Some(784_111_780));
        let cached = [("date", "Sun, 06 Nov 2094 08:49:37 GMT"), ("age", "7")];
        assert_eq!(receive(&cached), Some(784_111_783));
    }
}

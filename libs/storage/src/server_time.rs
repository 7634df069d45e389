//! The time according to the bucket: every response of a store has it, even a refusal.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use clew_model::UnixNanos;
use clew_runtime::Clock;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use parking_lot::Mutex;

/// The time by the last answer, counted on from there. Clones are the same.
#[derive(Debug, Clone)]
pub(crate) struct ServerTime {
    clock: Clock,
    /// What the last answer said, and when it came by the monotonic clock.
    last: Arc<Mutex<Option<(UnixNanos, Duration)>>>,
}

impl ServerTime {
    pub(crate) fn new(clock: &Clock) -> ServerTime {
        ServerTime { clock: clock.clone(), last: Arc::default() }
    }

    /// The time now; nothing if no answer has told it.
    pub(crate) fn now(&self) -> Option<UnixNanos> {
        let (said, at) = (*self.last.lock())?;
        let since = self.clock.monotonic().saturating_sub(at).as_nanos();
        let since = u64::try_from(since).unwrap_or(u64::MAX);
        Some(UnixNanos(said.0.saturating_add(since)))
    }

    fn observe(&self, response: &HttpResponse) {
        let header = |name| response.headers().get(name)?.to_str().ok();
        // What a cache answers may be of any day.
        if header("age").is_some() {
            return;
        }
        let Some(said) = header("date").and_then(|date| httpdate::parse_http_date(date).ok())
        else {
            return;
        };
        let since_epoch = said.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let said = UnixNanos::from_seconds(since_epoch.as_secs());
        *self.last.lock() = Some((said, self.clock.monotonic()));
    }
}

impl HttpConnector for ServerTime {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(DateTrackingClient { client, time: self.clone() }))
    }
}

/// A client whose responses are checked for the time.
#[derive(Debug)]
struct DateTrackingClient {
    client: HttpClient,
    time: ServerTime,
}

#[async_trait]
impl HttpService for DateTrackingClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = self.client.execute(request).await?;
        self.time.observe(&response);
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use clew_runtime::clock::ManualTime;
    use object_store::client::HttpResponseBody;

    use super::*;

    #[test]
    fn the_last_answer_tells_the_time() {
        let manual = ManualTime::at(UnixNanos::from_seconds(5));
        let time = ServerTime::new(&manual.clock());
        let answer = |headers: &[(&'static str, &'static str)]| {
            let mut response = HttpResponse::new(HttpResponseBody::from(String::new()));
            for (name, value) in headers {
                response.headers_mut().insert(*name, value.parse().unwrap());
            }
            time.observe(&response);
            manual.advance(Duration::from_secs(3));
            time.now().map(UnixNanos::as_seconds)
        };
        assert_eq!(answer(&[]), None);
        assert_eq!(answer(&[("date", "yesterday")]), None);
        assert_eq!(answer(&[("date", "Sun, 06 Nov 1994 08:49:37 GMT")]), Some(784_111_780));
        let cached = [("date", "Sun, 06 Nov 2094 08:49:37 GMT"), ("age", "7")];
        assert_eq!(answer(&cached), Some(784_111_783));
    }
}

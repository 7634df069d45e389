//! Senders that stop in the middle of their requests. They must not delay anybody else.

use bytes::Bytes;
use clew_runtime::StopToken;

use crate::actors::{ClientActors, RESPONSE_TIMEOUT};
use crate::http_client::SimHttpResponse;

/// The part of a body that is sent before the stall. Two of them exceed the queue limit of an idle
/// distributor. The bytes are never read, so they take no memory.
static BEGUN: [u8; 20 << 20] = [0; 20 << 20];

/// Bodies that stop at the same time.
const SENDERS: usize = 2;

impl ClientActors {
    /// Repeatedly stalls in the middle of requests, until `stop`.
    pub(crate) async fn stall(self, tenant: usize, stop: StopToken) {
        let clock = self.client.clock.clone();
        while stop.run_until_stopped(clock.sleep(self.random_millis(1_000, 20_000))).await.is_some()
        {
            let to = self.pick(&self.distributors);
            self.journal.record(format_args!("{SENDERS} senders stall at {to}"));
            let begun = Bytes::from_static(&BEGUN);
            let send =
                |_| self.client.stall(to, "/v1/traces", tenant, begun.clone(), RESPONSE_TIMEOUT);
            let stalled = futures::future::join_all((0..SENDERS).map(send));
            let Some(responses) = stop.run_until_stopped(stalled).await else { return };
            // There must be no response, or a retryable one.
            if let Some(status) = responses.into_iter().flatten().find(|s| !matches!(s, 429 | 503))
            {
                self.journal
                    .violation("P7", format_args!("a body that stalls is answered {status}"));
            }
        }
    }

    /// Checks that a batch was not refused for bodies of others: those of all writers together are
    /// small.
    pub(crate) fn check_refusal(&self, response: &SimHttpResponse) {
        if response.status == 429 && response.text().contains("in progress") {
            let text = response.text();
            self.journal.violation("P7", format_args!("refused for others' bodies: {text}"));
        }
    }
}

//! Senders that stop in the middle of their requests. They must not delay anybody else.

use std::time::Duration;

use bytes::Bytes;
use clew_runtime::StopToken;

use crate::actors::Actors;
use crate::http_client::SimHttpResponse;

/// What is there of a body when its sender stops: two of them are more than may wait in the queue
/// of a distributor that was idle. Nobody looks at the bytes, so they take no memory.
static BEGUN: [u8; 20 << 20] = [0; 20 << 20];

/// Bodies that stop at the same time.
const SENDERS: usize = 2;

/// How long a sender waits for its answer.
const ANSWER_MAX: Duration = Duration::from_secs(30);

impl Actors {
    /// Stops inside of requests, again and again until `stop`.
    pub(crate) async fn stall(self, tenant: usize, stop: StopToken) {
        let clock = self.client.clock.clone();
        while stop.run_until_stopped(clock.sleep(self.millis(1_000, 20_000))).await.is_some() {
            let to = self.pick(&self.distributors);
            self.journal.record(format_args!("{SENDERS} senders stall at {to}"));
            let begun = Bytes::from_static(&BEGUN);
            let send = |_| self.client.stall(to, "/v1/traces", tenant, begun.clone(), ANSWER_MAX);
            let stalled = futures::future::join_all((0..SENDERS).map(send));
            let Some(answers) = stop.run_until_stopped(stalled).await else { return };
            // No answer, or one after which a sender tries again.
            if let Some(status) = answers.into_iter().flatten().find(|s| !matches!(s, 429 | 503)) {
                self.journal
                    .violation("P7", format_args!("a body that stalls is answered {status}"));
            }
        }
    }

    /// Checks that a batch was not refused for bodies of others: those of all writers together are
    /// small.
    pub(crate) fn check_refusal(&self, reply: &SimHttpResponse) {
        if reply.status == 429 && reply.text().contains("in progress") {
            let text = reply.text();
            self.journal.violation("P7", format_args!("refused for others' bodies: {text}"));
        }
    }
}

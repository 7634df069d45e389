//! A tenant that asks for a lot at once. It may delay the next search of another tenant by a few of
//! its own, and not by all of them.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::actors::Actors;

/// Queries that a querier runs at the same time: more than all other clients ever ask.
pub(crate) const AT_ONCE: usize = 8;

/// Searches of the noisy tenant.
const SEARCHES: usize = 20 * AT_ONCE;

/// So many of them may end before the other tenant has its answer: those that run when it asks, and
/// those that run beside its own search.
const ENDED_MAX: usize = 5 * AT_ONCE;

/// By then, all searches of the noisy tenant have arrived, and most of them wait.
const ARRIVED: Duration = Duration::from_millis(4);

/// How long a client waits for an answer.
const ANSWER_MAX: Duration = Duration::from_secs(30);

const NOISY: usize = 0;
const QUIET: usize = 1;

impl Actors {
    /// Checks in a cluster that is well that a noisy tenant is mostly in its own way.
    pub(crate) async fn crowd(&self, querier: &str) {
        let ended = AtomicUsize::new(0);
        let search = |tenant| self.client.get(querier, "/api/search", tenant, ANSWER_MAX);
        let noise = futures::future::join_all((0..SEARCHES).map(async |_| {
            let reply = search(NOISY).await;
            ended.fetch_add(1, Ordering::Relaxed);
            reply.is_some_and(|reply| reply.status == 200)
        }));
        let quiet = async {
            self.client.clock.sleep(ARRIVED).await;
            let before = ended.load(Ordering::Relaxed);
            let status = search(QUIET).await.map_or(0, |reply| reply.status);
            (status, ended.load(Ordering::Relaxed) - before)
        };
        let (answers, (status, delayed_by)) = futures::join!(noise, quiet);
        let answered = answers.into_iter().filter(|is_good| *is_good).count();
        self.journal.record(format_args!(
            "a search at {querier} is answered {status} after {delayed_by} of {answered} others"
        ));
        if status != 200 || delayed_by > ENDED_MAX {
            self.journal.violation(
                "T1",
                format_args!("{status} after {delayed_by} searches of another tenant"),
            );
        }
    }
}

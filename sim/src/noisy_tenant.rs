//! T1: a tenant sends many searches at once. Only a few of them may delay the search of another
//! tenant.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::actors::{ClientActors, RESPONSE_TIMEOUT};

/// Queries that a querier runs at the same time: more than all other clients ever send.
pub(crate) const CONCURRENT_QUERIES: usize = 8;

/// Searches of the noisy tenant.
const SEARCHES: usize = 20 * CONCURRENT_QUERIES;

/// How many of them may finish before the quiet tenant's search: those that run when it arrives,
/// and those that run alongside it.
const ENDED_MAX: usize = 5 * CONCURRENT_QUERIES;

/// By then, all searches of the noisy tenant have arrived, and most of them wait.
const ARRIVED: Duration = Duration::from_millis(4);

const NOISY: usize = 0;
const QUIET: usize = 1;

impl ClientActors {
    /// Checks in a healthy cluster that a noisy tenant mostly delays itself.
    pub(crate) async fn check_noisy_tenant(&self, querier: &str) {
        let ended = AtomicUsize::new(0);
        let search = |tenant| self.client.get(querier, "/api/search", tenant, RESPONSE_TIMEOUT);
        let noise = futures::future::join_all((0..SEARCHES).map(async |_| {
            let response = search(NOISY).await;
            ended.fetch_add(1, Ordering::Relaxed);
            response.is_some_and(|response| response.status == 200)
        }));
        let quiet = async {
            self.client.clock.sleep(ARRIVED).await;
            let before = ended.load(Ordering::Relaxed);
            let status = search(QUIET).await.map_or(0, |response| response.status);
            (status, ended.load(Ordering::Relaxed) - before)
        };
        let (responses, (status, delayed_by)) = futures::join!(noise, quiet);
        let answered = responses.into_iter().filter(|is_good| *is_good).count();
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

//! How old the data of a request may be, and how old it was.
//!
//! A request makes many reads, through code that does not care about their age. So this travels with
//! its task, like its memory account, up to the coordinator's entry points. These pass it on as an argument.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_model::TenantId;
use clew_proto::query::v1::HeadSums;
use clew_runtime::Clock;
use parking_lot::Mutex;

/// The highest age that a request can accept.
pub const MAX_AGE_LIMIT: Duration = Duration::from_secs(60);

tokio::task_local! {
    static CURRENT: ReadFreshness;
}

/// Sums of a tenant, and the time up to which they are complete, on the monotonic clock.
pub(crate) type DatedSums = (Arc<HeadSums>, Duration);

/// The age that one request accepts. Clones share their state.
#[derive(Clone)]
pub struct ReadFreshness(Arc<ReadFreshnessInner>);

struct ReadFreshnessInner {
    began_at: Duration,
    state: Mutex<FreshnessState>,
}

struct FreshnessState {
    max_age: Option<Duration>,
    complete_at: Duration,
    /// All reads of the request use the same sums, so that their numbers agree.
    sums: BTreeMap<TenantId, DatedSums>,
}

impl ReadFreshness {
    /// For a request that begins now. Without `max_age`, it sees all acknowledged spans.
    pub fn new(clock: &Clock, max_age: Option<Duration>) -> ReadFreshness {
        let began_at = clock.monotonic();
        let state = FreshnessState { max_age, complete_at: began_at, sums: BTreeMap::new() };
        ReadFreshness(Arc::new(ReadFreshnessInner { began_at, state: Mutex::new(state) }))
    }

    /// That of the running request. Outside of one, reads see all acknowledged spans.
    pub fn current(clock: &Clock) -> ReadFreshness {
        CURRENT.try_with(ReadFreshness::clone).unwrap_or_else(|_| ReadFreshness::new(clock, None))
    }

    /// Runs the reads of the request.
    pub async fn scope<F: Future>(&self, reads: F) -> F::Output {
        CURRENT.scope(self.clone(), reads).await
    }

    pub fn began_at(&self) -> Duration {
        self.0.began_at
    }

    pub fn max_age(&self) -> Option<Duration> {
        self.0.state.lock().max_age
    }

    /// Sets the age that the running request accepts, once its parameters are known.
    pub fn accept(max_age: Duration) {
        CURRENT.try_with(|current| current.0.state.lock().max_age = Some(max_age)).ok();
    }

    /// Makes the remaining reads see all acknowledged spans, whatever age the request accepts.
    pub fn require_current(&self) {
        if let Some(max_age) = &mut self.0.state.lock().max_age {
            *max_age = Duration::ZERO;
        }
    }

    /// The reads so far have all spans that were acknowledged before this time on the monotonic clock.
    pub fn complete_at(&self) -> Duration {
        self.0.state.lock().complete_at
    }

    /// Records a read that is only complete up to this time.
    pub fn record(&self, complete_at: Duration) {
        let mut state = self.0.state.lock();
        state.complete_at = state.complete_at.min(complete_at);
    }

    pub(crate) fn sums(&self, tenant: &TenantId) -> Option<DatedSums> {
        self.0.state.lock().sums.get(tenant).cloned()
    }

    pub(crate) fn set_sums(&self, tenant: &TenantId, sums: DatedSums) {
        self.0.state.lock().sums.insert(tenant.clone(), sums);
    }
}

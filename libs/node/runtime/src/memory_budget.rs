//! One memory budget for everything that reads use in a process: assembled traces, results of
//! searches, and responses that are being sent.
//!
//! - Every query has a [`QueryMemoryAccount`], which travels with its task. Code that is about to
//!   use memory for the query [reserves](new_reservation) it first.
//! - Small queries do not wait. A larger one needs one of a few permits. It keeps that until it is
//!   done, so queries cannot deadlock.
//! - Leaf queries have separate permits, because the root queries that wait for them may hold all
//!   the others. Leaves make no further calls. Groups of shards, which a root waits for and which
//!   wait for leaves, have their own as well.
//! - The queries of a tenant can be limited to a share of the budget.
//! - What does not fit is refused, with advice.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use clew_model::ErrorKind;
use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGauge};

use crate::fair_semaphore::{FairPermit, FairSemaphore};
use crate::units::ByteSize;
use crate::{Clock, MetricsRegistry, ServiceError};

/// By default, reads may use the memory of the process divided by this.
pub const DEFAULT_BUDGET_DIVISOR: u64 = 4;

/// The minimum budget, in bytes, so that some queries fit.
pub const BUDGET_MIN: u64 = 32 << 20;

/// How long a large query waits for a permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The queue length for large queries, for roots and leaves each.
const WAITING_MAX: usize = 1_000;

/// The expected size of a large query. The budget divided by this is the number of permits.
const LARGE: u64 = 64 << 20;

/// The most that a small query holds, in bytes.
const SMALL_MAX: u64 = 16 << 20;

/// The minimum retry hint.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);

/// The reason of a [`ServiceError`] if a tenant has used up its share.
pub const OVER_SHARE: &str = "read_memory_share";

const OVER_BUDGET: &str = "read_memory";

/// Whether a read failed, here or on another node, because it needs more memory than it may have.
pub fn is_too_large(error: &ServiceError) -> bool {
    error.kind == ErrorKind::Invalid && [OVER_BUDGET, OVER_SHARE].contains(&error.reason.as_str())
}

tokio::task_local! {
    /// The account of the query that the current task runs.
    static CURRENT: QueryMemoryAccount;
}

/// Why a query does not get the memory that it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MemoryRefusal {
    /// It needs more than one query may have.
    #[error(
        "the response needs more than {limit} of memory: use a smaller limit or spss, or a shorter \
         time range"
    )]
    TooLarge {
        /// What one query may have.
        limit: ByteSize,
    },
    /// Other queries have reserved the memory.
    #[error(
        "too many large queries are running: try again later, or use a smaller limit or spss, or a \
         shorter time range"
    )]
    Busy {
        /// When they will be done, at their present pace.
        retry_after: Duration,
    },
    /// Its tenant has used up its share.
    #[error(
        "the queries of this tenant need {asked} of memory, the limit is {limit} \
         (queries_percent): run fewer at a time, or use a smaller limit or a shorter time range"
    )]
    OverShare {
        limit: ByteSize,
        asked: ByteSize,
        /// `None` if the query would not fit alone either.
        retry_after: Option<Duration>,
    },
}

impl From<MemoryRefusal> for ServiceError {
    fn from(refused: MemoryRefusal) -> ServiceError {
        let is_of_tenant = matches!(refused, MemoryRefusal::OverShare { .. });
        let reason = if is_of_tenant { OVER_SHARE } else { OVER_BUDGET };
        let error = ServiceError::new(refused.kind(), reason, refused.to_string());
        ServiceError { retry_after: refused.retry_after(), ..error }
    }
}

impl MemoryRefusal {
    /// What the caller should do about it.
    pub const fn kind(self) -> ErrorKind {
        match self.retry_after() {
            None => ErrorKind::Invalid,
            Some(_) => ErrorKind::Overloaded,
        }
    }

    /// When to try again, if that makes sense.
    pub const fn retry_after(self) -> Option<Duration> {
        match self {
            MemoryRefusal::TooLarge { .. } => None,
            MemoryRefusal::Busy { retry_after } => Some(retry_after),
            MemoryRefusal::OverShare { retry_after, .. } => retry_after,
        }
    }
}

/// The budget of a process. Cheap to clone.
#[derive(Clone)]
pub struct MemoryBudget(Arc<MemoryBudgetInner>);

struct MemoryBudgetInner {
    limit: u64,
    reserved: AtomicU64,
    /// Permits for large queries, by their place between the root and the leaves.
    roots: FairSemaphore,
    shard_groups: FairSemaphore,
    leaves: FairSemaphore,
    /// What the tenants with a share hold, while they have queries.
    tenants: Mutex<BTreeMap<String, Weak<AtomicU64>>>,
    clock: Clock,
    gauge: IntGauge,
    refused: IntCounterVec,
}

impl MemoryBudget {
    /// A budget of `limit` bytes, with so many large queries at a time at most.
    pub fn new(
        limit: u64,
        large_max: usize,
        clock: &Clock,
        metrics: &MetricsRegistry,
    ) -> MemoryBudget {
        let limit = limit.max(BUDGET_MIN);
        let fitting = usize::try_from(limit / LARGE).unwrap_or(usize::MAX);
        let large = fitting.clamp(1, large_max.max(1));
        let limits = metrics.gauge(
            "clew_read_memory_limit_bytes",
            "Memory that all queries of this process together may use.",
        );
        limits.set(i64::try_from(limit).unwrap_or(i64::MAX));
        let refused = metrics.counters(
            "clew_read_memory_refused_total",
            "Queries refused because of their memory, by reason: too_large for a single query, or \
             busy with others.",
            &["reason"],
        );
        for reason in ["too_large", "busy"] {
            refused.with_label_values(&[reason]).inc_by(0);
        }
        MemoryBudget(Arc::new(MemoryBudgetInner {
            limit,
            reserved: AtomicU64::new(0),
            roots: FairSemaphore::new(large, WAITING_MAX, clock),
            shard_groups: FairSemaphore::new(large, WAITING_MAX, clock),
            leaves: FairSemaphore::new(large, WAITING_MAX, clock),
            tenants: Mutex::default(),
            clock: clock.clone(),
            gauge: metrics.gauge("clew_read_memory_bytes", "Memory that queries are using."),
            refused,
        }))
    }

    /// The bytes that reads may hold together.
    pub fn limit(&self) -> u64 {
        self.0.limit
    }

    /// The bytes that one query may hold.
    pub fn query_limit(&self) -> u64 {
        self.0.limit / 2
    }

    /// The bytes that are currently reserved.
    pub fn reserved_bytes(&self) -> u64 {
        self.0.reserved.load(Ordering::Relaxed)
    }

    /// Runs a root query of `tenant` with a new memory account.
    pub async fn run_root<F: Future>(&self, tenant: &str, query: F) -> F::Output {
        self.run_with_account(tenant, &self.0.roots, None, query).await
    }

    /// Like [`Self::run_root`], for a tenant that is limited to `percent` of the budget.
    pub async fn run_root_within<F: Future>(
        &self,
        tenant: &str,
        percent: u32,
        query: F,
    ) -> F::Output {
        let share = (percent < 100).then(|| self.share(tenant, percent));
        self.run_with_account(tenant, &self.0.roots, share, query).await
    }

    fn share(&self, tenant: &str, percent: u32) -> TenantMemoryShare {
        let mut tenants = self.0.tenants.lock();
        tenants.retain(|_, reserved| reserved.strong_count() > 0);
        let reserved = tenants.get(tenant).and_then(Weak::upgrade).unwrap_or_default();
        tenants.insert(tenant.to_owned(), Arc::downgrade(&reserved));
        TenantMemoryShare {
            limit: (self.0.limit.saturating_mul(percent.into()) / 100).max(SMALL_MAX),
            reserved,
        }
    }

    /// Runs the part of another node's query that concerns a group of shards.
    pub async fn run_shard_group<F: Future>(&self, tenant: &str, part: F) -> F::Output {
        self.run_with_account(tenant, &self.0.shard_groups, None, part).await
    }

    /// Runs a leaf query. It shares the account of its root if that runs in the same task.
    pub async fn run_leaf<F: Future>(&self, tenant: &str, part: F) -> F::Output {
        if CURRENT.try_with(|_| ()).is_ok() {
            return part.await;
        }
        self.run_with_account(tenant, &self.0.leaves, None, part).await
    }

    async fn run_with_account<F: Future>(
        &self,
        tenant: &str,
        semaphore: &FairSemaphore,
        share: Option<TenantMemoryShare>,
        query: F,
    ) -> F::Output {
        let account = QueryMemoryAccount(Arc::new(QueryMemoryAccountInner {
            budget: self.clone(),
            tenant: Arc::from(tenant),
            semaphore: semaphore.clone(),
            share,
            reserved: AtomicU64::new(0),
            permit: Mutex::new(None),
        }));
        let output = CURRENT.scope(account.clone(), query).await;
        // Release the permit. The response keeps only its reservation.
        account.0.permit.lock().take();
        output
    }
}

impl std::fmt::Debug for MemoryBudget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemoryBudget")
            .field("limit", &self.limit())
            .field("held", &self.reserved_bytes())
            .finish()
    }
}

/// The limit and the reserved bytes of one tenant.
struct TenantMemoryShare {
    limit: u64,
    reserved: Arc<AtomicU64>,
}

/// The memory that one query has reserved.
#[derive(Clone)]
struct QueryMemoryAccount(Arc<QueryMemoryAccountInner>);

struct QueryMemoryAccountInner {
    budget: MemoryBudget,
    tenant: Arc<str>,
    semaphore: FairSemaphore,
    share: Option<TenantMemoryShare>,
    reserved: AtomicU64,
    /// Its permit as a large query, granted or queued.
    permit: Mutex<Option<Arc<FairPermit>>>,
}

impl QueryMemoryAccountInner {
    async fn take(&self, bytes: u64) -> Result<(), MemoryRefusal> {
        let MemoryBudgetInner { limit, reserved, gauge, .. } = &*self.budget.0;
        let own = self.reserved.load(Ordering::Relaxed).saturating_add(bytes);
        if own > self.budget.query_limit() {
            return Err(MemoryRefusal::TooLarge { limit: ByteSize(self.budget.query_limit()) });
        }
        let is_small = own <= (limit / 64).min(SMALL_MAX);
        if !is_small {
            self.wait_for_permit().await?;
        }
        self.check_share(bytes, own)?;
        // A quarter is for small queries alone.
        let room = if is_small { *limit } else { limit - limit / 4 };
        let grown =
            |reserved: u64| reserved.checked_add(bytes).filter(|reserved| *reserved <= room);
        if reserved.fetch_update(Ordering::Relaxed, Ordering::Relaxed, grown).is_err() {
            return Err(self.busy_error());
        }
        gauge.add(to_i64(bytes));
        self.reserved.fetch_add(bytes, Ordering::Relaxed);
        if let Some(share) = &self.share {
            share.reserved.fetch_add(bytes, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Queries that grow at the same moment may pass together. The budget still bounds them.
    fn check_share(&self, bytes: u64, own: u64) -> Result<(), MemoryRefusal> {
        let Some(TenantMemoryShare { limit, reserved }) = &self.share else { return Ok(()) };
        let asked = reserved.load(Ordering::Relaxed).saturating_add(bytes);
        if asked <= *limit {
            return Ok(());
        }
        let wait = self
            .semaphore
            .estimated_wait(Some(&self.tenant))
            .clamp(RETRY_AFTER_MIN, PERMIT_TIMEOUT);
        let retry_after = (own <= *limit).then_some(wait);
        Err(MemoryRefusal::OverShare {
            limit: ByteSize(*limit),
            asked: ByteSize(asked),
            retry_after,
        })
    }

    fn release(&self, bytes: u64) {
        if let Some(share) = &self.share {
            share.reserved.fetch_sub(bytes, Ordering::Relaxed);
        }
        self.reserved.fetch_sub(bytes, Ordering::Relaxed);
        self.budget.0.reserved.fetch_sub(bytes, Ordering::Relaxed);
        self.budget.0.gauge.sub(to_i64(bytes));
    }

    /// All parts of a query wait for the same permit.
    async fn wait_for_permit(&self) -> Result<(), MemoryRefusal> {
        let permit = {
            let mut permit = self.permit.lock();
            match &*permit {
                Some(permit) => Arc::clone(permit),
                None => {
                    let asked =
                        self.semaphore.enqueue(&self.tenant).ok_or_else(|| self.busy_error())?;
                    Arc::clone(permit.insert(Arc::new(asked)))
                }
            }
        };
        if permit.is_granted() {
            return Ok(());
        }
        self.budget
            .0
            .clock
            .timeout(PERMIT_TIMEOUT, permit.granted())
            .await
            .ok_or_else(|| self.busy_error())
    }

    fn busy_error(&self) -> MemoryRefusal {
        let left = self.semaphore.estimated_wait(None);
        MemoryRefusal::Busy { retry_after: left.clamp(RETRY_AFTER_MIN, PERMIT_TIMEOUT) }
    }
}

fn to_i64(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// Memory held for a query, given back when it is dropped.
pub struct MemoryReservation {
    account: Option<QueryMemoryAccount>,
    bytes: u64,
}

/// An empty reservation on the account of the current query. Without an account (in tests and
/// background work), nothing is counted.
pub fn new_reservation() -> MemoryReservation {
    MemoryReservation { account: CURRENT.try_with(QueryMemoryAccount::clone).ok(), bytes: 0 }
}

impl MemoryReservation {
    /// Reserves `bytes` more.
    ///
    /// # Errors
    /// [`MemoryRefusal`] if the query cannot have them.
    pub async fn grow(&mut self, bytes: u64) -> Result<(), MemoryRefusal> {
        if let Some(QueryMemoryAccount(account)) = &self.account {
            account.take(bytes).await.inspect_err(|refused| {
                let reason = match refused {
                    MemoryRefusal::TooLarge { .. } => "too_large",
                    MemoryRefusal::Busy { .. } => "busy",
                    // The querier counts it with the other limits of tenants.
                    MemoryRefusal::OverShare { .. } => return,
                };
                account.budget.0.refused.with_label_values(&[reason]).inc();
            })?;
        }
        self.bytes = self.bytes.saturating_add(bytes);
        Ok(())
    }

    /// Grows or shrinks the reservation to `bytes`.
    ///
    /// # Errors
    /// [`MemoryRefusal`] if it is more than the query can have.
    pub async fn set(&mut self, bytes: u64) -> Result<(), MemoryRefusal> {
        match bytes.checked_sub(self.bytes) {
            Some(more) => self.grow(more).await,
            None => {
                self.shrink(bytes);
                Ok(())
            }
        }
    }

    /// How many bytes are held.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Releases all but `bytes`.
    pub fn shrink(&mut self, bytes: u64) {
        let less = self.bytes.saturating_sub(bytes);
        if let Some(QueryMemoryAccount(account)) = &self.account {
            account.release(less);
        }
        self.bytes -= less;
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.shrink(0);
    }
}

impl std::fmt::Debug for MemoryReservation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("MemoryReservation").field(&self.bytes).finish()
    }
}

#[cfg(test)]
mod tests {
    use clew_model::UnixNanos;
    use futures::future::join;

    use super::*;
    use crate::clock::ManualTime;

    const MIB: u64 = 1 << 20;

    /// A budget of 256 MiB with one large query at a time: small ones hold up to 4 MiB.
    fn budget(time: &ManualTime) -> MemoryBudget {
        MemoryBudget::new(256 * MIB, 1, &time.clock(), &MetricsRegistry::new())
    }

    async fn reserve(bytes: u64) -> Result<MemoryReservation, MemoryRefusal> {
        let mut reservation = new_reservation();
        reservation.grow(bytes).await?;
        Ok(reservation)
    }

    #[tokio::test]
    async fn a_tenant_stays_within_its_share() {
        let budget = budget(&ManualTime::at(UnixNanos(0)));
        let run = |tenant, mebi: u64| budget.run_root_within(tenant, 25, reserve(mebi * MIB));
        let first = run("a", 40).await.unwrap();
        let refused = run("a", 40).await.unwrap_err();
        assert!(refused.to_string().contains("80MiB of memory, the limit is 64MiB"), "{refused}");
        assert_eq!(refused.kind(), ErrorKind::Overloaded);
        assert!(run("b", 40).await.is_ok());
        drop(first);
        assert!(run("a", 64).await.is_ok());
        assert_eq!(run("a", 65).await.unwrap_err().kind(), ErrorKind::Invalid);
    }

    #[tokio::test]
    async fn what_is_held_is_counted_until_it_is_dropped() {
        let budget = budget(&ManualTime::at(UnixNanos(0)));
        let mut response = budget.run_root("a", reserve(100 * MIB)).await.unwrap();
        assert_eq!(budget.reserved_bytes(), 100 * MIB);
        response.shrink(7);
        assert_eq!(budget.reserved_bytes(), 7);
        drop(response);
        assert_eq!(budget.reserved_bytes(), 0);
        // Without an account nothing is counted.
        assert!(reserve(u64::MAX).await.is_ok());
        assert_eq!(budget.reserved_bytes(), 0);
    }

    #[tokio::test]
    async fn what_never_fits_is_refused_at_once() {
        let budget = budget(&ManualTime::at(UnixNanos(0)));
        let refused = budget.run_root("a", reserve(129 * MIB)).await.unwrap_err();
        assert_eq!(refused, MemoryRefusal::TooLarge { limit: ByteSize::mebi(128) });
        assert_eq!((refused.kind(), budget.reserved_bytes()), (ErrorKind::Invalid, 0));
        assert!(refused.to_string().contains("smaller limit or spss"), "{refused}");
    }

    #[tokio::test]
    async fn large_queries_wait_for_each_other_and_small_ones_for_nobody() {
        let time = ManualTime::at(UnixNanos(0));
        let budget = budget(&time);
        let (go, wait) = tokio::sync::oneshot::channel::<()>();
        let mut first = Box::pin(budget.run_root("a", async {
            let reserved = reserve(60 * MIB).await;
            wait.await.unwrap();
            reserved
        }));
        assert!(futures::poll!(first.as_mut()).is_pending());
        assert!(budget.run_root("a", reserve(4 * MIB)).await.is_ok());
        // Parts of one query share its permit, even while one of them is not polled.
        let mut second = Box::pin(budget.run_root("a", async {
            let mut idle = Box::pin(reserve(5 * MIB));
            assert!(futures::poll!(idle.as_mut()).is_pending());
            reserve(5 * MIB).await
        }));
        assert!(futures::poll!(second.as_mut()).is_pending());
        // Leaf queries have separate permits.
        assert!(budget.run_leaf("a", reserve(5 * MIB)).await.is_ok());
        go.send(()).unwrap();
        let (first, second) = join(first, second).await;
        assert!(first.is_ok() && second.is_ok());
    }

    #[tokio::test]
    async fn a_permit_timeout_gives_a_retry_hint() {
        let time = ManualTime::at(UnixNanos(0));
        let budget = budget(&time);
        let mut first = Box::pin(budget.run_root("a", async {
            let _held = reserve(60 * MIB).await;
            std::future::pending::<()>().await;
        }));
        assert!(futures::poll!(first.as_mut()).is_pending());
        let mut second = Box::pin(budget.run_root("b", reserve(60 * MIB)));
        assert!(futures::poll!(second.as_mut()).is_pending());
        time.advance(PERMIT_TIMEOUT);
        let refused = second.await.unwrap_err();
        assert_eq!(
            (refused, refused.kind()),
            (MemoryRefusal::Busy { retry_after: PERMIT_TIMEOUT }, ErrorKind::Overloaded)
        );
    }

    #[tokio::test]
    async fn pending_responses_leave_room_for_small_queries() {
        let budget = budget(&ManualTime::at(UnixNanos(0)));
        let mut responses = Vec::new();
        for _ in 0..3 {
            responses.push(budget.run_root("a", reserve(64 * MIB)).await.unwrap());
        }
        let refused = budget.run_root("a", reserve(64 * MIB)).await.unwrap_err();
        assert_eq!(refused.retry_after(), Some(RETRY_AFTER_MIN));
        assert!(budget.run_root("a", reserve(4 * MIB)).await.is_ok());
        assert!(budget.reserved_bytes() <= budget.limit());
    }
}

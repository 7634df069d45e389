//! One memory budget for everything that reads use in a process: assembled traces, results of
//! searches, and responses that are being sent.
//!
//! - Every query has a [`QueryMemoryAccount`], which travels with its task. Code that is about to
//!   use memory for the query [reserves](new_reservation) it first.
//! - Small queries have a part of the budget to themselves. A larger one needs one of a few permits,
//!   and waits while others have the memory. The [ledger] keeps them from waiting for each other.
//! - Leaf queries have separate permits, because the root queries that wait for them may hold all
//!   the others. Leaves make no further calls. Groups of shards, which a root waits for and which
//!   wait for leaves, have their own as well.
//! - The queries of a tenant can be limited to a share of the budget.
//! - What would not even fit alone is refused, with advice.

mod ledger;
mod refusal;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGauge};
use tokio::sync::Notify;

use self::ledger::{LedgerEntry, MemoryLedger, QueryId, QueryLevel, SMALL_MAX};
pub use self::refusal::{MemoryRefusal, OVER_SHARE, is_refusal, is_too_large};
use crate::fair_semaphore::{FairPermit, FairSemaphore};
use crate::units::ByteSize;
use crate::{Clock, MetricsRegistry, tasks};

/// By default, reads may use the memory of the process divided by this.
pub const DEFAULT_BUDGET_DIVISOR: u64 = 4;

/// The minimum budget, in bytes, so that some queries fit.
pub const BUDGET_MIN: u64 = 32 << 20;

/// How long a query waits for a permit or for memory. That is less than the default timeout of
/// queries, so that the error names the cause.
const WAIT_MAX: Duration = Duration::from_secs(50);

/// The queue length for large queries, for roots and leaves each.
const WAITING_MAX: usize = 1_000;

/// The expected size of a large query. The budget divided by this is the number of permits.
const LARGE: u64 = 64 << 20;

/// The range of retry hints.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10);

tokio::task_local! {
    /// The account of the query that the current task runs.
    static CURRENT: QueryMemoryAccount;
}

/// The budget of a process. Cheap to clone.
#[derive(Clone)]
pub struct MemoryBudget(Arc<MemoryBudgetInner>);

struct MemoryBudgetInner {
    limit: u64,
    ledger: Mutex<MemoryLedger>,
    /// Wakes the queries that wait for memory.
    released: Notify,
    next_query: AtomicU64,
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
            ledger: Mutex::new(MemoryLedger::new(limit)),
            released: Notify::new(),
            next_query: AtomicU64::new(0),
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
        ledger::query_limit(self.0.limit)
    }

    /// The bytes that are currently reserved.
    pub fn reserved_bytes(&self) -> u64 {
        self.0.ledger.lock().reserved()
    }

    /// Runs a root query of `tenant` with a new memory account.
    pub async fn run_root<F: Future>(&self, tenant: &str, query: F) -> F::Output {
        self.run_with_account(tenant, QueryLevel::Root, None, query).await
    }

    /// Like [`Self::run_root`], for a tenant that is limited to `percent` of the budget.
    pub async fn run_root_within<F: Future>(
        &self,
        tenant: &str,
        percent: u32,
        query: F,
    ) -> F::Output {
        let share = (percent < 100).then(|| self.share(tenant, percent));
        self.run_with_account(tenant, QueryLevel::Root, share, query).await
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
        self.run_with_account(tenant, QueryLevel::ShardGroup, None, part).await
    }

    /// Runs a leaf query. It shares the account of its root if that runs in the same task.
    pub async fn run_leaf<F: Future>(&self, tenant: &str, part: F) -> F::Output {
        if CURRENT.try_with(|_| ()).is_ok() {
            return part.await;
        }
        self.run_with_account(tenant, QueryLevel::Leaf, None, part).await
    }

    async fn run_with_account<F: Future>(
        &self,
        tenant: &str,
        level: QueryLevel,
        share: Option<TenantMemoryShare>,
        query: F,
    ) -> F::Output {
        let semaphore = match level {
            QueryLevel::Root => &self.0.roots,
            QueryLevel::ShardGroup => &self.0.shard_groups,
            QueryLevel::Leaf => &self.0.leaves,
        };
        let account = QueryMemoryAccount(Arc::new(QueryMemoryAccountInner {
            budget: self.clone(),
            id: self.0.next_query.fetch_add(1, Ordering::Relaxed),
            level,
            tenant: Arc::from(tenant),
            semaphore: semaphore.clone(),
            share,
            reserved: AtomicU64::new(0),
            permit: Mutex::new(None),
        }));
        let _running = RunningQuery(account.clone());
        CURRENT.scope(account, tasks::run_as_query(&self.0.clock, query)).await
    }
}

/// Lets other queries go on when one ends or is cancelled. Its response keeps only its reservation.
struct RunningQuery(QueryMemoryAccount);

impl Drop for RunningQuery {
    fn drop(&mut self) {
        self.0.0.finish();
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
    id: QueryId,
    level: QueryLevel,
    tenant: Arc<str>,
    semaphore: FairSemaphore,
    share: Option<TenantMemoryShare>,
    reserved: AtomicU64,
    /// Its permit as a large query, granted or queued.
    permit: Mutex<Option<Arc<FairPermit>>>,
}

/// A streamed response may have grown after its query ended, and so counts as running again.
impl Drop for QueryMemoryAccountInner {
    fn drop(&mut self) {
        self.finish();
    }
}

impl QueryMemoryAccountInner {
    fn finish(&self) {
        self.permit.lock().take();
        self.budget.0.ledger.lock().finish(self.id);
        self.budget.0.released.notify_waiters();
    }

    async fn take(&self, bytes: u64) -> Result<(), MemoryRefusal> {
        if self.try_take(bytes)? {
            return Ok(());
        }
        let MemoryBudgetInner { clock, released, .. } = &*self.budget.0;
        let wait = async {
            if !self.is_small_with(bytes) {
                self.permit()?.granted().await;
            }
            loop {
                // It sees every release from now on.
                let next_release = released.notified();
                if self.try_take(bytes)? {
                    return Ok(());
                }
                next_release.await;
            }
        };
        clock.timeout(WAIT_MAX, Box::pin(wait)).await.unwrap_or_else(|| Err(self.busy_error()))
    }

    fn is_small_with(&self, bytes: u64) -> bool {
        let own = self.reserved.load(Ordering::Relaxed).saturating_add(bytes);
        own <= ledger::small_limit(self.budget.limit())
    }

    /// Returns `false` if the query has to wait.
    fn try_take(&self, bytes: u64) -> Result<bool, MemoryRefusal> {
        let own = self.reserved.load(Ordering::Relaxed).saturating_add(bytes);
        if own > self.budget.query_limit() {
            return Err(MemoryRefusal::TooLarge { limit: ByteSize(self.budget.query_limit()) });
        }
        if bytes == 0 {
            return Ok(true);
        }
        if !self.is_small_with(bytes) && !self.permit()?.is_granted() {
            return Ok(false);
        }
        self.check_share(bytes, own)?;
        let has_permit = self.permit.lock().as_ref().is_some_and(|permit| permit.is_granted());
        let entry = LedgerEntry { level: self.level, has_permit, held: own - bytes };
        if !self.budget.0.ledger.lock().try_grant(self.id, entry, bytes) {
            return Ok(false);
        }
        self.budget.0.gauge.add(to_i64(bytes));
        self.reserved.fetch_add(bytes, Ordering::Relaxed);
        if let Some(share) = &self.share {
            share.reserved.fetch_add(bytes, Ordering::Relaxed);
        }
        Ok(true)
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
            .clamp(RETRY_AFTER_MIN, RETRY_AFTER_MAX);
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
        self.budget.0.ledger.lock().release(self.id, bytes);
        self.budget.0.gauge.sub(to_i64(bytes));
        self.budget.0.released.notify_waiters();
    }

    /// All parts of a query wait for the same permit.
    fn permit(&self) -> Result<Arc<FairPermit>, MemoryRefusal> {
        let mut permit = self.permit.lock();
        if let Some(permit) = &*permit {
            return Ok(Arc::clone(permit));
        }
        let queued = self.semaphore.enqueue(&self.tenant).ok_or_else(|| self.busy_error())?;
        Ok(Arc::clone(permit.insert(Arc::new(queued))))
    }

    fn busy_error(&self) -> MemoryRefusal {
        let left = self.semaphore.estimated_wait(None);
        MemoryRefusal::Busy { retry_after: left.clamp(RETRY_AFTER_MIN, RETRY_AFTER_MAX) }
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
        if let Some(QueryMemoryAccount(account)) = self.account.as_ref().filter(|_| less > 0) {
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
mod schedule_tests;
#[cfg(test)]
mod tests;

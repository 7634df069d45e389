//! One memory budget for everything that reads use in a process: assembled traces, results of
//! searches, and responses that are being sent.
//!
//! - Every query has an [`QueryMemoryAccount`], which travels with its task. Code that is about to use memory
//!   for the query [reserves](hold) it first.
//! - Small queries do not wait. A query that needs more memory waits for its turn among the large
//!   ones, of which only a few run at a time. It waits once and keeps its turn until it is done, so
//!   queries cannot wait for each other in a circle.
//! - Parts of queries that this process runs for others have turns of their own. They call nobody,
//!   while the queries that wait for them may occupy all other turns.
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

/// Unless a setting says otherwise, reads may have one part in so many of the memory of a process.
pub const SHARE: u64 = 4;

/// The least budget, in bytes: some queries must fit.
pub const LEAST: u64 = 32 << 20;

/// How long a large query waits for its turn.
const PATIENCE: Duration = Duration::from_secs(10);

/// Large queries that wait, of each kind.
const WAITING_MAX: usize = 1_000;

/// A large query may count on about so much; there are as many at a time as that allows.
const LARGE: u64 = 64 << 20;

/// The most that a small query holds, in bytes.
const SMALL_MAX: u64 = 16 << 20;

/// The least time after which it makes sense to come back.
const RETRY_AFTER_LEAST: Duration = Duration::from_secs(1);

/// The reason of a [`ServiceError`] if a tenant has used up its share.
pub const OVER_SHARE: &str = "read_memory_share";

tokio::task_local! {
    /// That of the query which the task works on.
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
    /// Others have it.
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
        let reason = if is_of_tenant { OVER_SHARE } else { "read_memory" };
        let problem = ServiceError::new(refused.kind(), reason, refused.to_string());
        ServiceError { retry_after: refused.retry_after(), ..problem }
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
    held: AtomicU64,
    /// Turns of large queries: those that clients ask here, and parts of queries for other
    /// processes.
    roots: FairSemaphore,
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
        let limit = limit.max(LEAST);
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
            held: AtomicU64::new(0),
            roots: FairSemaphore::new(large, WAITING_MAX, clock),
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

    /// The bytes that they hold.
    pub fn reserved_bytes(&self) -> u64 {
        self.0.held.load(Ordering::Relaxed)
    }

    /// Runs a query that a client of `tenant` asked.
    pub async fn run_root<F: Future>(&self, tenant: &str, query: F) -> F::Output {
        self.open(tenant, &self.0.roots, None, query).await
    }

    /// The same for a tenant whose queries together may hold `percent` of the budget.
    pub async fn run_root_within<F: Future>(
        &self,
        tenant: &str,
        percent: u32,
        query: F,
    ) -> F::Output {
        let share = (percent < 100).then(|| self.share(tenant, percent));
        self.open(tenant, &self.0.roots, share, query).await
    }

    fn share(&self, tenant: &str, percent: u32) -> TenantMemoryShare {
        let mut tenants = self.0.tenants.lock();
        tenants.retain(|_, held| held.strong_count() > 0);
        let held = tenants.get(tenant).and_then(Weak::upgrade).unwrap_or_default();
        tenants.insert(tenant.to_owned(), Arc::downgrade(&held));
        TenantMemoryShare {
            limit: (self.0.limit.saturating_mul(percent.into()) / 100).max(SMALL_MAX),
            held,
        }
    }

    /// Runs a part of a query. If the query itself runs in this task, the part is on its account.
    pub async fn run_leaf<F: Future>(&self, tenant: &str, part: F) -> F::Output {
        if CURRENT.try_with(|_| ()).is_ok() {
            return part.await;
        }
        self.open(tenant, &self.0.leaves, None, part).await
    }

    async fn open<F: Future>(
        &self,
        tenant: &str,
        turns: &FairSemaphore,
        share: Option<TenantMemoryShare>,
        query: F,
    ) -> F::Output {
        let account = QueryMemoryAccount(Arc::new(QueryMemoryAccountInner {
            budget: self.clone(),
            tenant: Arc::from(tenant),
            turns: turns.clone(),
            share,
            held: AtomicU64::new(0),
            turn: Mutex::new(None),
        }));
        let output = CURRENT.scope(account.clone(), query).await;
        // Memory for the response no longer counts as work.
        account.0.turn.lock().take();
        output
    }
}

impl std::fmt::Debug for MemoryBudget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReadBudget")
            .field("limit", &self.limit())
            .field("held", &self.reserved_bytes())
            .finish()
    }
}

/// What the queries of a tenant may hold together, and what they do.
struct TenantMemoryShare {
    limit: u64,
    held: Arc<AtomicU64>,
}

/// What one query holds.
#[derive(Clone)]
struct QueryMemoryAccount(Arc<QueryMemoryAccountInner>);

struct QueryMemoryAccountInner {
    budget: MemoryBudget,
    tenant: Arc<str>,
    turns: FairSemaphore,
    share: Option<TenantMemoryShare>,
    held: AtomicU64,
    /// Its turn among the large ones, or its place in their line.
    turn: Mutex<Option<Arc<FairPermit>>>,
}

impl QueryMemoryAccountInner {
    async fn take(&self, bytes: u64) -> Result<(), MemoryRefusal> {
        let MemoryBudgetInner { limit, held, gauge, .. } = &*self.budget.0;
        let own = self.held.load(Ordering::Relaxed).saturating_add(bytes);
        if own > limit / 2 {
            return Err(MemoryRefusal::TooLarge { limit: ByteSize(limit / 2) });
        }
        let is_small = own <= (limit / 64).min(SMALL_MAX);
        if !is_small {
            self.wait_for_turn().await?;
        }
        self.check_share(bytes, own)?;
        // A quarter is for small queries alone.
        let room = if is_small { *limit } else { limit - limit / 4 };
        let grown = |held: u64| held.checked_add(bytes).filter(|held| *held <= room);
        if held.fetch_update(Ordering::Relaxed, Ordering::Relaxed, grown).is_err() {
            return Err(self.busy_error());
        }
        gauge.add(to_i64(bytes));
        self.held.fetch_add(bytes, Ordering::Relaxed);
        if let Some(share) = &self.share {
            share.held.fetch_add(bytes, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Queries that grow at the same moment may pass together. The budget still bounds them.
    fn check_share(&self, bytes: u64, own: u64) -> Result<(), MemoryRefusal> {
        let Some(TenantMemoryShare { limit, held }) = &self.share else { return Ok(()) };
        let asked = held.load(Ordering::Relaxed).saturating_add(bytes);
        if asked <= *limit {
            return Ok(());
        }
        let wait = self.turns.estimated_wait(Some(&self.tenant)).clamp(RETRY_AFTER_LEAST, PATIENCE);
        let retry_after = (own <= *limit).then_some(wait);
        Err(MemoryRefusal::OverShare {
            limit: ByteSize(*limit),
            asked: ByteSize(asked),
            retry_after,
        })
    }

    fn release(&self, bytes: u64) {
        if let Some(share) = &self.share {
            share.held.fetch_sub(bytes, Ordering::Relaxed);
        }
        self.held.fetch_sub(bytes, Ordering::Relaxed);
        self.budget.0.held.fetch_sub(bytes, Ordering::Relaxed);
        self.budget.0.gauge.sub(to_i64(bytes));
    }

    /// Parts of a query wait for the same turn.
    async fn wait_for_turn(&self) -> Result<(), MemoryRefusal> {
        let turn = {
            let mut turn = self.turn.lock();
            match &*turn {
                Some(turn) => Arc::clone(turn),
                None => {
                    let asked =
                        self.turns.enqueue(&self.tenant).ok_or_else(|| self.busy_error())?;
                    Arc::clone(turn.insert(Arc::new(asked)))
                }
            }
        };
        if turn.has_come() {
            return Ok(());
        }
        self.budget.0.clock.timeout(PATIENCE, turn.granted()).await.ok_or_else(|| self.busy_error())
    }

    fn busy_error(&self) -> MemoryRefusal {
        let left = self.turns.estimated_wait(None);
        MemoryRefusal::Busy { retry_after: left.clamp(RETRY_AFTER_LEAST, PATIENCE) }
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

/// Nothing yet, on the account of the query that the task works on. Without one (in tests, and for
/// work that no client waits for) nothing is counted.
pub fn new_reservation() -> MemoryReservation {
    MemoryReservation { account: CURRENT.try_with(QueryMemoryAccount::clone).ok(), bytes: 0 }
}

impl MemoryReservation {
    /// Holds so many bytes more.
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

    /// Holds `bytes` in all, more or less than before.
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
        f.debug_tuple("Hold").field(&self.bytes).finish()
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

    async fn held(bytes: u64) -> Result<MemoryReservation, MemoryRefusal> {
        let mut reservation = new_reservation();
        reservation.grow(bytes).await?;
        Ok(reservation)
    }

    #[tokio::test]
    async fn a_tenant_stays_within_its_share() {
        let budget = budget(&ManualTime::at(UnixNanos(0)));
        let ask = |tenant, mebi: u64| budget.run_root_within(tenant, 25, held(mebi * MIB));
        let first = ask("a", 40).await.unwrap();
        let refused = ask("a", 40).await.unwrap_err();
        assert!(refused.to_string().contains("80MiB of memory, the limit is 64MiB"), "{refused}");
        assert_eq!(refused.kind(), ErrorKind::Overloaded);
        assert!(ask("b", 40).await.is_ok());
        drop(first);
        assert!(ask("a", 64).await.is_ok());
        assert_eq!(ask("a", 65).await.unwrap_err().kind(), ErrorKind::Invalid);
    }

    #[tokio::test]
    async fn what_is_held_is_counted_until_it_is_dropped() {
        let budget = budget(&ManualTime::at(UnixNanos(0)));
        let mut answer = budget.run_root("a", held(100 * MIB)).await.unwrap();
        assert_eq!(budget.reserved_bytes(), 100 * MIB);
        answer.shrink(7);
        assert_eq!(budget.reserved_bytes(), 7);
        drop(answer);
        assert_eq!(budget.reserved_bytes(), 0);
        // Without an account nothing is counted.
        assert!(held(u64::MAX).await.is_ok());
        assert_eq!(budget.reserved_bytes(), 0);
    }

    #[tokio::test]
    async fn what_never_fits_is_refused_at_once() {
        let budget = budget(&ManualTime::at(UnixNanos(0)));
        let refused = budget.run_root("a", held(129 * MIB)).await.unwrap_err();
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
            let held = held(60 * MIB).await;
            wait.await.unwrap();
            held
        }));
        assert!(futures::poll!(first.as_mut()).is_pending());
        assert!(budget.run_root("a", held(4 * MIB)).await.is_ok());
        // Parts of one query share its turn, also while one of them is not looked at.
        let mut second = Box::pin(budget.run_root("a", async {
            let mut idle = Box::pin(held(5 * MIB));
            assert!(futures::poll!(idle.as_mut()).is_pending());
            held(5 * MIB).await
        }));
        assert!(futures::poll!(second.as_mut()).is_pending());
        // Work for others has turns of its own.
        assert!(budget.run_leaf("a", held(5 * MIB)).await.is_ok());
        go.send(()).unwrap();
        let (first, second) = join(first, second).await;
        assert!(first.is_ok() && second.is_ok());
    }

    #[tokio::test]
    async fn who_waits_too_long_is_told_to_come_back() {
        let time = ManualTime::at(UnixNanos(0));
        let budget = budget(&time);
        let mut first = Box::pin(budget.run_root("a", async {
            let _held = held(60 * MIB).await;
            std::future::pending::<()>().await;
        }));
        assert!(futures::poll!(first.as_mut()).is_pending());
        let mut second = Box::pin(budget.run_root("b", held(60 * MIB)));
        assert!(futures::poll!(second.as_mut()).is_pending());
        time.advance(PATIENCE);
        let refused = second.await.unwrap_err();
        assert_eq!(
            (refused, refused.kind()),
            (MemoryRefusal::Busy { retry_after: PATIENCE }, ErrorKind::Overloaded)
        );
    }

    #[tokio::test]
    async fn answers_under_way_leave_room_for_small_queries() {
        let budget = budget(&ManualTime::at(UnixNanos(0)));
        let mut answers = Vec::new();
        for _ in 0..3 {
            answers.push(budget.run_root("a", held(64 * MIB)).await.unwrap());
        }
        let refused = budget.run_root("a", held(64 * MIB)).await.unwrap_err();
        assert_eq!(refused.retry_after(), Some(RETRY_AFTER_LEAST));
        assert!(budget.run_root("a", held(4 * MIB)).await.is_ok());
        assert!(budget.reserved_bytes() <= budget.limit());
    }
}

//! A limited number of requests that run, and a limited number that wait. The next permit goes to
//! the tenant with the fewest running requests, so a tenant with many requests only delays itself.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use clew_model::inject_bug;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::Clock;

/// The weight of the latest sample in the moving average of hold times.
const SMOOTHING_FACTOR: f64 = 0.2;

/// A semaphore with a bounded queue that is fair between tenants. Cheap to clone.
#[derive(Clone)]
pub struct FairSemaphore(Arc<Mutex<FairSemaphoreState>>);

/// A permit, which is queued until it is granted. Dropping it releases it or leaves the queue.
pub struct FairPermit {
    semaphore: FairSemaphore,
    tenant: Arc<str>,
    number: u64,
    is_granted: watch::Receiver<bool>,
}

struct FairSemaphoreState {
    free: usize,
    waiting: usize,
    waiting_max: usize,
    /// The number of permits requested so far.
    number: u64,
    /// The number of permits granted so far.
    grants: u64,
    /// The exponential moving average of how long permits were held.
    mean_hold_time: Duration,
    clock: Clock,
    by_tenant: BTreeMap<Arc<str>, TenantQueue>,
}

/// The requests of one tenant.
#[derive(Default)]
struct TenantQueue {
    /// The grant time of each running request, by number.
    running: BTreeMap<u64, Duration>,
    /// How many may work at the same time.
    running_max: usize,
    /// The value of `grants` at this tenant's last grant.
    last_grant: u64,
    waiting: VecDeque<(u64, watch::Sender<bool>)>,
}

impl FairSemaphore {
    /// A semaphore with `running_max` permits and a queue of `waiting_max` requests.
    pub fn new(running_max: usize, waiting_max: usize, clock: &Clock) -> FairSemaphore {
        FairSemaphore(Arc::new(Mutex::new(FairSemaphoreState {
            free: running_max.max(1),
            waiting: 0,
            waiting_max,
            number: 0,
            grants: 0,
            mean_hold_time: Duration::ZERO,
            clock: clock.clone(),
            by_tenant: BTreeMap::new(),
        })))
    }

    /// Requests a permit for `tenant`; `None` if the queue is full.
    pub fn enqueue(&self, tenant: &str) -> Option<FairPermit> {
        self.enqueue_with_limit(tenant, usize::MAX)
    }

    /// Like [`Self::enqueue`], for a tenant that may hold at most `running_max` permits.
    pub fn enqueue_with_limit(&self, tenant: &str, running_max: usize) -> Option<FairPermit> {
        let mut state = self.0.lock();
        let running = state.by_tenant.get(tenant).map_or(0, |queue| queue.running.len());
        let has_to_wait = state.free == 0 || running >= running_max;
        if has_to_wait && state.waiting >= state.waiting_max {
            return None;
        }
        let tenant: Arc<str> = Arc::from(tenant);
        let (sender, is_granted) = watch::channel(false);
        state.number += 1;
        state.waiting += 1;
        let number = state.number;
        let queue = state.by_tenant.entry(Arc::clone(&tenant)).or_default();
        queue.running_max = running_max.max(1);
        queue.waiting.push_back((number, sender));
        state.grant_permits();
        drop(state);
        Some(FairPermit { semaphore: self.clone(), tenant, number, is_granted })
    }

    /// Estimates when all running and queued requests of one tenant, or of all, will have finished.
    pub fn estimated_wait(&self, tenant: Option<&str>) -> Duration {
        let state = self.0.lock();
        let now = state.clock.monotonic();
        let counted = |name: &str| tenant.is_none_or(|only| only == name);
        let (mut running, mut waiting, mut ages) = (0, 0, Duration::ZERO);
        for (_, queue) in state.by_tenant.iter().filter(|(name, _)| counted(name)) {
            running += queue.running.len();
            waiting += queue.waiting.len();
            ages +=
                queue.running.values().map(|began| now.saturating_sub(*began)).sum::<Duration>();
        }
        let [running, waiting] =
            [running.max(1), waiting].map(|n| u32::try_from(n).unwrap_or(u32::MAX));
        // Running requests may be slower than earlier ones, which shows in their age.
        let each = state.mean_hold_time.max(ages / running);
        each.saturating_add(each.saturating_mul(waiting) / running)
    }
}

impl FairSemaphoreState {
    /// Grants free permits to waiting requests.
    fn grant_permits(&mut self) {
        while self.free > 0 {
            let waiting = self
                .by_tenant
                .values_mut()
                .filter(|queue| !queue.waiting.is_empty() && !queue.is_full());
            let next = waiting.min_by_key(|queue| {
let priority = (queue.running.len(), queue.last_grant);
inject_bug!("bug::turns_in_order", let priority = (0, queue.waiting.front().map_or(0, |first| first.0)));
priority });
            let Some(queue) = next else { return };
            let Some((number, sender)) = queue.waiting.pop_front() else { return };
            self.grants += 1;
            queue.last_grant = self.grants;
            queue.running.insert(number, self.clock.monotonic());
            self.free -= 1;
            self.waiting -= 1;
            // The receiver still exists, because a dropped permit leaves the queue.
            sender.send_replace(true);
        }
    }
}

impl TenantQueue {
    fn is_full(&self) -> bool {
        self.running.len() >= self.running_max
    }
}

impl FairPermit {
    /// Whether this permit is waiting because its tenant is at its limit.
    pub fn is_at_tenant_limit(&self) -> bool {
        !self.is_granted()
            && self.semaphore.0.lock().by_tenant.get(&self.tenant).is_some_and(TenantQueue::is_full)
    }

    /// Whether the permit has been granted.
    pub fn is_granted(&self) -> bool {
        *self.is_granted.borrow()
    }

    /// Completes when the permit is granted.
    pub async fn granted(&self) {
        // The sender stays in the queue until then.
        let _ = self.is_granted.clone().wait_for(|is_granted| *is_granted).await;
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        let mut state = self.semaphore.0.lock();
        let is_granted = self.is_granted();
        let mut began = None;
        if let Some(queue) = state.by_tenant.get_mut(&self.tenant) {
            began = queue.running.remove(&self.number);
            if !is_granted {
                queue.waiting.retain(|(number, _)| *number != self.number);
            }
            if queue.running.is_empty() && queue.waiting.is_empty() {
                state.by_tenant.remove(&self.tenant);
            }
        }
        if let Some(began) = began {
            let mean_hold_time = state.clock.monotonic().saturating_sub(began);
            state.mean_hold_time = state.mean_hold_time.mul_f64(1.0 - SMOOTHING_FACTOR)
                + mean_hold_time.mul_f64(SMOOTHING_FACTOR);
        }
        if is_granted {
            state.free += 1;
            state.grant_permits();
        } else {
            state.waiting -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::ManualTime;

    fn new_semaphore(running_max: usize, waiting_max: usize) -> FairSemaphore {
        FairSemaphore::new(running_max, waiting_max, &ManualTime::default().clock())
    }

    fn granted_flags(semaphore: &[FairPermit]) -> Vec<bool> {
        semaphore.iter().map(FairPermit::is_granted).collect()
    }

    #[tokio::test]
    async fn a_busy_tenant_only_delays_itself() {
        let semaphore = new_semaphore(2, 10);
        let enqueue = |tenant: &str| semaphore.enqueue(tenant).unwrap();
        let mut much: Vec<FairPermit> = (0..5).map(|_| enqueue("much")).collect();
        assert_eq!(granted_flags(&much), [true, true, false, false, false]);
        let little = [enqueue("little"), enqueue("little")];
        let other = enqueue("other");
        // Tenants without a running request go first, in the order of arrival.
        drop(much.remove(0));
        assert_eq!((granted_flags(&little), other.is_granted()), (vec![true, false], false));
        drop(much.remove(0));
        assert_eq!((granted_flags(&little), other.is_granted()), (vec![true, false], true));
        assert_eq!(granted_flags(&much), [false, false, false]);
        drop(other);
        assert_eq!(granted_flags(&much), [true, false, false]);
        little[0].granted().await;
    }

    #[test]
    fn a_tenant_can_be_limited_to_some_permits() {
        let semaphore = new_semaphore(3, 1);
        let mut some = vec![
            semaphore.enqueue_with_limit("a", 1).unwrap(),
            semaphore.enqueue_with_limit("a", 1).unwrap(),
        ];
        assert_eq!(granted_flags(&some), [true, false]);
        assert!(some[1].is_at_tenant_limit() && !some[0].is_at_tenant_limit());
        // A tenant at its own limit does not block others.
        assert!(semaphore.enqueue_with_limit("a", 1).is_none());
        let others = [semaphore.enqueue("b").unwrap(), semaphore.enqueue("b").unwrap()];
        assert_eq!(granted_flags(&others), [true, true]);
        drop(some.remove(0));
        assert_eq!(granted_flags(&some), [true]);
        drop(others);
        // A higher limit counts at once.
        some.push(semaphore.enqueue_with_limit("a", 2).unwrap());
        assert_eq!(granted_flags(&some), [true, true]);
    }

    #[test]
    fn the_time_left_follows_the_pace() {
        let time = ManualTime::default();
        let semaphore = FairSemaphore::new(4, 100, &time.clock());
        let left = |tenant: Option<&str>| semaphore.estimated_wait(tenant).as_secs();
        let enqueue = |tenant: &str| semaphore.enqueue_with_limit(tenant, 2).unwrap();
        assert_eq!(left(None), 0);
        let running = [enqueue("a"), enqueue("a"), enqueue("b"), enqueue("b")];
        time.advance(Duration::from_secs(10));
        assert_eq!((left(None), left(Some("a"))), (10, 10));
        let waiting: Vec<FairPermit> = (0..6).map(|_| enqueue("a")).collect();
        assert_eq!([None, Some("a"), Some("b")].map(left), [25, 40, 10]);
        // Once they are done, what they took still tells how long the next ones will take.
        drop(waiting);
        drop(running);
        assert!((1..10).contains(&left(None)));
        for _ in 0..50 {
            drop(enqueue("a"));
        }
        assert_eq!(left(None), 0);
    }

    #[test]
    fn dropping_a_queued_permit_frees_its_slot() {
        let semaphore = new_semaphore(1, 1);
        let first = semaphore.enqueue("a").unwrap();
        let second = semaphore.enqueue("a").unwrap();
        assert!(semaphore.enqueue("b").is_none());
        drop(second);
        let third = semaphore.enqueue("b").unwrap();
        assert!(first.is_granted() && !third.is_granted());
        drop(first);
        assert!(third.is_granted());
        drop(third);
        let state = semaphore.0.lock();
        assert_eq!((state.free, state.waiting, state.by_tenant.len()), (1, 0, 0));
    }
}

//! A limited number of requests that run, and a limited number that wait. The next turn goes to the
//! tenant with the fewest running requests, so a tenant with many requests only delays itself.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use clew_model::inject_bug;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::Clock;

/// The weight of the latest turn in the mean.
const LATEST: f64 = 0.2;

/// Hands out turns. Cheap to clone.
#[derive(Clone)]
pub struct FairSemaphore(Arc<Mutex<FairSemaphoreState>>);

/// A place in line, and then a turn; given back when it is dropped.
pub struct FairPermit {
    turns: FairSemaphore,
    tenant: Arc<str>,
    number: u64,
    has_come: watch::Receiver<bool>,
}

struct FairSemaphoreState {
    free: usize,
    waiting: usize,
    waiting_max: usize,
    /// Places given so far.
    number: u64,
    /// Turns given so far.
    given: u64,
    /// How long turns took that were given back: a mean in which later ones count more.
    took: Duration,
    clock: Clock,
    by_tenant: BTreeMap<Arc<str>, TenantQueue>,
}

/// The requests of one tenant.
#[derive(Default)]
struct TenantQueue {
    /// Those at work, by number, and since when.
    working: BTreeMap<u64, Duration>,
    /// How many may work at the same time.
    working_max: usize,
    /// When it had its last turn, counted in turns.
    served: u64,
    waiting: VecDeque<(u64, watch::Sender<bool>)>,
}

impl FairSemaphore {
    /// So many turns at the same time, and so many places in line.
    pub fn new(working_max: usize, waiting_max: usize, clock: &Clock) -> FairSemaphore {
        FairSemaphore(Arc::new(Mutex::new(FairSemaphoreState {
            free: working_max.max(1),
            waiting: 0,
            waiting_max,
            number: 0,
            given: 0,
            took: Duration::ZERO,
            clock: clock.clone(),
            by_tenant: BTreeMap::new(),
        })))
    }

    /// A turn for `tenant`, or a place in line for one; `None` if the line is full.
    pub fn enqueue(&self, tenant: &str) -> Option<FairPermit> {
        self.enqueue_with_limit(tenant, usize::MAX)
    }

    /// The same for a tenant that may have only so many turns at the same time.
    pub fn enqueue_with_limit(&self, tenant: &str, working_max: usize) -> Option<FairPermit> {
        let mut lines = self.0.lock();
        let working = lines.by_tenant.get(tenant).map_or(0, |line| line.working.len());
        let has_to_wait = lines.free == 0 || working >= working_max;
        if has_to_wait && lines.waiting >= lines.waiting_max {
            return None;
        }
        let tenant: Arc<str> = Arc::from(tenant);
        let (sender, has_come) = watch::channel(false);
        lines.number += 1;
        lines.waiting += 1;
        let number = lines.number;
        let line = lines.by_tenant.entry(Arc::clone(&tenant)).or_default();
        line.working_max = working_max.max(1);
        line.waiting.push_back((number, sender));
        lines.grant_permits();
        drop(lines);
        Some(FairPermit { turns: self.clone(), tenant, number, has_come })
    }

    /// How long it will take, at the present pace, until all those have had their turn who are at
    /// work or in line: of one tenant, or of all.
    pub fn estimated_wait(&self, tenant: Option<&str>) -> Duration {
        let lines = self.0.lock();
        let now = lines.clock.monotonic();
        let counted = |name: &str| tenant.is_none_or(|only| only == name);
        let (mut working, mut waiting, mut ages) = (0, 0, Duration::ZERO);
        for (_, line) in lines.by_tenant.iter().filter(|(name, _)| counted(name)) {
            working += line.working.len();
            waiting += line.waiting.len();
            ages += line.working.values().map(|began| now.saturating_sub(*began)).sum::<Duration>();
        }
        let [working, waiting] =
            [working.max(1), waiting].map(|n| u32::try_from(n).unwrap_or(u32::MAX));
        // Those at work may be slower than earlier ones, which shows in their age.
        let each = lines.took.max(ages / working);
        each.saturating_add(each.saturating_mul(waiting) / working)
    }
}

impl FairSemaphoreState {
    /// Hands out turns as long as there are any, and somebody is waiting.
    fn grant_permits(&mut self) {
        while self.free > 0 {
            let waiting = self
                .by_tenant
                .values_mut()
                .filter(|line| !line.waiting.is_empty() && !line.is_full());
            let next = waiting.min_by_key(|line| {
let priority = (line.working.len(), line.served);
inject_bug!("bug::turns_in_order", let priority = (0, line.waiting.front().map_or(0, |first| first.0)));
priority });
            let Some(line) = next else { return };
            let Some((number, sender)) = line.waiting.pop_front() else { return };
            self.given += 1;
            line.served = self.given;
            line.working.insert(number, self.clock.monotonic());
            self.free -= 1;
            self.waiting -= 1;
            // Whoever asked gives it back when it goes; it is still there, since it would have left
            // the line before.
            sender.send_replace(true);
        }
    }
}

impl TenantQueue {
    fn is_full(&self) -> bool {
        self.working.len() >= self.working_max
    }
}

impl FairPermit {
    /// Whether the tenant has as many turns as it may have.
    pub fn is_at_tenant_limit(&self) -> bool {
        !self.has_come()
            && self.turns.0.lock().by_tenant.get(&self.tenant).is_some_and(TenantQueue::is_full)
    }

    /// Whether it has come.
    pub fn has_come(&self) -> bool {
        *self.has_come.borrow()
    }

    /// Completes when it has come.
    pub async fn granted(&self) {
        // The sender stays in line until then.
        let _ = self.has_come.clone().wait_for(|has_come| *has_come).await;
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        let mut lines = self.turns.0.lock();
        let has_come = self.has_come();
        let mut began = None;
        if let Some(line) = lines.by_tenant.get_mut(&self.tenant) {
            began = line.working.remove(&self.number);
            if !has_come {
                line.waiting.retain(|(number, _)| *number != self.number);
            }
            if line.working.is_empty() && line.waiting.is_empty() {
                lines.by_tenant.remove(&self.tenant);
            }
        }
        if let Some(began) = began {
            let took = lines.clock.monotonic().saturating_sub(began);
            lines.took = lines.took.mul_f64(1.0 - LATEST) + took.mul_f64(LATEST);
        }
        if has_come {
            lines.free += 1;
            lines.grant_permits();
        } else {
            lines.waiting -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::ManualTime;

    fn turns(working_max: usize, waiting_max: usize) -> FairSemaphore {
        FairSemaphore::new(working_max, waiting_max, &ManualTime::default().clock())
    }

    fn come(turns: &[FairPermit]) -> Vec<bool> {
        turns.iter().map(FairPermit::has_come).collect()
    }

    #[tokio::test]
    async fn a_tenant_that_asks_for_much_waits_for_itself() {
        let turns = turns(2, 10);
        let ask = |tenant: &str| turns.enqueue(tenant).unwrap();
        let mut much: Vec<FairPermit> = (0..5).map(|_| ask("much")).collect();
        assert_eq!(come(&much), [true, true, false, false, false]);
        let little = [ask("little"), ask("little")];
        let other = ask("other");
        // Whoever has none at work is next, the one who has waited longest first.
        drop(much.remove(0));
        assert_eq!((come(&little), other.has_come()), (vec![true, false], false));
        drop(much.remove(0));
        assert_eq!((come(&little), other.has_come()), (vec![true, false], true));
        assert_eq!(come(&much), [false, false, false]);
        drop(other);
        assert_eq!(come(&much), [true, false, false]);
        little[0].granted().await;
    }

    #[test]
    fn a_tenant_can_have_a_part_of_the_turns() {
        let turns = turns(3, 1);
        let mut some = vec![
            turns.enqueue_with_limit("a", 1).unwrap(),
            turns.enqueue_with_limit("a", 1).unwrap(),
        ];
        assert_eq!(come(&some), [true, false]);
        assert!(some[1].is_at_tenant_limit() && !some[0].is_at_tenant_limit());
        // Those who wait for themselves are in nobody's way.
        assert!(turns.enqueue_with_limit("a", 1).is_none());
        let others = [turns.enqueue("b").unwrap(), turns.enqueue("b").unwrap()];
        assert_eq!(come(&others), [true, true]);
        drop(some.remove(0));
        assert_eq!(come(&some), [true]);
        drop(others);
        // A higher limit counts at once.
        some.push(turns.enqueue_with_limit("a", 2).unwrap());
        assert_eq!(come(&some), [true, true]);
    }

    #[test]
    fn the_time_left_follows_the_pace() {
        let time = ManualTime::default();
        let turns = FairSemaphore::new(4, 100, &time.clock());
        let left = |tenant: Option<&str>| turns.estimated_wait(tenant).as_secs();
        let ask = |tenant: &str| turns.enqueue_with_limit(tenant, 2).unwrap();
        assert_eq!(left(None), 0);
        let working = [ask("a"), ask("a"), ask("b"), ask("b")];
        time.advance(Duration::from_secs(10));
        assert_eq!((left(None), left(Some("a"))), (10, 10));
        let waiting: Vec<FairPermit> = (0..6).map(|_| ask("a")).collect();
        assert_eq!([None, Some("a"), Some("b")].map(left), [25, 40, 10]);
        // Once they are done, what they took still tells how long the next ones will take.
        drop(waiting);
        drop(working);
        assert!((1..10).contains(&left(None)));
        for _ in 0..50 {
            drop(ask("a"));
        }
        assert_eq!(left(None), 0);
    }

    #[test]
    fn a_place_in_line_is_given_back() {
        let turns = turns(1, 1);
        let first = turns.enqueue("a").unwrap();
        let second = turns.enqueue("a").unwrap();
        assert!(turns.enqueue("b").is_none());
        drop(second);
        let third = turns.enqueue("b").unwrap();
        assert!(first.has_come() && !third.has_come());
        drop(first);
        assert!(third.has_come());
        drop(third);
        let lines = turns.0.lock();
        assert_eq!((lines.free, lines.waiting, lines.by_tenant.len()), (1, 0, 0));
    }
}

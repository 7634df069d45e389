//! Who gets memory at once, who waits for it, and who is refused.

use clew_model::{ErrorKind, UnixNanos};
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
    assert!(refused.to_string().contains("a shorter time range"), "{refused}");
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
    time.advance(WAIT_MAX);
    let refused = second.await.unwrap_err();
    assert_eq!(
        (refused, refused.kind()),
        (MemoryRefusal::Busy { retry_after: RETRY_AFTER_MAX }, ErrorKind::Overloaded)
    );
}

#[tokio::test]
async fn pending_responses_leave_room_for_small_queries() {
    let budget = budget(&ManualTime::at(UnixNanos(0)));
    let mut responses = Vec::new();
    for _ in 0..3 {
        responses.push(budget.run_root("a", reserve(64 * MIB)).await.unwrap());
    }
    let mut fourth = Box::pin(budget.run_root("a", reserve(64 * MIB)));
    assert!(futures::poll!(fourth.as_mut()).is_pending());
    assert!(budget.run_root("a", reserve(4 * MIB)).await.is_ok());
    assert!(budget.reserved_bytes() <= budget.limit());
    responses.pop();
    assert!(fourth.await.is_ok());
}

/// Together they need twice the budget. If each got a part of it, none could finish.
#[tokio::test]
async fn queries_that_would_fit_alone_all_finish() {
    let clock = ManualTime::at(UnixNanos(0)).clock();
    let budget = MemoryBudget::new(256 * MIB, 4, &clock, &MetricsRegistry::new());
    let query = |level, step: u64| {
        let budget = &budget;
        budget.run_with_account("a", level, None, async move {
            let mut reservation = new_reservation();
            while reservation.bytes() + step * MIB <= budget.query_limit() {
                reservation.grow(step * MIB).await?;
                assert!(budget.reserved_bytes() <= budget.limit());
                tokio::task::yield_now().await;
            }
            Ok::<_, MemoryRefusal>(())
        })
    };
    for level in [QueryLevel::Root, QueryLevel::ShardGroup, QueryLevel::Leaf] {
        let queries = [8, 16, 8, 32].map(|step| query(level, step));
        assert_eq!(futures::future::join_all(queries).await, [Ok(()); 4]);
    }
}

/// Those that wait for a permit keep what they took while they were small.
#[test]
fn a_queue_of_growing_queries_does_not_block_the_largest() {
    for count in [8, 25, 60] {
        let clock = ManualTime::at(UnixNanos(0)).clock();
        let budget = MemoryBudget::new(256 * MIB, 4, &clock, &MetricsRegistry::new());
        let query = |_| {
            budget.run_root("a", async {
                let mut reservation = new_reservation();
                while reservation.bytes() < budget.query_limit() {
                    reservation.grow(MIB).await?;
                    // The room of large queries, and what the others took while they were small.
                    assert!(budget.reserved_bytes() <= (192 + 4 * count) * MIB);
                    tokio::task::yield_now().await;
                }
                Ok::<_, MemoryRefusal>(())
            })
        };
        let mut running = Vec::from_iter((0..count).map(query).map(Box::pin));
        let context = &mut std::task::Context::from_waker(std::task::Waker::noop());
        for _ in 0..count * 256 {
            running
                .retain_mut(|query| query.as_mut().poll(context).map(Result::unwrap).is_pending());
        }
        assert_eq!(running.len(), 0, "of {count}");
    }
}

#[tokio::test]
async fn a_cancelled_query_lets_the_next_one_grow() {
    let clock = ManualTime::at(UnixNanos(0)).clock();
    let budget = MemoryBudget::new(256 * MIB, 4, &clock, &MetricsRegistry::new());
    let mut first = Box::pin(budget.run_root("a", async {
        let _held = reserve(90 * MIB).await;
        std::future::pending::<()>().await;
    }));
    assert!(futures::poll!(first.as_mut()).is_pending());
    let mut second = Box::pin(budget.run_root("b", reserve(90 * MIB)));
    assert!(futures::poll!(second.as_mut()).is_pending());
    drop(first);
    assert!(second.await.is_ok());
}

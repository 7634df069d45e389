//! How a bucket handles the faults of its store.
#![cfg(feature = "test-support")]

use std::time::Duration;

use bytes::Bytes;
use clew_bucket::BucketOperation::{Delete, Get, Head, List, Put};
use clew_bucket::faults::StorageFault::{
    Deny, FailAfter, FailBefore, Forget, Garble, Stall, Throttle, Truncate,
};
use clew_bucket::faults::{FaultPlan, StorageFault};
use clew_bucket::{Bucket, BucketOperation, PutOutcome, RetryPolicy};
use clew_model::{ErrorKind, UnixNanos};
use clew_runtime::clock::ManualTime;
use clew_runtime::{Deps, Rng};
use futures::TryStreamExt;

const KEY: &str = "flush/object.clew";

struct Fixture {
    time: ManualTime,
    deps: Deps,
    plan: FaultPlan,
    bucket: Bucket,
}

fn fixture() -> Fixture {
    let time = ManualTime::at(UnixNanos(1));
    let deps = Deps { clock: time.clock(), rng: Rng::seeded(1), ..Deps::system(1) };
    let plan = FaultPlan::new();
    let bucket = Bucket::memory(&deps).with_faults(&plan, &deps.clock);
    Fixture { time, deps, plan, bucket }
}

/// A fixture whose bucket has the object.
async fn with_object() -> Fixture {
    let fixture = fixture();
    fixture.run(fixture.bucket.put_new(KEY, body())).await.unwrap();
    fixture
}

impl Fixture {
    fn inject(&self, operation: BucketOperation, faults: &[StorageFault]) {
        faults.iter().for_each(|fault| self.plan.inject(operation, *fault));
    }

    /// Runs `future` while time passes quickly; fails when an hour of it was not enough.
    async fn run<T>(&self, future: impl Future<Output = T>) -> T {
        let mut future = std::pin::pin!(future);
        for _ in 0..360_000 {
            tokio::select! {
                biased;
                output = &mut future => return output,
                () = tokio::task::yield_now() => self.time.advance(Duration::from_millis(10)),
            }
        }
        panic!("an hour passed");
    }

    fn metric(&self, line: &str) -> bool {
        self.deps.metrics.render().unwrap().lines().any(|l| l == line)
    }
}

fn body() -> Bytes {
    Bytes::from_static(b"all the spans of a flush")
}

#[tokio::test]
async fn a_put_of_unknown_outcome_is_repeated_and_found() {
    let fixture = fixture();
    fixture.inject(Put, &[FailBefore, FailAfter]);
    let put = fixture.run(fixture.bucket.put_new(KEY, body())).await.unwrap();
    assert_eq!(put, PutOutcome::AlreadyExists);
    assert_eq!(fixture.plan.pending(), 0);
    assert_eq!(fixture.run(fixture.bucket.head(KEY)).await.unwrap(), body().len() as u64);
    let requests = "clew_storage_requests_total{operation=\"put\",outcome=";
    assert!(fixture.metric(&format!("{requests}\"unavailable\"}} 2")));
    assert!(fixture.metric(&format!("{requests}\"ok\"}} 1")));
}

#[tokio::test]
async fn an_acknowledged_upload_is_verified() {
    let fixture = fixture();
    fixture.inject(Put, &[Forget]);
    let error = fixture.run(fixture.bucket.put_new(KEY, body())).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    assert!(error.to_string().ends_with("it accepted the object, but did not store it"), "{error}");
    // Retry, as a flush does.
    assert_eq!(
        fixture.run(fixture.bucket.put_new(KEY, body())).await.unwrap(),
        PutOutcome::Created
    );
    // With only write permission, the acknowledgement is trusted.
    fixture.inject(Head, &[Deny]);
    let put = fixture.run(fixture.bucket.put_new("flush/other.clew", body())).await.unwrap();
    assert_eq!((put, fixture.plan.pending()), (PutOutcome::Created, 0));
}

#[tokio::test]
async fn retries_stop_at_the_attempt_limit() {
    let fixture = fixture();
    fixture.inject(Head, &[FailBefore; 6]);
    let error = fixture.run(fixture.bucket.head(KEY)).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    assert_eq!(fixture.plan.pending(), 1, "five attempts were made");
}

#[tokio::test]
async fn permanent_errors_are_not_retried() {
    let fixture = fixture();
    let error = fixture.bucket.head(KEY).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::NotFound);
    fixture.inject(Get, &[Deny, Deny]);
    let error = fixture.bucket.get_range(KEY, 0..1).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    assert_eq!(fixture.plan.pending(), 1);
}

#[tokio::test]
async fn a_short_read_is_repeated_and_never_returned() {
    let fixture = with_object().await;
    fixture.inject(Get, &[Truncate(3), Truncate(0)]);
    assert_eq!(fixture.run(fixture.bucket.get_range(KEY, 0..5)).await.unwrap(), body().slice(..5));
    fixture.inject(Get, &[Truncate(3); 5]);
    let error = fixture.run(fixture.bucket.get_tail(KEY, 5)).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unavailable, "nothing is said against the object");
    assert_eq!(error.to_string(), "the transfer was interrupted: flush/object.clew, 3 of 5 bytes");
}

#[tokio::test]
async fn a_stalled_request_is_retried() {
    let fixture = with_object().await;
    fixture.inject(Get, &[Stall(Duration::from_secs(1_000))]);
    assert_eq!(fixture.run(fixture.bucket.get_range(KEY, 0..5)).await.unwrap(), body().slice(..5));
    fixture.inject(Get, &[Stall(Duration::from_secs(1))]);
    fixture.run(fixture.bucket.get_range(KEY, 0..5)).await.unwrap();
    assert!(
        fixture.metric("clew_storage_requests_total{operation=\"get\",outcome=\"unavailable\"} 1")
    );
}

#[tokio::test]
async fn a_request_ends_with_its_deadline() {
    let fixture = fixture();
    let policy = RetryPolicy {
        attempts_max: u32::MAX,
        request_time_max: Duration::from_secs(40),
        ..RetryPolicy::default()
    };
    let bucket = fixture.bucket.clone().with_retry_policy(policy);
    fixture.inject(Delete, &[Stall(Duration::from_secs(1_000)); 10]);
    let started = fixture.deps.clock.monotonic();
    let error = fixture.run(bucket.delete(KEY)).await.unwrap_err();
    let took = fixture.deps.clock.monotonic() - started;
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    assert!(took >= Duration::from_secs(39) && took < Duration::from_secs(42), "{took:?}");
}

#[tokio::test]
async fn the_retry_budget_runs_out_and_recovers() {
    let fixture = fixture();
    let policy = RetryPolicy { attempts_max: u32::MAX, ..RetryPolicy::default() };
    let bucket = fixture.bucket.clone().with_retry_policy(policy);
    let flood = 200;
    fixture.inject(Head, &vec![FailBefore; flood]);
    let mut requests = 0;
    while fixture.plan.pending() > 0 {
        let result = fixture.run(bucket.head(KEY)).await;
        assert!(result.is_err());
        requests += 1;
    }
    assert!(requests >= flood - 50 - 1, "{requests} requests made {flood} attempts");
    fixture.run(bucket.put_new(KEY, body())).await.unwrap();
    for _ in 0..10 {
        fixture.run(bucket.head(KEY)).await.unwrap();
    }
    fixture.inject(Head, &[FailBefore]);
    fixture.run(bucket.head(KEY)).await.unwrap();
}

#[tokio::test]
async fn a_listing_that_breaks_is_repeated() {
    let fixture = with_object().await;
    fixture.inject(List, &[FailBefore, FailAfter]);
    let listed: Vec<_> = fixture.run(fixture.bucket.list("flush").try_collect()).await.unwrap();
    assert_eq!(listed.len(), 1);
    let requests = "clew_storage_requests_total{operation=\"list\",outcome=";
    assert!(fixture.metric(&format!("{requests}\"unavailable\"}} 2")));
    assert!(fixture.metric(&format!("{requests}\"ok\"}} 1")));
}

#[tokio::test]
async fn throttled_reads_outlast_the_retry_budget_and_send_no_head() {
    let fixture = with_object().await;
    fixture.inject(Get, &[Throttle; 300]);
    fixture.inject(Head, &[Deny]);
    let reads = (0..30).map(|_| fixture.bucket.get_range(KEY, 0..5));
    let read = fixture.run(futures::future::try_join_all(reads)).await.unwrap();
    assert_eq!(read, vec![body().slice(..5); 30]);
    assert_eq!(fixture.plan.pending(), 1, "the fault for HEAD is left");
}

#[tokio::test]
async fn only_the_first_read_waits_for_throttling_that_does_not_end() {
    let fixture = fixture();
    fixture.inject(Get, &[Throttle; 100]);
    let attempts = async || {
        let before = fixture.plan.pending();
        let error = fixture.run(fixture.bucket.get_range(KEY, 0..5)).await.unwrap_err();
        assert!(error.to_string().contains("throttles"), "{error}");
        before - fixture.plan.pending()
    };
    assert!(attempts().await > 15);
    assert_eq!(attempts().await, 5);
    fixture.time.advance(Duration::from_secs(60));
    assert!(attempts().await > 15, "this is another burst");
}

const HEDGE_AFTER: Duration = Duration::from_millis(500);

impl Fixture {
    /// Reads the first bytes of the object with hedging, and returns how long that took.
    async fn hedged_read(&self) -> (Result<Bytes, ErrorKind>, Duration) {
        let bucket = self.bucket.clone().with_hedging(HEDGE_AFTER);
        let begun = self.deps.clock.monotonic();
        let read = self.run(bucket.get_range(KEY, 0..5)).await;
        assert_eq!(self.plan.pending(), 0);
        (read.map_err(|error| error.kind()), self.deps.clock.monotonic() - begun)
    }

    fn reads(&self, outcome: &str, count: u32) -> bool {
        let name = "clew_storage_requests_total";
        self.metric(&format!("{name}{{operation=\"get\",outcome=\"{outcome}\"}} {count}"))
    }

    fn hedges(&self, outcome: &str, count: u32) -> bool {
        self.metric(&format!("clew_storage_hedges_total{{outcome=\"{outcome}\"}} {count}"))
    }
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

#[tokio::test]
async fn a_slow_read_is_hedged() {
    let fixture = with_object().await;
    fixture.inject(Get, &[Stall(Duration::from_secs(10))]);
    let (read, took) = fixture.hedged_read().await;
    assert_eq!(read, Ok(body().slice(..5)));
    assert!(took >= HEDGE_AFTER && took < millis(600), "{took:?}");
    assert!(fixture.hedges("won", 1) && fixture.reads("ok", 1) && fixture.reads("cancelled", 1));
}

#[tokio::test]
async fn the_first_request_may_still_win() {
    let fixture = with_object().await;
    fixture.inject(Get, &[Stall(millis(700)), Stall(Duration::from_secs(10))]);
    let (read, took) = fixture.hedged_read().await;
    assert_eq!(read, Ok(body().slice(..5)));
    assert!(took >= millis(700) && took < millis(800), "{took:?}");
    assert!(fixture.hedges("lost", 1) && fixture.reads("ok", 1) && fixture.reads("cancelled", 1));
}

#[tokio::test]
async fn a_failed_hedge_does_not_win() {
    for fault in [FailBefore, Truncate(3)] {
        let fixture = with_object().await;
        fixture.inject(Get, &[Stall(millis(700)), fault]);
        let (read, took) = fixture.hedged_read().await;
        assert_eq!(read, Ok(body().slice(..5)));
        assert!(took >= millis(700) && took < millis(800), "{took:?}");
        assert!(
            fixture.hedges("lost", 1) && fixture.reads("ok", 1) && fixture.reads("unavailable", 1)
        );
    }
}

#[tokio::test]
async fn not_found_ends_a_hedged_read() {
    let fixture = fixture();
    fixture.inject(Get, &[Stall(Duration::from_secs(10))]);
    let (read, took) = fixture.hedged_read().await;
    assert_eq!(read, Err(ErrorKind::NotFound));
    assert!(took >= HEDGE_AFTER && took < millis(600), "{took:?}");
}

#[tokio::test]
async fn two_stalled_requests_count_as_one_attempt() {
    let fixture = with_object().await;
    fixture.inject(Get, &[Stall(Duration::from_secs(1_000)); 2]);
    let (read, _) = fixture.hedged_read().await;
    assert_eq!(read, Ok(body().slice(..5)));
    assert!(
        fixture.reads("unavailable", 1) && fixture.reads("cancelled", 1) && fixture.reads("ok", 1)
    );
}

#[tokio::test]
async fn a_long_read_is_given_the_time_of_its_bytes() {
    let fixture = fixture();
    let length = 16_u64 << 20;
    let object = Bytes::from(vec![7; 16 << 20]);
    fixture.run(fixture.bucket.put_new(KEY, object.clone())).await.unwrap();
    let bucket = fixture.bucket.clone().with_hedging(HEDGE_AFTER);
    fixture.inject(Get, &[Stall(millis(1_400))]);
    assert_eq!(fixture.run(bucket.get_range(KEY, 0..length)).await.unwrap(), object);
    assert!(fixture.reads("ok", 1) && !fixture.reads("cancelled", 1));
    fixture.inject(Get, &[Stall(millis(1_600))]);
    assert_eq!(fixture.run(bucket.get_tail(KEY, length)).await.unwrap().bytes, object);
    assert!(fixture.hedges("won", 1) && fixture.reads("ok", 2));
}

#[tokio::test]
async fn hedging_adds_at_most_ten_percent() {
    let fixture = with_object().await;
    let bucket = fixture.bucket.clone().with_hedging(HEDGE_AFTER);
    for _ in 0..200 {
        // Every request is slow, the second ones too.
        while fixture.plan.pending() < 2 {
            fixture.inject(Get, &[Stall(Duration::from_secs(2))]);
        }
        assert_eq!(fixture.run(bucket.get_range(KEY, 0..5)).await.unwrap(), body().slice(..5));
    }
    // Twenty that were saved up, and one for every ten reads.
    assert!(fixture.hedges("lost", 39) && fixture.hedges("refused", 161));
    assert!(fixture.reads("ok", 200) && fixture.reads("cancelled", 39));
}

#[tokio::test]
async fn garbled_bytes_pass_through_for_checksums_to_find() {
    let fixture = with_object().await;
    fixture.inject(Get, &[Garble]);
    let garbled = fixture.bucket.get_range(KEY, 0..5).await.unwrap();
    assert_ne!(garbled, body().slice(..5));
    assert_eq!(garbled.len(), 5);
}

#[tokio::test]
async fn requests_share_the_wait_for_a_store_that_hangs() {
    let fixture = fixture();
    let (clock, patience) = (&fixture.deps.clock, Duration::from_secs(2));
    let bucket = fixture.bucket.clone().with_outage_detection(patience, "health");
    fixture.run(bucket.put_new(KEY, body())).await.unwrap();
    let hang = |requests: usize| {
        let stall = Stall(Duration::from_secs(10));
        fixture.inject(Get, &vec![stall; requests]);
    };
    // One slow read is no outage, because the health check gets a response.
    hang(1);
    assert_eq!(fixture.run(bucket.get_range(KEY, 0..3)).await.unwrap(), "all");
    hang(2);
    let began = clock.monotonic();
    for _ in 0..20 {
        let error = fixture.run(bucket.get_range(KEY, 0..3)).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unavailable);
    }
    assert_eq!((clock.monotonic() - began).as_secs(), 3, "the patience, and one health check");
    fixture.time.advance(Duration::from_secs(3));
    assert_eq!(fixture.run(bucket.get_range(KEY, 0..3)).await.unwrap(), "all");
}

#[tokio::test]
async fn an_outage_ends_although_the_store_stays_slow() {
    let fixture = fixture();
    let bucket = fixture.bucket.clone().with_outage_detection(Duration::from_secs(12), "health");
    fixture.run(bucket.put_new(KEY, body())).await.unwrap();
    for millis in [600_000; 3].into_iter().chain([3_300; 10]) {
        fixture.inject(Get, &[Stall(Duration::from_millis(millis))]);
    }
    let mut successes = Vec::new();
    for _ in 0..5 {
        successes.push(fixture.run(bucket.get_range(KEY, 0..3)).await.is_ok());
        fixture.run(fixture.deps.clock.sleep(Duration::from_secs(10))).await;
    }
    assert_eq!((successes[0], successes[4]), (false, true));
}

#[tokio::test]
async fn failed_probes_leave_one_object() {
    let fixture = fixture();
    for _ in 0..3 {
        fixture.inject(Delete, &[Deny]);
        let error = fixture.run(fixture.bucket.probe("trial")).await.unwrap_err();
        assert!(error.to_string().contains("does not delete objects"), "{error}");
    }
    assert_eq!(futures::StreamExt::count(fixture.bucket.list("trial")).await, 1);
    assert!(fixture.bucket.write_failure().is_some());
    fixture.run(fixture.bucket.probe("trial")).await.unwrap();
    assert_eq!(fixture.bucket.write_failure(), None);
}

//! Tests of the limits on requests in progress.

use clew_model::TenantId;
use clew_net::http_server::ConnectionId;
use clew_runtime::clock::ManualTime;

use super::*;

const MEBI: usize = 1 << 20;

pub(super) fn admission(
    requests_max: usize,
    bytes_max: u64,
) -> (Arc<AdmissionController>, ManualTime) {
    let gauge = IntGauge::new("bytes", "bytes").unwrap();
    let time = ManualTime::default();
    let (wait_max, retry_after) = (Duration::from_secs(2), Duration::from_secs(3));
    let limits = AdmissionLimits { requests_max, bytes_max, wait_max, retry_after };
    (AdmissionController::new(limits, time.clock(), gauge), time)
}

pub(super) fn sender(port: u16) -> UploadSender {
    let connection = Some(ConnectionId(([127, 0, 0, 1], port).into()));
    UploadSender { tenant: TenantId::single(), connection }
}

fn is_busy<T>(result: Result<T, PushError>, limit: &str) -> bool {
    matches!(result, Err(PushError::Busy { what, .. }) if what == limit)
}

#[test]
fn dropped_permits_release_their_bytes() {
    let (admission, _time) = admission(2, 10);
    let mut first = admission.admit_complete(6).unwrap();
    let mut second = admission.admit_complete(0).unwrap();
    let refused = second.grow(5).unwrap_err();
    assert_eq!(refused.retry_after(), Some(Duration::from_secs(3)));
    assert_eq!(admission.gauge.get(), 6);
    second.grow(4).unwrap();
    first.shrink(100);
    second.grow(6).unwrap();
    drop((first, second));
    assert_eq!(admission.gauge.get(), 0);
}

#[test]
fn requests_are_counted() {
    let (admission, _time) = admission(1, 10);
    let first = admission.admit_complete(0).unwrap();
    assert!(is_busy(admission.admit_complete(0), "requests"));
    assert!(is_busy(admission.admit_upload(sender(1)), "requests"));
    drop(first);
    assert!(admission.admit_complete(0).is_ok());
}

#[test]
fn the_queue_is_limited_by_recent_throughput() {
    let (admission, time) = admission(100, 1 << 30);
    let queue = |mebi: usize| admission.admit_complete(mebi * MEBI).unwrap();
    // Nothing is known of the rate yet.
    let waiting = queue(33);
    assert!(is_busy(admission.admit_upload(sender(1)), "bytes"));
    drop(waiting);
    // 33 and 67 MiB were finished in this second, so 200 MiB take two seconds.
    drop(queue(67));
    let waiting = [queue(150), queue(50)];
    assert!(admission.admit_upload(sender(1)).is_ok());
    let more = queue(1);
    assert!(is_busy(admission.admit_upload(sender(1)), "bytes"));
    drop(more);
    time.advance(Duration::from_secs(7));
    assert!(admission.admit_upload(sender(1)).is_ok());
    // That second has now left the window.
    time.advance(Duration::from_secs(1));
    assert!(admission.admit_upload(sender(1)).is_err());
    drop(waiting);
    assert!(admission.admit_upload(sender(1)).is_ok());
}

#[test]
fn incomplete_uploads_do_not_count_as_queued() {
    let (admission, _time) = admission(100, 1 << 30);
    let (mut slow, _eviction) = admission.admit_upload(sender(1)).unwrap();
    slow.grow(500 * MEBI).unwrap();
    let (mut quick, _eviction) = admission.admit_upload(sender(2)).unwrap();
    quick.grow(33 * MEBI).unwrap();
    quick.queue().unwrap();
    // The queue is full now, so the slow request has to retry.
    assert!(is_busy(slow.queue(), "bytes"));
    assert_eq!(admission.gauge.get(), 533 << 20);
    drop((slow, quick));
    assert_eq!(admission.gauge.get(), 0);
}

#[test]
fn a_stalled_upload_is_evicted_for_other_requests() {
    let (admission, time) = admission(2, 100);
    let (mut stalled, mut eviction) = admission.admit_upload(sender(1)).unwrap();
    stalled.grow(80).unwrap();
    let (mut other, _eviction) = admission.admit_upload(sender(2)).unwrap();
    // As many bodies as are allowed, and both grew just now.
    assert!(admission.admit_upload(sender(3)).is_err());
    time.advance(Duration::from_secs(1));
    other.grow(20).unwrap();
    assert_eq!(eviction.try_recv(), Ok(None));
    other.grow(1).unwrap();
    assert_eq!(eviction.try_recv(), Ok(Some(())));
    assert_eq!(admission.gauge.get(), 21);
    assert!(stalled.grow(1).is_err() && stalled.queue().is_err());
    drop(stalled);
    assert_eq!(admission.gauge.get(), 21);

    // A queued request evicts stalled uploads, but not active ones.
    let mut work = admission.admit_complete(0).unwrap();
    assert!(work.grow(80).is_err());
    time.advance(Duration::from_secs(1));
    work.grow(80).unwrap();
    assert!(other.queue().is_err());
    drop((other, work));
    assert_eq!(admission.gauge.get(), 0);
}

#[test]
fn the_largest_upload_is_evicted() {
    let (admission, _time) = admission(10, 100);
    let (mut large, mut eviction) = admission.admit_upload(sender(1)).unwrap();
    large.grow(70).unwrap();
    let (mut small, _eviction) = admission.admit_upload(sender(2)).unwrap();
    small.grow(30).unwrap();
    assert!(large.grow(1).is_err(), "its own");
    assert_eq!(eviction.try_recv(), Ok(None));
    small.grow(1).unwrap();
    assert_eq!(eviction.try_recv(), Ok(Some(())));
}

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
    let bounds = AdmissionLimits { requests_max, bytes_max, wait_max, retry_after };
    (AdmissionController::new(bounds, time.clock(), gauge), time)
}

pub(super) fn sender(port: u16) -> UploadSender {
    let connection = Some(ConnectionId(([127, 0, 0, 1], port).into()));
    UploadSender { tenant: TenantId::single(), connection }
}

#[test]
fn bytes_are_given_back() {
    let (admission, _time) = admission(2, 10);
    let mut first = admission.enter_whole(6).unwrap();
    let mut second = admission.enter_whole(0).unwrap();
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
    let first = admission.enter_whole(0).unwrap();
    assert!(matches!(admission.enter_whole(0), Err(PushError::Busy { what: "requests", .. })));
    assert!(matches!(admission.enter(sender(1)), Err(PushError::Busy { what: "requests", .. })));
    drop(first);
    assert!(admission.enter_whole(0).is_ok());
}

#[test]
fn nobody_is_let_in_behind_more_bytes_than_are_finished_in_time() {
    let (admission, time) = admission(100, 1 << 30);
    let queue = |mebi: usize| admission.enter_whole(mebi * MEBI).unwrap();
    // Nothing is known of the rate yet.
    let waiting = queue(33);
    assert!(matches!(admission.enter(sender(1)), Err(PushError::Busy { what: "bytes", .. })));
    drop(waiting);
    // 33 and 67 MiB were finished in this second: 200 MiB take two.
    drop(queue(67));
    let waiting = [queue(150), queue(50)];
    assert!(admission.enter(sender(1)).is_ok());
    let more = queue(1);
    assert!(matches!(admission.enter(sender(1)), Err(PushError::Busy { what: "bytes", .. })));
    drop(more);
    time.advance(Duration::from_secs(7));
    assert!(admission.enter(sender(1)).is_ok());
    // So long ago that it says nothing of now.
    time.advance(Duration::from_secs(1));
    assert!(admission.enter(sender(1)).is_err());
    drop(waiting);
    assert!(admission.enter(sender(1)).is_ok());
}

#[test]
fn bodies_on_their_way_keep_nobody_waiting() {
    let (admission, _time) = admission(100, 1 << 30);
    let (mut slow, _given_up) = admission.enter(sender(1)).unwrap();
    slow.grow(500 * MEBI).unwrap();
    let (mut quick, _given_up) = admission.enter(sender(2)).unwrap();
    quick.grow(33 * MEBI).unwrap();
    quick.queue().unwrap();
    // What is there is waited for, and the slow one has to come again.
    assert!(matches!(slow.queue(), Err(PushError::Busy { what: "bytes", .. })));
    assert_eq!(admission.gauge.get(), 533 << 20);
    drop((slow, quick));
    assert_eq!(admission.gauge.get(), 0);
}

#[test]
fn a_stalled_body_gives_way_to_those_that_come_and_to_the_queue() {
    let (admission, time) = admission(2, 100);
    let (mut stalled, mut given_up) = admission.enter(sender(1)).unwrap();
    stalled.grow(80).unwrap();
    let (mut other, _given_up) = admission.enter(sender(2)).unwrap();
    // As many bodies as are allowed, and both grew just now.
    assert!(admission.enter(sender(3)).is_err());
    time.advance(Duration::from_secs(1));
    other.grow(20).unwrap();
    assert_eq!(given_up.try_recv(), Ok(None));
    other.grow(1).unwrap();
    assert_eq!(given_up.try_recv(), Ok(Some(())));
    assert_eq!(admission.gauge.get(), 21);
    assert!(stalled.grow(1).is_err() && stalled.queue().is_err());
    drop(stalled);
    assert_eq!(admission.gauge.get(), 21);

    // Work goes before bodies that stall, not before those that come.
    let mut work = admission.enter_whole(0).unwrap();
    assert!(work.grow(80).is_err());
    time.advance(Duration::from_secs(1));
    work.grow(80).unwrap();
    assert!(other.queue().is_err());
    drop((other, work));
    assert_eq!(admission.gauge.get(), 0);
}

#[test]
fn who_has_most_on_the_way_makes_room() {
    let (admission, _time) = admission(10, 100);
    let (mut large, mut given_up) = admission.enter(sender(1)).unwrap();
    large.grow(70).unwrap();
    let (mut small, _given_up) = admission.enter(sender(2)).unwrap();
    small.grow(30).unwrap();
    assert!(large.grow(1).is_err(), "its own");
    assert_eq!(given_up.try_recv(), Ok(None));
    small.grow(1).unwrap();
    assert_eq!(given_up.try_recv(), Ok(Some(())));
}

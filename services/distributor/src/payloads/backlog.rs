//! Recognises the senders that slower acknowledgements hold back, and whose queues would overflow.
//!
//! A sender has a limit on its requests in flight. With a backlog, it is at that limit nearly all the
//! time, whereas the requests of other senders pile up and are acknowledged in turns. A sender is known by
//! its IP address, because it may use a connection for each request. All times are on the monotonic clock.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

/// The time for which a sender is observed. A collector's default queue takes what it cannot send meanwhile.
const PERIOD: Duration = Duration::from_secs(2);

/// A sender has a backlog if its mean number of requests in flight is this close to the highest.
const BUSY_PERCENT: u32 = 85;

/// How long the requests of such a sender go into the log.
const EXEMPTION: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct BacklogDetector {
    senders: HashMap<IpAddr, SenderLoad>,
    swept_at: Duration,
}

#[derive(Debug, Default)]
struct SenderLoad {
    in_flight: u32,
    changed_at: Duration,
    period_began: Duration,
    in_flight_max: u32,
    /// The time in flight of all requests in this period.
    waited: Duration,
    exempt_until: Duration,
}

impl SenderLoad {
    fn set_in_flight(&mut self, in_flight: u32, now: Duration) {
        self.waited += now.saturating_sub(self.changed_at) * self.in_flight;
        let age = now.saturating_sub(self.period_began);
        if age >= PERIOD {
            if self.waited * 100 > age * self.in_flight_max * BUSY_PERCENT {
                self.exempt_until = now + EXEMPTION;
            }
            (self.period_began, self.in_flight_max, self.waited) = (now, 0, Duration::ZERO);
        }
        (self.in_flight, self.changed_at) = (in_flight, now);
        self.in_flight_max = self.in_flight_max.max(in_flight);
    }
}

impl BacklogDetector {
    pub(super) fn has_backlog(&self, sender: IpAddr, now: Duration) -> bool {
        self.senders.get(&sender).is_some_and(|load| now < load.exempt_until)
    }

    pub(super) fn start_request(&mut self, sender: IpAddr, now: Duration) {
        if now >= self.swept_at + EXEMPTION {
            self.senders.retain(|_, load| load.in_flight > 0 || now < load.changed_at + EXEMPTION);
            self.swept_at = now;
        }
        let load = self.senders.entry(sender).or_default();
        load.set_in_flight(load.in_flight + 1, now);
    }

    pub(super) fn finish_request(&mut self, sender: IpAddr, now: Duration) {
        if let Some(load) = self.senders.get_mut(&sender) {
            load.set_in_flight(load.in_flight - 1, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a sender with so many workers, and a request every so many milliseconds, is found to have a
    /// backlog. A payload takes 80 ms, and a worker needs 10 ms between two requests.
    fn is_held_back(workers: usize, period: u64) -> bool {
        let (mut detector, sender) = (BacklogDetector::default(), IpAddr::from([10, 0, 0, 1]));
        let (mut acknowledged_at, mut queued) = (vec![0; workers], 0);
        (1_000..10_000).any(|millis| {
            let now = Duration::from_millis(millis);
            queued += u32::from(millis % period == 0);
            for at in &mut acknowledged_at {
                if *at == millis {
                    detector.finish_request(sender, now);
                } else if *at + 10 <= millis && queued > 0 {
                    (*at, queued) = (millis.next_multiple_of(150) + 80, queued - 1);
                    detector.start_request(sender, now);
                }
            }
            detector.has_backlog(sender, now)
        })
    }

    #[test]
    fn only_a_sender_that_cannot_keep_up_has_a_backlog() {
        assert!(is_held_back(10, 10) && is_held_back(10, 14) && is_held_back(1, 100));
        assert!(!is_held_back(10, 30) && !is_held_back(100, 5) && !is_held_back(1, 500));
    }
}

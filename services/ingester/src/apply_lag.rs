//! Keeps the log of a shard close to its head: what the head cannot add soon is not acknowledged yet.

use std::collections::VecDeque;

use clew_raft::Leadership;
use tokio::sync::watch;

use crate::payloads::PayloadWait;

/// Log bytes that may be committed and not yet in the head. A read waits for them, and a full segment still
/// takes them, because they come before the end of its type epoch.
const BYTES_MAX: usize = 1 << 20;

/// How much more the log takes while the head waits for payloads. It is about what fills the memory of a head.
const BACKLOG_BYTES_MAX: usize = 128 << 20;

/// How far the log is ahead of the head.
pub(crate) struct ApplyLag {
    consumed: watch::Receiver<u64>,
    leadership: watch::Receiver<Leadership>,
    payloads: watch::Receiver<PayloadWait>,
    /// Entries not seen in the head yet: (log index, bytes with the batches that it refers to).
    entries: VecDeque<(u64, usize)>,
    bytes: usize,
    /// What is allowed beyond the limit, because the head has waited for payloads.
    backlog: usize,
}

impl ApplyLag {
    /// `consumed` is the head's progress.
    pub(crate) fn new(
        consumed: watch::Receiver<u64>,
        leadership: watch::Receiver<Leadership>,
        payloads: watch::Receiver<PayloadWait>,
    ) -> ApplyLag {
        ApplyLag { consumed, leadership, payloads, entries: VecDeque::new(), bytes: 0, backlog: 0 }
    }

    pub(crate) fn push(&mut self, index: u64, bytes: usize) {
        self.entries.push_back((index, bytes));
        self.bytes += bytes;
    }

    /// Drops the entries that the head has consumed, and returns whether the lag is still too large.
    pub(crate) fn exceeds_limit(&mut self) -> bool {
        // A follower has no head to wait for.
        let is_leader = self.leadership.borrow_and_update().is_leader;
        let consumed = *self.consumed.borrow_and_update();
        while let Some((_, bytes)) =
            self.entries.pop_front_if(|(index, _)| !is_leader || *index <= consumed)
        {
            self.bytes -= bytes;
            // Half of what the head then does goes to the backlog, and half to new entries.
            self.backlog = self.backlog.saturating_sub(bytes / 2);
        }
        if self.entries.is_empty() {
            self.backlog = 0;
        }
        if *self.payloads.borrow_and_update() != PayloadWait::None {
            self.backlog = self.bytes.min(BACKLOG_BYTES_MAX);
        }
        self.bytes >= BYTES_MAX + self.backlog
    }

    /// Completes when the limit may no longer be exceeded. Returns false if the replica has stopped.
    pub(crate) async fn changed(&mut self) -> bool {
        tokio::select! {
            changed = self.leadership.changed() => changed.is_ok(),
            changed = self.consumed.changed() => changed.is_ok(),
            changed = self.payloads.changed() => changed.is_ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leading() -> watch::Sender<Leadership> {
        watch::Sender::new(Leadership { is_leader: true, ..Leadership::default() })
    }

    #[test]
    fn unconsumed_entries_count() {
        let (consumed, leads, payloads) =
            (watch::Sender::new(4), leading(), watch::Sender::default());
        let mut lag = ApplyLag::new(consumed.subscribe(), leads.subscribe(), payloads.subscribe());
        lag.push(5, BYTES_MAX - 1);
        assert!(!lag.exceeds_limit());
        lag.push(7, 1);
        assert!(lag.exceeds_limit());
        consumed.send_replace(6);
        assert!(!lag.exceeds_limit());
        // Rebuilding a head moves its index back.
        consumed.send_replace(4);
        assert!(!lag.exceeds_limit());
        consumed.send_replace(7);
        assert!(!lag.exceeds_limit());
        assert_eq!(lag.bytes, 0);
        lag.push(9, BYTES_MAX);
        assert!(lag.exceeds_limit());
        leads.send_replace(Leadership::default());
        assert!(!lag.exceeds_limit(), "a follower has no head to wait for");
    }

    #[test]
    fn the_log_takes_a_limited_backlog_while_payloads_are_read_and_goes_on_while_that_shrinks() {
        let (consumed, leads) = (watch::Sender::new(0), leading());
        let payloads = watch::Sender::new(PayloadWait::Reading);
        let mut lag = ApplyLag::new(consumed.subscribe(), leads.subscribe(), payloads.subscribe());
        let mut last = 0;
        let mut fill = |lag: &mut ApplyLag| {
            let before = last;
            while !lag.exceeds_limit() {
                last += 1;
                lag.push(last, BYTES_MAX);
            }
            last - before
        };
        assert_eq!(fill(&mut lag), 129);
        payloads.send_replace(PayloadWait::None);
        consumed.send_replace(100);
        assert_eq!(fill(&mut lag), 50);
        consumed.send_replace(1_000);
        assert_eq!((lag.exceeds_limit(), lag.backlog), (false, 0));
    }
}

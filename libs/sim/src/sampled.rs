//! A tenant whose traces are thinned out with age. One half has a root that a rule keeps, and has
//! to stay; the others go, each as a whole. Of some, the second half only comes when the first one
//! may be gone: it has to follow, although a rule would keep it.

use std::time::Duration;

use crate::actors::{Actors, spans_of};
use crate::http_client::Reply;
use crate::ledger::{SPANS, Trace};

/// The tenant, which no other rule of a run is about.
pub(crate) const SAMPLED: usize = 2;

/// Only the first part of a trace has the root, so judging the parts one by one tears traces apart.
/// The first rule keeps second halves that are judged alone.
pub(crate) const RULES: [&str; 3] = [
    "keep all for tenant-2 when { name = `root` } !> { name = `second` }",
    "keep all for tenant-2 when { name = `root` && span:id =~ `[0-7].*` }",
    "keep none after 100s for tenant-2",
];

/// Parts that arrive later than this may be there for a while when the others are gone already.
const LATE: Duration = Duration::from_secs(60);

/// How long after its last part arrived a trace has to be there as a whole or gone.
const DECIDED: Duration = Duration::from_secs(160);

impl Trace {
    /// Whether the rules remove the trace, or cannot tell because its root may never have arrived.
    pub(crate) fn may_be_sampled(&self) -> bool {
        self.tenant == SAMPLED
            && (self.spans[0] >> 63 == 1 || !self.acked().contains(&self.spans[0]))
    }

    /// Whether all of it arrived, and in time or long ago.
    fn is_decided(&self, now_unix_nanos: u64) -> bool {
        let Some(ended) = self.ended_unix_nanos else { return false };
        let is_longer = |from: u64, to: u64, than: Duration| {
            u128::from(to.saturating_sub(from)) > than.as_nanos()
        };
        self.is_whole()
            && (!is_longer(self.began_unix_nanos, ended, LATE)
                || is_longer(ended, now_unix_nanos, DECIDED))
    }
}

impl Actors {
    /// Checks that a trace is there as a whole, or gone. Returns whether the response was complete.
    pub(crate) fn check_sampled(&self, trace: &Trace, reply: Option<&Reply>) -> bool {
        let found = match reply {
            Some(reply) if reply.status == 404 => 0,
            Some(reply) if reply.status == 200 => spans_of(&reply.json()).len(),
            _ => return false,
        };
        if reply.is_some_and(|reply| reply.partial.is_some()) {
            return false;
        }
        if trace.is_decided(self.client.clock.now_unix().0) {
            match found {
                0 => self.tally.lock().sampled += 1,
                SPANS => {}
                _ => self.journal.violation(
                    "S1",
                    format_args!("{found} of {SPANS} spans of {} stayed", trace.hex()),
                ),
            }
        }
        true
    }
}

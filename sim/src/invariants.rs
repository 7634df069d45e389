//! Invariants that hold under all faults, each with a file and an ID. The actors check the promises
//! that clients can observe (P1 to P4, P9).

mod bucket;
mod flushes;
mod grace;
mod history;
mod invariant;
mod leaders;
mod purge;
mod revision_rate;
mod spans;
mod watermark;

use std::collections::BTreeMap;

use clew_catalog::CatalogState;

use self::invariant::Invariant;
use crate::cluster::SimCluster;
use crate::journal::EventJournal;
use crate::network::HostName;

/// All invariants and their state.
pub(crate) struct InvariantChecker {
    invariants: Vec<Box<dyn Invariant>>,
    newest: u64,
    /// The revision that each member had when it was seen last.
    seen: BTreeMap<HostName, u64>,
}

impl InvariantChecker {
    pub(crate) fn new() -> InvariantChecker {
        let invariants: Vec<Box<dyn Invariant>> = vec![
            Box::<history::StateMachineSafety>::default(),
            Box::<watermark::MonotonicWatermark>::default(),
            Box::new(flushes::ContiguousFlushes),
            Box::new(bucket::ListedObjectsExist),
            Box::new(purge::PurgeAfterFlush),
            Box::new(grace::ReadObjectsExist),
            Box::<spans::SpanCountBound>::default(),
            Box::<revision_rate::RevisionRateLimit>::default(),
            Box::<leaders::ElectionSafety>::default(),
        ];
        InvariantChecker { invariants, newest: 0, seen: BTreeMap::new() }
    }

    /// Checks every rule on every member that runs.
    pub(crate) fn check(&mut self, cluster: &SimCluster, journal: &EventJournal) {
        let members = cluster.members();
        for (_, member) in &members {
            self.newest = self.newest.max(member.inspect(CatalogState::revision));
        }
        // A restarted member may have a different state at the same revision.
        self.seen.retain(|name, _| members.iter().any(|(here, _)| here == name));
        let mut wanted = Some(self.newest);
        for (name, member) in members {
            member.inspect(|state| {
                let revision = state.revision();
                let is_newest = wanted.take_if(|newest| *newest == revision).is_some();
                let is_known = self.seen.insert(name.clone(), revision) == Some(revision);
                let polls =
                    |rule: &&mut Box<dyn Invariant>| !(is_known && rule.sees_catalog_only());
                for rule in self.invariants.iter_mut().filter(polls) {
                    if let Err(what) = rule.check(&name, state, is_newest, cluster) {
                        journal.violation(rule.id(), format_args!("{name}: {what}"));
                    }
                }
            });
        }
    }
}

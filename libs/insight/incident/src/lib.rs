//! Incidents, and the watcher that opens and ends them. `docs/design/incidents.md` explains the
//! design.
//!
//! A [`WatchSchedule`] tells when a tenant has new minutes, and a [`TenantWatcher`] judges them.
//! It reads through a [`WatchSource`], keeps what recurs in a [`RoutineLog`], and returns the
//! [`Incident`]s that have changed. Their [triage](Incident::triage) decides for each
//! [fault](TrackedFault) how urgent it is, and whether a [`MuteRule`] applies.

mod alert;
mod codec;
mod description;
mod fault;
mod figure;
mod grouping;
mod harm;
mod history;
mod incident;
mod migration;
mod mute;
mod routine;
mod schedule;
mod source;
mod sums;
mod triage;
mod watcher;

pub use alert::{FaultAlert, IncidentNotification};
pub use description::IncidentTexts;
pub use fault::{FaultDescription, TrackedFault};
pub use harm::HarmBudget;
pub use incident::{Incident, IncidentEvent, IncidentEventKind, IncidentId, IncidentIdError};
pub use mute::{MuteError, MuteRule, MuteSubject};
pub use routine::RoutineLog;
pub use schedule::WatchSchedule;
pub use source::WatchSource;
pub use triage::TriagePolicy;
pub use watcher::{IncidentUpdate, TenantWatcher, WatchedRecords};

#[cfg(test)]
mod tests;

//! Incidents, and the watcher that opens and ends them. `docs/design/incidents.md` explains the
//! design.
//!
//! A [`WatchSchedule`] tells when a tenant has new minutes, and a [`TenantWatcher`] judges them.
//! It reads through a [`WatchSource`], and returns the [`Incident`]s that have changed. Their
//! [triage](Incident::triage) decides how urgent they are, and whether a [`MuteRule`] applies.

mod codec;
mod description;
mod fault;
mod incident;
mod mute;
mod schedule;
mod source;
mod sums;
mod triage;
mod watcher;

pub use description::IncidentTexts;
pub use fault::TrackedFault;
pub use incident::{Incident, IncidentEvent, IncidentEventKind, IncidentId, IncidentIdError};
pub use mute::{MuteError, MuteRule, MuteSubject};
pub use schedule::WatchSchedule;
pub use source::WatchSource;
pub use watcher::{IncidentUpdate, TenantWatcher};

#[cfg(test)]
mod tests;

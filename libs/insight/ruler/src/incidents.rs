//! Watches tenants for incidents, and stores these. See `docs/design/incidents.md`.

mod evaluation;
pub(crate) mod metrics;
mod source;
mod store;
mod triage;
pub(crate) mod watcher;

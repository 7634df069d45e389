//! Notifies people of incidents and of the alerts of SLOs and alert rules.

pub(crate) mod alert;
pub(crate) mod alert_senders;
mod alert_states;
pub(crate) mod alertmanager;
mod delivery;
pub(crate) mod dispatcher;
mod filter_warnings;
pub(crate) mod incidents;
mod message;
mod open_alerts;
mod pagerduty;
pub(crate) mod receiver;
pub(crate) mod rounds;
mod teams;
mod test_notification;
pub(crate) mod text;
pub(crate) mod webhook;

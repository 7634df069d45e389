//! Notifies people of incidents and of the alerts of SLOs.

pub(crate) mod alert;
pub(crate) mod alertmanager;
mod delivery;
mod filter_warnings;
pub(crate) mod incidents;
mod message;
mod pagerduty;
pub(crate) mod receiver;
pub(crate) mod rounds;
mod teams;
mod test_notification;
pub(crate) mod text;
pub(crate) mod webhook;

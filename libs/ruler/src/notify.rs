//! Notifies people of incidents and of the alerts of SLOs.

pub(crate) mod alert;
pub(crate) mod alertmanager;
pub(crate) mod incidents;
mod message;
pub(crate) mod receiver;
pub(crate) mod rounds;
pub(crate) mod text;
pub(crate) mod webhook;

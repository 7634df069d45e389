//! Notifies people of incidents. The alerts of SLOs share the client for Alertmanager.

pub(crate) mod alert;
pub(crate) mod alertmanager;
pub(crate) mod incidents;
mod message;
pub(crate) mod rounds;
pub(crate) mod text;
mod webhook;

//! Evaluates SLOs and alert rules, sends their alerts, and sends span metrics by remote write. It
//! runs inside of queriers, and one of them at a time holds the lease for each task.

mod alert_rule;
mod config;
mod documents;
mod evidence;
pub mod http_client;
mod incidents;
mod metrics;
mod mutes;
mod notify;
mod owners;
mod remote_write;
mod ruler;
mod sampler_wait;
mod slo;
mod tasks;

pub use alert_rule::{AlertRule, prometheus_labels};
pub use config::{
    IncidentsConfig, MuteConfig, ReceiverConfig, RemoteWriteConfig, RulerConfig, SloConfig,
};
pub use ruler::Ruler;
pub use slo::alert_rules::{SEVERITIES, absent_alert, alert_labels};
pub use slo::{SloStatus, SloStatuses};

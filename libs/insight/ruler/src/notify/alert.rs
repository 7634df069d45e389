//! An alert, as Alertmanager's API takes it.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use serde_json::{Value, json};

use crate::config::RulerConfig;

/// Alertmanager resolves an alert that was not repeated for this long.
const ENDS_AFTER: Duration = Duration::from_secs(300);

/// Alertmanager keeps no alerts over a restart, so its API asks clients to repeat resolved ones for
/// this long.
const RESOLVED_RETENTION: Duration = Duration::from_secs(300);

/// The labels of an alert, which identify it.
pub(crate) type AlertLabels = BTreeMap<String, String>;

#[derive(Debug)]
pub(crate) struct AlertState {
    pub(crate) starts_at: UnixNanos,
    pub(crate) resolved_at: Option<UnixNanos>,
    pub(crate) annotations: Value,
}

impl AlertState {
    /// Whether Alertmanager still needs to be told of it.
    pub(crate) fn is_repeated(&self, now: UnixNanos) -> bool {
        self.resolved_at.is_none_or(|resolved_at| now.since(resolved_at) <= RESOLVED_RETENTION)
    }

    /// `link` names the annotation with the page that the alert leads to.
    pub(crate) fn to_json(&self, labels: &AlertLabels, link: &str, now: UnixNanos) -> Value {
        let expiry = now.max(self.starts_at).as_seconds() + ENDS_AFTER.as_secs();
        // Alertmanager rejects an end before the start, as after a clock was set back.
        let ends_at =
            self.resolved_at.unwrap_or(UnixNanos::from_seconds(expiry)).max(self.starts_at);
        let mut alert = json!({
            "labels": labels,
            "annotations": self.annotations,
            "startsAt": format_rfc3339(self.starts_at),
            "endsAt": format_rfc3339(ends_at),
        });
        if let Some(link) = self.annotations.get(link) {
            alert["generatorURL"] = link.clone();
        }
        alert
    }
}

/// Adds the tenant and the external labels. As in Prometheus, an empty value is no label, and an
/// external label does not replace one that the alert has.
pub(crate) fn complete_labels(
    config: &RulerConfig,
    tenant: &TenantId,
    own: &[(&str, &str)],
) -> AlertLabels {
    let tenant = config.multitenancy_enabled.then_some(("tenant", tenant.as_str()));
    let own = own.iter().copied().chain(tenant).filter(|(_, value)| !value.is_empty());
    let mut labels = config.slo.external_labels.clone();
    labels.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
    labels
}

//! Keeps the alerts that webhooks have been told of in the catalog, so that the next holder of the
//! lease ends them, and does not repeat them.

use std::time::Duration;

use clew_api::incidents::AlertSeverity;
use clew_catalog::{RecordSlo, SLO_RECORD_BYTES_MAX};
use clew_coordinator::StoredRecords;
use clew_model::TenantId;
use clew_runtime::ServiceError;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::alert::AlertLabels;
use super::alert_senders::AlertSource;
use crate::ruler::Ruler;

/// The first line of a record, with the version of its format. Each further line is an alert.
const HEADER: &str = "open alerts 1\n";

/// Rules can have very many alerts, which must not take the room of the records of SLOs.
const RULE_ALERTS_MAX: usize = 2_000;

/// A full catalog evicts records that were not written for an hour.
const REWRITE_INTERVAL: Duration = Duration::from_secs(600);

/// An alert of which a webhook has been told, but not yet of its end. Its annotations are left out,
/// because they quote spans.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OpenAlert {
    pub(super) receiver: String,
    pub(super) tenant: String,
    /// Those that identify it.
    pub(super) labels: AlertLabels,
    pub(super) owner: Option<String>,
    pub(super) severity: AlertSeverity,
    pub(super) start_unix_nanos: u64,
}

/// The alerts of all tenants are in the records of one, so that those of a tenant which has no SLO
/// left are found, too.
pub(super) struct OpenAlertStore<'a> {
    ruler: &'a Ruler,
    source: AlertSource,
    /// What the catalog has. `None` until it has been read under this lease.
    stored: Option<Vec<OpenAlert>>,
    /// On the monotonic clock.
    rewrite_at: Duration,
}

impl<'a> OpenAlertStore<'a> {
    pub(super) fn new(ruler: &'a Ruler, source: AlertSource) -> Self {
        OpenAlertStore { ruler, source, stored: None, rewrite_at: Duration::ZERO }
    }

    /// The alerts that the last holder of the lease has left open. They are only returned once.
    pub(super) async fn take_over(&mut self) -> Result<Option<Vec<OpenAlert>>, ServiceError> {
        if self.stored.is_some() {
            return Ok(None);
        }
        let records = self.ruler.stored_records(&TenantId::single()).await?;
        self.stored = Some(decode(self.source, &records));
        Ok(self.stored.clone())
    }

    /// Replaces the stored alerts, once they have been taken over.
    pub(super) async fn store(&mut self, mut open: Vec<OpenAlert>) -> Result<(), ServiceError> {
        if self.source == AlertSource::Rule {
            open.truncate(RULE_ALERTS_MAX);
        }
        let (tenant, now) = (TenantId::single(), self.ruler.deps.clock.monotonic());
        if self.stored.as_ref().is_none_or(|stored| *stored == open && now < self.rewrite_at) {
            return Ok(());
        }
        // After a failure, it is not known what the catalog has.
        self.rewrite_at = Duration::ZERO;
        let records = self.ruler.stored_records(&tenant).await?;
        for (key, record) in encode(self.source, &open, &records) {
            let command =
                RecordSlo { tenant: tenant.clone(), key, record, revision: records.revision };
            self.ruler.coordinator.store_record(command).await?;
        }
        (self.stored, self.rewrite_at) = (Some(open), now + REWRITE_INTERVAL);
        Ok(())
    }
}

fn record_key(source: AlertSource, number: u64) -> u64 {
    let name = match source {
        AlertSource::Slo => "open alerts",
        AlertSource::Rule => "open alerts of rules",
    };
    clew_model::hash::hash(number, name.as_bytes())
}

/// The records with alerts, in the order of their numbers.
fn own_records(source: AlertSource, records: &StoredRecords) -> Vec<&[u8]> {
    let found = (0..u64::MAX).map_while(|number| records.by_key.get(&record_key(source, number)));
    found.map(|record| &record[..]).collect()
}

fn decode(source: AlertSource, records: &StoredRecords) -> Vec<OpenAlert> {
    let mut open = Vec::new();
    for record in own_records(source, records) {
        let lines = record.strip_prefix(HEADER.as_bytes()).unwrap_or_default();
        let alerts = serde_json::Deserializer::from_slice(lines).into_iter::<OpenAlert>();
        open.extend(alerts.map_while(Result::ok));
    }
    open
}

/// The records to write, with their keys. One that is no longer needed cannot be removed, so it is
/// emptied.
fn encode(source: AlertSource, open: &[OpenAlert], before: &StoredRecords) -> Vec<(u64, Vec<u8>)> {
    let mut texts = Vec::<String>::new();
    for alert in open {
        let line = format!("{}\n", json!(alert));
        match texts.last_mut() {
            Some(last) if last.len() + line.len() <= SLO_RECORD_BYTES_MAX => last.push_str(&line),
            _ => texts.push(format!("{HEADER}{line}")),
        }
    }
    let used = own_records(source, before).iter().rposition(|record| record.len() > HEADER.len());
    texts.resize(texts.len().max(used.map_or(0, |last| last + 1)), HEADER.to_owned());
    texts
        .into_iter()
        .zip(0..)
        .map(|(text, number)| (record_key(source, number), text.into_bytes()))
        .collect()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn any_number_of_alerts_replaces_the_stored_ones() {
        let mut records = StoredRecords::default();
        // The number of alerts, and of the records that are written.
        for (count, written) in [(0, 0), (1, 1), (40, 3), (2, 3), (0, 1), (0, 0)] {
            let open = Vec::from_iter((0..count).map(|start_unix_nanos| OpenAlert {
                receiver: "pager".to_owned(),
                tenant: "a".to_owned(),
                labels: AlertLabels::from([("slo".to_owned(), "b".repeat(900))]),
                owner: None,
                severity: AlertSeverity::Page,
                start_unix_nanos,
            }));
            let encoded = encode(AlertSource::Slo, &open, &records);
            assert_eq!(encoded.len(), written, "{count}");
            for (key, record) in encoded {
                assert!(record.len() <= SLO_RECORD_BYTES_MAX);
                records.by_key.insert(key, Bytes::from(record));
            }
            assert_eq!(decode(AlertSource::Slo, &records), open);
            assert_eq!(decode(AlertSource::Rule, &records), []);
        }
    }
}

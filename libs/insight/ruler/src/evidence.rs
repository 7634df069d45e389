//! Keeps what an incident takes from spans: its example traces and its texts.

use clew_catalog::EvidenceSubject;
use clew_incident::{Incident, IncidentTexts};
use clew_model::{TenantId, TraceId};
use clew_redaction::mask_secrets_in_json;
use clew_runtime::ServiceError;

use crate::ruler::Ruler;

impl Ruler {
    /// `revision` is that of the catalog before the texts were read.
    pub(crate) async fn keep_evidence(
        &self,
        tenant: &TenantId,
        incident: &Incident,
        texts: &IncidentTexts,
        revision: u64,
    ) -> Result<(), ServiceError> {
        let kept = self.coordinator.keep_texts(tenant, incident.id.0, texts.encode(), revision);
        Box::pin(kept).await.and(self.keep_examples(tenant, incident).await)
    }

    /// Keeps the example traces, with all spans and log records that have arrived by now.
    ///
    /// # Errors
    /// [`ServiceError`] if one of them cannot be read or stored.
    pub async fn keep_examples(
        &self,
        tenant: &TenantId,
        incident: &Incident,
    ) -> Result<(), ServiceError> {
        let traces = incident.example_traces();
        Box::pin(self.coordinator.keep_examples(tenant, incident.id.0, &traces)).await
    }

    /// Removes the references to examples that have expired, or were deleted.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn hide_lost_examples(
        &self,
        tenant: &TenantId,
        incidents: &mut [Incident],
    ) -> Result<(), ServiceError> {
        let evidence = self.coordinator.evidence(tenant).await?;
        for Incident { id, causes, partial, .. } in incidents {
            // Texts go before any example. And if nothing could be copied, the originals may be there.
            let has_texts = evidence.get(EvidenceSubject::Texts(id.0)).is_some();
            if has_texts || *partial && evidence.of_incident(id.0).next().is_none() {
                continue;
            }
            let is_kept = |trace: &String| {
                TraceId::parse_padded(trace)
                    .is_ok_and(|trace| evidence.copies(trace).next().is_some())
            };
            for cause in causes {
                cause.slow_traces.retain(is_kept);
                cause.normal_traces.retain(is_kept);
                for example in [&mut cause.examples.bad, &mut cause.examples.normal] {
                    example.take_if(|span| !is_kept(&span.trace_id));
                }
            }
        }
        Ok(())
    }

    /// The incident with its texts, if they are still there. It is for showing, and must not be stored.
    pub async fn with_texts(&self, tenant: &TenantId, incident: Incident) -> Incident {
        match self.coordinator.incident_texts(tenant, incident.id.0).await {
            Ok(stored) => match stored.as_deref().and_then(decode_masked) {
                Some(texts) => incident.with_texts(&texts),
                None => incident,
            },
            Err(error) => {
                tracing::warn!(%tenant, incident = %incident.id, %error, "cannot read the texts of an incident");
                Incident { partial: true, ..incident }
            }
        }
    }
}

/// Spans may have been stored without masking, and no deletion reaches a notification.
fn decode_masked(stored: &[u8]) -> Option<IncidentTexts> {
    let shown = IncidentTexts { sources: None, ..IncidentTexts::decode(stored)? };
    let mut texts = serde_json::to_value(shown).ok()?;
    mask_secrets_in_json(&mut texts);
    serde_json::from_value(texts).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_texts_lose_their_secrets() {
        let texts = |password: &str| IncidentTexts {
            verdict: format!("cart fails: cannot connect to postgres://shop:{password}@db/shop"),
            causes: Vec::new(),
            diagnosed_until: 7,
            sources: None,
        };
        assert_eq!(decode_masked(&texts("hunter2").encode()), Some(texts("***")));
    }
}

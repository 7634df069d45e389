//! Keeps copies of traces and the texts of incidents, for pins and for the ruler. Only look-ups by ID
//! and deletions read the copies, so nothing counts them.

mod deletion;
pub(crate) mod quotes;
mod trace_copy;
mod upload;

use std::sync::Arc;

use bytes::Bytes;
use clew_bucket::BucketError;
use clew_catalog::{DropEvidence, EvidenceKey, EvidenceObject, EvidenceSubject, TenantEvidence};
use clew_model::{ErrorKind, TenantId, TraceId};
use clew_runtime::ServiceError;

use crate::coordinator::QueryCoordinator;

/// Beyond this number, the examples of an incident's earlier causes make room for the present ones.
const INCIDENT_EXAMPLES_MAX: usize = 32;

/// The error reason if the catalog refuses a command.
const REFUSED: &str = "evidence_refused";

impl QueryCoordinator {
    /// A revision that is above every deletion so far.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn catalog_revision(&self, tenant: &TenantId) -> Result<u64, ServiceError> {
        Ok(self.context.snapshots.views.refresh(tenant).await?.revision)
    }

    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn evidence(&self, tenant: &TenantId) -> Result<Arc<TenantEvidence>, ServiceError> {
        Ok(self.context.snapshots.views.refresh(tenant).await?.evidence.tenant(tenant))
    }

    /// Removes a pin, if there is one.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn unpin(&self, tenant: &TenantId, pin: EvidenceSubject) -> Result<(), ServiceError> {
        let key = self.evidence(tenant).await?.get(pin).map(|object| object.key.clone());
        self.drop_evidence(Vec::from_iter(key)).await
    }

    /// Keeps those of the traces that exist, and adds what has arrived since to earlier copies.
    ///
    /// # Errors
    /// The first [`ServiceError`]. The other traces are kept all the same.
    pub async fn keep_examples(
        &self,
        tenant: &TenantId,
        incident: u64,
        traces: &[TraceId],
    ) -> Result<(), ServiceError> {
        let traces = &traces[..traces.len().min(INCIDENT_EXAMPLES_MAX)];
        let mut result = Ok(());
        for &trace in traces {
            match self.keep(tenant, EvidenceSubject::Example { trace, incident }).await {
                // It is gone, or beyond a limit that a retry does not change.
                Err(error) if matches!(error.kind, ErrorKind::NotFound | ErrorKind::Invalid) => {
                    tracing::info!(%tenant, %trace, %error, "an example of an incident is not kept");
                }
                kept => result = result.and(kept),
            }
        }
        let evidence = self.evidence(tenant).await?;
        result.and(self.drop_evidence(surplus_examples(&evidence, incident, traces)).await)
    }

    /// Replaces the texts of an incident, which were read from spans after `revision`.
    ///
    /// # Errors
    /// [`ServiceError`] if they cannot be stored, or the tenant has deleted anything since.
    pub async fn keep_texts(
        &self,
        tenant: &TenantId,
        incident: u64,
        texts: Vec<u8>,
        revision: u64,
    ) -> Result<(), ServiceError> {
        let content = std::future::ready(Ok(texts));
        self.upload_evidence(tenant, EvidenceSubject::Texts(incident), revision, content).await
    }

    /// `None` if the texts have expired, or were deleted.
    ///
    /// # Errors
    /// [`ServiceError`] if they cannot be read.
    pub async fn incident_texts(
        &self,
        tenant: &TenantId,
        incident: u64,
    ) -> Result<Option<Bytes>, ServiceError> {
        let evidence = self.evidence(tenant).await?;
        let Some(object) = evidence.get(EvidenceSubject::Texts(incident)) else { return Ok(None) };
        self.read_evidence(object).await.map(Some)
    }

    async fn read_evidence(&self, object: &EvidenceObject) -> Result<Bytes, ServiceError> {
        let frame = self.bucket.get_range(&object.key.to_string(), 0..object.size).await;
        let frame = frame.map_err(|error| bucket_error(&error))?;
        let check = move || EvidenceObject::content(&frame).map(|content| frame.slice_ref(content));
        self.compute(check).await?.ok_or_else(|| damage_error(&object.key))
    }

    async fn drop_evidence(&self, keys: Vec<EvidenceKey>) -> Result<(), ServiceError> {
        if keys.is_empty() {
            return Ok(());
        }
        self.propose(DropEvidence { keys, uploads_of: None }, REFUSED).await
    }
}

fn surplus_examples(
    evidence: &TenantEvidence,
    incident: u64,
    shown: &[TraceId],
) -> Vec<EvidenceKey> {
    let mut earlier = Vec::from_iter(evidence.of_incident(incident).filter(|object| {
        let subject = object.key.subject;
        !evidence.is_pinned(subject) && subject.trace().is_some_and(|id| !shown.contains(&id))
    }));
    earlier.sort_by_key(|object| object.kept_at);
    let surplus = evidence.examples(incident).count().saturating_sub(INCIDENT_EXAMPLES_MAX);
    earlier.into_iter().take(surplus).map(|object| object.key.clone()).collect()
}

/// Whatever the bucket says, the caller has asked for nothing wrong or unknown.
fn bucket_error(error: &BucketError) -> ServiceError {
    ServiceError::new(ErrorKind::Unavailable, "bucket", error.to_string())
}

fn damage_error(key: &EvidenceKey) -> ServiceError {
    ServiceError::new(ErrorKind::Corrupt, "damaged", format!("{key} is damaged"))
}

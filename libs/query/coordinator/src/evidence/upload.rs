//! Writes evidence: announces an object to the catalog, reads its content, uploads and commits it.

use bytes::Bytes;
use clew_catalog::{
    BeginEvidence, CommitEvidence, EVIDENCE_UPLOAD_LEASE, EvidenceKey, EvidenceObject,
    EvidenceOutcome, EvidenceSubject, ForgetEvidence,
};
use clew_model::{ErrorKind, TenantId};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::new_reservation;

use super::{REFUSED, bucket_error};
use crate::coordinator::QueryCoordinator;

/// How often a subject is read if deletions keep cancelling its upload.
const ATTEMPTS_MAX: usize = 4;

/// The error reason for that.
const CANCELLED: &str = "evidence_cancelled";

impl QueryCoordinator {
    /// Sets a pin, or keeps an example. Doing so again adds what has arrived since.
    ///
    /// # Errors
    /// [`ServiceError`] if the trace is unknown, cannot be read completely, or does not fit.
    pub async fn keep(
        &self,
        tenant: &TenantId,
        subject: EvidenceSubject,
    ) -> Result<(), ServiceError> {
        let mut attempts = 1;
        loop {
            let revision = self.catalog_revision(tenant).await?;
            let content = Box::pin(async {
                match subject.trace() {
                    Some(id) => self.copy_trace(tenant, id).await,
                    None => Ok(Vec::new()),
                }
            });
            match Box::pin(self.upload_evidence(tenant, subject, revision, content)).await {
                Err(error) if error.reason == CANCELLED && attempts < ATTEMPTS_MAX => attempts += 1,
                result => return result,
            }
        }
    }

    pub(super) async fn upload_evidence(
        &self,
        tenant: &TenantId,
        subject: EvidenceSubject,
        revision: u64,
        content: impl Future<Output = Result<Vec<u8>, ServiceError>>,
    ) -> Result<(), ServiceError> {
        let key =
            EvidenceKey { tenant: tenant.clone(), subject, revision, random: self.rng.next_u64() };
        let deadline = self.context.clock.monotonic().saturating_add(EVIDENCE_UPLOAD_LEASE / 2);
        self.check_outcome(self.propose(BeginEvidence { key: key.clone() }, REFUSED).await?)?;
        let mut reservation = new_reservation();
        let prepare = async {
            let content = content.await?;
            reservation.grow(2 * content.len() as u64).await?;
            self.prepare_frame(&key, content).await
        };
        let frame = match prepare.await {
            Ok(Some(frame)) => frame,
            unsent => {
                let forgotten = self.propose(ForgetEvidence { keys: vec![key] }, REFUSED).await;
                return unsent.and(forgotten);
            }
        };
        // After the lease, a deletion no longer waits for the object. If the upload fails, it may
        // still take effect, so the announcement is left to expire.
        let too_late =
            || ServiceError::new(ErrorKind::Unavailable, "bucket", "the upload took too long");
        let time_left =
            deadline.checked_sub(self.context.clock.monotonic()).ok_or_else(too_late)?;
        let (name, size) = (key.to_string(), frame.len() as u64);
        let uploaded =
            self.context.clock.timeout(time_left, self.bucket.put_new(&name, frame)).await;
        uploaded.ok_or_else(too_late)?.map_err(|error| bucket_error(&error))?;
        let commit = CommitEvidence { key, size, quota: self.context.config.pinned_bytes_max.0 };
        self.check_outcome(self.propose(commit, REFUSED).await?)
    }

    /// The bytes to upload; `None` if the live object has the same.
    async fn prepare_frame(
        &self,
        key: &EvidenceKey,
        content: Vec<u8>,
    ) -> Result<Option<Bytes>, ServiceError> {
        let evidence = self.evidence(&key.tenant).await?;
        let size = (EvidenceObject::HEADER_BYTES + content.len()) as u64;
        if let Some(live) = evidence.get(key.subject).filter(|live| live.size == size)
            && self.read_evidence(live).await.is_ok_and(|stored| stored == content)
        {
            return Ok(None);
        }
        // The commit decides. This keeps refused pins from filling the bucket.
        self.check_outcome(evidence.check_quota(
            key.subject,
            size,
            self.context.config.pinned_bytes_max.0,
        ))?;
        self.compute(move || Some(EvidenceObject::frame(&content).into())).await
    }

    fn check_outcome(&self, outcome: EvidenceOutcome) -> Result<(), ServiceError> {
        match outcome {
            EvidenceOutcome::Accepted => Ok(()),
            EvidenceOutcome::Cancelled => {
                let message = "the copy was cancelled, because data was deleted while it was made";
                Err(ServiceError::new(ErrorKind::Unavailable, CANCELLED, message))
            }
            EvidenceOutcome::OverQuota { needed } => {
                let message = format!(
                    "the tenant's pins would take {needed} bytes, and its quota is {} \
                     (querier.incidents.pinned_bytes_max): remove other pins first",
                    self.context.config.pinned_bytes_max.0
                );
                Err(ServiceError::new(ErrorKind::Conflict, "pin_quota", message))
            }
        }
    }
}

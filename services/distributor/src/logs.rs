//! The steps that only logs take: whether they are accepted, and their translation to carriers.

use std::sync::Arc;

use bytes::Bytes;
use clew_logs::{TranslatedLogs, TranslationOptions, translate, translated_len_max};
use clew_model::otlp::{Rejections, Signal};
use clew_model::{ModelError, TenantId, UnixNanos};

use crate::admission::{AdmissionController, AdmissionPermit};
use crate::context::IngestContext;
use crate::error::PushError;

impl IngestContext {
    /// Where requests with this signal are admitted, unless it is refused altogether.
    pub(crate) fn admission(&self, signal: Signal) -> Result<&Arc<AdmissionController>, PushError> {
        if signal == Signal::Logs {
            if !self.config.logs.enabled.unwrap_or_else(|| !self.router.predates_logs()) {
                return Err(PushError::LogsDisabled);
            }
            if !self.router.supports_logs() {
                let message = "logs need feature level 6, which the cluster has not reached yet";
                return Err(self.unavailable("feature_level", message));
            }
        }
        Ok(&self.pipeline(signal).admission)
    }

    /// Replaces `body`, which `permit` covers, with the redacted carriers of its records. Also
    /// returns their [growth](TranslatedLogs::growth).
    pub(crate) fn translate_logs(
        &self,
        tenant: &TenantId,
        body: Bytes,
        received: UnixNanos,
        permit: &mut AdmissionPermit,
    ) -> Result<(Bytes, Vec<isize>, Rejections), PushError> {
        let limits = &self.logs.scan_limits;
        let bytes_max = limits.request_bytes_max;
        let reserved = translated_len_max(&body).min(bytes_max + body.len());
        permit.grow(reserved)?;
        let options = TranslationOptions { severity_min: self.severity_min, received, bytes_max };
        let TranslatedLogs { carriers, keys, growth, rejected } = translate(&body, options)
            .map_err(ModelError::Request)?
            .ok_or(PushError::TooLarge { form: "as it would be stored", bytes_max })?;
        permit.shrink((body.len() + reserved).saturating_sub(carriers.len()));
        drop(body);
        let mut carriers = Vec::from(self.redact(tenant, Signal::Logs, carriers.into(), permit)?);
        keys.assign_ids(&mut carriers);
        Ok((carriers.into(), growth, rejected))
    }
}

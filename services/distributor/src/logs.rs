//! The steps that only logs take: whether they are accepted, and their translation to carriers.

use std::sync::Arc;

use bytes::Bytes;
use clew_logs::{TranslatedLogs, TranslationOptions, translate, translated_len_max};
use clew_model::otlp::Signal;
use clew_model::{ModelError, TenantId, UnixNanos};

use crate::admission::{AdmissionController, AdmissionPermit};
use crate::context::IngestContext;
use crate::error::PushError;

impl IngestContext {
    /// Where requests with this signal are admitted, unless it is refused altogether.
    pub(crate) fn admission(&self, signal: Signal) -> Result<&Arc<AdmissionController>, PushError> {
        if signal == Signal::Logs
            && !self.config.logs.enabled.unwrap_or_else(|| !self.router.predates_logs())
        {
            return Err(PushError::LogsDisabled);
        }
        Ok(&self.pipeline(signal).admission)
    }

    /// Replaces `body`, which `permit` covers, with the redacted carriers of its records.
    pub(crate) fn translate_logs(
        &self,
        tenant: &TenantId,
        body: Bytes,
        received: UnixNanos,
        permit: &mut AdmissionPermit,
    ) -> Result<TranslatedLogs, PushError> {
        let limits = &self.logs.scan_limits;
        let bytes_max = limits.request_bytes_max;
        let reserved = translated_len_max(&body).min(bytes_max + body.len());
        permit.grow(reserved)?;
        let options = TranslationOptions {
            severity_min: self.severity_min,
            keeps_sampled_flag: self.router.supports_sampled_logs(),
            received,
            bytes_max,
        };
        let mut logs = translate(&body, options)
            .map_err(ModelError::Request)?
            .ok_or(PushError::TooLarge { form: "as it would be stored", bytes_max })?;
        permit.shrink((body.len() + reserved).saturating_sub(logs.carriers.len()));
        drop(body);
        let carriers = std::mem::take(&mut logs.carriers).into();
        logs.carriers = self.redact(tenant, Signal::Logs, carriers, permit)?.into();
        std::mem::take(&mut logs.keys).assign_ids(&mut logs.carriers);
        self.count_filtered(tenant, &logs);
        Ok(logs)
    }

    /// Senders are not told, because some log a partial success as an error, and export that too.
    fn count_filtered(&self, tenant: &TenantId, logs: &TranslatedLogs) {
        for (reason, records, advice) in logs.filtered.iter() {
            if self.warnings.should_log(&format!("{reason} {tenant}")) {
                tracing::warn!(%tenant, %reason, records, advice, "dropping log records");
            }
        }
        self.filtered_logs.add(tenant, &logs.carriers, &logs.filtered_sizes);
    }
}

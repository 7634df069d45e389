//! Applies a tenant's failure rules to a request.

use bytes::Bytes;
use clew_model::TenantId;

use crate::admission::AdmissionPermit;
use crate::context::IngestContext;
use crate::error::PushError;

impl IngestContext {
    /// This follows redaction, so that the filter of a rule finds what the same search would.
    pub(crate) fn apply_failure_rules(
        &self,
        tenant: &TenantId,
        body: Bytes,
        permit: &mut AdmissionPermit,
    ) -> Result<Bytes, PushError> {
        let Some(rules) = self.router.failure_rules(tenant) else { return Ok(body) };
        let Some(matches) = rules.find_matches(&body) else { return Ok(body) };
        permit.grow(matches.bytes_max())?;
        let rewritten = matches.rewrite();
        permit.shrink(body.len());
        Ok(rewritten.into())
    }
}

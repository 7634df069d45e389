//! The steps that HTTP and gRPC share: find the tenant, admit the request, and read its body.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_model::TenantId;
use http::request::Parts;

use crate::body::IncomingBody;
use crate::content_encoding::ContentEncoding;
use crate::context::IngestContext;
use crate::error::PushError;
use crate::push::{BodyFormat, PushOutcome, PushRequest};
use crate::tenant;
use crate::uploads::UploadSender;

/// Extracts the message from a body, and its actual encoding.
type UnframeFn = fn(Bytes, ContentEncoding) -> Result<(ContentEncoding, Bytes), PushError>;

/// A request whose headers have arrived.
pub(crate) struct IncomingRequest<'a> {
    pub(crate) head: &'a Parts,
    pub(crate) upload: &'a mut IncomingBody,
    pub(crate) format: BodyFormat,
    /// An error is only reported once the tenant is known.
    pub(crate) coding: Result<ContentEncoding, PushError>,
    /// When the client stops waiting, on the monotonic clock.
    pub(crate) deadline: Option<Duration>,
    /// The bytes of the body that are not part of the message.
    pub(crate) framing_bytes: usize,
    pub(crate) unframe: UnframeFn,
}

impl IncomingRequest<'_> {
    /// Ingests the request, or counts its refusal.
    pub(crate) async fn accept(
        self,
        ingest: &Arc<IngestContext>,
    ) -> Result<PushOutcome, PushError> {
        let tenant = tenant::from_headers(&self.head.headers, ingest.multitenancy_enabled);
        let (signal, known) = (self.format.signal(), tenant.clone().ok());
        let taken = match tenant {
            Ok(tenant) => self.push(ingest, tenant).await,
            Err(error) => Err(PushError::Tenant(error)),
        };
        taken.inspect_err(|refusal| ingest.record_refused_export(signal, known.as_ref(), refusal))
    }

    async fn push(
        self,
        ingest: &Arc<IngestContext>,
        tenant: TenantId,
    ) -> Result<PushOutcome, PushError> {
        let IncomingRequest { head, upload, format, coding, deadline, .. } = self;
        let coding = coding?;
        let sender = UploadSender::from_extensions(&tenant, &head.extensions);
        let (mut permit, eviction) = ingest.admission(format.signal())?.admit_upload(sender)?;
        let limits = ingest.body_limits(format.signal(), self.framing_bytes);
        let reading = upload.read(limits, &ingest.deps.clock, &mut permit, eviction);
        let (coding, raw) = (self.unframe)(ingest.with_deadline(deadline, reading).await?, coding)?;
        ingest.ingest(PushRequest { tenant, raw, coding, format, deadline, permit }).await
    }
}

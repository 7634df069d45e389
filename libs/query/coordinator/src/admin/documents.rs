//! Reads and writes documents: SLOs, alert rules, boards and markers.

use clew_catalog::{CommandError, DocumentKind, FeatureLevel, SetDocument};
use clew_model::TenantId;
use clew_proto::metastore::v1::{DocumentsRequest, StoredDocument};
use clew_runtime::ServiceError;

use crate::coordinator::QueryCoordinator;

/// Which documents to read.
#[derive(Debug, Clone, Copy)]
pub struct DocumentFilter<'a> {
    pub kind: DocumentKind,
    /// `None` for all tenants.
    pub tenant: Option<&'a TenantId>,
    /// With a name, the document has its earlier versions.
    pub name: Option<&'a str>,
    /// Documents that have not changed since this revision come without their content.
    pub known_revision: u64,
}

impl<'a> DocumentFilter<'a> {
    pub const fn new(tenant: &'a TenantId, kind: DocumentKind) -> Self {
        DocumentFilter { kind, tenant: Some(tenant), name: None, known_revision: 0 }
    }
}

#[derive(Debug, Default)]
pub struct DocumentListing {
    /// Sorted by tenant and name.
    pub documents: Vec<StoredDocument>,
    /// The revision of the catalog at which they were read.
    pub revision: u64,
}

impl QueryCoordinator {
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn documents(
        &self,
        DocumentFilter { kind, tenant, name, known_revision }: DocumentFilter<'_>,
    ) -> Result<DocumentListing, ServiceError> {
        let request = DocumentsRequest {
            records_of: String::new(),
            kind: kind as u32,
            tenant: tenant.map(TenantId::to_string).unwrap_or_default(),
            name: name.map(str::to_owned),
            known_revision,
        };
        let mut response = self.compaction_client().slos(request).await?.into_inner();
        // During an upgrade, a member of the metastore may ignore the filter.
        response.documents.retain(|document| {
            document.kind == kind as u32
                && tenant.is_none_or(|tenant| tenant.as_str() == document.tenant)
                && name.is_none_or(|name| name == document.name)
        });
        Ok(DocumentListing { documents: response.documents, revision: response.revision })
    }

    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable, or refuses the document.
    pub async fn set_document(&self, mut request: SetDocument) -> Result<(), ServiceError> {
        if let Err(error) = self.require_level(FeatureLevel::DOCUMENTS) {
            // Release 0.5.0 would take any document for an SLO.
            if request.key.kind != DocumentKind::Slo {
                return Err(error);
            }
            // The caller's own comparison with the version that it has read must do.
            (request.author, request.replaces) = (String::new(), None);
        }
        self.propose(request, "document_refused").await
    }

    /// # Errors
    /// [`ServiceError`] if some nodes of the cluster may not support the level.
    pub fn require_level(&self, needs: FeatureLevel) -> Result<(), ServiceError> {
        let level = self.context.router.feature_level();
        if level >= needs {
            return Ok(());
        }
        let error = CommandError::NotYet { needs, level };
        Err(ServiceError::new(error.kind(), "feature_level", error.to_string()))
    }
}

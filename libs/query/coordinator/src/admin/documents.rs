//! Reads and writes documents: SLOs, alert rules, boards and markers.

use clew_catalog::{CommandError, DocumentKind, FeatureLevel, SetDocument};
use clew_model::TenantId;
use clew_proto::metastore::v1::{DocumentsRequest, DocumentsResponse, StoredDocument};
use clew_runtime::ServiceError;

use crate::coordinator::QueryCoordinator;

impl QueryCoordinator {
    /// The documents of a kind, sorted by name. With a name, only that one, with its earlier versions.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn documents(
        &self,
        tenant: &TenantId,
        kind: DocumentKind,
        name: Option<&str>,
    ) -> Result<Vec<StoredDocument>, ServiceError> {
        let (tenant, kind, name) = (tenant.to_string(), kind as u32, name.map(str::to_owned));
        let request = DocumentsRequest { tenant, kind, name, ..DocumentsRequest::default() };
        Ok(self.read_documents(&request).await?.documents)
    }

    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn read_documents(
        &self,
        request: &DocumentsRequest,
    ) -> Result<DocumentsResponse, ServiceError> {
        let mut response = self.compaction_client().slos(request.clone()).await?.into_inner();
        // During an upgrade, a member of the metastore may ignore the filter.
        response.documents.retain(|document| {
            document.kind == request.kind
                && (request.tenant.is_empty() || request.tenant == document.tenant)
                && request.name.as_ref().is_none_or(|name| *name == document.name)
        });
        Ok(response)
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

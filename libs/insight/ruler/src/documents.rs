//! Keeps the documents of one kind parsed. After a change, only the changed ones are read again.

mod cache;

use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{DocumentKind, SetDocument, SettingVersion};
use clew_model::{ErrorKind, TenantId};
use clew_proto::metastore::v1::{DocumentsRequest, StoredDocument};
use clew_runtime::ServiceError;

pub(crate) use self::cache::{DocumentCache, ParsedDocuments};
use crate::ruler::Ruler;

/// How long the metastore may take to respond. After that, the last known documents are used.
pub(crate) const METASTORE_TIMEOUT: Duration = Duration::from_secs(2);

impl<T> DocumentCache<T> {
    /// The current documents.
    pub(crate) async fn refresh(
        &self,
        ruler: &Ruler,
        kind: DocumentKind,
        parse: impl Fn(&StoredDocument) -> Option<T>,
    ) -> Result<ParsedDocuments<T>, ServiceError> {
        let (known_revision, known) = self.0.lock().clone();
        // Without multitenancy, the documents of other tenants are left over from before.
        let only = (!ruler.config.multitenancy_enabled).then(TenantId::single);
        let (tenant, kind) = (only.map(|of| of.to_string()).unwrap_or_default(), kind as u32);
        let request = DocumentsRequest { tenant, kind, known_revision, ..Default::default() };
        let read = ruler.coordinator.read_documents(&request);
        let late = || {
            ServiceError::new(ErrorKind::Unavailable, "timeout", "the metastore does not respond")
        };
        let listing =
            ruler.deps.clock.timeout(METASTORE_TIMEOUT, read).await.ok_or_else(late)??;
        let entry = |stored: &StoredDocument| {
            let key = (TenantId::parse(&stored.tenant).ok()?, stored.name.clone());
            let parsed = match stored.content.is_empty() {
                true => known.get(&key)?.clone(),
                false => parse(stored).map(Arc::new),
            };
            Some((key, parsed))
        };
        let current = Arc::new(listing.documents.iter().filter_map(entry).collect());
        *self.0.lock() = (listing.revision, Arc::clone(&current));
        Ok(current)
    }
}

impl Ruler {
    /// Stores or removes a document, and returns its new version. This querier uses it immediately,
    /// the others after a few seconds.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable, or refuses it.
    pub async fn set_document(&self, command: SetDocument) -> Result<SettingVersion, ServiceError> {
        let (kind, version) = (command.key.kind, SettingVersion::of_document(&command.content));
        self.coordinator.set_document(command).await?;
        if kind == DocumentKind::Slo {
            self.expire_loaded_slos();
        }
        Ok(version)
    }
}

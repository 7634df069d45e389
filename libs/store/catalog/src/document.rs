//! What users write for a tenant: SLOs, alert rules, boards, markers and failure rules. The catalog
//! keeps them as texts, which it does not parse.

pub use clew_api::documents::DocumentKind;
use clew_model::{TenantId, UnixNanos};

use crate::setting_version::SettingVersion;

/// Maximum length of the name of a document, and of its author, in bytes.
pub const DOCUMENT_NAME_BYTES_MAX: usize = 256;

/// Maximum number of earlier versions of a document.
pub const EARLIER_VERSIONS_MAX: usize = 10;

/// What the catalog takes of one kind. It keeps all documents in memory, and queriers read those of
/// a kind in one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DocumentLimits {
    /// The size of one version. The earlier versions together may have twice as much.
    pub bytes: usize,
    pub per_tenant: usize,
    pub total: usize,
}

impl DocumentLimits {
    pub const fn of(kind: DocumentKind) -> DocumentLimits {
        let (bytes, per_tenant, total) = match kind {
            DocumentKind::Slo => (4 << 10, 200, 4_000),
            DocumentKind::AlertRule => (4 << 10, 500, 4_000),
            DocumentKind::Board => (16 << 10, 200, 1_000),
            DocumentKind::Marker => (2 << 10, 1_000, 10_000),
            // They are part of the topology, and each is tested on every span of its tenant.
            DocumentKind::FailureRule => (1 << 10, 50, 500),
        };
        DocumentLimits { bytes, per_tenant, total }
    }
}

/// Identifies a document.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DocumentKey {
    pub tenant: TenantId,
    pub kind: DocumentKind,
    pub name: String,
}

/// A document as somebody has written it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DocumentVersion {
    pub content: String,
    /// Empty if it is not known.
    pub author: String,
    /// Zero if it was written below [`crate::FeatureLevel::DOCUMENTS`].
    pub written_at: UnixNanos,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    pub key: DocumentKey,
    pub current: DocumentVersion,
    /// The newest first.
    pub earlier: Vec<DocumentVersion>,
    /// Derived: the last revision of the catalog that may have changed it.
    pub revision: u64,
}

/// Stores a new version of a document. An empty content removes the document with all its versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetDocument {
    pub key: DocumentKey,
    pub content: String,
    pub author: String,
    /// If set, the command is refused unless the document still has this version.
    pub replaces: Option<SettingVersion>,
}

impl DocumentKey {
    /// # Errors
    /// Which limit the name or a version with this content exceeds.
    pub fn check_sizes(&self, content: &str) -> Result<(), String> {
        let (noun, bytes_max) = (self.kind.noun(), DocumentLimits::of(self.kind).bytes);
        if !(1..=DOCUMENT_NAME_BYTES_MAX).contains(&self.name.len()) {
            Err(format!("the name of the {noun} must have 1 to {DOCUMENT_NAME_BYTES_MAX} bytes"))
        } else if content.len() > bytes_max {
            Err(format!("the {noun} must have {bytes_max} bytes or less"))
        } else {
            Ok(())
        }
    }
}

impl SetDocument {
    /// Whether it is all that a cluster below [`crate::FeatureLevel::DOCUMENTS`] takes: the text of an SLO.
    pub(crate) fn is_plain_slo(&self) -> bool {
        self.key.kind == DocumentKind::Slo && self.author.is_empty() && self.replaces.is_none()
    }
}

//! Documents and the records of SLOs, as queriers read them.

use bytes::Bytes;
use clew_catalog::{CatalogState, Document, DocumentKind, DocumentVersion};
use clew_model::TenantId;
use clew_proto::metastore::v1::{DocumentsRequest, DocumentsResponse, StoredDocument};

/// Of the documents that the caller already has, it only gets the names.
pub(crate) fn list_documents(
    state: &CatalogState,
    tenant: Option<&TenantId>,
    request: &DocumentsRequest,
) -> DocumentsResponse {
    let encode = |Document { key, current, earlier, revision }: &Document| StoredDocument {
        tenant: key.tenant.to_string(),
        name: key.name.clone(),
        kind: key.kind as u32,
        earlier: earlier.iter().filter(|_| request.name.is_some()).map(encode_version).collect(),
        ..match (*revision..=state.revision()).contains(&request.known_revision) {
            true => StoredDocument::default(),
            false => encode_version(current),
        }
    };
    let kind = DocumentKind::from_number(request.kind);
    let all = kind.into_iter().flat_map(|kind| state.documents(tenant, kind));
    let named = all.filter(|of| request.name.as_ref().is_none_or(|name| *name == of.key.name));
    let documents = named.map(encode).collect();
    DocumentsResponse { documents, revision: state.revision(), ..DocumentsResponse::default() }
}

fn encode_version(version: &DocumentVersion) -> StoredDocument {
    let DocumentVersion { content, author, written_at } = version.clone();
    StoredDocument { content, author, written_unix_nanos: written_at.0, ..Default::default() }
}

pub(crate) fn list_slo_records(state: &CatalogState, tenant: TenantId) -> DocumentsResponse {
    let copied = |(key, record)| (key, Bytes::copy_from_slice(record));
    let records = state.slo_records(&tenant).map(copied).collect();
    DocumentsResponse { documents: Vec::new(), records, revision: state.revision() }
}

#[cfg(test)]
mod tests {
    use clew_catalog::{CatalogRequest, ClusterId, CreateCluster, DocumentKey, FeatureLevel};
    use clew_catalog::{RaiseFeatureLevel, SetDocument};
    use clew_model::UnixNanos;

    use super::*;

    #[test]
    fn a_reader_only_gets_the_contents_that_have_changed() {
        let set = |name: &str, content: &str| {
            let (tenant, name) = (TenantId::single(), name.to_owned());
            let key = DocumentKey { tenant, kind: DocumentKind::Slo, name };
            SetDocument { key, content: content.to_owned(), author: String::new(), replaces: None }
        };
        let commands = [
            CreateCluster { cluster: ClusterId([1; 16]), shard_count: 1 }.into_command(),
            RaiseFeatureLevel { to: FeatureLevel::DOCUMENTS }.into_command(),
            set("a", "1").into_command(),
            set("b", "2").into_command(),
            set("b", "3").into_command(),
        ];
        let mut state = CatalogState::new();
        for (index, command) in (1..).zip(commands) {
            state.apply(index, &command.encode(UnixNanos(1)));
        }
        // The last revision is that of another catalog.
        for (known_revision, expected) in
            [(0, ["1", "3"]), (4, ["", "3"]), (5, ["", ""]), (6, ["1", "3"])]
        {
            let request = DocumentsRequest { known_revision, ..DocumentsRequest::default() };
            let found = list_documents(&state, None, &request).documents;
            assert_eq!(Vec::from_iter(found.iter().map(|of| of.content.as_str())), expected);
        }
    }
}

//! Stores documents with their earlier versions, and bounds their number and size.

use std::collections::BTreeMap;

use clew_model::{TenantId, UnixNanos, inject_bug};

use super::CatalogState;
use crate::document::{
    DOCUMENT_NAME_BYTES_MAX, Document, DocumentKey, DocumentKind, DocumentLimits, DocumentVersion,
    EARLIER_VERSIONS_MAX, SetDocument,
};
use crate::feature::FeatureLevel;
use crate::outcome::{CommandError, CommandOutcome};
use crate::setting_version::SettingVersion;

impl CatalogState {
    pub(super) fn set_document(
        &mut self,
        command: SetDocument,
    ) -> Result<CommandOutcome, CommandError> {
        let SetDocument { key, content, author, replaces } = command;
        key.check_sizes(&content).map_err(|reason| CommandError::Invalid { reason })?;
        if author.len() > DOCUMENT_NAME_BYTES_MAX {
            let reason = format!("the author must have {DOCUMENT_NAME_BYTES_MAX} bytes or less");
            return Err(CommandError::Invalid { reason });
        }
        let stored = self.documents.get(&key).map_or("", |document| &document.current.content);
        let new = SettingVersion::of_document(&content);
        SettingVersion::of_document(stored).check_change(replaces, new)?;
        if stored == content {
            return Ok(CommandOutcome::TenantSet);
        }
        if stored.is_empty() {
            self.make_room_for_document(&key)?;
        }
        self.record_settings_change(true);
        if key.kind == DocumentKind::FailureRule {
            self.topology_revision = self.revision;
        }
        let replaced = self.documents.remove(&key);
        if !content.is_empty() {
            // Below this level, all replicas must have the state that release 0.5.0 would have.
            let (earlier, written_at) = match self.feature_level >= FeatureLevel::DOCUMENTS {
                true => (replaced.map(kept_versions).unwrap_or_default(), self.now),
                false => (Vec::new(), UnixNanos(0)),
            };
            let current = DocumentVersion { content, author, written_at };
            let document = Document { key: key.clone(), current, earlier, revision: self.revision };
            self.documents.insert(key, document);
        }
        Ok(CommandOutcome::TenantSet)
    }

    /// Pipelines add markers for ever, so a new one takes the place of its tenant's oldest. Notes on
    /// incidents only give way while they are the majority.
    fn make_room_for_document(&mut self, key: &DocumentKey) -> Result<(), CommandError> {
        let (limits, noun) = (DocumentLimits::of(key.kind), key.kind.noun());
        let own = || self.documents(Some(&key.tenant), key.kind);
        let (what, limit) = if own().count() >= limits.per_tenant {
            (format!("{noun}s of a tenant"), limits.per_tenant)
        } else if self.documents(None, key.kind).count() >= limits.total {
            (format!("{noun}s"), limits.total)
        } else {
            return Ok(());
        };
        // Within a JSON string, these quotes would be escaped.
        let is_note = |marker: &&Document| marker.current.content.contains(r#""incident":"#);
        let replaces_note = 2 * own().filter(is_note).count() > own().count();
        let replaceable =
            own().filter(|of| key.kind == DocumentKind::Marker && is_note(of) == replaces_note);
        let oldest = replaceable.min_by_key(|of| of.current.written_at).map(|of| of.key.clone());
        self.documents.remove(&oldest.ok_or_else(|| CommandError::full(&what, limit))?);
        Ok(())
    }

    /// The documents of a kind, of one tenant or of all. They are sorted by tenant and name.
    pub fn documents(
        &self,
        tenant: Option<&TenantId>,
        kind: DocumentKind,
    ) -> impl Iterator<Item = &Document> {
        self.documents.values().filter(move |Document { key, .. }| {
            key.kind == kind && tenant.is_none_or(|tenant| key.tenant == *tenant)
        })
    }

    pub(super) fn failure_rules(&self) -> BTreeMap<TenantId, Vec<(String, String)>> {
        let mut rules = BTreeMap::<_, Vec<_>>::new();
        for Document { key, current, .. } in self.documents(None, DocumentKind::FailureRule) {
            let rule = (key.name.clone(), current.content.clone());
            rules.entry(key.tenant.clone()).or_default().push(rule);
        }
        rules
    }

    /// Makes readers fetch all documents again, when it is not known which ones they have.
    pub(crate) fn mark_documents_changed(&mut self) {
        for document in self.documents.values_mut() {
            document.revision = self.revision;
        }
    }
}

/// The versions of a document that stay when it is replaced.
fn kept_versions(Document { key, current, earlier, .. }: Document) -> Vec<DocumentVersion> {
    inject_bug!("bug::document_forgets_versions", return Vec::new());
    let mut bytes = 0;
    let fits = |version: &DocumentVersion| {
        bytes += version.content.len();
        bytes <= 2 * DocumentLimits::of(key.kind).bytes
    };
    std::iter::once(current).chain(earlier).take(EARLIER_VERSIONS_MAX).take_while(fits).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use DocumentKind::{Board, FailureRule, Marker, Slo};

    fn catalog(level: u32) -> CatalogState {
        CatalogState { feature_level: FeatureLevel(level), ..CatalogState::new() }
    }

    fn set(state: &mut CatalogState, kind: DocumentKind, name: &str, content: &str) -> bool {
        (state.revision, state.now.0) = (state.revision + 1, state.now.0 + 1);
        let key = DocumentKey { tenant: TenantId::single(), kind, name: name.to_owned() };
        let author = if kind == Slo { String::new() } else { format!("author of {name}") };
        let content = content.to_owned();
        state.set_document(SetDocument { key, content, author, replaces: None }).is_ok()
    }

    fn first(state: &CatalogState, kind: DocumentKind) -> Document {
        state.documents(None, kind).next().unwrap().clone()
    }

    #[test]
    fn earlier_versions_are_bounded_by_number_and_size_and_survive_a_snapshot() {
        let state = &mut catalog(9);
        assert!((0..20).all(|number| set(state, Board, "a", &(number.min(17)).to_string())));
        let stored = first(state, Board);
        let contents = stored.earlier.iter().map(|of| of.content.parse::<u32>().unwrap());
        assert_eq!(Vec::from_iter(contents), Vec::from_iter((7..17).rev()));
        assert_eq!((stored.revision, stored.current.written_at), (18, UnixNanos(18)));
        let reopened = CatalogState::decode(&state.encode()).unwrap();
        assert_eq!(first(&reopened, Board), Document { revision: 20, ..stored });

        for letter in ["a", "b", "c", "d"] {
            assert!(set(state, Board, "a", &letter.repeat(DocumentLimits::of(Board).bytes)));
        }
        assert_eq!(first(state, Board).earlier.len(), 2);
        assert!(set(state, Board, "a", "") && set(state, Board, "a", "new"));
        assert_eq!(first(state, Board).earlier, []);
    }

    #[test]
    fn only_failure_rules_are_in_the_topology() {
        let state = &mut catalog(9);
        assert!(["b", "a"].into_iter().all(|name| set(state, FailureRule, name, name)));
        assert!(set(state, Board, "c", "c"));
        let sent = crate::Topology::decode(&state.topology().encode()).unwrap();
        let rules = ["a", "b"].map(|name| (name.to_owned(), name.to_owned()));
        assert_eq!((sent.revision, &sent.failure_rules[&TenantId::single()][..]), (2, &rules[..]));
        assert!(["b", "a"].into_iter().all(|name| set(state, FailureRule, name, "")));
        assert_eq!((state.topology_revision(), state.topology().failure_rules.len()), (5, 0));
    }

    #[test]
    fn below_its_level_an_slo_has_only_its_text() {
        let state = &mut catalog(8);
        assert!(set(state, Slo, "a", "1") && set(state, Slo, "a", "2"));
        let Document { current, earlier, .. } = first(state, Slo);
        assert_eq!(current, DocumentVersion { content: "2".to_owned(), ..Default::default() });
        assert_eq!(earlier, []);
    }

    #[test]
    fn only_a_marker_takes_the_place_of_the_oldest() {
        let state = &mut catalog(9);
        for (kind, is_taken, oldest) in [(Board, false, "0000"), (Marker, true, "0001")] {
            let limit = DocumentLimits::of(kind).per_tenant;
            assert!((0..limit).all(|number| set(state, kind, &format!("{number:04}"), "{}")));
            assert_eq!(set(state, kind, "one more", "{}"), is_taken);
            assert_eq!(state.documents(None, kind).count(), limit);
            assert_eq!(first(state, kind).key.name, oldest);
        }
    }

    #[test]
    fn markers_and_notes_each_keep_half_of_the_room() {
        let (state, limit) = (&mut catalog(9), DocumentLimits::of(Marker).per_tenant);
        let note = r#"{"text":"a","incident":"b"}"#;
        assert!(set(state, Marker, "a note", note));
        assert!((0..limit).all(|number| set(state, Marker, &format!("deploy {number}"), "{}")));
        assert_eq!(first(state, Marker).key.name, "a note");
        assert!((0..limit).all(|number| set(state, Marker, &format!("note {number}"), note)));
        let deploys = state.documents(None, Marker).filter(|of| of.current.content == "{}");
        assert_eq!(deploys.count(), limit / 2 - 1);
    }
}

//! The encoding of what readers fetch: views, their deltas, and objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::TenantId;

use super::adapters::values;
use super::{
    MessageFields, MessageWriter, Result, WireMessage, decode, encode, get, messages, put,
};
use crate::changes::EvidenceChange;
use crate::error::CatalogDecodeError;
use crate::object::ObjectMeta;
use crate::view::CatalogView;
use crate::view_transfer::ViewDelta;

const VIEW_VERSION: u32 = 1;

messages! {
    ViewDelta { 2: changed, 3: view, 4: evidence }
}

/// Written by hand, because the encoded objects depend on the scope.
impl WireMessage for CatalogView {
    fn write(&self, out: &mut MessageWriter) {
        put(out, 2, &self.revision);
        put(out, 3, &self.cluster);
        put(out, 4, &self.incarnation);
        put(out, 5, &self.generations);
        values::put(out, 6, &self.shards);
        put(out, 7, &self.scope.is_none());
        self.scope.iter().flatten().for_each(|tenant| put(out, 8, tenant));
        let objects = self.objects.values().flat_map(|objects| objects.values());
        let objects: BTreeMap<_, _> = objects.map(|object| (object.key, object)).collect();
        for object in objects.into_values() {
            let mut object = ObjectMeta::clone(object);
            // A reader must not see the blocks of other tenants in a shared object.
            if let Some(scope) = &self.scope {
                object.tenants.retain(|block| scope.contains(&block.tenant));
            }
            put(out, 9, &object);
        }
        values::put(out, 10, &self.quarantined);
        values::put(out, 11, &self.deletions);
        put(out, 12, &self.gaps);
        put(out, 13, &self.map_guessed);
        put(out, 14, &self.evidence);
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        let (has_all_tenants, scope): (bool, Vec<TenantId>) = (get(fields, 7)?, get(fields, 8)?);
        let mut view = CatalogView {
            revision: get(fields, 2)?,
            cluster: get(fields, 3)?,
            incarnation: get(fields, 4)?,
            generations: get(fields, 5)?,
            shards: values::get(fields, 6)?,
            scope: (!has_all_tenants).then(|| scope.into_iter().collect()),
            objects: BTreeMap::new(),
            quarantined: values::get(fields, 10)?,
            deletions: values::get(fields, 11)?,
            gaps: get(fields, 12)?,
            map_guessed: get(fields, 13)?,
            evidence: get(fields, 14)?,
        };
        for object in get::<Vec<Arc<ObjectMeta>>>(fields, 9)? {
            view.list_object(&object);
        }
        Ok(view)
    }
}

impl WireMessage for EvidenceChange {
    fn write(&self, out: &mut MessageWriter) {
        match self {
            Self::Added(object) => put(out, 10, object),
            Self::Removed(key) => put(out, 11, key),
        }
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        match fields.all.iter().map(|field| field.number).find(|number| *number > 1) {
            Some(10) => get(fields, 10).map(Self::Added),
            Some(11) => get(fields, 11).map(Self::Removed),
            // A reader that skipped an unknown change would show incomplete results silently.
            _ => Err(CatalogDecodeError::Unsupported { version: VIEW_VERSION }),
        }
    }
}

impl ObjectMeta {
    /// Encodes the object.
    pub fn encode(&self) -> Vec<u8> {
        encode(VIEW_VERSION, |out| put(out, 2, self))
    }

    /// Decodes the object.
    ///
    /// # Errors
    /// If the bytes are not a valid object, or come from a later release.
    pub fn decode(bytes: &[u8]) -> Result<ObjectMeta> {
        decode(VIEW_VERSION, bytes, |fields| get(fields, 2)).map(Arc::unwrap_or_clone)
    }
}

impl CatalogView {
    /// Encodes the view.
    pub fn encode(&self) -> Vec<u8> {
        encode(VIEW_VERSION, |out| self.write(out))
    }

    /// Decodes the view.
    ///
    /// # Errors
    /// If the bytes are malformed, or come from a later release.
    pub fn decode(bytes: &[u8]) -> Result<CatalogView> {
        decode(VIEW_VERSION, bytes, CatalogView::read)
    }
}

impl ViewDelta {
    /// Encodes the delta.
    pub fn encode(&self) -> Vec<u8> {
        encode(VIEW_VERSION, |out| self.write(out))
    }

    /// Decodes the delta.
    ///
    /// # Errors
    /// If the bytes are malformed, or come from a later release.
    pub fn decode(bytes: &[u8]) -> Result<ViewDelta> {
        decode(VIEW_VERSION, bytes, ViewDelta::read)
    }
}

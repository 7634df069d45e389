//! The encodings of documents. An SLO without an author and a time has the bytes that release 0.5.0
//! wrote, in a command and in a snapshot.

use super::adapters::{KeyedValue, inline, unless_default};
use super::{MessageFields, MessageWriter, Result, WireMessage, get, messages, put};
use crate::document::{Document, DocumentKey, DocumentVersion, SetDocument};

messages! {
    DocumentKey { 1: tenant, 2: name, 5: kind }
    DocumentVersion { 3: content, 6: author, 7: written_at with unless_default }
    SetDocument { 1: key with inline, 3: content, 4: replaces, 6: author }
}

impl WireMessage for Document {
    fn write(&self, out: &mut MessageWriter) {
        self.key.write(out);
        self.current.write(out);
        put(out, 8, &self.earlier);
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        let (key, current) = (inline::get(fields, 1)?, inline::get(fields, 3)?);
        Ok(Document { key, current, earlier: get(fields, 8)?, revision: 0 })
    }
}

impl KeyedValue for Document {
    type Key = DocumentKey;

    fn key(&self) -> DocumentKey {
        self.key.clone()
    }
}

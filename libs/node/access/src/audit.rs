//! How the handler of a request tells the audit log what it changes.

use std::sync::{Arc, OnceLock};

use http::request::Parts;
use serde::Serialize;
use serde_json::{Value, json};

/// An extension of audited requests, with the value before the change and the one after it.
#[derive(Debug, Clone, Default)]
pub struct ChangedValues(Arc<OnceLock<[Value; 2]>>);

impl ChangedValues {
    /// Call this before the attempt where possible, so that a failure shows what was tried. Null
    /// stands for no value. Neither value may have text from spans.
    pub fn record(head: &Parts, from: impl Serialize, to: impl Serialize) {
        if let Some(values) = head.extensions.get::<ChangedValues>() {
            values.0.get_or_init(|| [json!(from), json!(to)]);
        }
    }

    pub fn get(&self) -> Option<&[Value; 2]> {
        self.0.get()
    }
}

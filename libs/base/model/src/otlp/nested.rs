//! The texts in nested values, which phrases find and comparisons do not.

use super::view::{AnyValueView, array_elements, list_entries};

/// Deeper than any value that is accepted on ingest.
const DEPTH_MAX: u32 = 128;

impl<'a> AnyValueView<'a> {
    /// Visits the strings in maps and in inner arrays. It stops at damaged bytes, which are reported
    /// when the value is shown.
    pub fn visit_nested_texts(&self, visit: &mut dyn FnMut(&'a str)) {
        match *self {
            AnyValueView::KeyValueList(_) => self.visit_texts(DEPTH_MAX, visit),
            AnyValueView::Array(raw) => array_elements(raw)
                .map_while(Result::ok)
                .filter(|element| !matches!(element, AnyValueView::String(_)))
                .for_each(|element| element.visit_texts(DEPTH_MAX, visit)),
            _ => {}
        }
    }

    fn visit_texts(&self, depth_left: u32, visit: &mut dyn FnMut(&'a str)) {
        let Some(depth_left) = depth_left.checked_sub(1) else { return };
        match *self {
            AnyValueView::String(text) => visit(text),
            AnyValueView::Array(raw) => array_elements(raw)
                .map_while(Result::ok)
                .for_each(|element| element.visit_texts(depth_left, visit)),
            AnyValueView::KeyValueList(raw) => list_entries(raw)
                .map_while(Result::ok)
                .for_each(|entry| entry.value.visit_texts(depth_left, visit)),
            _ => {}
        }
    }
}

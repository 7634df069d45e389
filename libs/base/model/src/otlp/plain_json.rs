//! Attribute values as plain JSON, without the type wrappers of OTLP. Bytes are in base64, and
//! infinities and NaN are strings.
//!
//! The text is written directly, because a tree of values takes dozens of times the memory.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::Serialize;

use super::request::VALUE_DEPTH_MAX;
use super::view::{AnyValueView, KeyValueView, array_elements, list_entries};
use crate::wire::WireError;

/// A value, such as `["a",1]`.
///
/// # Errors
/// [`WireError`] if it is damaged.
pub fn format_value(value: AnyValueView<'_>) -> Result<String, WireError> {
    collect_text(|out| write_value(value, VALUE_DEPTH_MAX, out))
}

/// Attributes as an object. If a name occurs several times, the last value counts.
///
/// # Errors
/// [`WireError`] if one is damaged.
pub fn format_attributes<'a>(
    attributes: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
) -> Result<String, WireError> {
    collect_text(|out| write_object(attributes, VALUE_DEPTH_MAX, out))
}

fn collect_text(
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), WireError>,
) -> Result<String, WireError> {
    let mut out = Vec::new();
    write(&mut out)?;
    // JSON is always valid UTF-8.
    Ok(String::from_utf8(out).unwrap_or_default())
}

fn write_value(
    value: AnyValueView<'_>,
    depth_left: u32,
    out: &mut Vec<u8>,
) -> Result<(), WireError> {
    let depth_left = depth_left.checked_sub(1).ok_or(WireError::TooDeep)?;
    match value {
        AnyValueView::Empty => out.extend(b"null"),
        AnyValueView::String(text) => write_scalar(text, out),
        AnyValueView::Bool(truth) => write_scalar(truth, out),
        AnyValueView::Int(number) => write_scalar(number, out),
        AnyValueView::Double(number) if number.is_finite() => write_scalar(number, out),
        AnyValueView::Double(number) => write_scalar(number.to_string(), out),
        AnyValueView::Bytes(bytes) => write_scalar(BASE64.encode(bytes), out),
        AnyValueView::Array(raw) => {
            out.push(b'[');
            for (at, element) in array_elements(raw).enumerate() {
                out.extend((at > 0).then_some(b','));
                write_value(element?, depth_left, out)?;
            }
            out.push(b']');
        }
        AnyValueView::KeyValueList(raw) => write_object(list_entries(raw), depth_left, out)?,
    }
    Ok(())
}

fn write_object<'a>(
    entries: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
    depth_left: u32,
    out: &mut Vec<u8>,
) -> Result<(), WireError> {
    let (mut distinct, mut positions) = (Vec::new(), BTreeMap::new());
    for entry in entries {
        let entry = entry?;
        let at = *positions.entry(entry.key).or_insert(distinct.len());
        match distinct.get_mut(at) {
            Some(earlier) => *earlier = entry,
            None => distinct.push(entry),
        }
    }
    out.push(b'{');
    for (at, KeyValueView { key, value }) in distinct.into_iter().enumerate() {
        out.extend((at > 0).then_some(b','));
        write_scalar(key, out);
        out.push(b':');
        write_value(value, depth_left, out)?;
    }
    out.push(b'}');
    Ok(())
}

fn write_scalar(scalar: impl Serialize, out: &mut Vec<u8>) {
    // Writing a scalar to memory does not fail.
    let _ = serde_json::to_writer(out, &scalar);
}

//! Writes JSON with keys and punctuation as raw bytes, for responses that repeat them very often. A
//! serializer would check each key for characters to escape, and copy it in several steps.
//!
//! Each function writes `before` as it is, and then a value.

use serde::Serialize;

#[inline(always)]
pub(super) fn put(
    out: &mut Vec<u8>,
    before: &'static str,
    value: &impl Serialize,
) -> serde_json::Result<()> {
    out.extend_from_slice(before.as_bytes());
    serde_json::to_writer(out, value)
}

#[inline(always)]
pub(super) fn put_str(
    out: &mut Vec<u8>,
    before: &'static str,
    text: &str,
) -> serde_json::Result<()> {
    if needs_escaping(text) {
        return put(out, before, &text);
    }
    out.extend_from_slice(before.as_bytes());
    out.push(b'"');
    out.extend_from_slice(text.as_bytes());
    out.push(b'"');
    Ok(())
}

fn needs_escaping(text: &str) -> bool {
    // Without an early exit, the loop is vectorized.
    text.bytes().fold(false, |found, byte| found | (byte < b' ') | (byte == b'"') | (byte == b'\\'))
}

/// Protobuf-JSON has 64-bit integers as strings.
#[inline(always)]
pub(super) fn put_int64(
    out: &mut Vec<u8>,
    before: &'static str,
    number: u64,
) -> serde_json::Result<()> {
    out.extend_from_slice(before.as_bytes());
    put(out, "\"", &number)?;
    out.push(b'"');
    Ok(())
}

#[inline(always)]
pub(super) fn put_list<T>(
    out: &mut Vec<u8>,
    before: &'static str,
    items: &[T],
    mut put_item: impl FnMut(&mut Vec<u8>, &T) -> serde_json::Result<()>,
) -> serde_json::Result<()> {
    out.extend_from_slice(before.as_bytes());
    out.push(b'[');
    for item in items {
        put_item(out, item)?;
        out.push(b',');
    }
    out.pop_if(|last| *last == b',');
    out.push(b']');
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_escaped_as_a_serializer_does() {
        for character in ('\0'..='\u{ff}').chain(['\u{2028}', '🧵']) {
            for plain in [0, 1, 15, 16, 70] {
                let text = format!("{}{character}", "a".repeat(plain));
                let mut out = Vec::new();
                put_str(&mut out, "", &text).unwrap();
                assert_eq!(out, serde_json::to_vec(&text).unwrap(), "{text:?}");
            }
        }
    }
}

//! Replaces invalid UTF-8 with U+FFFD. That can triple the length of a text, so callers can find out
//! the length before anything is allocated.

use std::borrow::Cow;

/// The pieces that make up the repaired text.
pub(crate) fn repaired_pieces(bytes: &[u8]) -> impl Iterator<Item = &str> {
    bytes
        .utf8_chunks()
        .flat_map(|chunk| [chunk.valid(), if chunk.invalid().is_empty() { "" } else { "\u{fffd}" }])
}

/// The length of the repaired text, or `None` if it exceeds `bytes_max`.
pub fn repaired_len(bytes: &[u8], bytes_max: usize) -> Option<usize> {
    let add = |sum: usize, piece: &str| Some(sum + piece.len()).filter(|sum| *sum <= bytes_max);
    match str::from_utf8(bytes) {
        Ok(text) => add(0, text),
        Err(_) => repaired_pieces(bytes).try_fold(0, add),
    }
}

/// The repaired text, or `None` if a copy is needed that would exceed `bytes_max`.
pub fn repair(bytes: &[u8], bytes_max: usize) -> Option<Cow<'_, str>> {
    if let Ok(text) = str::from_utf8(bytes) {
        return Some(Cow::Borrowed(text));
    }
    let mut text = String::with_capacity(repaired_len(bytes, bytes_max)?);
    text.extend(repaired_pieces(bytes));
    Some(Cow::Owned(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_applies_to_the_repaired_text() {
        for bytes in [&b"caf\xc3"[..], b"\xff\xffa", b"\xf0\x9f\x9a"] {
            let expected = String::from_utf8_lossy(bytes);
            assert_eq!(repair(bytes, expected.len() - 1), None);
            assert_eq!(repair(bytes, expected.len()), Some(expected));
        }
    }
}

//! Shortens texts without cutting a character in two.

/// The first `chars_max` characters, and `…` if there are more.
pub fn shorten(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// The longest prefix of at most `bytes_max` bytes.
#[inline]
pub fn truncate_bytes(text: &str, bytes_max: usize) -> &str {
    (0..=bytes_max.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_stay_whole() {
        assert_eq!([0, 2, 3].map(|chars| shorten("aüb", chars)), ["…", "aü…", "aüb"]);
        assert_eq!([0, 2, 3, 9].map(|bytes| truncate_bytes("aüb", bytes)), ["", "a", "aü", "aüb"]);
    }
}

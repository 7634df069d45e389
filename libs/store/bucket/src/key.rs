//! Validates object keys: only characters that every provider and file system takes literally.

/// The longest key, in bytes.
pub const KEY_BYTES_MAX: usize = 512;

/// Why a text is not a valid key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BucketKeyError {
    /// No characters, or more than [`KEY_BYTES_MAX`].
    #[error("an object key must have 1 to {KEY_BYTES_MAX} bytes: {bytes}")]
    Length { bytes: usize },
    /// A character outside letters, digits and `- _ . = /`.
    #[error("an object key has an unsupported character: '{}'", character.escape_debug())]
    UnsupportedCharacter {
        /// The first such character.
        character: char,
    },
    /// An empty part between slashes, or one that begins with a dot.
    #[error("an object key has a part that is empty or starts with a dot: '{key}'")]
    Part { key: String },
}

/// Checks that `key` can name an object.
pub(crate) fn check(key: &str) -> Result<(), BucketKeyError> {
    if key.is_empty() || key.len() > KEY_BYTES_MAX {
        return Err(BucketKeyError::Length { bytes: key.len() });
    }
    let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.=/".contains(c);
    if let Some(character) = key.chars().find(|c| !allowed(*c)) {
        return Err(BucketKeyError::UnsupportedCharacter { character });
    }
    // Names that start with a dot are reserved on local disks, and `..` would escape the bucket.
    if key.split('/').any(|part| part.is_empty() || part.starts_with('.')) {
        return Err(BucketKeyError::Part { key: key.to_owned() });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_checked() {
        assert_eq!(check("flush/00001/7/00000000000000000012-00ff.clew"), Ok(()));
        assert_eq!(check(""), Err(BucketKeyError::Length { bytes: 0 }));
        assert_eq!(check(&"k".repeat(513)), Err(BucketKeyError::Length { bytes: 513 }));
        for key in ["/a", "a/", "a//b", "../a", "a/../b", "a/./b", ".staging/x", "."] {
            assert!(matches!(check(key), Err(BucketKeyError::Part { .. })), "{key}");
        }
        for key in ["a b", "a%2e", "a\\b", "a#1", "é", "a\0"] {
            assert!(
                matches!(check(key), Err(BucketKeyError::UnsupportedCharacter { .. })),
                "{key}"
            );
        }
    }
}

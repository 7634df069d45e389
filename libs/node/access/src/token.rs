//! Tokens, and the hashes by which they are known.
//!
//! A token has 256 random bits, so a plain hash of it reveals nothing and is quick to check. A slow
//! one would only help against guessing passwords that people choose.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clew_model::id::{from_hex, to_hex};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest as _, Sha256};

/// What every token begins with, so that scanners for leaked secrets find it.
pub(crate) const PREFIX: &str = "clew_";

/// What the text of a hash begins with.
const ALGORITHM: &str = "sha256:";

/// A new token. It is shown once, and kept nowhere.
pub struct ApiToken(String);

impl ApiToken {
    /// A token from random bytes, which must be good enough for secrets.
    pub fn from_random(bytes: [u8; 32]) -> ApiToken {
        ApiToken(format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes)))
    }

    /// The token itself, for its owner.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// The hash to store in the access file.
    pub fn hash(&self) -> TokenHash {
        TokenHash::from_token(&self.0)
    }
}

impl std::fmt::Debug for ApiToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("<secret>")
    }
}

/// The SHA-256 hash of a token, written as `sha256:` and 64 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TokenHash([u8; 32]);

/// An invalid token hash. The error omits the input, which may be the token itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid hash: use `clew token new`, which prints the token and its hash")]
pub struct TokenHashError;

impl TokenHash {
    /// The hash of what a client sends.
    pub fn from_token(token: &str) -> TokenHash {
        TokenHash(Sha256::digest(token.as_bytes()).into())
    }

    /// Reads a hash.
    ///
    /// # Errors
    /// [`TokenHashError`] for anything else.
    pub fn parse(text: &str) -> Result<TokenHash, TokenHashError> {
        let digits = text.trim().strip_prefix(ALGORITHM).ok_or(TokenHashError)?;
        from_hex(digits).and_then(|hash| hash.try_into().ok()).map(TokenHash).ok_or(TokenHashError)
    }
}

impl std::fmt::Display for TokenHash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{ALGORITHM}{}", to_hex(&self.0))
    }
}

impl Serialize for TokenHash {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for TokenHash {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Accept any type here, because serde's type error would print the value.
        let value = serde_json::Value::deserialize(deserializer)?;
        let text = value.as_str().ok_or(TokenHashError);
        text.and_then(TokenHash::parse).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_is_the_one_that_sha256sum_prints() {
        let text = "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(TokenHash::from_token("abc").to_string(), text);
        assert_eq!(TokenHash::parse(text), Ok(TokenHash::from_token("abc")));
        assert_eq!(
            TokenHash::parse(&text.replace("ba78", "BA78")),
            Ok(TokenHash::from_token("abc"))
        );
    }

    #[test]
    fn other_texts_are_refused_and_not_repeated() {
        let signed = format!("sha256:{}", "+f".repeat(32));
        let wide = format!("sha256:{}", "é".repeat(32));
        for text in ["", "secret", "sha256:", "sha256:12", &signed, &wide, &"ab".repeat(32)] {
            let error = TokenHash::parse(text).unwrap_err().to_string();
            assert!(text.is_empty() || !error.contains(text), "{error}");
        }
    }

    #[test]
    fn tokens_are_long_and_never_printed() {
        let token = ApiToken::from_random([255; 32]);
        assert_eq!(token.reveal().len(), PREFIX.len() + 43);
        assert!(!format!("{token:?}").contains(PREFIX));
        assert_eq!(token.hash(), TokenHash::from_token(token.reveal()));
    }
}

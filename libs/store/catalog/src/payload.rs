//! The keys of payloads: objects with batches that the logs of shards refer to. The catalog does not
//! list them (`docs/design/payloads.md`).

use std::fmt;

/// `payloads/<revision>-<random>`. Keys order by revision, as their texts do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct PayloadKey {
    /// A revision of the catalog that the distributor knew before the upload.
    pub revision: u64,
    pub random: u64,
}

impl PayloadKey {
    pub const PREFIX: &'static str = "payloads/";

    /// Parses exactly what [`fmt::Display`] prints.
    pub fn parse(name: &str) -> Option<PayloadKey> {
        let (revision, random) = name.strip_prefix(PayloadKey::PREFIX)?.split_once('-')?;
        let (revision, random) = (revision.parse().ok()?, u64::from_str_radix(random, 16).ok()?);
        Some(PayloadKey { revision, random }).filter(|key| key.to_string() == name)
    }
}

impl fmt::Display for PayloadKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{:020}-{:016x}", PayloadKey::PREFIX, self.revision, self.random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_one_spelling() {
        let key = PayloadKey { revision: 4_711, random: 0xbeef };
        let text = "payloads/00000000000000004711-000000000000beef";
        assert_eq!((key.to_string().as_str(), PayloadKey::parse(text)), (text, Some(key)));
        for other in ["payloads/4711-beef", "payloads/", &text[1..], &format!("{text}.bak")] {
            assert_eq!(PayloadKey::parse(other), None, "{other}");
        }
    }
}

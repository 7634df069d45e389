//! Recognises the format of a span by its keys, also if one is missing, so that the refusal can name it.

/// The keys of a span in one format.
pub(crate) struct SpanSignature {
    /// Completes "it is …".
    pub(crate) description: &'static str,
    pub(crate) required: &'static [&'static str],
    pub(crate) optional: &'static [&'static str],
}

/// Fewer keys in common may be chance.
const SHARED_KEYS_MIN: usize = 3;

impl SpanSignature {
    /// The key as the format spells it. Programs that save a table again change case and separators.
    pub(crate) fn find_key(&self, name: &str) -> Option<&'static str> {
        fn letters(name: &str) -> impl Iterator<Item = u8> {
            name.bytes()
                .filter(|byte| !b" _\"".contains(byte))
                .map(|byte| byte.to_ascii_lowercase())
        }
        self.keys().find(|known| letters(known).eq(letters(name)))
    }

    fn keys(&self) -> impl Iterator<Item = &'static str> {
        self.required.iter().chain(self.optional).copied()
    }

    /// Those of `keys` that are not among `names`.
    pub(crate) fn absent(&self, keys: &[&'static str], names: &[&str]) -> Vec<&'static str> {
        let present = Vec::from_iter(names.iter().filter_map(|name| self.find_key(name)));
        keys.iter().copied().filter(|key| !present.contains(key)).collect()
    }

    /// How many keys the names share with the format. `None` if they are too few.
    pub(crate) fn resemblance(&self, names: &[&str]) -> Option<usize> {
        let missing = self.absent(self.required, names).len();
        let shared = self.keys().count() - missing - self.absent(self.optional, names).len();
        (shared >= SHARED_KEYS_MIN && shared > missing).then_some(shared)
    }

    /// Names the required keys that are missing.
    pub(crate) fn check(&self, names: &[&str]) -> Result<(), String> {
        match &self.absent(self.required, names)[..] {
            [] => Ok(()),
            missing => Err(format!("it is {}, but lacks {}", self.description, missing.join(", "))),
        }
    }
}

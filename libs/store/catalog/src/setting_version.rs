//! Versions of documents and sampling rules, by which a change avoids overwriting one that it has not seen.

use twox_hash::XxHash64;

use crate::outcome::CommandError;

/// A hash of a setting's content, so it needs no storage and survives a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SettingVersion(pub u64);

impl SettingVersion {
    /// The version of a setting that does not exist.
    pub const UNSET: SettingVersion = SettingVersion(0);

    /// An empty text stands for no document.
    pub fn of_document(document: &str) -> SettingVersion {
        match document {
            "" => SettingVersion::UNSET,
            _ => SettingVersion::of_texts(0, [document]),
        }
    }

    pub fn of_sampling(rules: &[String], bytes_per_day: Option<u64>) -> SettingVersion {
        SettingVersion::of_texts(bytes_per_day.unwrap_or(0), rules.iter().map(String::as_str))
    }

    fn of_texts<'a>(seed: u64, texts: impl IntoIterator<Item = &'a str>) -> SettingVersion {
        let hash = texts.into_iter().map(str::as_bytes).fold(seed, XxHash64::oneshot);
        SettingVersion(XxHash64::oneshot(hash, &[]).max(1))
    }

    /// Refuses to turn this version into `new`, if the command `replaces` another one. A command that
    /// is repeated finds its own result, and succeeds.
    pub(crate) fn check_change(
        self,
        replaces: Option<SettingVersion>,
        new: SettingVersion,
    ) -> Result<(), CommandError> {
        match replaces.is_none_or(|replaces| replaces == self || new == self) {
            true => Ok(()),
            false => Err(CommandError::Outdated),
        }
    }
}

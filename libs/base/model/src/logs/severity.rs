//! Severity numbers, and the names that logging libraries have for them.

use std::ops::RangeInclusive;

/// A severity number of OpenTelemetry, from 1 to 24.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Severity(u8);

const LEVELS: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];
const NUMBERS_PER_LEVEL: u8 = 4;

/// The names of syslog and of common logging libraries that are not in [`LEVELS`].
const ALIASES: [(&str, u8); 29] = [
    ("finest", 1),
    ("silly", 1),
    ("trce", 1),
    ("verbose", 1),
    ("vrb", 1),
    ("dbg", 5),
    ("dbug", 5),
    ("finer", 5),
    ("fine", 6),
    ("config", 7),
    ("inf", 9),
    ("information", 9),
    ("informational", 9),
    ("notice", 10),
    ("success", 10),
    ("warning", 13),
    ("wrn", 13),
    ("eror", 17),
    ("err", 17),
    ("fail", 17),
    ("severe", 17),
    ("crit", 18),
    ("dpanic", 18),
    ("alert", 19),
    ("panic", 19),
    ("critical", 21),
    ("emerg", 21),
    ("emergency", 21),
    ("ftl", 21),
];

impl Severity {
    pub const LOWEST: Severity = Severity(1);
    pub const INFO: Severity = Severity(9);
    pub const ERROR: Severity = Severity(17);
    pub const HIGHEST: Severity = Severity(24);

    pub fn from_number(number: u64) -> Option<Severity> {
        let severity = u8::try_from(number).ok().map(Severity);
        severity.filter(|severity| (Severity::LOWEST..=Severity::HIGHEST).contains(severity))
    }

    /// The names of the levels and their aliases.
    pub fn names() -> impl Iterator<Item = (&'static str, Severity)> {
        let levels = LEVELS.into_iter().zip((1..).step_by(NUMBERS_PER_LEVEL.into()));
        levels.chain(ALIASES).map(|(name, number)| (name, Severity(number)))
    }

    /// Reads a name in any letter case, also OpenTelemetry's `ERROR2` and Go's `INFO+2`.
    pub fn from_name(name: &[u8]) -> Option<Severity> {
        let (name, offset) = match name.trim_ascii() {
            [name @ .., b'+', digit @ b'1'..=b'3'] => (name, digit - b'0'),
            [name @ .., digit @ b'1'..=b'4'] => (name, digit - b'1'),
            name => (name, 0),
        };
        let (_, base) =
            Severity::names().find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()))?;
        Severity::from_number((base.0 + offset).into())
    }

    pub fn number(self) -> i32 {
        self.0.into()
    }

    /// The lowest severity of its level.
    #[must_use]
    pub fn of_level(self) -> Severity {
        Severity(self.0 - (self.0 - 1) % NUMBERS_PER_LEVEL)
    }

    /// The name of its level, which is the same for all libraries.
    pub fn level(self) -> &'static str {
        LEVELS[usize::from((self.0 - 1) / NUMBERS_PER_LEVEL)]
    }

    /// The numbers that its name stands for: all of the level for `error`, but only one for `error2`.
    pub fn numbers(self) -> RangeInclusive<i32> {
        let is_level = (self.0 - 1).is_multiple_of(NUMBERS_PER_LEVEL);
        self.number()..=(if is_level { self.0 + NUMBERS_PER_LEVEL - 1 } else { self.0 }).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_libraries_have_numbers() {
        let number = |name: &str| Severity::from_name(name.as_bytes()).map(Severity::number);
        let names = ["Warning", "ERROR2", "dpanic", " emerg", "INFO+2", "FATAL4", "WRN"];
        assert_eq!(names.map(number), [13, 18, 18, 21, 11, 24, 13].map(Some));
        assert_eq!(["", "2", "error5", "loud"].map(number), [None; 4]);
    }
}

//! Severity numbers, and the names that logging libraries have for them.

/// A severity number of OpenTelemetry, from 1 to 24.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Severity(u8);

/// Each level has four numbers.
const LEVELS: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

/// The names of syslog, Python, Java, .NET and Go that are not in [`LEVELS`].
const ALIASES: [(&str, u8); 16] = [
    ("finest", 1),
    ("verbose", 1),
    ("finer", 5),
    ("fine", 6),
    ("config", 7),
    ("information", 9),
    ("informational", 9),
    ("notice", 10),
    ("warning", 13),
    ("err", 17),
    ("severe", 17),
    ("crit", 18),
    ("alert", 19),
    ("panic", 19),
    ("critical", 21),
    ("emergency", 21),
];

impl Severity {
    pub const LOWEST: Severity = Severity(1);

    pub(crate) fn from_number(number: u64) -> Option<Severity> {
        u8::try_from(number).ok().filter(|number| (1..=24).contains(number)).map(Severity)
    }

    /// Reads the name of a level, in any letter case.
    pub fn from_name(name: &[u8]) -> Option<Severity> {
        let mut known = LEVELS.into_iter().zip((1..).step_by(4)).chain(ALIASES);
        let found =
            known.find(|(known, _)| name.trim_ascii().eq_ignore_ascii_case(known.as_bytes()));
        found.map(|(_, number)| Severity(number))
    }

    pub(crate) fn number(self) -> i32 {
        self.0.into()
    }

    /// The name of its level, which is the same for all libraries.
    pub(crate) fn level(self) -> &'static str {
        LEVELS[usize::from(self.0 - 1) / 4]
    }
}

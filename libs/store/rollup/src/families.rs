//! Families of series, to select some of them.

/// What a series is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SeriesFamily {
    /// [`crate::RollupSeries::Operation`].
    Operations = 0,
    /// [`crate::RollupSeries::Call`].
    Calls = 1,
    /// [`crate::RollupSeries::Request`].
    Requests = 2,
    /// [`crate::RollupSeries::Own`].
    OwnTimes = 3,
    /// [`crate::RollupSeries::Gap`].
    Gaps = 4,
    /// [`crate::RollupSeries::Peer`].
    Peers = 5,
    /// [`crate::RollupSeries::Failure`].
    Failures = 6,
    /// [`crate::RollupSeries::Usage`].
    Usage = 7,
}

impl SeriesFamily {
    pub const ALL: [SeriesFamily; 8] = [
        SeriesFamily::Operations,
        SeriesFamily::Calls,
        SeriesFamily::Requests,
        SeriesFamily::OwnTimes,
        SeriesFamily::Gaps,
        SeriesFamily::Peers,
        SeriesFamily::Failures,
        SeriesFamily::Usage,
    ];

    /// Whether its series are added up if [names](crate::RollupSelection::names) are not selected.
    pub(crate) const fn has_totals(self) -> bool {
        matches!(
            self,
            SeriesFamily::Operations
                | SeriesFamily::Requests
                | SeriesFamily::OwnTimes
                | SeriesFamily::Gaps
                | SeriesFamily::Failures
        )
    }

    /// Whether its stats have [bytes](crate::SeriesStats::bytes).
    pub(crate) const fn has_bytes(self) -> bool {
        matches!(self, SeriesFamily::Operations | SeriesFamily::Usage)
    }

    /// The family's number in storage and messages.
    pub(crate) const fn number(self) -> u8 {
        self as u8
    }
}

/// A set of families.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FamilySet(u32);

impl FamilySet {
    pub const ALL: FamilySet = FamilySet((1 << SeriesFamily::ALL.len()) - 1);

    /// The families that can be counted again from the spans of traces.
    pub const OF_TRACES: FamilySet = FamilySet::ALL.without(SeriesFamily::Usage);

    pub const NONE: FamilySet = FamilySet(0);

    #[must_use]
    pub const fn without(self, family: SeriesFamily) -> FamilySet {
        FamilySet(self.0 & !(1 << family.number()))
    }

    #[must_use]
    pub const fn with(self, family: SeriesFamily) -> FamilySet {
        FamilySet(self.0 | 1 << family.number())
    }

    pub fn from_slice(families: &[SeriesFamily]) -> FamilySet {
        FamilySet(families.iter().fold(0, |bits, family| bits | (1 << family.number())))
    }

    pub const fn contains(self, family: SeriesFamily) -> bool {
        self.0 & (1 << family.number()) != 0
    }

    pub fn iter(self) -> impl Iterator<Item = SeriesFamily> {
        SeriesFamily::ALL.into_iter().filter(move |family| self.contains(*family))
    }

    /// The set as a number, with one bit per family.
    pub const fn bits(self) -> u32 {
        self.0
    }

    /// The set from a number. Families that this release does not know are ignored.
    pub const fn from_bits(bits: u32) -> FamilySet {
        FamilySet(bits & FamilySet::ALL.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_are_told_apart() {
        assert_eq!(FamilySet::from_slice(&SeriesFamily::ALL), FamilySet::ALL);
        let some = FamilySet::from_slice(&[SeriesFamily::Calls, SeriesFamily::Gaps]);
        let found: Vec<SeriesFamily> =
            SeriesFamily::ALL.into_iter().filter(|one| some.contains(*one)).collect();
        assert_eq!(found, [SeriesFamily::Calls, SeriesFamily::Gaps]);
        assert_eq!(FamilySet::from_bits(some.bits() | (1 << 20)), some);
    }
}
